/** What a vote of sleeping agents costs. Node 0 validates, node 1 hosts, and node 2 proposes. */
import { expect, it } from 'vitest';
import { defineAgent } from '../../../src/index.ts';
import { simulateMesh } from '../../../src/testing.ts';
import { count } from './count.ts';

it('each voter takes its record, stores the invitation, and votes', async () => {
  await using mesh = await simulateMesh({ nodes: 3, validators: 1, latency: 1 });
  const [, host, proposer] = mesh.nodes;
  host.agents.host(defineAgent({ name: 'voter', vote: () => true }));
  await mesh.advance(5_000);
  const vote = (team: string) => {
    const participants = [1, 2, 3, 4, 5].map((n) => `voter/${team}${n}`);
    return proposer.coordination.propose({ participants, proposal: 1, rule: 'unanimous' });
  };
  await vote('first');
  await mesh.advance(300);
  const began = mesh.now;
  const { commands, queries } = await count(() => vote('second'));
  const ofVoters = { 'states.take': 5, 'journal.start': 5, 'proposals.vote': 5, 'journal.append': 5 };
  expect([commands, queries]).toEqual([
    { 'proposals.open': 1, ...ofVoters },
    { 'proposals.get': 7, 'states.deleted': 5 },
  ]);
  // Each hop between two nodes takes a millisecond. Two are for asking whether a sleeping voter is deleted.
  expect(mesh.now - began).toBe(15);
});
