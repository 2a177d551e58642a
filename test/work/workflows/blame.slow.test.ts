/** Runs that end their processes are found and fail, and their neighbours finish. */
import { expect, it } from 'vitest';
import { pause } from '../../../src/base/runtime/clock.ts';
import type { Flow } from '../../../src/work/workflows/calls.ts';
import { type Code, Scene } from './scene.ts';

/** Restarts the process until it has lived for a while. Returns how often it died. */
async function keepRestarting(scene: Scene, codes: Record<string, Code>): Promise<number> {
  for (let deaths = 0; deaths < 100; deaths++) {
    if (!scene.isAlive) await scene.deploy(codes);
    for (let waited = 0; waited < 40 && scene.isAlive; waited++) await scene.pass(500);
    if (scene.isAlive) return deaths;
  }
  throw new Error('It never stops dying.');
}

function neighbours(scene: Scene) {
  const undone: string[] = [];
  const work = (ms: number) => pause(scene.shared.clock, ms);
  const codes: Record<string, Code> = {
    mail: (flow: Flow) => flow.step('send', () => work(1_000)),
    idle: (flow: Flow) => flow.event('go'),
    async order(flow: Flow) {
      await flow.step('charge', () => 1, { undo: () => work(1_000) });
      throw new Error('out of stock');
    },
  };
  return { codes, undone, work };
}

it.each(['step', 'code'])('a run whose %s ends its process fails, and can be run again', async (place) => {
  const scene = new Scene();
  const { codes, undone, work } = neighbours(scene);
  const crash = () => work(300).then(() => scene.crash());
  codes['poison'] = async (flow: Flow) => {
    await flow.step('before', () => 1, { undo: () => undone.push('before') });
    return place === 'step' ? flow.step('explode', crash) : scene.crash();
  };
  const start = (name: string) => scene.client.start(name);
  const [poison, mail, idle, order] = await Promise.all([
    start('poison'),
    start('mail'),
    start('idle'),
    start('order'),
  ]);
  expect(await keepRestarting(scene, codes)).toBe(16);
  const where = place === 'step' ? { call: 2, was: 'explode' } : { call: 0 };
  const cause = { data: { reason: 'crashes', losses: 16, ...where } };
  await expect(poison.result()).rejects.toMatchObject({ data: { state: 'failed' }, cause });
  await idle.signal('go', 1);
  expect([await mail.result(), await idle.result()]).toEqual([undefined, 1]);
  expect(await order.steps()).toMatchObject([{ state: 'undone' }]);
  expect(undone).toEqual(['before']);
  await expect(order.resume()).rejects.toMatchObject({ code: 'NOT_PERMITTED' });
  await scene.deploy({ poison: (flow: Flow) => flow.step('before', () => 'fixed') });
  expect(await scene.resultOf(await poison.rerun())).toBe('fixed');
  await expect(poison.resume()).rejects.toMatchObject({ code: 'NOT_PERMITTED' });
});

it.each([1, 200])('a run that has ended its processes after %i steps is resumed under its id', async (steps) => {
  const scene = new Scene();
  let [reads, isFixed] = [0, false];
  const keys: string[] = [];
  const work = async (flow: Flow) => {
    await flow.map(Array(steps).fill(0), () => flow.step('read', () => ++reads), { concurrency: 200 });
    await flow.step('charge', ({ key }) => keys.push(key), { undo: () => undefined });
    return flow.step('explode', () => (isFixed ? 'fixed' : scene.crash()));
  };
  const run = await scene.client.start('work');
  await keepRestarting(scene, { work });
  await expect(run.result()).rejects.toMatchObject({ data: { state: 'failed' } });
  isFixed = true;
  await scene.deploy({ work });
  await run.resume();
  expect([await scene.resultOf(run), reads, new Set(keys).size]).toEqual(['fixed', steps, 2]);
  expect(await scene.client.list()).toMatchObject([{ id: run.id, state: 'done' }]);
});

it('a run whose code ends its process before it reaches its steps can be cancelled', async () => {
  const scene = new Scene();
  const work = async (flow: Flow) => {
    await flow.step('a', () => 1, { undo: () => undefined });
    await flow.event('never');
  };
  await scene.deploy({ work });
  const run = await scene.client.start('work');
  await scene.pass(100);
  scene.kill();
  await run.cancel();
  await keepRestarting(scene, { work: () => scene.crash() });
  expect((await run.status()).state).toBe('cancelled');
  const error = { message: expect.stringContaining('processes in a row') };
  expect(await run.steps()).toMatchObject([{ state: 'notUndone', error }, { state: 'withdrawn' }]);
});

it('an undo that ends its process is left out, and the others are done', async () => {
  const scene = new Scene();
  const work = async (flow: Flow) => {
    await flow.step('a', () => 1, { undo: () => undefined });
    await flow.step('b', () => 1, { undo: () => scene.crash() });
    throw new Error('It fails.');
  };
  const run = await scene.client.start('work');
  expect(await keepRestarting(scene, { work })).toBe(16);
  expect((await run.steps()).map(({ state }) => state)).toEqual(['undone', 'notUndone']);
});

it.each([false, true])('a run that only waits outlives any number of processes (paused: %s)', async (isPaused) => {
  const scene = new Scene();
  const work = async (flow: Flow) => (isPaused || (await flow.event('go'))) && flow.step('end', () => 'done');
  const run = await scene.client.start('work');
  if (isPaused) await run.pause();
  for (let life = 0; life < 40; life++) {
    await scene.deploy({ work });
    await scene.pass(10);
  }
  await (isPaused ? run.resume() : run.signal('go', true));
  expect(await scene.resultOf(run)).toBe('done');
});

it('a run whose step waits for a slot outlives any number of processes', async () => {
  const scene = new Scene();
  const hog = (flow: Flow) => flow.step('hog', () => pause(scene.shared.clock, 60_000));
  const work = (flow: Flow, isHog: boolean) => (isHog ? hog(flow) : flow.step('end', () => 'done'));
  let first = await scene.client.start('work', true);
  const run = await scene.client.start('work', false);
  // Both runs are taken at once, and the later one is delayed, so that it finds the slot in use.
  const late = async (flow: Flow, isHog: boolean) => {
    if (!isHog) await pause(scene.shared.clock, 0);
    return work(flow, isHog);
  };
  for (let life = 0; life < 40; life++) {
    await scene.deploy({ work: late }, { concurrency: 1 });
    await scene.pass(2_000);
    scene.kill();
    await first.cancel();
    first = await scene.client.start('work', true);
  }
  expect((await run.status()).endedAt).toBeUndefined();
  await first.cancel();
  await scene.deploy({ work });
  expect(await scene.resultOf(run)).toBe('done');
});

it('a run outlives any number of processes that other runs end soon after their start', async () => {
  const scene = new Scene();
  const work = (flow: Flow) => flow.step('send', () => pause(scene.shared.clock, 5_000));
  const poison = () => pause(scene.shared.clock, 3_000).then(() => scene.crash());
  const run = await scene.client.start('work');
  for (let life = 0; life < 40; life++) {
    const fresh = await scene.client.start('poison');
    await scene.deploy({ work, poison });
    await scene.until(() => !scene.isAlive);
    await fresh.cancel();
  }
  await scene.deploy({ work });
  expect(await scene.resultOf(run)).toBeUndefined();
});
