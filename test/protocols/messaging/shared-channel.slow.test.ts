/** Streams beyond the first few share one channel, and behave like the others. */
import { expect, onTestFinished, test } from 'vitest';
import { encodeOpen, sharedProtocol } from '../../../src/protocols/messaging/frames.ts';
import { pollUntil } from '../../mesh/poll.ts';
import { MemoryCluster, type NodeOptions } from './harness.ts';

/** Two nodes whose next stream gets a lane. */
async function crowded(limits: NodeOptions['limits'] = {}) {
  const cluster = new MemoryCluster();
  onTestFinished(() => cluster.stop());
  const [a, b] = [cluster.node('a'), cluster.node('b', { limits })];
  const counts = { made: 0, closed: 0 };
  b.register('endless', async function* (length: number) {
    try {
      for (; ; counts.made++) yield 'x'.repeat(length);
    } finally {
      counts.closed += 1;
    }
  });
  const open = (length = 300_000) => a.messaging.stream('endless', length)[Symbol.asyncIterator]();
  await Promise.all(Array.from({ length: 32 }, () => open().next()));
  const shared = () => a.channels.filter(({ protocol }) => protocol === sharedProtocol);
  return { cluster, a, b, counts, open, shared };
}

test('a lane carries input and items under backpressure, beside one that is not read', async () => {
  const { a, b, open, shared } = await crowded();
  b.register('echo', (_: unknown, { input }: { input: AsyncIterable<unknown> }) => input);
  await open().next();
  const items = Array.from({ length: 20 }, (_, n) => `${n}`.repeat(100_000));
  const echo = () =>
    Array.fromAsync(a.messaging.stream('echo', null, { input: ReadableStream.from(items) as AsyncIterable<string> }));
  expect(await Promise.all([echo(), echo()])).toEqual([items, items]);
  expect(shared()).toHaveLength(1);
  expect([...a.misbehaviour, ...b.misbehaviour, ...a.errors, ...b.errors]).toEqual([]);
});

test('a reader that leaves ends its handler, and the last lane closes the channel', async () => {
  const { open, shared, counts } = await crowded();
  const [first, second] = [open(), open()];
  await Promise.all([first.next(), second.next()]);
  await first.return?.();
  await pollUntil(() => counts.closed === 1);
  expect((await second.next()).done).toBe(false);
  await second.return?.();
  await pollUntil(() => counts.closed === 2 && shared()[0]?.closed === true);
  expect((await open().next()).done).toBe(false);
});

test('the loss of the channel fails its streams', async () => {
  const { open, shared, counts } = await crowded();
  const stream = open();
  await stream.next();
  shared()[0]?.abort(new Error('cut'));
  await expect(Array.fromAsync({ [Symbol.asyncIterator]: () => stream })).rejects.toMatchObject({
    code: 'UNKNOWN_OUTCOME',
    data: { reason: 'connection-lost' },
  });
  await pollUntil(() => counts.closed === 1);
});

test('the callee refuses streams beyond its own limit, and says why', async () => {
  const { open, counts } = await crowded({ maxInboundStreamsPerPeer: 33 });
  const last = open();
  await last.next();
  await expect(open().next()).rejects.toMatchObject({ code: 'REJECTED', data: { reason: 'stream-limit' } });
  await last.return?.();
  await pollUntil(() => counts.closed === 1);
  expect((await open().next()).done).toBe(false);
});

const plain = { method: '', callerAgent: undefined, idempotencyKey: undefined, trace: undefined };
const first = (lane: number, length: number) =>
  Uint8Array.of(1, 0, 0, 0, lane, ...encodeOpen('endless', plain, 60_000, 0x7000_0000, length, 1_000));

test.each([
  [[Uint8Array.of(2, 0)], 'not a frame'],
  [[Uint8Array.of(9, 0, 0, 0, 1)], 'not a frame'],
  [[first(1, 300_000), first(1, 300_000)], 'a lane that cannot be opened'],
])('a malformed frame aborts the channel (%#)', async (frames, reason) => {
  const { cluster, a, b } = await crowded();
  const channel = await cluster.open(a, b.self, sharedProtocol);
  for (const frame of frames) channel.send(frame);
  await pollUntil(() => channel.closed);
  expect(b.misbehaviour).toEqual([reason]);
});

test('a peer that gives credit and does not read loses the lanes that would wait', { tags: ['large'] }, async () => {
  const { cluster, a, b, counts } = await crowded();
  const channel = await cluster.open(a, b.self, sharedProtocol);
  for (let lane = 0; lane < 20; lane++) channel.send(first(lane, 10_000_000));
  await pollUntil(() => counts.closed >= 4); // Sixteen items fit.
  expect(counts.closed).toBe(4);
});
