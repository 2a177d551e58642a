import { expect, test } from 'vitest';
import type { NodeId } from '../../../src/base/identity/node-id.ts';
import { DeferredRequests } from '../../../src/p2p/limits/deferred-requests.ts';
import { InboundBudget } from '../../../src/p2p/limits/inbound-budget.ts';
import { ManualClock } from '../../protocols/store/local-store.ts';

const [busy, other] = ['busy', 'other'] as [NodeId, NodeId];

function overShare() {
  const clock = new ManualClock();
  const budget = new InboundBudget(clock);
  budget.charge(busy, 380);
  const [requests, served] = [new DeferredRequests(budget, clock), [] as unknown[]];
  const ask = (peer: NodeId, name: unknown, bytes = 1) =>
    requests.serve(peer, new Uint8Array(bytes), () => void served.push(name));
  return { clock, requests, served, ask };
}

test('the requests of a peer wait in order while there is no time to spare, while others are served', async () => {
  const { clock, served, ask } = overShare();
  expect([ask(busy, 1), ask(other, 2), ask(busy, 3)]).toEqual([true, true, true]);
  await clock.advance(8);
  expect(served).toEqual([2]);
  await clock.advance(20);
  expect(served).toEqual([2, 1, 3]);
});

/** A node that has nothing else to do, and whose clock is moved by the requests: each takes a millisecond. */
function withSpareTime() {
  const served: NodeId[] = [];
  const now = () => served.length;
  const clock = { now, wallNow: now, after: () => ({ cancel: () => undefined }) };
  const budget = new InboundBudget(clock);
  const due: (() => void)[] = [];
  const requests = new DeferredRequests(budget, clock, (run) => void due.push(run));
  const ask = (peer: NodeId, count = 1) => {
    for (let n = 0; n < count; n++) requests.serve(peer, new Uint8Array(1), () => void served.push(peer));
  };
  /** Returns whose requests were served in the next turn. */
  const turn = () => {
    const before = served.length;
    for (const run of due.splice(0)) run();
    return served.slice(before);
  };
  return { budget, served, ask, turn };
}

test('a lone peer gets all the time, in short slices, and a newcomer is served at once', () => {
  const { served, ask, turn } = withSpareTime();
  ask(busy, 2_000);
  expect(served.length).toBeLessThan(300);
  while (served.length < 1_500) expect(turn()).toEqual([busy, busy]);
  ask(other);
  expect(served.at(-1)).toBe(other);
});

test('peers above their shares take turns in the spare time', () => {
  const { budget, ask, turn } = withSpareTime();
  for (const peer of [busy, other]) budget.charge(peer, 150);
  ask(busy, 50);
  ask(other, 50);
  expect([turn(), turn()].flat()).toEqual([busy, other, busy, other]);
});

test('a peer that floods gets no spare time', () => {
  const { ask, turn } = withSpareTime();
  ask(busy, 3_000);
  expect(turn()).toEqual([]);
});

test('a waiting request does not keep the buffer in which it arrived', async () => {
  const { clock, requests } = overShare();
  const kept: number[] = [];
  requests.serve(busy, new Uint8Array(1 << 16).subarray(0, 9), (_, { buffer }) => void kept.push(buffer.byteLength));
  await clock.advance(100);
  expect(kept).toEqual([9]);
});

test('a flood is dropped, by number and by size, and nothing runs after a stop', async () => {
  const { clock, requests, served, ask } = overShare();
  expect([ask(busy, 0, 1 << 19), ask(busy, 0, 1 << 20)]).toEqual([true, false]);
  expect(Array.from({ length: 3_000 }, () => ask(busy, 0)).filter(Boolean)).toHaveLength(2_047);
  requests.stop();
  await clock.advance(1_000);
  expect(served).toEqual([]);
});
