/** What streams cost, counted in commands, queries and subscriptions, and what bounds their memory. */
import { expect, onTestFinished, test, vi } from 'vitest';
import { createMesh, type Mesh } from '../../../src/index.ts';
import { CommandClient } from '../../../src/protocols/store/client/client.ts';
import { simulateMesh } from '../../../src/testing.ts';
import { maxSubscribed } from '../../../src/work/streams/feed.ts';
import { ItemQueue, maxQueueBytes, maxQueuesBytes } from '../../../src/work/streams/item-queue.ts';
import { quiet } from '../../mesh/mesh-nodes.ts';

/** Returns a function that counts the calls of a method since it was last called. */
function counting(method: 'repeat' | 'query' | 'subscribe'): () => number {
  const spy = vi.spyOn(CommandClient.prototype, method);
  onTestFinished(() => spy.mockRestore());
  return () => {
    const names = spy.mock.calls.map(([first]) => (typeof first === 'string' ? first : first.kind));
    spy.mockClear();
    // A validator's health reads `streams.gap` from its own copy, however many streams there are.
    return names.filter((name) => name.startsWith('streams') && name !== 'streams.gap').length;
  };
}

async function readAll({ streams }: Mesh, name: string, into: unknown[]): Promise<void> {
  for await (const { value } of streams.get(name).items()) into.push(value);
}

async function manyStreams(count: number): Promise<void> {
  await using mesh = await simulateMesh({ nodes: Array(3).fill({ logger: quiet }), validators: 1, seed: 1 });
  const [, writing, reading] = mesh.nodes as [Mesh, Mesh, Mesh];
  const [commands, queries, subscriptions] = [counting('repeat'), counting('query'), counting('subscribe')];
  const seen = Array.from({ length: count }, (): unknown[] => []);
  const readers = seen.map((into, at) => readAll(reading, `chat/${at}`, into));
  const writers = await Promise.all(seen.map((_, at) => writing.streams.get(`chat/${at}`).open()));
  await mesh.advance(65_000);
  expect(subscriptions()).toBe(maxSubscribed + 1);
  queries();
  await mesh.advance(32_000);
  expect(queries()).toBeLessThanOrEqual(2 * Math.ceil(count / 200));

  commands();
  for (const token of [0, 1, 2, 3, 4]) {
    for (const writer of writers) void writer.write(token);
    await mesh.advance(50);
  }
  await mesh.advance(300);
  expect(seen).toEqual(Array(count).fill([0, 1, 2, 3, 4]));
  expect([queries(), commands() <= count / 20]).toEqual([0, true]);

  // The last readers go back to subscriptions of their own.
  await Promise.all(writers.slice(1).map((writer) => writer.end()));
  await Promise.all(readers.slice(1));
  await mesh.advance(100);
  await writers[0]?.write(5);
  await mesh.advance(100);
  expect(seen[0]?.at(-1)).toBe(5);
  await Promise.all([writers[0]?.end(), readers[0]]);
}

test('the streams of a node share commands, polls and a subscription, and live items need no query', () =>
  manyStreams(400));

test('so do 5,000 streams', { tags: ['large'], timeout: 300_000 }, () => manyStreams(5_000));

test('in one process, items of one turn of the event loop share a command', async () => {
  await using mesh = await createMesh({ logger: quiet });
  const commands = counting('repeat');
  const later = (at: number) =>
    new Promise((resolve) => setImmediate(() => resolve(mesh.streams.get(`t/${at}`).append(at))));
  await Promise.all(Array.from({ length: 100 }, (_, at) => later(at)));
  expect(commands()).toBe(1);
  const { largest } = await mesh.coordination.storage();
  expect(largest[0]).toMatchObject({ kind: 'streams', name: 't' });
});

test('a writer that never waits is refused beyond a limit, and pipeFrom waits instead', {
  tags: ['large'],
}, async () => {
  await using mesh = await createMesh({ logger: quiet });
  const stream = mesh.streams.get('fast', { keepBytes: 1 });
  const item = new Uint8Array(30_000);
  const count = Math.ceil(maxQueueBytes / item.length) + 1;
  const writer = await stream.open();
  expect(() => {
    for (let at = 0; at < count; at++) void writer.write(item);
  }).toThrow(expect.objectContaining({ code: 'LIMIT_EXCEEDED' }));
  await writer.end();
  await stream.pipeFrom(Array(count).fill(item));
  expect(await stream.info()).toMatchObject({ state: 'ended', items: 1 });
});

test('the queues of a node share a limit', () => {
  const backlog = { bytes: maxQueuesBytes };
  const sender = { add: () => undefined } as never;
  const queueOf = (name: string) =>
    new ItemQueue({ sender, backlog, verb: 'append', part: { name }, onEmpty: vi.fn() });
  queueOf('a').push(1);
  expect(() => queueOf('b').push(1)).toThrow(expect.objectContaining({ code: 'LIMIT_EXCEEDED' }));
});
