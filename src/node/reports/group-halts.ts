/** Finds the halted queues and schedules of one group. Only a validator looks, in its own copy of the state. */
import { ignoring } from '../../base/catching.ts';
import type { HaltedWork } from '../../base/reporting/finding.ts';
import { leastHaltMs } from '../../base/reporting/patience.ts';
import { pause } from '../../base/runtime/clock.ts';
import { pacesPage, type QueuePace } from '../../protocols/coordination/primitives/tasks/pace.ts';
import type { ReadOptions } from '../../protocols/store/options.ts';
import type { OrderingStatus } from '../../protocols/store/status.ts';
import type { Store } from '../../protocols/store/store.ts';
import { rootName } from '../../work/homes/names.ts';
import { isAlarm } from '../../work/schedules/alarm-names.ts';
import { alarmsQueue, callsQueue, type Shown, schedulesPage, zoneQueues } from '../../work/schedules/commands.ts';
import { tickOf } from '../../work/schedules/tick-id.ts';
import type { RunReader } from '../../work/workflows/handles/run-reader.ts';
import { QueueTrends } from './queue-trends.ts';
import { StillQueues } from './still-queues.ts';
import type { UsualDurations } from './usual-durations.ts';

export interface GroupHaltsParts {
  readonly store: Pick<Store, 'home' | 'self' | 'client' | 'clock'>;
  readonly status: () => Pick<OrderingStatus, 'validators' | 'present' | 'quorum' | 'replica'>;
  readonly runs: () => Pick<RunReader, 'find' | 'statusOf'>;
  readonly usual: UsualDurations;
}

const reading: ReadOptions = { consistency: 'local' };
/** The rest after each page. Many queues take longer, and never take more of the processor. */
const restMs = 50;
/** Failing alarms are stalled too, and may be many. They have a finding of their own. */
const maxSchedulePages = 10;

export class GroupHalts {
  readonly home: string;
  paces: readonly QueuePace[] = [];
  trends = new QueueTrends();
  readonly #parts: GroupHaltsParts;
  #queues = new StillQueues();
  #ticks = new Map<string, { readonly since: number; readonly stall: Pick<HaltedWork, 'example' | 'why'> }>();
  /** The replica's progress at the last read. */
  #readAt: number | undefined;

  constructor(parts: GroupHaltsParts) {
    this.#parts = parts;
    this.home = parts.store.home;
  }

  async look(): Promise<void> {
    const { store, status } = this.#parts;
    const { validators, present, quorum, replica } = status();
    // Nothing can move without a quorum, and another finding says so.
    if (!validators.includes(store.self) || present.length < quorum) {
      this.#forget();
      this.#ticks.clear();
      return;
    }
    if (replica === undefined || replica.executed !== this.#readAt) {
      this.paces = await this.#readPaces();
      this.#queues.look(this.paces, store.clock.now());
      await this.#readTicks();
      this.#readAt = replica?.executed;
    }
    this.trends.add(this.paces, new Set(this.#queues.halted(store.clock.now()).map(({ name }) => name)));
  }

  #forget(): void {
    this.paces = [];
    this.trends = new QueueTrends();
    this.#queues = new StillQueues();
    this.#readAt = undefined;
  }

  *halted(): Generator<HaltedWork> {
    const now = this.#parts.store.clock.now();
    yield* this.#queues.halted(now);
    for (const [name, { since, stall }] of this.#ticks)
      if (now - since >= leastHaltMs) yield { sort: 'tick', name, count: 1, ageMs: now - since, ...stall };
  }

  async #readPaces(): Promise<QueuePace[]> {
    const { client, clock } = this.#parts.store;
    const all: QueuePace[] = [];
    for await (const page of client.pages({ kind: 'tasks.paces' }, pacesPage, ({ next }) => next, reading)) {
      all.push(...page.queues.filter((pace) => !this.#onlyForwards(pace)));
      if (page.next !== undefined) await pause(clock, restMs);
    }
    return all;
  }

  /** These tasks wait for the calls of agents, which are watched as runs, or for a site that may well be off. */
  #onlyForwards({ queue, next, quietest }: QueuePace): boolean {
    if (queue === alarmsQueue || queue === callsQueue) return true;
    return this.home === rootName && queue.startsWith(zoneQueues) && tickOf(quietest ?? next?.key) !== undefined;
  }

  async #readTicks(): Promise<void> {
    const { client, clock } = this.#parts.store;
    const stalled: Shown[] = [];
    const query = { kind: 'schedules.list', prefix: '', stalled: true };
    let pages = 0;
    for await (const { schedules } of client.pages(query, schedulesPage, ({ next }) => next, reading)) {
      stalled.push(...schedules.filter(({ name, isPaused }) => !isAlarm(name) && !isPaused));
      if (++pages === maxSchedulePages) break;
    }
    const before = this.#ticks;
    const ticks: typeof before = new Map();
    for (const schedule of stalled) {
      const stall = await this.#stallOf(schedule).catch(ignoring('NOT_FOUND'));
      if (stall !== undefined)
        ticks.set(schedule.name, { since: before.get(schedule.name)?.since ?? clock.now(), stall });
    }
    this.#ticks = ticks;
  }

  /**
   * The work of a tick is watched like any other. But that gives an hour to a workflow that has never succeeded, which is
   * too long if it blocks its schedule.
   */
  async #stallOf({ name, problem, blocker }: Shown): Promise<Pick<HaltedWork, 'example' | 'why'> | undefined> {
    if (problem !== undefined) return { example: name, why: problem.message };
    if (blocker === undefined || blocker.queue !== undefined) return undefined;
    const { store, runs, usual } = this.#parts;
    const { workflow, delay } = await runs().statusOf(await runs().find(blocker.id, reading), false, reading);
    return delay !== undefined || (await usual.hasSucceeded(store, workflow)) ? undefined : { example: blocker.id };
  }
}
