/** Work that a budget or a breaker holds back keeps its attempts. */
import { expect, it } from 'vitest';
import { simulateMesh } from '../../../src/testing.ts';

const [minute, day] = [60_000, 86_400_000];

it('a task and a step with one attempt wait for midnight in the zone of a budget that their agent has spent', async () => {
  await using mesh = await simulateMesh({ nodes: 2, validators: 1, seed: 1 });
  const [host, worker] = mesh.nodes;
  const queue = worker.coordination.tasks('ask');
  await queue.add({ key: 'task', input: 0, attempts: 1 });
  const now = (await queue.get('task'))?.addedAt as number;
  const midnight = (Math.floor(now / minute) + 2) * minute;
  const timeZone = `-${new Date(midnight % day).toISOString().slice(11, 16)}`;
  const budget = host.infrastructure.rateLimiter({ id: 'l', total: 2, timeZone, strict: true });
  await budget.acquire({ tokens: 2 });
  await host.registry.register('model', async () => budget.acquire({ wait: false }).then(() => 'answer'));
  await mesh.advance(2_000);
  const breaker = worker.infrastructure.circuitBreaker({ agent: 'model', failureThreshold: 1 });

  void queue.work(() => worker.call('model', 0));
  const run = await worker.workflows.define('ask', (flow) => flow.step('ask', () => worker.call('model', 0))).start();
  await mesh.advance(50_000);
  expect([breaker.state(), budget.status().admitted]).toEqual(['closed', 2]);
  expect([await queue.result('task'), await run.result()]).toEqual(['answer', 'answer']);
  expect(((await run.status()).endedAt as number) - midnight).toSatisfy((late) => late >= 0 && late < 5_000);
});

it('a task with one attempt waits for an open breaker, and fails if its probe does', async () => {
  await using mesh = await simulateMesh({ nodes: 1, validators: 1, seed: 1 });
  const [node] = mesh.nodes;
  await node.registry.register('model', () => Promise.reject(new Error('still broken')));
  node.infrastructure.circuitBreaker({ agent: 'model' }).trip({ durationMs: 10_000 });
  const queue = node.coordination.tasks('ask');
  void queue.work(() => node.call('model', 0));
  await expect(queue.result(await queue.add({ input: 0, attempts: 1 }))).rejects.toThrow('still broken');
});
