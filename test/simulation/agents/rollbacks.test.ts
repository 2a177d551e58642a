/** A patch changes what the steps mean, and keeps their names. So only the list of patches tells the releases apart. */
import { describe, expect, it } from 'vitest';
import { seededRng } from '../../../src/base/runtime/clock.ts';
import { defineAgent, type Flow, type Mesh, type WorkflowRun } from '../../../src/index.ts';
import { checkDeploy, simulateMesh } from '../../../src/testing.ts';
import { costly, seeds } from '../seeds.ts';

const releases = {
  first: { patches: [], inCents: () => false },
  guarded: { patches: ['cents'], inCents: (flow) => flow.patched('cents') },
  retired: { patches: ['cents'], inCents: (flow) => flow.patched('cents', { retired: true }) },
  deleted: { patches: ['cents'], inCents: () => true },
  forgetful: { patches: [], inCents: (flow) => flow.patched('cents') },
  firstWithoutList: { inCents: () => false },
  deletedWithoutList: { inCents: () => true },
} satisfies Record<string, { patches?: string[]; inCents(flow: Flow): boolean }>;
type Release = keyof typeof releases;

describe.each(['workflow', 'action'])('the code of one %s', (form) => {
  async function shop(seed = 1) {
    const node = { logLevel: 'error' } as const;
    const sim = await simulateMesh({ nodes: [node, node, node], validators: 1, seed });
    const [keeper] = sim.nodes;
    const charged = new Map<string, number>();
    const undone: unknown[] = [];
    let orders = 0;
    const definitionsOf = (release: Release) => {
      const { inCents, ...list } = releases[release];
      async function place(flow: Flow): Promise<void> {
        await flow.step('reserve', () => 'stock', { undo: (what) => void undone.push(what) });
        const unit = inCents(flow) ? 100 : 1;
        const price = await flow.step('price', () => 12 * unit, { undo: (sum) => void undone.push(sum / unit) });
        await flow.event('shipped');
        await flow.step('charge', ({ key }) => void charged.set(key, price / unit));
      }
      const kind = defineAgent({
        name: 'order',
        idleMs: 1_000,
        ...list,
        actions: { place: ({ flow }) => place(flow) },
      });
      const host = (mesh: Mesh) =>
        form === 'action' ? mesh.agents.host(kind) : mesh.workflows.define('order', place, list);
      return { kind, host };
    };
    return {
      sim,
      undone,
      charged: () => [...charged.values()],
      check: (release: Release) => checkDeploy(keeper, definitionsOf(release).host),
      async deploy(release: Release, at: 1 | 2 = 1, crashes = false): Promise<void> {
        await (crashes ? sim.crash(sim.nodes[at]) : sim.nodes[at].stop());
        definitionsOf(release).host(await sim.restart(sim.nodes[at]));
        await sim.advance(5_000);
      },
      async order(thenMs = 3_000): Promise<WorkflowRun<unknown>> {
        const run = await (form === 'action'
          ? keeper.agents.get(definitionsOf('first').kind, `${orders++}`).place.start()
          : keeper.workflows.start('order'));
        await sim.advance(thenMs);
        return run;
      },
      async ship(run: WorkflowRun<unknown>) {
        await run.signal('shipped');
        await sim.advance(5_000);
        return run.status();
      },
      [Symbol.asyncDispose]: () => sim.stop(),
    };
  }

  it.each<[Release, Release, string]>([
    ['guarded', 'first', "has taken the patch 'cents'"],
    ['guarded', 'firstWithoutList', "has taken the patch 'cents'"],
    ['guarded', 'deletedWithoutList', "has taken the patch 'cents'"],
    ['retired', 'first', "has taken the patch 'cents'"],
    ['first', 'retired', 'needs the old path'],
    ['first', 'forgetful', 'not in its option patches'],
    ['forgetful', 'forgetful', 'not in its option patches'],
  ])('a run of %s waits under %s, as the check predicts, until a host has code that fits', async (from, to, why) => {
    await using t = await shop();
    await t.deploy(from);
    const run = await t.order();
    expect((await t.check(to)).problems).toMatchObject([{ id: run.id, message: expect.stringContaining(why) }]);
    await t.deploy(to);
    expect(await t.ship(run)).toMatchObject({ state: 'stuck', reason: expect.stringContaining(why) });
    expect(t.charged()).toEqual([]);
    await t.deploy('guarded', 2);
    expect([(await run.status()).state, t.charged()]).toEqual(['done', [12]]);
  });

  it.each<[Release, Release, number]>([
    ['guarded', 'retired', 0],
    ['retired', 'guarded', 0],
    ['retired', 'deleted', 0],
  ])('a run of %s goes on under %s, and the check counts %i', async (from, to, broken) => {
    await using t = await shop();
    await t.deploy(from);
    const run = await t.order();
    expect(await t.check(to)).toMatchObject({ runs: 1, broken });
    await t.deploy(to);
    expect([(await t.ship(run)).state, t.charged()]).toEqual(['done', [12]]);
  });

  it('code without a list does not take over a run that has stopped at a patch', async () => {
    await using t = await shop();
    await t.deploy('guarded');
    const run = await t.order();
    await t.deploy('first');
    await t.ship(run);
    await t.deploy('firstWithoutList', 2);
    expect([(await run.status()).state, t.charged()]).toEqual(['stuck', []]);
  });

  it('a cancelled run is undone only up to the patch that its code does not know', async () => {
    await using t = await shop();
    await t.deploy('guarded');
    const run = await t.order();
    await t.deploy('first');
    await run.cancel();
    await t.sim.advance(5_000);
    expect([(await run.status()).state, t.undone]).toEqual(['cancelled', ['stock']]);
    expect(await run.steps()).toContainEqual(expect.objectContaining({ name: 'price', state: 'notUndone' }));
  });

  it.each(seeds(costly(6)))('any order of deploys and crashes charges the price once: seed %i', async (seed) => {
    await using t = await shop(seed);
    const rng = seededRng(seed);
    const any = () => (['first', 'guarded', 'retired'] as const)[rng.below(3)] as Release;
    const runs: WorkflowRun<unknown>[] = [];
    for (let round = 0; round < 10; round++) {
      await t.deploy(any(), rng.below(2) === 0 ? 1 : 2, rng.below(2) === 0);
      await runs[round - 3]?.signal('shipped');
      runs.push(await t.order(rng.below(20)));
    }
    for (const run of runs.slice(-3)) await run.signal('shipped');
    await t.deploy('guarded');
    await t.sim.advance(60_000);
    expect(t.charged()).toEqual(runs.map(() => 12));
  });
});
