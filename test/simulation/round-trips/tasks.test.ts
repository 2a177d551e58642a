/** What a task costs with one validator. */
import { expect, test } from 'vitest';
import { simulateMesh } from '../../../src/testing.ts';
import { count } from './count.ts';

test.each([
  { worker: 'in the process of the caller', node: 1, leaseMs: 10_000, exchanges: 1 },
  { worker: 'elsewhere, with a short lease', node: 2, leaseMs: 2_000, exchanges: 1 },
  { worker: 'elsewhere, which must confirm it', node: 2, leaseMs: 10_000, exchanges: 2 },
] as const)('a lone task for an idle worker $worker', async ({ node, leaseMs, exchanges }) => {
  await using mesh = await simulateMesh({ nodes: 3, validators: 1, latency: 1 });
  const tasks = mesh.nodes[1].coordination.tasks<number, number>('jobs');
  void mesh.nodes[node].coordination
    .tasks<number, number>('jobs')
    .work(({ input }) => mesh.advance(5).then(() => input + 1), { leaseMs });
  const run = async (): Promise<void> => {
    expect(await tasks.result(await tasks.add({ input: 1 }))).toBe(2);
    await mesh.advance(20);
  };
  await run();
  await mesh.advance(3_000);
  const commits = 1 + exchanges;
  const { frames, ...counts } = await count(run);
  expect(counts).toEqual({
    commands: { 'tasks.add': 1, 'tasks.exchange': exchanges },
    queries: { 'tasks.get': 1 },
    commits,
    syncs: commits,
  });
  expect(frames).toMatchObject({ '/quorate/pbft/1': 2 * (commits + 1), '/quorate/coordination/1': 3 });
});

test.each([
  { concurrency: 1, backlog: 20, exchanges: 21, commits: 21 },
  { concurrency: 64, backlog: 640, exchanges: 22, commits: 11 },
])('$backlog tasks, $concurrency at a time', async ({ concurrency, backlog, exchanges, commits }) => {
  await using mesh = await simulateMesh({ nodes: 2, validators: 1, latency: 1 });
  const { coordination } = mesh.nodes[1];
  const tasks = coordination.tasks<number, undefined>('jobs');
  await tasks.take({ timeoutMs: 3_000 }); // A node's first wait asks for the format.
  await tasks.add(Array.from({ length: backlog }, (_, input) => ({ input })));
  const { frames: _, ...counts } = await count(() => {
    void tasks.work(() => undefined, { concurrency });
    return mesh.advance(200);
  });
  expect(counts).toEqual({ commands: { 'tasks.exchange': exchanges }, queries: {}, commits, syncs: commits });
  expect((await coordination.queues())[0]?.tasks.done).toBe(backlog);
});
