/** A validator of `bench/storage.ts`. It answers each message of its parent with one. */
import { flushCompileCache } from 'node:module';
import { monitorEventLoopDelay } from 'node:perf_hooks';
import { createMesh, type MeshOptions, type NodeId } from '../../src/index.ts';

process.on('disconnect', () => process.exit());
const mesh = await createMesh(JSON.parse(process.argv[2] ?? '') as MeshOptions);
const delays = monitorEventLoopDelay({ resolution: 5 });
delays.enable();

const requests = {
  commit: () => mesh.coordination.counter('commits').add(1, { timeoutMs: 60_000 }),
  add: (node: NodeId) => mesh.coordination.validators.add(node, { timeoutMs: 60_000 }),
  /** `blockedMs` is the longest delay of the event loop since the last time. */
  measure() {
    const blockedMs = delays.max / 1e6;
    delays.reset();
    const { user, system } = process.cpuUsage();
    return { rssMB: process.memoryUsage.rss() / 1e6, cpuUs: user + system, blockedMs };
  },
  status: () => mesh.status(),
};
export type Requests = typeof requests;

process.on('message', async ([name, argument]: [keyof Requests, never]) => {
  process.send?.({ answer: await requests[name](argument) });
});
flushCompileCache(); // It will be killed.
process.send?.({});
