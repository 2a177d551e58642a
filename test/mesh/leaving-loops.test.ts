/** A reader may close an iterator while it waits for the next item, as an adapter to a stream or a socket does. */
import { expect, it } from 'vitest';
import type { CallContext, Mesh } from '../../src/index.ts';
import { simulateMesh } from '../../src/testing.ts';

const waitsOf: Record<string, (mesh: Mesh) => AsyncIterable<unknown> | Promise<AsyncIterable<unknown>>> = {
  election: (mesh) => mesh.coordination.election('chief').watch(),
  tasks: (mesh) => mesh.coordination.tasks('jobs').watch(),
  worker: (mesh) => mesh.coordination.tasks('jobs').worker(),
  run: async (mesh) => (await mesh.workflows.start('defined nowhere')).watch(),
  auction: async (mesh) =>
    (await mesh.coordination.auction({ resource: 'gpu', mechanism: 'english', bidMs: 600_000 })).watch(),
};

it.each(Object.entries(waitsOf))('closing ends the wait for the next item: %s', async (_, open) => {
  await using sim = await simulateMesh({ nodes: 1 });
  const items = (await open(sim.nodes[0]))[Symbol.asyncIterator]();
  void items.next();
  const second = items.next();
  await sim.advance(1_000);
  expect(await Promise.race([items.return?.(), sim.advance(5_000)])).toMatchObject({ done: true });
  expect(await second).toMatchObject({ done: true });
});

it('a closed worker takes no task', async () => {
  await using sim = await simulateMesh({ nodes: 1 });
  const jobs = sim.nodes[0].coordination.tasks('jobs');
  const tasks = jobs.worker()[Symbol.asyncIterator]();
  void tasks.next();
  await sim.advance(1_000);
  void tasks.return?.();
  await jobs.add({ key: 'one', input: 1, attempts: 1 });
  await sim.advance(5_000);
  expect(await jobs.get('one')).toMatchObject({ state: 'ready', failures: 0 });
});

it('closing a silent stream of the agent for a key cancels its handler', async () => {
  await using sim = await simulateMesh({ nodes: 1 });
  const [mesh] = sim.nodes;
  const begun = Promise.withResolvers<AbortSignal>();
  const silent = {
    async *news(_: unknown, { signal }: CallContext) {
      begun.resolve(signal);
      yield await new Promise<string>((resolve) => signal.addEventListener('abort', () => resolve('late')));
    },
  };
  mesh.agents.define('silent', () => silent);
  const items = mesh.agents.get<typeof silent>('silent', 'one').news.stream()[Symbol.asyncIterator]();
  items.next().catch(() => undefined);
  const signal = await begun.promise;
  expect(await Promise.race([items.return?.(), sim.advance(5_000)])).toMatchObject({ done: true });
  expect(signal.aborted).toBe(true);
});
