/** All watches and workers end in the same way, even while they wait for the next item. */
import { describe, expect, it } from 'vitest';
import type { CallContext, Mesh } from '../../src/index.ts';
import { simulateMesh } from '../../src/testing.ts';

type Loop = (options?: { readonly signal: AbortSignal }) => AsyncIterable<unknown>;

/** Binds a method that starts a loop. */
const watchOf =
  (watched: { watch: Loop }): Loop =>
  (options) =>
    watched.watch(options);

const loops: Record<string, (mesh: Mesh) => Loop | Promise<Loop>> = {
  registry: (mesh) => (options) => mesh.registry.watch({}, options),
  variable: (mesh) => watchOf(mesh.variables.boolean('on')),
  election: (mesh) => watchOf(mesh.coordination.election('chief')),
  map: (mesh) => watchOf(mesh.coordination.map('flags')),
  tasks: (mesh) => watchOf(mesh.coordination.tasks('jobs')),
  worker: (mesh) => (options) => mesh.coordination.tasks('jobs').worker(options),
  run: async (mesh) => watchOf(await mesh.workflows.start('defined nowhere')),
  auction: async (mesh) =>
    watchOf(await mesh.coordination.auction({ resource: 'gpu', mechanism: 'english', bidMs: 600_000 })),
};

describe.each(Object.entries(loops))('%s', (_, prepare) => {
  it.each(['closing', 'aborting', 'stopping the mesh'])('%s ends the loop without an error', async (how) => {
    await using sim = await simulateMesh({ nodes: 1 });
    const [mesh] = sim.nodes;
    const over = new AbortController();
    const items = (await prepare(mesh))({ signal: over.signal })[Symbol.asyncIterator]();
    const second = Promise.all([items.next(), items.next()]).then(([, item]) => item);
    await sim.advance(1_000);
    if (how === 'closing')
      expect(await Promise.race([items.return?.(), sim.advance(100)])).toMatchObject({ done: true });
    else if (how === 'aborting') over.abort();
    else await mesh.stop();
    expect(await Promise.race([second, sim.advance(100)])).toMatchObject({ done: true });
  });

  it('cannot be started on a stopped mesh', async () => {
    await using sim = await simulateMesh({ nodes: 1 });
    const start = await prepare(sim.nodes[0]);
    await sim.nodes[0].stop();
    expect(start).toThrow(expect.objectContaining({ code: 'STOPPED' }));
  });
});

it('when the mesh stops, `work` resolves, and a wait for a result rejects', async () => {
  await using sim = await simulateMesh({ nodes: 1 });
  const [mesh] = sim.nodes;
  const work = (): Promise<void> => mesh.coordination.tasks('jobs').work(() => 1);
  const auction = await mesh.coordination.auction({ resource: 'gpu', mechanism: 'english', bidMs: 600_000 });
  const ended = Promise.allSettled([work(), auction.result()]);
  await sim.advance(1_000);
  await mesh.stop();
  expect(await Promise.race([ended, sim.advance(100)])).toMatchObject([
    { status: 'fulfilled' },
    { reason: { code: 'STOPPED' } },
  ]);
  await expect(work()).rejects.toMatchObject({ code: 'STOPPED' });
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
