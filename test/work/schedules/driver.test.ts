import { expect, test } from 'vitest';
import { createMesh } from '../../../src/index.ts';
import { OrderedTasks } from '../../../src/protocols/coordination/primitives/tasks/ordered-tasks.ts';
import { ScheduleDriver } from '../../../src/work/schedules/driver.ts';
import { MeshSchedules } from '../../../src/work/schedules/mesh-schedules.ts';
import { quiet } from '../../mesh/mesh-nodes.ts';
import { pollUntil } from '../../mesh/poll.ts';
import { localNode } from '../../protocols/store/local-store.ts';
import { reducers } from './rig.ts';

test('a full store stalls a schedule visibly, and its tick starts when there is room', async () => {
  const warnings: string[] = [];
  const logger = { ...quiet, warn: (message: string) => void warnings.push(message) };
  await using mesh = await createMesh({ logger, coordination: { quotaBytes: 1 << 20 } });
  const at = Date.now();
  const definition = { queue: 'jobs', input: new Uint8Array(30_000) };
  await mesh.schedules.set('big', { ...definition, everyMs: 1e9 });
  await mesh.schedules.pause('big');
  await mesh.schedules.set('big', { ...definition, at });
  const ballast = mesh.coordination.map('ballast');
  const fill = async (): Promise<void> => {
    for (let key = 0; ; key++) await ballast.set(String(key), new Uint8Array(10_000));
  };
  await expect(fill()).rejects.toMatchObject({ code: 'LIMIT_EXCEEDED' });
  await mesh.schedules.resume('big');
  await pollUntil(() => warnings.some((text) => /schedule 'big' cannot start .* storage is full/.test(text)));
  expect(await Array.fromAsync(mesh.schedules.list({ stalled: true }))).toMatchObject([
    { name: 'big', state: 'stalled', next: [at], counts: { started: 0 }, problem: { code: 'LIMIT_EXCEEDED' } },
  ]);
  await expect(mesh.schedules.trigger('big')).rejects.toMatchObject({ code: 'LIMIT_EXCEEDED' });
  expect(await mesh.schedules.set('big', { ...definition, at })).toBe('unchanged');
  for (let key = 0; key < 20; key++) await ballast.delete(String(key));
  await mesh.coordination.tasks('jobs').take();
  expect(await mesh.schedules.get('big')).toMatchObject({ state: 'ended', problem: undefined, counts: { started: 1 } });
  expect(await Array.fromAsync(mesh.schedules.list({ stalled: true }))).toEqual([]);
});

test('a node sends nothing while no schedule is due, and leaves no timer', async () => {
  const { store, clock, ordering } = localNode(reducers());
  const calls: unknown[] = [];
  const tasks = new OrderedTasks(store);
  const driver = new ScheduleDriver({
    store,
    coordination: tasks,
    messaging: { call: async (...call: unknown[]) => calls.push(call[1]) as never },
    status: () => ({ validators: [store.self], present: [store.self] }),
    logger: quiet,
  });
  const idle = clock.timers;
  driver.update();
  await clock.advance(1_000);
  expect(clock.timers).toBe(idle);

  const schedules = new MeshSchedules(store);
  await schedules.set('monthly', { everyMs: 30 * 86_400_000, agent: 'janitor', input: 'hall' });
  await schedules.trigger('monthly');
  await clock.advance(120_000);
  let commands = 0;
  store.client.onLatency(() => commands++);
  await clock.advance(3_600_000);
  expect([calls, commands]).toEqual([['hall'], 0]);

  await schedules.trigger('monthly');
  await clock.advance(10);
  driver.stop();
  await tasks.drain();
  await clock.advance(10);
  ordering.stop();
  expect([calls.length, clock.timers]).toEqual([2, 0]);
});
