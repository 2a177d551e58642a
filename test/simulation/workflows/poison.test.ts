/** Runs that end their processes in all kinds of places, beside runs that do not, and crashes that no run causes. */
import { expect, it } from 'vitest';
import { pause, seededRng } from '../../../src/base/runtime/clock.ts';
import type { Flow } from '../../../src/work/workflows/calls.ts';
import { type Code, Scene } from '../../work/workflows/scene.ts';
import { costly, seeds } from '../seeds.ts';

interface Tools {
  /** Ends the process, at once or after a while. */
  die(): Promise<never>;
  work(ms: number): Promise<void>;
  /** A step whose undo is checked. */
  charge(flow: Flow): Promise<unknown>;
}

const replayed = new Set<string>();
const poisons: Record<string, (flow: Flow, tools: Tools) => Promise<unknown>> = {
  'before the first step': (_, { die }) => die(),
  'between steps': (flow, { charge, die }) =>
    charge(flow)
      .then(die)
      .then(() => charge(flow)),
  'in a step': (flow, { charge, die }) => charge(flow).then(() => flow.step('explode', die)),
  'after a sleep': (flow, { charge, die }) =>
    charge(flow)
      .then(() => flow.sleep(3_000))
      .then(die),
  'after a signal': (flow, { charge, die }) =>
    charge(flow)
      .then(() => flow.event('go'))
      .then(die),
  'in a child': (flow, { charge }) => charge(flow).then(() => flow.child('between steps')),
  'in a retry': (flow, { die }) =>
    flow.step('explode', ({ attempt }) => (attempt < 3 ? Promise.reject(new Error('busy')) : die()), { retries: 5 }),
  async 'beside steps that get on'(flow, { charge, die, work }) {
    await charge(flow);
    void flow.step('explode', () => work(100).then(die));
    for (;;) await flow.step('poll', () => work(60));
  },
  async 'in an undo'(flow, { charge, die }) {
    await charge(flow);
    await flow.step('ship', () => 1, { undo: die });
    throw new Error('out of stock');
  },
  async 'in the undo of a child'(flow, { charge }) {
    await charge(flow);
    await flow.child('shipment', null, { undo: true });
    throw new Error('out of stock');
  },
  async 'in each replay'(flow, { die }) {
    if (replayed.has(flow.id)) await die();
    await flow.step('first', () => 1);
    replayed.add(flow.id);
    await die();
  },
};

const innocents: typeof poisons = {
  short: (flow, { work }) => flow.step('send', () => work(1_000)),
  async long(flow, { work }) {
    for (let step = 0; step < 10; step++) await flow.step('part', () => work(700)).then(() => flow.sleep(2_000));
  },
  waiting: (flow) => flow.event('end'),
  parent: (flow) => flow.child('waiting', null, { id: `${flow.id} child` }),
};

/** Sixteen to find it out, four to replay it for its undos, and a few that happen before it is a suspect. */
const mostDeaths = 24;

async function simulate(seed: number, places: readonly string[], isSlow: boolean): Promise<void> {
  const scene = new Scene();
  const rng = seededRng(seed);
  const pick = <T>(...all: T[]): T => all[rng.below(all.length)] as T;
  const deaths = new Map<string, number>();
  const charged = new Set<string>();
  replayed.clear();
  let life = 0;
  const codesOf = (own: number): Record<string, Code> => {
    const isAlive = () => own === life && scene.isAlive;
    const work = (ms: number) => pause(scene.shared.clock, ms).then(() => (isAlive() ? undefined : never()));
    const toolsOf = ({ id }: Flow): Tools => ({
      work,
      async die() {
        if (isSlow) await work(200);
        if (!isAlive()) return never();
        deaths.set(id, (deaths.get(id) ?? 0) + 1);
        return scene.crash(pick('exit', 'exit', 'hang'));
      },
      charge: (flow) => flow.step('charge', () => void charged.add(id), { undo: () => charged.delete(id) }),
    });
    const shipment: (typeof poisons)[string] = (flow, { die }) => flow.step('ship', () => 1, { undo: die });
    const all = Object.entries({ ...poisons, ...innocents, shipment });
    return Object.fromEntries(all.map(([name, code]) => [name, (flow: Flow) => code(flow, toolsOf(flow))]));
  };
  const start = (name: string) => scene.client.start(name, null, { id: name });
  const guilty = await Promise.all(places.map(start));
  const healthy = await Promise.all(Object.keys(innocents).map(start));
  for (const run of guilty) await run.signal('go', 1);
  const isOver = async (runs: typeof guilty) =>
    (await Promise.all(runs.map((run) => run.status()))).every(({ endedAt }) => endedAt !== undefined);
  const runUntilOver = async (runs: typeof guilty) => {
    for (let round = 0; !(await isOver(runs)); round++) {
      if (round > 3_000 || life > 30 * places.length + 30) throw new Error(`No end after ${life} processes.`);
      if (!scene.isAlive) await scene.deploy(codesOf(++life));
      await scene.pass(500);
      if (rng.float() < 0.02) scene.kill();
    }
  };
  await runUntilOver(guilty);
  for (const id of ['waiting', 'parent child']) await scene.client.get(id).signal('end', 1);
  await runUntilOver(healthy);

  for (const run of healthy) expect([run.id, (await run.status()).state]).toEqual([run.id, 'done']);
  for (const run of guilty) {
    const message = expect.stringMatching(run.id.includes('undo') ? /out of stock/ : /processes in a row .* 'rerun'/);
    await expect(run.result()).rejects.toMatchObject({ message, data: { id: run.id, state: 'failed' } });
  }
  expect([...charged]).toEqual([]);
  expect([...deaths].filter(([, count]) => count > mostDeaths)).toEqual([]);
}

const never = () => new Promise<never>(() => undefined);

it.each(Object.keys(poisons))('a run that ends its process %s fails, and no other run does', async (place) => {
  for (const isSlow of [false, true]) await simulate(1, [place], isSlow);
});

it.each(seeds(costly(10)))('so do several at once: seed %i', (seed) => {
  const rng = seededRng(1_000 + seed);
  const places = Object.keys(poisons).map((place) => [rng.float(), place] as const);
  return simulate(
    seed,
    places
      .sort(([a], [b]) => a - b)
      .slice(0, 3)
      .map(([, place]) => place),
    seed % 2 === 1,
  );
});
