/**
 * A year of schedules: the real reducers, drivers and handles of three validators, over one shared order. A whole
 * simulated mesh would spend that year on heartbeats. Processes die and are cut off, mostly while they fire; their
 * commands arrive up to 40 days late; and all of them are down for days.
 */
import { expect, test } from 'vitest';
import { decodePayload } from '../../../src/base/encoding/codec.ts';
import { QuorateError } from '../../../src/base/errors.ts';
import { createIdentity } from '../../../src/base/identity/identity.ts';
import { Alarm } from '../../../src/base/runtime/alarm.ts';
import { type Clock, seededRng } from '../../../src/base/runtime/clock.ts';
import { tickOf } from '../../../src/index.ts';
import { changesOf } from '../../../src/protocols/coordination/primitives/tasks/commands.ts';
import { OrderedTasks } from '../../../src/protocols/coordination/primitives/tasks/ordered-tasks.ts';
import { isExpected } from '../../../src/protocols/store/client/client.ts';
import type { Ordering } from '../../../src/protocols/store/client/ordering.ts';
import { loadCron } from '../../../src/work/schedules/calendar.ts';
import { ScheduleDriver } from '../../../src/work/schedules/driver.ts';
import { MeshSchedules } from '../../../src/work/schedules/mesh-schedules.ts';
import { MeshWorkflows } from '../../../src/work/workflows/mesh-workflows.ts';
import { quiet } from '../../mesh/mesh-nodes.ts';
import { ManualClock, SharedOrder, toolsOver } from '../../protocols/store/local-store.ts';
import { reducers } from '../../work/schedules/rig.ts';
import { costly, seeds } from '../seeds.ts';

const minuteMs = 60_000;
const hourMs = 60 * minuteMs;
const dayMs = 24 * hourMs;
const [from, to] = [Date.UTC(2026, 0, 1), Date.UTC(2027, 0, 1)];

const policy = { missed: 'all', overlap: 'allow' } as const;
const definitions = {
  nightly: { cron: '30 2 * * *', timeZone: 'Europe/Berlin', workflow: 'nightly', ...policy },
  halves: { cron: '*/30 1,2 * * *', timeZone: 'America/New_York', queue: 'jobs', ...policy },
  interval: { everyMs: 17 * hourMs, queue: 'jobs', ...policy },
  weekly: { cron: '0 0 * * 0', timeZone: 'Europe/Berlin', agent: 'janitor', ...policy },
} as const;

/** The ticks of the year, from reading the wall clocks of the zones every half hour. It uses no cron library. */
function expectedTicks(): Record<keyof typeof definitions, number[]> {
  const halfHours = Array.from({ length: (to - from) / (30 * minuteMs) }, (_, at) => from + (at + 1) * 30 * minuteMs);
  const readings = (timeZone: string): (readonly [time: number, day: string, clock: string])[] => {
    const { format } = new Intl.DateTimeFormat('sv-SE', { timeZone, dateStyle: 'short', timeStyle: 'short' });
    return halfHours.map((time) => [time, ...(format(time).split(' ') as [string, string])]);
  };
  const berlin = readings('Europe/Berlin');
  const firstOfDay = new Map(
    berlin.flatMap(([time, day, at]) => (at >= '02:30' ? [[day, time] as const] : [])).reverse(),
  );
  return {
    nightly: [...firstOfDay.values()].reverse(),
    halves: readings('America/New_York').flatMap(([time, , at]) => (/^0[12]/.test(at) ? [time] : [])),
    interval: halfHours.filter((time) => (time - from) % (17 * hourMs) === 0),
    weekly: berlin.flatMap(([time, day, at]) => (at === '00:00' && new Date(day).getUTCDay() === 0 ? [time] : [])),
  };
}

interface Life {
  state: 'up' | 'cut' | 'dead';
  end(): void;
}

class World {
  readonly clock = new ManualClock();
  readonly order = new SharedOrder(reducers(), this.clock);
  readonly observer = this.order.node();
  /** The ids of all work that appeared, with the time of that. */
  readonly seen = new Map<string, number>();
  readonly faults = { kills: 0, cuts: 0, late: 0, outages: 0 };
  readonly errors: unknown[] = [];
  isCalm = true;
  readonly #identities = [1, 2, 3].map((seed) => createIdentity(new Uint8Array(32).fill(seed)));
  readonly #lives: Life[] = [];
  readonly #rng;
  /** Resolves when the next process starts or is reconnected. */
  #recovery = Promise.withResolvers<void>();
  readonly #deadline = new Alarm(this.clock, () => this.#apply(() => this.order.tick()));

  constructor(seed: number) {
    this.#rng = seededRng(seed);
    this.clock.jumpWall(from - this.clock.wallNow());
    this.observer.ordering.subscribe(changesOf('jobs'), (payload) => {
      this.#see(((decodePayload(payload as Uint8Array) as { value: unknown }).value as { key: string }).key);
    });
    for (const index of [0, 1, 2]) this.#start(index);
  }

  /** All processes die, and the validators read their state back. */
  outage(): void {
    this.faults.outages += 1;
    const downMs = this.#rng.below(4 * dayMs);
    for (const index of [0, 1, 2]) this.#kill(index, downMs + this.#rng.below(minuteMs));
    this.order.machine.restore(this.order.machine.snapshot());
  }

  #see(id: string): void {
    if (!this.seen.has(id)) this.seen.set(id, this.clock.wallNow());
  }

  get #hasQuorum(): boolean {
    return this.#lives.filter(({ state }) => state === 'up').length >= 2;
  }

  #apply<T>(act: () => T): T | undefined {
    if (!this.#hasQuorum) return undefined;
    const result = act();
    const due = this.order.machine.nextDeadline() ?? Number.POSITIVE_INFINITY;
    this.#deadline.set(this.clock.now() + due - this.clock.wallNow());
    return result;
  }

  #kill(index: number, downMs: number): void {
    const life = this.#lives[index] as Life;
    if (life.state === 'dead') return;
    life.state = 'dead';
    life.end();
    this.clock.after(downMs, () => this.#start(index));
  }

  /** Decides what happens to a process that has just sent a command. */
  #strike(index: number, life: Life, gap: () => void): void {
    const lastsMs = this.#rng.below(this.#rng.below(2) === 0 ? 5_000 : 3 * hourMs);
    if (this.#rng.below(2) === 0) {
      this.faults.kills += 1;
      this.#kill(index, lastsMs);
      return;
    }
    this.faults.cuts += 1;
    life.state = 'cut';
    this.clock.after(lastsMs, () => {
      if (life.state !== 'cut') return;
      life.state = 'up';
      gap();
      this.#recover();
    });
  }

  #orderingOf(index: number, life: Life, gaps: Set<() => void>): Ordering {
    const { ordering: inner, self } = this.order.node(this.#identities[index]);
    const reach = async (): Promise<void> => {
      await undefined;
      if (life.state === 'dead') await new Promise(() => undefined);
      if (life.state === 'up' && this.#hasQuorum) return;
      // Timing out again and again would only make the year slow.
      await this.#recovery.promise;
      throw new QuorateError('NO_QUORUM', 'Cut off.');
    };
    return {
      ...inner,
      query: (query) => reach().then(() => inner.query(query)),
      submit: async (command) => {
        await reach();
        const send = () => this.#apply(() => this.order.apply(command, self));
        if (this.isCalm || this.#rng.below(12) > 0)
          return send() ?? Promise.reject(new QuorateError('NO_QUORUM', 'Gone.'));
        const fate = this.#rng.below(3);
        if (fate === 0) send();
        if (fate === 1) this.faults.late += 1;
        if (fate === 1) this.clock.after(this.#rng.below(this.#rng.below(2) === 0 ? 3_000 : 40 * dayMs), send);
        if (life.state === 'up') this.#strike(index, life, () => gaps.forEach((gap) => void gap()));
        throw new QuorateError('UNKNOWN_OUTCOME', 'No answer.');
      },
      subscribe: (topic, subscriber) => {
        const gap = (): void => subscriber(undefined);
        const remove = inner.subscribe(topic, (event) => life.state === 'up' && subscriber(event));
        gaps.add(gap);
        queueMicrotask(() => gaps.has(gap) && gap());
        return () => {
          gaps.delete(gap);
          remove();
        };
      },
    };
  }

  #start(index: number): void {
    const life: Life = { state: 'up', end: () => undefined };
    this.#lives[index] = life;
    const identity = this.#identities[index] as ReturnType<typeof createIdentity>;
    const onError = (error: unknown): void => void (isExpected(error) || this.errors.push(error));
    const clock: Clock = {
      now: () => this.clock.now(),
      wallNow: () => this.clock.wallNow(),
      after: (ms, fire) => this.clock.after(ms, () => life.state !== 'dead' && fire()),
    };
    const store = { ...toolsOver(this.#orderingOf(index, life, new Set()), identity, clock), onError };
    const validators = this.#identities.map(({ id }) => id);
    const driver = new ScheduleDriver({
      store,
      coordination: new OrderedTasks(store),
      messaging: { call: async (_agent, _message, options) => this.#see(options?.idempotencyKey as string) as never },
      // Nobody notices that another has failed.
      status: () => ({ validators, present: validators }),
      logger: { ...quiet, warn: (message) => void this.errors.push(message) },
    });
    life.end = () => {
      driver.stop();
      store.client.stop();
    };
    driver.update();
    // Like a program that is deployed anew each month.
    const input = new Date(this.clock.wallNow()).getUTCMonth();
    for (const [name, definition] of Object.entries(definitions)) {
      new MeshSchedules(store).set(name, { ...definition, input }).catch(onError);
    }
    this.#recover();
  }

  #recover(): void {
    this.#recovery.resolve();
    this.#recovery = Promise.withResolvers();
    this.#apply(() => this.order.tick());
  }
}

test.each(seeds(costly(2)))(
  'in a year with kills and partitions, each tick fires once: seed %i',
  { timeout: 300_000 },
  async (seed) => {
    await loadCron();
    const world = new World(seed);
    const { clock, seen } = world;
    await clock.advance(dayMs);
    world.isCalm = false;
    while (clock.wallNow() < to - 30 * dayMs) {
      await clock.advance(21 * dayMs + seed * hourMs);
      world.outage();
    }
    world.isCalm = true;
    await clock.advance(to - clock.wallNow());

    const runs = await new MeshWorkflows(world.observer).list({ limit: 1_000 });
    const work = [...seen, ...runs.map(({ id, startedAt }) => [id, startedAt] as const)];
    const fired = work.map(([id, time]) => ({ ...(tickOf(id) as { schedule: string; at: number }), time }));
    const expected = expectedTicks();
    for (const [name, ticks] of Object.entries(expected)) {
      const times = fired.filter(({ schedule }) => schedule === name).map(({ at }) => at);
      expect(times.sort(), name).toEqual(ticks);
    }
    expect([expected.nightly.length, expected.halves.length]).toEqual([365, 4 * 365]);
    expect(fired.filter(({ at, time }) => time < at)).toEqual([]);
    expect(fired.filter(({ at, time }) => time - at <= 3_000).length).toBeGreaterThan(0.8 * fired.length);
    expect(world.errors).toEqual([]);
    expect(Math.min(...Object.values(world.faults))).toBeGreaterThan(10);
  },
);
