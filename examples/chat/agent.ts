// One agent for each conversation. A turn is a durable call, which streams its answer and adds it to a list.
import { type AgentContext, durable, type Mesh } from 'quorate';
import { model } from './model.ts';

export interface Turn {
  /** Chosen by the caller. It names the stream, and serves as the idempotency key. */
  readonly id: string;
  readonly question: string;
  readonly answer?: string;
}

export type Chat = ReturnType<typeof chat>;

export function chat({ workflows }: Mesh, { id, lists, streams }: AgentContext) {
  const turns = lists.get<Turn>('turns');
  return {
    ask: durable(async (flow, turn: Turn) => {
      const stream = streams.get<string>(turn.id);
      const answer = await flow.step('answer', async ({ token, signal }) => {
        // Once readers have seen the end of an answer, it stands.
        if ((await stream.info())?.state !== 'ended') {
          await stream.pipeFrom(model(await turns.slice(-1), turn.question), { token, signal });
        }
        return (await Array.fromAsync(stream.items(), ({ value }) => value)).join('');
      });
      turns.push({ ...turn, answer });
    }),
    /** Ends with the turns that have no answer yet, which are the inputs of the open runs. */
    async history(): Promise<Turn[]> {
      const runs = await workflows.list({ agent: id, open: true });
      const starts = await Promise.all(runs.toReversed().map((run) => workflows.get(run.id).history({ first: 1 })));
      const open = starts.flat().map(({ value }) => value as unknown as Turn);
      const done = await turns.slice();
      return [...done, ...open.filter((turn) => !done.some((other) => other.id === turn.id))];
    },
  };
}
