/** What works in one process works between two real nodes: thousands of open streams, and large messages. */
import { describe, expect, it } from 'vitest';
import { beside, node } from './mesh-nodes.ts';
import { pollUntil } from './poll.ts';

async function pair(mode: string, handler: object) {
  const calls = { concurrency: 10_000 };
  const worker = await node(mode === 'local' ? { mode: 'local', calls } : { calls });
  const web = mode === 'local' ? worker : await beside([worker]);
  await worker.registry.register('agent', handler as never);
  await pollUntil(() => web.registry.lookup('agent') !== undefined);
  return { worker, web };
}

describe.each(['local', 'cluster'])('in %s mode', (mode) => {
  it('200 streams are open at once, and each gets its own items', () => openAtOnce(200));
  it('so are 5,000', { tags: ['large'] }, () => openAtOnce(5_000));

  async function openAtOnce(count: number) {
    const all = Promise.withResolvers<void>();
    let open = 0;
    const { web, worker } = await pair(mode, async function* (n: number) {
      yield n;
      if (++open === count) all.resolve();
      await all.promise;
      yield -n - 1;
    });
    const numbers = Array.from({ length: count }, (_, n) => n);
    const read = await Promise.all(numbers.map((n) => Array.fromAsync(web.stream('agent', n))));
    expect(read).toEqual(numbers.map((n) => [n, -n - 1]));
    await pollUntil(() => worker.status().calls.mailboxes.every(({ running }) => running === 0));
  }

  it('messages, replies and items of 5 MB arrive', () => carry(5_000_000, 2));
  it('so do many at once', { tags: ['large'] }, () => carry(5_000_000, 20));
  it('so do those of 64 MiB', { tags: ['large'] }, () => carry(64 << 20, 1));

  async function carry(bytes: number, atOnce: number) {
    const { web } = await pair(mode, { echo: (text: string) => text, make: (length: number) => 'x'.repeat(length) });
    const text = 'x'.repeat(bytes);
    const echoes = Array.from({ length: atOnce }, () => web.call('agent', text, { method: 'echo' }));
    expect((await Promise.all(echoes)).every((echo) => echo === text)).toBe(true);
    expect((await web.call('agent', bytes, { method: 'make' })) === text).toBe(true);
    const items = await Array.fromAsync(web.stream('agent', text, { method: 'echo' }));
    expect(items.map((item) => item === text)).toEqual([true]);
  }
});
