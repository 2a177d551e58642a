import { expect, test } from 'vitest';
import type { NodeId } from '../../../src/base/identity/node-id.ts';
import { DeferredRequests } from '../../../src/p2p/limits/deferred-requests.ts';
import { InboundBudget } from '../../../src/p2p/limits/inbound-budget.ts';
import { ManualClock } from '../../protocols/coordination/local-tools.ts';

const [busy, other] = ['busy', 'other'] as [NodeId, NodeId];

function overShare() {
  const clock = new ManualClock();
  const budget = new InboundBudget(clock);
  budget.charge(busy, 190);
  const [requests, served] = [new DeferredRequests(budget, clock), [] as unknown[]];
  const ask = (peer: NodeId, name: unknown, bytes = 1) => requests.serve(peer, bytes, () => void served.push(name));
  return { clock, requests, served, ask };
}

test('the requests of a peer above its share wait in order, while others are served', async () => {
  const { clock, served, ask } = overShare();
  expect([ask(busy, 1), ask(other, 2), ask(busy, 3)]).toEqual([true, true, true]);
  await clock.advance(8);
  expect(served).toEqual([2]);
  await clock.advance(20);
  expect(served).toEqual([2, 1, 3]);
});

test('a flood is dropped, by number and by size, and nothing runs after a stop', async () => {
  const { clock, requests, served, ask } = overShare();
  expect([ask(busy, 0, 1 << 19), ask(busy, 0, 1 << 20)]).toEqual([true, false]);
  expect(Array.from({ length: 200 }, () => ask(busy, 0)).filter(Boolean)).toHaveLength(127);
  requests.stop();
  await clock.advance(1_000);
  expect(served).toEqual([]);
});
