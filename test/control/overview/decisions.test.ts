import { expect, it } from 'vitest';
import { readDecisions } from '../../../src/control/overview/decisions.ts';
import { defineAgent } from '../../../src/index.ts';
import { simulateMesh } from '../../../src/testing.ts';

const member = defineAgent({
  name: 'member',
  vote: ({ key }) => (key === 'ada' ? true : { accept: false, reason: 'too dear' }),
  bid: ({ key }) => ({ ada: 900, bob: 600 })[key],
});
const { signal } = new AbortController();

it('shows what sleeping agents have decided before anybody looked', async () => {
  await using sim = await simulateMesh({ nodes: 2, seed: 1 });
  const [host, viewer] = sim.nodes;
  host.agents.host(member);
  await sim.advance(1_000);
  const [ada, bob, cy] = ['member/ada', 'member/bob', 'member/cy'] as const;
  const terms = { id: 'gpu', resource: 'a GPU', mechanism: 'sealedBidSecondPrice', bidMs: 1_000 } as const;
  await (await host.coordination.auction({ ...terms, bidders: [ada, bob, cy] })).result();
  await sim.advance(10);
  await host.coordination.propose({ id: 'plan', participants: [ada, bob], proposal: { buy: 2 }, rule: { quorum: 2 } });
  await sim.advance(100);
  expect((await readDecisions(viewer, signal)).rows).toMatchObject([
    {
      ...{ sort: 'vote', id: 'plan', subject: '{"buy":2}', rule: 'quorum 2', isOpen: false },
      standing: expect.stringMatching(/^rejected: [01] for, 1 against/),
      parties: [{ agent: ada }, { agent: bob, said: 'rejects', reason: 'too dear' }],
    },
    {
      ...{ sort: 'auction', id: 'gpu', standing: `sold to ${ada} for 600: 2 bids, 1 missing` },
      parties: [
        { agent: ada, said: 'bids 900', tone: 'good' },
        { agent: bob, said: 'bids 600' },
        { agent: cy, said: 'did not bid' },
      ],
    },
  ]);
});

it('shows the open votes before the ten latest, and says if there are more', async () => {
  await using sim = await simulateMesh({ nodes: 1, seed: 1 });
  const [mesh] = sim.nodes;
  await mesh.registry.register('ada', () => null);
  const leaving = new AbortController();
  const ids = Array.from({ length: 33 }, (_, at) => `${at}`);
  const terms = { participants: ['ada'], proposal: 1, deadlineMs: 60_000, signal: leaving.signal };
  const ends = Promise.allSettled(ids.map((id) => mesh.coordination.propose({ id, ...terms })));
  await sim.advance(100);
  for (const id of ids.slice(0, 12).reverse()) {
    await mesh.coordination.vote(id, { as: 'ada', accept: true, value: 2 });
    await sim.advance(10);
  }
  const { rows, hasMore } = await readDecisions(mesh, signal);
  expect([rows.map(({ id }) => id), hasMore]).toEqual([[...ids.slice(12, 32), ...ids.slice(0, 10)], true]);
  expect(rows.at(-1)?.standing).toBe('accepted 2 instead: 1 for, 0 against, 0 missing');
  leaving.abort();
  await ends;
});
