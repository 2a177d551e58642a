/** A round of judges and people, in which each judge behaves as its key says. */
import { expect } from 'vitest';
import * as z from 'zod';
import { defineAgent, type Mesh, plurality, type RoundParticipant } from '../../../src/index.ts';

const judge = defineAgent({
  name: 'judge',
  state: {},
  answers: {
    'best draft'({ key }, question: string) {
      if (key === 'busy') throw new Error(`429 for ${question.slice(0, 300)}`);
      if (key === 'odd') return 7;
      return key === 'shy' ? undefined : 'blue';
    },
  },
  actions: {},
});

/** Resolves when all agents have answered. The round then waits for the people. */
export async function openJury(mesh: Mesh, participants: readonly RoundParticipant[], question = 'Which one?') {
  mesh.agents.host(judge);
  const review = mesh.workflows.define('review', async (flow) => {
    const round = await flow.ask('best draft', { participants, question, schema: z.string() });
    return round.decide(plurality()).reason;
  });
  const run = await review.start(undefined, { id: 'review-7' });
  const awaited = participants.filter((one) => typeof one === 'object' && 'subject' in one).length;
  await expect.poll(() => mesh.rounds.list({ run: run.id })).toMatchObject([{ awaited }]);
  const [{ id } = expect.unreachable()] = await mesh.rounds.list({ run: run.id });
  return { id, run };
}
