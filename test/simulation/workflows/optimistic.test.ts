/** Optimistic runs whose owners are killed and cut off. Each step returns something new, so a lost result shows. */
import { expect, it } from 'vitest';
import type { Flow, Mesh } from '../../../src/index.ts';
import { simulateMesh } from '../../../src/testing.ts';
import { maxUnstored } from '../../../src/work/workflows/run/core/state.ts';
import { Scene } from '../../work/workflows/scene.ts';
import { costly, seeds } from '../seeds.ts';

const optimistic = { optimistic: true };
const length = 240;

/** A step's own number, and what the code knew when it began. */
type Link = { readonly id: number; readonly after: number; readonly now: number };

it.each(seeds(costly(2)))('a workflow tells others only what its history keeps, seed %i', async (seed) => {
  await using mesh = await simulateMesh({ nodes: 5, validators: 1, seed });
  const [first, ...hosts] = mesh.nodes;
  // Far enough apart that each owner has become optimistic again.
  const faults = new Set([1, 2, 3].map((n) => 70 * n - 30 + ((seed * 7 * n) % 23)));
  const [told, mismatches, repeats]: [number[], Link[], number[]] = [[], [], []];
  let [ids, reached] = [0, 0];
  const codeOn = (node: Mesh) => async (flow: Flow) => {
    const chain = [0];
    let isNew = true;
    for (let n = 0; n < length; n++) {
      const [after, now] = [chain[n] as number, flow.now];
      const link = await flow.step(`link ${n}`, async (): Promise<Link> => {
        if (isNew) repeats.push(reached - n);
        [isNew, reached] = [false, n];
        if ((n + seed) % 50 === 0) await mesh.advance(3);
        if (faults.delete(n)) {
          if (faults.size !== seed % 3) return new Promise(() => mesh.crash(node));
          mesh.partition(
            [node],
            mesh.nodes.filter((other) => other !== node),
          );
        }
        return { id: ++ids, after, now };
      });
      if (link.after !== after || link.now !== now) mismatches.push(link);
      const { id } = link;
      chain.push(id);
      const others = [
        () => flow.child('hears', id),
        () => flow.step('undoable', () => told.push(id), { undo: () => undefined }),
        () => flow.step('starts', async () => void (await first.workflows.start('hears', id))),
        () => flow.race([flow.sleep(1), flow.event('never')]).then(() => told.push(id)),
      ];
      if (n % 40 === 39) await others[(seed + (n + 1) / 40) % others.length]?.();
    }
    return chain;
  };
  first.workflows.define('hears', (_, id: number) => told.push(id));
  for (const node of hosts) node.workflows.define('chain', codeOn(node), optimistic);
  await mesh.advance(2_000);
  const run = await first.workflows.start<number[]>('chain');
  const chain = await run.result();
  const links = (await run.steps()).filter(({ name }) => name.startsWith('link')).map(({ result }) => result as Link);
  expect(links.map(({ id }) => id)).toEqual(chain.slice(1));
  expect([faults.size, mismatches, told.filter((id) => !chain.includes(id))]).toEqual([0, [], []]);
  expect(told.length).toBeGreaterThanOrEqual(5);
  expect(Math.max(...repeats)).toBeGreaterThan(0);
  expect(Math.max(...repeats)).toBeLessThanOrEqual(maxUnstored);
});

it('a node that gets a run back forgets what it had built on results that were lost', async () => {
  await using mesh = await simulateMesh({ nodes: 3, validators: 1 });
  const [first, a, b] = mesh.nodes;
  const code = (name: string) => async (flow: Flow) => {
    const one = await flow.step('one', () => {
      if (name === 'a') mesh.partition([a], [first, b]);
      return name;
    });
    return [one, await flow.step('two', () => (name === 'a' ? one : new Promise<string>(() => undefined)))];
  };
  a.workflows.define('pair', code('a'), optimistic);
  const run = await first.workflows.start('pair');
  await mesh.advance(2_000);
  b.workflows.define('pair', code('b'), optimistic);
  await mesh.advance(15_000);
  mesh.heal();
  mesh.crash(b);
  expect(await run.result()).toEqual(['b', 'b']);
});

it('a cancellation undoes every step that has an undo', async () => {
  const scene = new Scene();
  const open = new Set<number>();
  const code = async (flow: Flow) => {
    for (let n = 0; ; n++) {
      await flow.step('quick', () => n);
      await flow.step('open', () => void open.add(n), { undo: () => open.delete(n) });
      await flow.step('cancel', () => void (n === 5 && scene.client.get(flow.id).cancel()));
    }
  };
  await scene.deploy({ code }, optimistic);
  expect(await scene.resultOf(await scene.client.start('code'))).toMatchObject({ data: { state: 'cancelled' } });
  expect([[...open], scene.warnings]).toEqual([[], []]);
});

it('without a quorum, the code goes past 32 steps, and begins nothing that others would see', async () => {
  await using mesh = await simulateMesh({ nodes: 2, validators: 1 });
  const [first, host] = mesh.nodes;
  const begun: string[] = [];
  const gate = Promise.withResolvers<void>();
  const seconds: Record<string, (flow: Flow) => Promise<unknown>> = {
    plain: (flow) => flow.step('plain', () => begun.push('plain')),
    undo: (flow) => flow.step('undo', () => begun.push('undo'), { undo: () => undefined }),
    signal: (flow) => flow.step('signal', () => first.workflows.get('hears').signal('go')),
    start: (flow) => flow.step('start', async () => void (await first.workflows.start('hears'))),
  };
  const code = async (flow: Flow, second: string) => {
    await flow.step('gate', () => gate.promise);
    for (let n = 0; n < (second === 'plain' ? 50 : 1); n++) await seconds[second]?.(flow);
  };
  const hears = await first.workflows.define('hears', (flow) => flow.event('go')).start(undefined, { id: 'hears' });
  const workflow = host.workflows.define('ahead', code, optimistic);
  const runs = await Promise.all(Object.keys(seconds).map((second) => workflow.start(second)));
  await mesh.advance(500);
  mesh.partition([host], [first]);
  gate.resolve();
  await mesh.advance(1_000);
  expect(begun).toEqual(Array(maxUnstored).fill('plain'));
  expect(await first.workflows.list({ workflow: 'hears' })).toMatchObject([{ id: 'hears', endedAt: undefined }]);
  mesh.heal();
  await Promise.all([...runs, hears].map((run) => run.result()));
  expect(begun).toHaveLength(51);
});
