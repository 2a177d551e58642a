// One agent for each conversation. Its state is the history, and each answer is a durable stream.
import type { AgentContext } from 'quorate';
import { model } from './model.ts';

export interface Turn {
  /** Chosen by the caller, so that asking again after a lost connection adds nothing. */
  readonly id: string;
  readonly question: string;
  answer?: string;
}

export type Chat = ReturnType<typeof chat>;

export function chat({ state: turns = [], save, streams, keepAwake }: AgentContext<Turn[]>) {
  async function answer(turn: Turn): Promise<void> {
    const stream = streams.get<string>(turn.id);
    const earlier = turns.slice(0, turns.indexOf(turn));
    // Once readers have seen the end of an answer, it stands.
    if ((await stream.info())?.state !== 'ended') await stream.pipeFrom(model(earlier, turn.question));
    turn.answer = (await Array.fromAsync(stream.items(), ({ value }) => value)).join('');
    await save(turns);
  }

  // If its process dies, the agent wakes in another one, and takes up what was left.
  for (const turn of turns) if (turn.answer === undefined) keepAwake(answer(turn));

  return {
    history: () => turns,
    async ask(turn: Turn) {
      if (!turns.some(({ id }) => id === turn.id)) {
        turns.push(turn);
        keepAwake(answer(turn));
      }
      await save(turns);
    },
  };
}
