/** Measures streams that one host writes and this process reads. */
import assert from 'node:assert/strict';
import { setTimeout as delay } from 'node:timers/promises';
import type { Mesh } from '../../src/index.ts';
import { quantile } from '../harness.ts';

const tokens = 200;
/** How long all streams together may take for an item. */
const longestMs = 60_000;

const tell = (mesh: Mesh, method: string, count?: number) => mesh.call('speaker', count, { method });

/** All processes of a machine share the clock of `hrtime`. */
async function tokenDelays(mesh: Mesh): Promise<number[]> {
  const items = mesh.streams.get<number>('tokens').items({ timeoutMs: longestMs });
  const [delays] = await Promise.all([
    Array.fromAsync(items, ({ value }) => (Number(process.hrtime.bigint()) - value) / 1e6),
    tell(mesh, 'writeTokens', tokens),
  ]);
  assert.equal(delays.length, tokens);
  return delays;
}

/**
 * Counts the streams that were open at once: each had delivered its first item before any got its second, and then
 * delivered that too, and ended.
 */
async function countOpen(mesh: Mesh, count: number, read: (n: number, signal: AbortSignal) => AsyncIterable<unknown>) {
  const over = new AbortController();
  const begun = new Set<number>();
  const whole = new Set<number>();
  const errors: unknown[] = [];
  let ended = 0;
  const follow = async (n: number): Promise<void> => {
    const items: unknown[] = [];
    for await (const item of read(n, AbortSignal.any([over.signal]))) if (items.push(item) === 1) begun.add(n);
    if (items.join() === '1,2') whole.add(n);
  };
  const until = async (isSo: () => boolean): Promise<number> => {
    const began = performance.now();
    while (!isSo() && performance.now() < began + longestMs) await delay(5);
    return performance.now() - began;
  };
  for (let n = 0; n < count; n++) {
    void follow(n)
      .catch((error: unknown) => errors.push(error))
      .finally(() => ended++);
  }
  const openMs = await until(() => begun.size + ended >= count);
  const open = new Set(begun);
  await tell(mesh, 'proceed');
  const roundMs = await until(() => ended === count);
  if (errors.length > 0) console.error(`${errors.length} of ${count} streams failed. The first: ${errors[0]}`);
  over.abort();
  return { open: open.intersection(whole).size, openMs, roundMs };
}

export async function streamFigures(mesh: Mesh, count: number): Promise<Record<string, number | null>> {
  await mesh.agents.start('speaker', { id: 'speaker' });
  const delays = await tokenDelays(mesh);
  await tell(mesh, 'writeMany', count);
  const durable = await countOpen(mesh, count, async function* (n, signal) {
    for await (const { value } of mesh.streams.get(`many/${n}`).items({ signal })) yield value;
  });
  const called = await countOpen(mesh, count, (_, signal) =>
    mesh.stream('speaker', null, { method: 'twoItems', signal, timeoutMs: 2 * longestMs }),
  );
  return {
    streamTokenP50Ms: quantile(delays, 0.5),
    streamTokenP99Ms: quantile(delays, 0.99),
    openStreams: durable.open,
    streamsOpenMs: durable.openMs,
    streamsRoundMs: durable.roundMs,
    openCallStreams: called.open,
    callStreamsOpenMs: called.openMs,
    callStreamsRoundMs: called.roundMs,
  };
}
