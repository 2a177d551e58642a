/** Schedules in whole simulated meshes, with real agreement, workflows and calls. */
import { expect, test } from 'vitest';
import { type Mesh, tickOf } from '../../../src/index.ts';
import type { CallContext } from '../../../src/protocols/messaging/messaging.ts';
import { simulateMesh } from '../../../src/testing.ts';
import { quiet } from '../../mesh/mesh-nodes.ts';
import { seeds } from '../seeds.ts';

const patient = { timeoutMs: 60_000 };
const everyMs = 5_000;

test.each(seeds(2))(
  'each tick fires once while validators die and are cut off: seed %i',
  { timeout: 300_000 },
  async (seed) => {
    await using mesh = await simulateMesh({ nodes: Array(6).fill({ logger: quiet }), validators: 4, seed });
    const node = (index: number): Mesh => mesh.nodes[index] as Mesh;
    const [setter, worker] = [node(4), node(5)];
    const called = new Set<string | undefined>();
    const calls: unknown[] = [];
    worker.workflows.define('report', (flow) => flow.step('write', () => 'written'));
    await worker.registry.register('janitor', (_: unknown, { idempotencyKey }: CallContext) => {
      calls.push(called.add(idempotencyKey));
    });
    const policy = { missed: 'all', overlap: 'queue' } as const;
    await setter.schedules.set('report', { cron: '*/5 * * * * *', workflow: 'report', ...policy }, patient);
    await setter.schedules.set('tidy', { everyMs, agent: 'janitor', ...policy }, patient);
    mesh.crash(setter);

    await mesh.advance(12_000);
    for (const index of [0, 1]) {
      mesh.crash(node(index));
      await mesh.advance(15_000 + 700 * seed);
      await mesh.restart(node(index));
      await mesh.advance(5_000);
    }
    mesh.partition([node(0), node(2)]);
    await mesh.advance(20_000);
    mesh.heal();
    await mesh.advance(60_000);

    const runs = await worker.workflows.list({ limit: 1_000, ...patient });
    const fired = { report: runs.map(({ id }) => id), tidy: [...called] };
    for (const [name, ids] of Object.entries(fired)) {
      const { createdAt } = (await worker.schedules.get(name, patient)) as { createdAt: number };
      const first = (name === 'tidy' ? createdAt : createdAt - (createdAt % everyMs)) + everyMs;
      expect(ids.length).toBeGreaterThanOrEqual(25);
      expect(ids.map((id) => tickOf(id)?.at).sort()).toEqual(ids.map((_, index) => first + index * everyMs));
    }
    expect(calls.length).toBe(called.size);
  },
);

test('a hybrid node sets a schedule, which calls its agent once it is back', async () => {
  const nodes = [{ logger: quiet }, { logger: quiet, mode: 'hybrid', zone: 'shop' }] as const;
  await using mesh = await simulateMesh({ nodes, validators: 1, seed: 1 });
  const [, shop] = mesh.nodes;
  const calls: unknown[] = [];
  await shop.registry.register('till', (message: unknown) => void calls.push(message));
  await shop.schedules.set('count', { everyMs: 100_000, agent: 'till', input: 'count' }, patient);
  await mesh.advance(90_000);
  mesh.partition([shop]);
  await mesh.advance(30_000);
  expect(calls).toEqual([]);
  mesh.heal();
  await mesh.advance(75_000);
  expect(calls).toEqual(['count']);
});

test('a call of an agent that stays absent fails after its attempts', async () => {
  await using mesh = await simulateMesh({ nodes: [{ logger: quiet }], validators: 1, seed: 1 });
  const [{ schedules }] = mesh.nodes;
  await schedules.set('wake', { everyMs: 100_000, agent: 'nobody', attempts: 5 }, patient);
  const last = async () => (await schedules.get('wake', patient))?.recent[0];
  await mesh.advance(105_000);
  expect(await last()).toMatchObject({ state: 'open', error: expect.stringContaining('nobody') });
  await mesh.advance(60_000);
  expect(await last()).toMatchObject({ state: 'failed' });
});

test('an overlap lasts while a run continues as new, and a tick can cancel it', async () => {
  await using mesh = await simulateMesh({ nodes: [{ logger: quiet }], validators: 1, seed: 1 });
  const [{ schedules, workflows }] = mesh.nodes;
  workflows.define('loop', async (flow) => {
    await flow.sleep(3_000);
    return flow.continueAsNew(undefined);
  });
  const states = async () => (await schedules.get('loop', patient))?.recent.map(({ state }) => state);
  await schedules.set('loop', { everyMs: 10_000, workflow: 'loop' }, patient);
  await mesh.advance(25_000);
  expect(await states()).toEqual(['skipped', 'open']);
  await schedules.set('loop', { everyMs: 10_000, workflow: 'loop', overlap: 'cancel' }, patient);
  await mesh.advance(10_000);
  expect(await states()).toEqual(['open', 'skipped', 'cancelled']);
});
