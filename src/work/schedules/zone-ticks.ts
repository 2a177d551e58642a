/**
 * Schedules are in the root, and no command spans two homes. So a tick for the queue `zone/HOME/NAME` begins as a task in
 * the root. A validator takes it, adds a task with the same key in the home, and ends the first as the second ends.
 * That keeps a tick through a cut, and lets `overlap` see the real work.
 */
import { ignoring, reportUnless } from '../../base/catching.ts';
import { addCount } from '../../base/collections/maps.ts';
import { isQuorateError } from '../../base/errors.ts';
import { firstOf } from '../../base/runtime/waiting.ts';
import { queuesPage, taskStates } from '../../protocols/coordination/primitives/tasks/commands.ts';
import type { NewTask, Task, Tasks } from '../../protocols/coordination/primitives/tasks/tasks.ts';
import { type Following, isExpected, parseReply } from '../../protocols/store/store.ts';
import type { Groups, Home } from '../homes/homes.ts';
import { zoneIn } from '../homes/names.ts';
import { resendForever } from '../workflows/flow/claims.ts';
import { accepted, foundSchedule, zoneQueues, zoneTicksTopic } from './commands.ts';
import { tickOf } from './tick-id.ts';

/** How often a validator looks for the ticks of a home that was away, and those of a lost validator. Milliseconds. */
const lookMs = 10_000;
/** The ticks of one queue that a validator follows at once. The others wait in the root. */
const maxOpen = 256;

export class ZoneTicks {
  readonly #groups: Groups;
  readonly #following: Following;
  /** The number of ticks that this node follows, by queue. */
  readonly #open = new Map<string, number>();
  readonly #onError: (error: unknown) => void;

  constructor(groups: Groups) {
    const { client, onError } = groups.root.store;
    this.#groups = groups;
    this.#onError = reportUnless(onError, 'passing the ticks of schedules on to their zones', isExpected);
    this.#following = client.follow({
      topics: [zoneTicksTopic],
      everyMs: lookMs,
      read: (signal) => this.#look(signal),
      onError: this.#onError,
    });
  }

  /** Gives the open ticks back, for another validator. */
  stop(): void {
    this.#following.stop();
  }

  async #look(signal: AbortSignal): Promise<void> {
    const pages = this.#groups.root.store.client.pages(
      { kind: 'tasks.queues', after: zoneQueues },
      queuesPage,
      ({ next }) => (next?.startsWith(zoneQueues) ? next : undefined),
      { signal },
    );
    for await (const { queues } of pages) {
      for (const [queue, counts] of queues) {
        const isDue = queue.startsWith(zoneQueues) && counts[taskStates.indexOf('ready')] !== 0;
        if (isDue && this.#groups.announced().includes(zoneIn(queue))) await this.#takeAll(queue, signal);
      }
    }
  }

  async #takeAll(queue: string, stopping: AbortSignal): Promise<void> {
    const inRoot = this.#groups.root.coordination.tasks(queue);
    if (!(await hasTick(inRoot, stopping))) return;
    while (!stopping.aborted && (this.#open.get(queue) ?? 0) < maxOpen) {
      const task = await inRoot.take({ wait: false });
      if (task === undefined) return;
      addCount(this.#open, queue, 1);
      void this.#passOn(inRoot, task, stopping)
        .catch(ignoring((error) => stopping.aborted || isQuorateError(error, 'GRANT_LOST')))
        .catch(this.#onError)
        .finally(() => addCount(this.#open, queue, -1));
    }
  }

  async #passOn(inRoot: Tasks, task: Task, stopping: AbortSignal): Promise<void> {
    const { root } = this.#groups;
    const { key, input, group } = task;
    const inHome = this.#groups.at(zoneIn(inRoot.name)).coordination.tasks(inRoot.name);
    const signal = firstOf(task.signal, stopping);
    try {
      await inHome.add({ key, input, group, ...(await termsOf(root, key, signal)) }, { signal });
      await task.finish(await inHome.result(key, { signal }));
    } catch (error) {
      if (isQuorateError(error, 'HANDLER_FAILED') || isQuorateError(error, 'NOT_FOUND')) {
        await task.fail(error.cause ?? error, { retry: false });
      } else if (task.signal.aborted) {
        const followCancel = async (): Promise<boolean> =>
          (await inRoot.get(key))?.state === 'cancelled' && inHome.cancel(key);
        await root.store.client.retry(followCancel, { ...resendForever, signal: stopping });
      } else {
        await task.giveBack();
        throw error;
      }
    }
  }
}

/** Nodes of the zone that do not belong to its home use the root's queue of this name. */
async function hasTick(queue: Tasks, signal: AbortSignal): Promise<boolean> {
  for await (const { key } of queue.list({ state: 'ready', largeValues: false, signal })) if (tickOf(key)) return true;
  return false;
}

/** The tick of a schedule that has been deleted gets the defaults. */
async function termsOf({ store }: Home, key: string, signal: AbortSignal): Promise<Partial<NewTask>> {
  const query = { kind: 'schedules.get', name: tickOf(key)?.schedule ?? key };
  const target = parseReply(foundSchedule, accepted(await store.client.query(query, { signal })))?.definition.target;
  if (target?.kind !== 'queue') return {};
  const { priority, attempts, backoffMs } = target;
  return { priority, attempts, backoffMs };
}
