/** A validator of `bench/storage.ts`. It runs beside a build of the package, and answers each message of its parent. */
import { flushCompileCache } from 'node:module';
import { createHistogram, monitorEventLoopDelay } from 'node:perf_hooks';
import { setTimeout as delay } from 'node:timers/promises';
import type * as Quorate from '../../src/index.ts';

process.on('disconnect', () => process.exit());
const { createMesh }: typeof Quorate = await import(new URL('dist/index.js', import.meta.url).href);
const mesh = await createMesh(JSON.parse(process.argv[2] ?? '') as Quorate.MeshOptions);
const delays = monitorEventLoopDelay({ resolution: 5 });
delays.enable();
/** The most processor time of this thread between two timers. The rest of a delay is a wait for a core or the disk. */
const turns = createHistogram();
let usedBefore = process.threadCpuUsage();
setInterval(() => {
  const { user, system } = process.threadCpuUsage(usedBefore);
  usedBefore = process.threadCpuUsage();
  turns.record(Math.max(1, Math.round(user + system)));
}, 5);

const requests = {
  commit: () => mesh.coordination.counter('commits').add(1, { timeoutMs: 60_000 }),
  /** Waits while the node copies the whole state. */
  add: (node: Quorate.NodeId) => mesh.coordination.validators.add(node, { timeoutMs: 1_200_000 }),
  /** `blockedMs` is the longest delay of the event loop since the last time. */
  measure() {
    const blockedMs = delays.max / 1e6;
    const turnCpuMs = turns.max / 1e3;
    delays.reset();
    turns.reset();
    const { user, system } = process.cpuUsage();
    return { rssMB: process.memoryUsage.rss() / 1e6, cpuUs: user + system, blockedMs, turnCpuMs };
  },
  /** Returns the memory of objects and buffers that a garbage collection leaves. */
  async liveMB() {
    // Buffers are freed one collection later.
    for (const _ of [1, 2]) {
      globalThis.gc?.();
      await delay(50);
    }
    delays.reset();
    turns.reset();
    const { heapUsed, external } = process.memoryUsage();
    return (heapUsed + external) / 1e6;
  },
  status: () => mesh.status(),
};
export type Requests = typeof requests;

process.on('message', async ([name, argument]: [keyof Requests, never]) => {
  process.send?.({ answer: await requests[name](argument) });
});
flushCompileCache(); // It will be killed.
process.send?.({});
