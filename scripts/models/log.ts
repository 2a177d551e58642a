/** Compares the answers of a run with the verbose log of llama.cpp's server. Pure. */

const callsPerRun = 3;
/** The call in which a process is killed. One call has finished before it, and one follows. */
export const killedCall = 2;

/** Begins the prompt of a call, and so names it in the log. */
export const labelOf = (run: string, call: number): string => `[${run} ${call}]`;

interface Chunk {
  readonly id: string;
  readonly choices: readonly {
    readonly finish_reason: string | null;
    readonly delta: { readonly content?: string | null };
  }[];
  /** Only in the last chunk of an answer. */
  readonly __verbose?: { readonly prompt: string };
}

/** Returns how often the server was asked for a call, and the answers that it sent to their end. */
function served(logs: readonly string[], label: string): { readonly asked: number; readonly finished: string[] } {
  // A kill may cut the last line.
  const lines = logs.flatMap((log) => log.split('\n').slice(0, -1));
  const asked = lines.filter((line) => line.includes('log_server_r: request:') && line.includes(label)).length;
  const chunks = lines.flatMap((line): Chunk[] => {
    const json = /(?:^|streamed chunk: )data: (\{"choices".*)$/.exec(line)?.[1];
    return json === undefined ? [] : [JSON.parse(json)];
  });
  const finished = [...Map.groupBy(chunks, ({ id }) => id).values()]
    .filter((answer) => answer.some(({ __verbose }) => __verbose?.prompt.includes(label)))
    .map((answer) => answer.flatMap(({ choices }) => choices))
    .filter((choices) => choices.some((choice) => choice.finish_reason !== null))
    .map((choices) => choices.map(({ delta }) => delta.content ?? '').join(''));
  return { asked, finished };
}

export function problemsOf(run: string, answers: readonly string[], logs: readonly string[]): string[] {
  return Array.from({ length: callsPerRun }, (_, at) => at + 1).flatMap((call) => {
    const { asked, finished } = served(logs, labelOf(run, call));
    const [answer, due] = [answers[call - 1], call === killedCall ? 2 : 1];
    return [
      finished.length !== 1 && `call ${call} was finished ${finished.length} times, not once`,
      asked !== due && `call ${call} was made ${asked} times, not ${due}`,
      (!answer || !finished.includes(answer)) &&
        `call ${call} gave ${JSON.stringify(answer)}, and the server sent ${JSON.stringify(finished)}`,
    ].filter((problem) => problem !== false);
  });
}
