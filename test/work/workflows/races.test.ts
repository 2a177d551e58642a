/** No signal is lost to a wait that has lost a race, on the first execution or on a replay. */
import { describe, expect, it, vi } from 'vitest';
import { seededRng } from '../../../src/base/runtime/clock.ts';
import type { Flow } from '../../../src/work/workflows/calls.ts';
import { seeds } from '../../simulation/seeds.ts';
import { Scene } from './scene.ts';

const tagged = (flow: Flow, name: string) => flow.event(name).then((value) => value);
const forms: Record<string, (flow: Flow) => Promise<unknown>> = {
  'flow.race of promises': (flow) => flow.race([flow.event('a'), flow.event('b'), flow.sleep(700)]),
  'flow.race of functions': (flow) =>
    flow.race([async () => await flow.event('a'), () => flow.event('b'), () => flow.sleep(700)]),
  'Promise.race': (flow) => Promise.race([flow.event('a'), flow.event('b'), flow.sleep(700)]),
  'Promise.race after then': (flow) => Promise.race([tagged(flow, 'a'), tagged(flow, 'b'), flow.sleep(700).then()]),
  'Promise.any with timeouts': (flow) =>
    Promise.any([flow.event('a', { timeoutMs: 300 }), flow.event('b', { timeoutMs: 900 }), flow.sleep(700)]),
};

describe.each(Object.entries(forms))('%s', (_, race) => {
  it.each(seeds(6))('reads each signal once and in order, through kills and new beginnings: seed %i', async (seed) => {
    const rng = seededRng(seed);
    const scene = new Scene();
    const count = 30;
    const work = async (flow: Flow, earlier: string[]) => {
      const read = [...earlier];
      for (let round = 0; read.length < count; round++) {
        if (round === 7) return flow.continueAsNew(read);
        const value = await race(flow);
        if (value !== undefined) read.push(value as string);
        await flow.sleep(100);
      }
      return read;
    };
    await scene.deploy({ work });
    const run = await scene.client.start('work', []);
    const sent: string[] = [];
    for (let at = 0; at < count; at++) {
      const name = rng.below(2) === 0 ? 'a' : 'b';
      sent.push(`${name}${at}`);
      await run.signal(name, `${name}${at}`);
      if (rng.below(6) === 0) await scene.deploy({ work });
      if (rng.below(3) > 0) await scene.pass(rng.below(1_000));
    }
    const read = (await scene.resultOf(run)) as string[];
    const byName = (all: string[]) => Object.groupBy(all, (one) => one[0] as string);
    expect(byName(read)).toEqual(byName(sent));
    expect(scene.warnings).toEqual([]);
  });
});

async function begun(work: (flow: Flow) => unknown) {
  const scene = new Scene();
  await scene.deploy({ work });
  const run = await scene.client.start('work');
  await scene.pass(100);
  return { scene, run };
}

it.each([
  ['awaited later', (loser: Promise<unknown>) => (async () => await loser)()],
  ['in another race', (loser: Promise<unknown>, flow: Flow) => Promise.race([loser, flow.sleep(60_000)])],
])('the loser of a plain race keeps its signal if it is %s', async (_, use) => {
  const { scene, run } = await begun(async (flow) => {
    const loser = flow.event('a');
    await Promise.race([loser, flow.sleep(10)]);
    return [await use(loser, flow), await flow.event('a')];
  });
  for (const value of [1, 2]) await run.signal('a', value);
  expect(await scene.resultOf(run)).toEqual([1, 2]);
});

it('a wait that other code awaits has not lost', async () => {
  const { scene, run } = await begun(async (flow) => {
    const first = flow.event('a');
    const elsewhere = (async () => await first)();
    await Promise.race([first, flow.sleep(10)]);
    return Promise.all([elsewhere, flow.event('a')]);
  });
  for (const value of [1, 2]) await run.signal('a', value);
  expect(await scene.resultOf(run)).toEqual([1, 2]);
});

it('several waits for one event get a signal each', async () => {
  const { scene, run } = await begun((flow) => Promise.all([flow.event('vote'), flow.event('vote')]));
  for (const value of [1, 2]) await run.signal('vote', value);
  expect([await scene.resultOf(run), scene.warnings]).toEqual([[1, 2], []]);
});

it('a question that loses flow.race is closed, and its branch does not go on', async () => {
  const went: string[] = [];
  const { scene, run } = await begun(async (flow) => {
    const asked = flow.approve('pay');
    await flow.race([asked.finally(() => went.push('on')), flow.sleep(10)]);
    await flow.event('end');
    await asked;
  });
  expect((await run.status()).waitsFor.map(({ name }) => name)).toEqual(['end']);
  await expect(run.approve('pay', true)).rejects.toMatchObject({ code: 'NOT_FOUND' });
  await run.signal('end');
  expect(await scene.resultOf(run)).toMatchObject({ message: expect.stringContaining('it lost a race') });
  expect(went).toEqual([]);
  expect((await run.steps()).map(({ kind, state }) => `${kind} ${state}`)).toEqual([
    'approval withdrawn',
    'sleep done',
    'event done',
  ]);
});

it('a race that cannot be seen is reported when the code waits again', async () => {
  const { scene } = await begun(async (flow) => {
    const hidden = async () => await flow.event('a');
    await Promise.race([hidden(), flow.sleep(10)]);
    await hidden();
  });
  expect(scene.warnings).toMatchObject([{ message: expect.stringContaining('use flow.race') }]);
});

/** A table of all races grows with the backlog, and rehashing it has blocked the event loop for seconds. */
it('keeps the races and their waits in no weak table', async () => {
  const scene = new Scene();
  const keysFor = async (races: number): Promise<number> => {
    let keys = -1;
    const work = (flow: Flow) => {
      using set = vi.spyOn(WeakMap.prototype, 'set');
      const begun = Object.values(forms).flatMap((race) => Array.from({ length: races }, () => race(flow)));
      keys = set.mock.calls.length;
      return Promise.all(begun);
    };
    await scene.deploy({ work });
    expect(await scene.resultOf(await scene.client.start('work'))).toHaveLength(races * Object.keys(forms).length);
    return keys;
  };
  const few = await keysFor(1);
  expect(await keysFor(20)).toBeLessThanOrEqual(few);
});
