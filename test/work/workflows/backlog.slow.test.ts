/** A process holds a bounded number of runs, whatever they wait for, and all of them still end. */
import { describe, expect, it } from 'vitest';
import type { Mesh, WorkflowRun } from '../../../src/index.ts';
import { simulateMesh } from '../../../src/testing.ts';
import type { MeshFlow } from '../../../src/work/workflows/mesh-flow.ts';
import { Scene } from './scene.ts';

const small = { concurrency: 2, waitingInMemory: 2 };
const limit = 4;
const numbers = (length: number): number[] => Array.from({ length }, (_, n) => n);
const never = (): Promise<never> => new Promise(() => undefined);

type Workflows = Pick<Mesh['workflows'], 'list' | 'start'>;

async function start(workflows: Workflows, count: number, options = {}): Promise<WorkflowRun[]> {
  const runs: WorkflowRun[] = [];
  for (const n of numbers(count)) runs.push(await workflows.start('job', n, options));
  return runs;
}

async function loaded(workflows: Workflows): Promise<number> {
  const open = await workflows.list({ open: true, limit: 1_000 });
  return open.filter(({ node }) => node !== undefined).length;
}

const resultsOf = (runs: readonly WorkflowRun[]): Promise<unknown[]> =>
  Promise.all(runs.map((run) => run.result({ timeoutMs: 300_000 })));

/** Defines `job` on a mesh of one node. */
async function meshWith(code: (flow: MeshFlow, n: number) => unknown) {
  const sim = await simulateMesh({ nodes: 1 });
  const mesh = sim.nodes[0] as Mesh;
  mesh.workflows.define('job', code, small);
  await sim.advance(1_000);
  return Object.assign(sim, { workflows: mesh.workflows });
}

describe('runs that wait for a slot', () => {
  it('stay in storage, also at a restart, and then run in their order', async () => {
    const scene = new Scene();
    const runs = await start(scene.client, 150);
    const last = runs.at(-1) as WorkflowRun;
    await scene.deploy({ job: (flow) => flow.step('model', never) }, small);
    for (const _ of numbers(8)) await scene.pass(1_000);
    expect(await loaded(scene.client)).toBe(limit);
    expect(await last.status()).toMatchObject({ state: 'running', node: undefined, delay: undefined });

    scene.kill();
    for (const _ of numbers(4)) await scene.pass(1_000);
    expect(await last.status()).toMatchObject({ state: 'waiting', delay: { kind: 'host', needsRepair: true } });

    const order: number[] = [];
    const answer = Promise.withResolvers<void>();
    const model = (n: number) => answer.promise.then(() => order.push(n));
    await scene.deploy({ job: (flow, n) => flow.step('model', () => model(n)) }, small);
    for (const _ of numbers(4)) await scene.pass(1_000);
    expect(await loaded(scene.client)).toBe(limit);
    answer.resolve();
    await scene.until(() => order.length === 150);
    expect(order.slice(0, limit).sort()).toEqual(numbers(limit));
    expect(order.slice(limit)).toEqual(numbers(150).slice(limit));
    expect(scene.warnings).toEqual([]);
  });

  it("let one user's run pass another's backlog", async () => {
    const order: unknown[] = [];
    await using sim = await meshWith(async (flow) => {
      await flow.step('model', (): Promise<void> => sim.advance(1_000));
      order.push(flow.subject);
    });
    const hers = await start(sim.workflows, 20, { subject: 'ada' });
    const his = await start(sim.workflows, 1, { subject: 'bob' });
    await resultsOf([...hers, ...his]);
    expect(order.indexOf('bob')).toBeLessThan(2 * limit);
  });

  it('do not hold up another version', async () => {
    await using sim = await meshWith(async (flow) => {
      await flow.event('go');
      await flow.step('model', never);
    });
    const old = await start(sim.workflows, 10);
    await sim.advance(5_000);
    for (const run of old) await run.signal('go');
    sim.workflows.define('job', () => 'new', { ...small, version: 2 });
    await sim.advance(1_000);
    expect(await resultsOf(await start(sim.workflows, 1))).toEqual(['new']);
  });
});

it('parents, children and waiters for a lock all end through a crash and a deploy', async () => {
  await using sim = await simulateMesh({ nodes: 4, validators: 1 });
  const [keeper, crashing, leaving, late] = sim.nodes as readonly [Mesh, Mesh, Mesh, Mesh];
  const code = async (flow: MeshFlow, n: number): Promise<unknown> => {
    if (n < 0) return flow.step('model', () => sim.advance(500).then(() => -n - 1));
    await flow.lock(`gpu-${n % 3}`);
    return flow.child('job', -n - 1);
  };
  for (const node of [crashing, leaving]) node.workflows.define('job', code, small);
  const runs = await start(keeper.workflows, 24);
  await sim.advance(2_000);
  sim.crash(crashing);
  await sim.advance(2_000);
  await leaving.stop();
  late.workflows.define('job', code, small);
  expect(await resultsOf(runs)).toEqual(numbers(24));
});

describe('more runs than a process holds', () => {
  const failsOnce = ({ attempt }: { attempt: number }) => (attempt > 1 ? true : Promise.reject(new Error('busy')));

  it.each<[string, (flow: MeshFlow) => Promise<unknown>]>([
    ['a signal', (flow) => flow.event('go')],
    ['a timer', (flow) => flow.sleep(20_000)],
    ['a timeout', (flow) => flow.event('never', { timeoutMs: 20_000 }).catch(String)],
    ['a retry', (flow) => flow.step('model', failsOnce, { retries: 1, backoffMs: 40_000 })],
    ['a lock', (flow) => flow.lock('gpu').then(() => flow.event('go'))],
    ['a barrier', (flow) => flow.arrive('all', { participants: 12 }).then(() => flow.event('go'))],
  ])('wait for %s in storage', async (_, wait) => {
    const begun: number[] = [];
    await using sim = await meshWith(async (flow, n) => {
      await flow.step('begin', () => begun.push(n));
      await wait(flow);
      return n;
    });
    const runs = await start(sim.workflows, 12);
    await sim.advance(12_000);
    expect(begun).toEqual(numbers(12));
    expect(await loaded(sim.workflows)).toBeLessThan(limit);
    for (const run of runs) await run.signal('go');
    expect(await resultsOf(runs)).toEqual(numbers(12));
    expect(begun).toHaveLength(12);
  });

  it.each([2, 33])('make room for %i children each of their own workflow', async (count) => {
    await using sim = await meshWith(async (flow, n) =>
      n < 0 ? 0 : (await Promise.all(numbers(count).map(() => flow.child('job', -1)))).length,
    );
    const runs = await Promise.all(numbers(5).map((n) => sim.workflows.start('job', n)));
    expect(await resultsOf(runs)).toEqual(Array(5).fill(count));
  });

  it('undo a chain of children from its end', async () => {
    const undone: number[] = [];
    await using sim = await meshWith(async (flow, n) => {
      await flow.step('book', () => n, { undo: () => void undone.push(n) });
      await (n < 9 ? flow.child('job', n + 1) : flow.event('never'));
    });
    const run = await sim.workflows.start('job', 0);
    await sim.advance(10_000);
    await run.cancel();
    await expect(resultsOf([run])).rejects.toMatchObject({ code: 'WORKFLOW_FAILED' });
    expect(undone).toEqual(numbers(10).reverse());
  });

  it.each<[string, (flow: MeshFlow, signal: AbortSignal, work: () => Promise<void>) => Promise<unknown>]>([
    ['a promise of their own', (_, signal) => new Promise((resolve) => signal.addEventListener('abort', resolve))],
    ['an abort signal', (flow, signal) => flow.event('never', { signal }).catch(String)],
    [
      'a loop of steps',
      async (flow, signal, work) => {
        while (await flow.step('poll', () => work().then(() => !signal.aborted)));
      },
    ],
  ])('can wait for the last one with %s', async (_, wait) => {
    const last = new AbortController();
    await using sim = await meshWith(async (flow, n) => {
      if (n === 7) await flow.step('release', () => last.abort());
      else await wait(flow, last.signal, (): Promise<void> => sim.advance(700));
      return n;
    });
    expect(await resultsOf(await start(sim.workflows, 8))).toEqual(numbers(8));
  });
});
