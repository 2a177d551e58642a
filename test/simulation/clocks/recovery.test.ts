/** Clocks go wrong and are corrected, with and without restarts. A checker knows the right time. */

import { describe, expect, it, onTestFinished, vi } from 'vitest';
import { ignoring } from '../../../src/base/catching.ts';
import { seededRng } from '../../../src/base/runtime/clock.ts';
import { createMesh, defineAgent, isQuorateError, type Lock, type Mesh, tickOf } from '../../../src/index.ts';
import { half, seeds } from '../seeds.ts';
import { day, hour, machines, minute, year } from './machines.ts';

const shapes = {
  'one node': { nodes: [{}], validators: 1, group: [0], users: [0, 0], prefix: '' },
  'three validators': { nodes: [{}, {}, {}, {}, {}], validators: 3, group: [0, 1, 2], users: [3, 4], prefix: '' },
  'four validators': { nodes: [{}, {}, {}, {}, {}, {}], validators: 4, group: [0, 1, 2, 3], users: [4, 5], prefix: '' },
  'a home': {
    nodes: [{}, { mode: 'hybrid', zone: 'shop' }],
    validators: 1,
    group: [1],
    users: [1, 1],
    prefix: 'zone/shop/',
  },
} as const;
type Shape = keyof typeof shapes;
const ways = ['alarm', 'task', 'sleep', 'timeout'];

async function start(shape: Shape, seed = 1) {
  const { nodes, validators, group, users, prefix } = shapes[shape];
  /** The right times at which each thing happened. */
  const happened = new Map<string, number[]>();
  const note = (what: string): undefined => void happened.set(what, [...(happened.get(what) ?? []), world.now()]);
  const readings = new Map<string, Set<number>>();
  const read = (where: string, now: number) => readings.set(where, (readings.get(where) ?? new Set<number>()).add(now));
  const till = defineAgent({
    name: 'till',
    ...(prefix !== '' && { home: 'byKey' as const }),
    state: { sold: 0 },
    actions: {
      sell: ({ state }) => ++state.sold,
      async now({ flow }) {
        await flow.step('look', () => 0);
        return flow.now;
      },
      async arm({ alarms }, { what, ...when }: { what: string } & ({ at: number } | { delayMs: number })) {
        await alarms.set('ring', { ...when, input: what });
      },
      ring: ({ flow }, what: string) => flow.step('ring', () => note(what)),
      async wait({ flow }, { what, at, delayMs = 0 }: { what: string; at?: number; delayMs?: number }) {
        await flow.step('look', () => 0);
        read(what, flow.now);
        const ms = at === undefined ? delayMs : at - flow.now;
        if (what.endsWith('sleep')) await flow.sleep(ms);
        else await flow.event('never', { timeoutMs: ms }).catch(ignoring('TIMED_OUT'));
        await flow.step('end', () => note(what));
      },
    },
  });
  const jobs = `${prefix}jobs`;
  const setUp = (mesh: Mesh, index: number): void => {
    if (index !== users[0]) return;
    mesh.agents.host(till);
    mesh.coordination.tasks<string>(jobs).work(({ input }) => note(input));
  };
  const world = await machines(nodes, { seed, validators, setUp });
  const user = () => world.node(users[0]);
  const agent = (key: string) => user().agents.get(till, `shop/${key}`);
  return {
    ...world,
    group,
    users,
    prefix,
    user,
    agent,
    readings,
    /** Starts one wait in each way. */
    async wait(name: string, when: { at: number } | { delayMs: number }): Promise<void> {
      await agent(`${name}-alarm`).arm({ what: `${name} alarm`, ...when });
      await user()
        .coordination.tasks(jobs)
        .add({ input: `${name} task`, ...('at' in when ? { notBefore: when.at } : when) });
      for (const way of ['sleep', 'timeout'])
        await agent(`${name}-${way}`).wait.start({ what: `${name} ${way}`, ...when });
      await world.advance(1_000);
    },
    expectOnce(name: string, from: number, to: number): void {
      const verdict = (at: number) => (at < from - 5_000 ? at - from : at > to + 5_000 ? at - to : 'in time');
      const seen = ways.map((way) => [way, happened.get(`${name} ${way}`)?.map(verdict)]);
      expect(seen, name).toEqual(ways.map((way) => [way, ['in time']]));
    },
    async expectRightDate(): Promise<void> {
      expect(Math.abs((await agent('clock').now()) - world.now())).toBeLessThan(5_000);
    },
    /** The dates of the ticks that have added a task to this queue. */
    async ticks(name: string): Promise<number[]> {
      const tasks = await Array.fromAsync(user().coordination.tasks(name).list());
      return tasks.map(({ key }) => tickOf(key)?.at ?? 0);
    },
  };
}
type World = Awaited<ReturnType<typeof start>>;

/** Two nodes want one lock. The returned function ends that, and returns the most holders that it has had at once. */
function contend(world: World): () => number {
  const locks: Lock[] = [];
  const over = new AbortController();
  let most = 0;
  onTestFinished(() => over.abort());
  const want = async (index: number): Promise<void> => {
    for (let lock: Lock | undefined; !over.signal.aborted;) {
      await world.advance(500);
      if (lock?.held) continue;
      try {
        lock = await world
          .node(index)
          .coordination.lock(`${world.prefix}door`, { signal: over.signal, leaseMs: 30_000 });
        locks.push(lock);
        most = Math.max(most, locks.filter(({ held }) => held).length);
      } catch (error) {
        if (!isQuorateError(error) && !over.signal.aborted) throw error;
      }
    }
  };
  for (const index of world.users) void want(index);
  return () => {
    over.abort();
    return most;
  };
}

const options = { timeout: 120_000 };

describe.each(half(Object.keys(shapes) as Shape[]))('%s', (shape) => {
  it.each(seeds(4))('follows the right time after each fault, seed %i', options, async (seed) => {
    const rng = seededRng(seed + 100 * shape.length);
    const world = await start(shape, seed);
    const { group } = world;
    const timings = { cron: { cron: '*/20 * * * * *' }, interval: { everyMs: 20_000 } };
    for (const [name, timing] of Object.entries(timings))
      await world.user().schedules.set(name, { ...timing, queue: name, overlap: 'allow', graceMs: 1_000 });
    const sell = () => world.agent('keyed').sell(undefined, { idempotencyKey: 'once' });
    await sell();
    const mostHolders = contend(world);
    const sizes = [hour, day, 3 * year, 40 * year];
    for (const sign of seed % 2 === 0 ? [1, -1] : [-1, 1]) {
      const wrongMs = sign * (sizes[rng.below(sizes.length)] as number);
      const [boots, restarts] = [rng.below(2), rng.below(3) === 0];
      const name = `${wrongMs}-${boots}-${restarts}`;
      await world.advance(rng.below(20_000));
      await (boots ? world.reboot : world.setClocks)(group, wrongMs);
      await world.advance(30_000);
      const began = world.now();
      await world.wait(`delay${name}`, { delayMs: 40_000 });
      await (restarts ? world.reboot : world.setClocks)(group, 0);
      await world.advance(30_000);
      await world.expectRightDate();
      const at = world.now() + 35_000;
      await world.wait(`date${name}`, { at });
      await world.advance(45_000);
      // A clock that leaps forward looks like a suspension, which a delay must count.
      world.expectOnce(`delay${name}`, began + (sign > 0 ? 40_000 : 0), began + 40_000 + minute);
      world.expectOnce(`date${name}`, at, at);
      for (const schedule of Object.keys(timings)) {
        const ticks = await world.ticks(schedule);
        expect(ticks, name).toEqual([...new Set(ticks)]);
        expect(
          ticks.filter((tick) => Math.abs(world.now() - 21_000 - tick) < 20_000),
          `${schedule} ${name}`,
        ).toHaveLength(2);
      }
    }
    expect(await sell()).toBe(1);
    expect(mostHolders()).toBe(1);
    expect([...world.readings].filter(([, values]) => values.size > 1)).toEqual([]);
  });
});

it.each(['three validators', 'four validators'] as const)('lets one of %s move nothing', options, async (shape) => {
  const world = await start(shape);
  const mostHolders = contend(world);
  await world.advance(1_000);
  await world.suspend(world.users[0], 40_000);
  for (const index of [0, 1]) {
    for (const wrongMs of [day, -day]) {
      await (index === 0 ? world.setClocks : world.reboot)([index], wrongMs);
      await world.advance(15_000);
      await world.expectRightDate();
    }
    expect(
      world
        .node(index)
        .health()
        .findings.map(({ found }) => found),
    ).toContainEqual(expect.stringContaining('behind the agreed date'));
    world.setClocks([index], 0);
    await world.suspend(index, 70_000);
    await world.advance(15_000);
    await world.expectRightDate();
  }
  expect(world.node(2).status().coordination.dateSetBack).toBeUndefined();
  expect(mostHolders()).toBe(1);
});

it.each([2_000, 10 * minute])(
  'keeps waits of %i ms age through a boot ahead and a suspension',
  options,
  async (ageMs) => {
    const world = await start('one node');
    const at = world.now() + 3 * day;
    await world.wait('date', { at });
    await world.wait('delay', { delayMs: 3 * day });
    await world.advance(ageMs);
    await world.reboot([0], day);
    await world.advance(40_000);
    world.setClocks([0], 0);
    await world.advance(30_000);
    expect(
      world
        .user()
        .health()
        .findings.map(({ found }) => found),
    ).toContainEqual(expect.stringContaining('set back'));
    world.skip(at - minute - world.now());
    await world.advance(2 * minute);
    for (const name of ['date', 'delay']) world.expectOnce(name, at, at);
  },
);

it('counts a suspension of ten minutes at once', options, async () => {
  const world = await start('one node');
  const at = world.now() + 11 * minute;
  await world.wait('date', { at });
  await world.wait('delay', { delayMs: at - world.now() });
  world.skip(10 * minute);
  await world.expectRightDate();
  await world.advance(2 * minute);
  for (const name of ['date', 'delay']) world.expectOnce(name, at, at);
});

it('repeats no tick of a cron expression that has started under a clock ahead, and says so', options, async () => {
  const world = await start('one node');
  const { schedules } = world.user();
  await schedules.set('cron', { cron: '*/5 * * * * *', queue: 'cron', overlap: 'allow' });
  await world.advance(3 * minute);
  world.setClocks([0], -2 * minute);
  await world.advance(20_000);
  expect((await schedules.get('cron'))?.problem?.message).toContain('do not start twice');
  await world.advance(2 * minute);
  expect((await schedules.get('cron'))?.state).toBe('active');
  const ticks = (await world.ticks('cron')).sort();
  expect(ticks).toEqual(ticks.map((_, index) => (ticks[0] as number) + index * 5_000));
  expect(ticks.length).toBeGreaterThan(38);
});

it('shows right dates, and keeps tokens and revocations, after a boot decades ahead', options, async () => {
  const world = await start('one node');
  const grant = (subject: string) => world.user().access.grant({ subject });
  const [valid, revoked] = [await grant('ann'), await grant('bob')];
  await world.user().access.revoke({ subject: 'bob' });
  await world.reboot([0], 40 * year);
  await world.advance(10_000);
  const fromAhead = await grant('cy');
  await world.advance(10_000);
  world.setClocks([0], 0);
  await world.advance(10_000);
  const { access, coordination, streams } = world.user();
  expect((await access.verify(valid)).subject).toBe('ann');
  await expect(access.verify(revoked)).rejects.toMatchObject({ data: { reason: 'revoked' } });
  await expect(access.verify(fromAhead)).rejects.toMatchObject({ data: { reason: 'expired' } });
  await coordination.lock('door');
  await coordination.tasks('q').add({ key: 'k', input: 0 });
  await streams.get('news').append(1);
  const dates = [
    (await coordination.inspect('door'))?.holders[0]?.leaseEndsAt,
    (await coordination.tasks('q').get('k'))?.addedAt,
    (await streams.get('news').info())?.changedAt,
  ];
  expect(dates.map((date = 0) => Math.floor(Math.abs(date - world.now()) / minute))).toEqual([0, 0, 0]);
});

it('follows a corrected clock in one process', async () => {
  const rightNow = Date.now;
  using wrong = vi.spyOn(Date, 'now').mockImplementation(() => rightNow() + 40 * year);
  await using mesh = await createMesh({ mode: 'local' });
  const clock = mesh.agents
    .host(defineAgent({ name: 'clock', state: {}, actions: { now: ({ flow }) => flow.now } }))
    .get('a');
  expect((await clock.now()) - rightNow()).toBeGreaterThan(39 * year);
  wrong.mockRestore();
  expect(Math.abs((await clock.now()) - rightNow())).toBeLessThan(minute);
});
