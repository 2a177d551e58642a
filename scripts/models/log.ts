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

interface Finished {
  readonly prompt: string;
  readonly text: string;
}

// A kill may cut the last line.
const linesOf = (logs: readonly string[]): string[] => logs.flatMap((log) => log.split('\n').slice(0, -1));

/** Returns how often the server has refused a prompt that is larger than its context. */
export const overflowsIn = (logs: readonly string[]): number =>
  linesOf(logs).filter((line) => /log_server_r: response:.*exceed_context_size_error/.test(line)).length;

/** Returns how often the server was asked for a call, and the answers that it sent to their end. */
export function served(logs: readonly string[], label: string): { asked: number; finished: Finished[] } {
  const lines = linesOf(logs);
  const asked = lines.filter((line) => line.includes('log_server_r: request:') && line.includes(label)).length;
  const chunks = lines.flatMap((line): Chunk[] => {
    const json = /(?:^|streamed chunk: )data: (\{"choices".*)$/.exec(line)?.[1];
    return json === undefined ? [] : [JSON.parse(json)];
  });
  const finished = [...Map.groupBy(chunks, ({ id }) => id).values()].flatMap((answer): Finished[] => {
    const prompt = answer.find(({ __verbose }) => __verbose?.prompt.includes(label))?.__verbose?.prompt;
    const choices = answer.flatMap(({ choices }) => choices);
    if (prompt === undefined || choices.every((choice) => choice.finish_reason === null)) return [];
    return [{ prompt, text: choices.map(({ delta }) => delta.content ?? '').join('') }];
  });
  return { asked, finished };
}

/** What the log must show of a call. By default it is asked once, and finished once. */
export interface Due {
  readonly asked?: number;
  readonly finished?: number;
  /** What the caller has got. */
  readonly answer?: string | undefined;
  /** Texts in the prompt that was answered. */
  readonly has?: readonly string[];
  readonly lacks?: readonly string[];
}

export function problemsOfCall(logs: readonly string[], label: string, due: Due): string[] {
  const { asked, finished } = served(logs, label);
  const { asked: dueAsked = 1, finished: dueFinished = 1, answer, has = [], lacks = [] } = due;
  const texts = finished.map(({ text }) => text);
  const prompt = finished[0]?.prompt ?? '';
  return [
    finished.length !== dueFinished && `${label} was finished ${finished.length} times, not ${dueFinished}`,
    asked !== dueAsked && `${label} was made ${asked} times, not ${dueAsked}`,
    'answer' in due &&
      (!answer || !texts.includes(answer)) &&
      `${label} gave ${JSON.stringify(answer)}, and the server sent ${JSON.stringify(texts)}`,
    ...has.map((text) => !prompt.includes(text) && `the prompt of ${label} lacks ${JSON.stringify(text)}`),
    ...lacks.map((text) => prompt.includes(text) && `the prompt of ${label} still has ${JSON.stringify(text)}`),
  ].filter((problem) => problem !== false);
}

export function problemsOf(run: string, answers: readonly string[], logs: readonly string[]): string[] {
  return Array.from({ length: callsPerRun }, (_, at) => at + 1).flatMap((call) =>
    problemsOfCall(logs, labelOf(run, call), { answer: answers[call - 1], asked: call === killedCall ? 2 : 1 }),
  );
}
