/** What a round of five sleeping agents costs. Node 0 validates, node 1 hosts, and node 2 asks. */
import { expect, it } from 'vitest';
import { defineAgent } from '../../../src/index.ts';
import { simulateMesh } from '../../../src/testing.ts';
import { count } from './count.ts';

it.each([
  { answer: 'without steps', state: { most: 1 }, hasStep: false, appends: 1, ms: 10 },
  { answer: 'with a step and no state', state: {}, hasStep: true, appends: 1, ms: 10 },
  { answer: 'with a step and a state', state: { most: 1 }, hasStep: true, appends: 2, ms: 13 },
])('an answer $answer takes a wake, $appends more commits and no read', async ({ state, hasStep, appends, ms }) => {
  await using mesh = await simulateMesh({ nodes: 3, validators: 1, latency: 1, seed: 1 });
  const [, host, asker] = mesh.nodes;
  host.agents.host(
    defineAgent({ name: 'judge', state, answers: { rank: ({ flow }) => (hasStep ? flow.step('judge', () => 1) : 1) } }),
  );
  const jury = asker.workflows.define('jury', async (flow, team: string) => {
    const { answers } = await flow.ask('rank', { participants: [1, 2, 3, 4, 5].map((n) => `judge/${team}${n}`) });
    return answers.filter(({ state }) => state === 'answered').length;
  });
  const ask = async (team: string) => expect(await (await jury.start(team)).result()).toBe(5);
  await mesh.advance(5_000);
  await ask('first');
  await mesh.advance(300);
  const began = mesh.now;
  const { commands, queries } = await count(() => ask('second'));
  // The asker starts, opens the round, and ends.
  expect([commands, queries]).toEqual([
    { 'journal.start': 1, 'states.take': 5, 'journal.append': 2 + 5 * appends },
    {},
  ]);
  // Each hop between two nodes takes a millisecond.
  expect(mesh.now - began).toBe(ms);
});
