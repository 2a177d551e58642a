/**
 * Finds the queues of one group that no worker serves, and the tasks whose workers are silent. Pure. Ages count from the
 * look that first saw a task, so neither a pause, a wrong clock nor a night without power makes work look old.
 */
import type { HaltedWork } from '../../base/reporting/finding.ts';
import { leastHaltMs, patienceFor, unknownHaltMs } from '../../base/reporting/patience.ts';
import type { QueuePace } from '../../protocols/coordination/primitives/tasks/pace.ts';

interface Watched {
  readonly pace: QueuePace;
  /** Since when the next task has been the same, and since when no worker has had any task meanwhile. */
  readonly nextSince: number;
  readonly idleSince: number;
  /** When each of the running tasks was first seen. */
  readonly runningSince: ReadonlyMap<number, number>;
  /** It stays while a task is halted, so that others which recover from the same outage cannot make that look usual. */
  readonly usualMs: number | undefined;
}

export class StillQueues {
  #watched = new Map<string, Watched>();

  look(paces: readonly QueuePace[], now: number): void {
    const follow = (pace: QueuePace): Watched => {
      const before = this.#watched.get(pace.queue);
      const same = before?.pace.next?.version === pace.next?.version ? before : undefined;
      const isHung = before !== undefined && hungSince(before, now).length > 0;
      return {
        pace,
        nextSince: same?.nextSince ?? now,
        idleSince: same === undefined || same.pace.isBusy ? now : same.idleSince,
        runningSince: new Map(pace.running.map((version) => [version, before?.runningSince.get(version) ?? now])),
        usualMs: isHung ? before.usualMs : pace.usualMs,
      };
    };
    this.#watched = new Map(paces.map((pace) => [pace.queue, follow(pace)]));
  }

  *halted(now: number): Generator<HaltedWork> {
    for (const watched of this.#watched.values()) {
      const { pace, nextSince, idleSince, usualMs } = watched;
      const { queue: name, next, quietest, backlog } = pace;
      const hung = hungSince(watched, now);
      if (hung[0] !== undefined && quietest !== undefined) {
        const usual = usualMs !== undefined && { usualMs };
        yield { sort: 'task', name, count: hung.length, ageMs: now - hung[0], example: quietest, ...usual };
      }
      const isUnserved = !pace.isBusy && now - idleSince >= leastHaltMs;
      // A free worker passes over a task that is for other agents. One of those may only be busy.
      const isPassedOver = pace.hasWaiters && hung.length === 0 && now - nextSince >= unknownHaltMs;
      if (next !== undefined && (isUnserved || isPassedOver))
        yield { sort: 'queue', name, count: backlog, ageMs: now - nextSince, example: next.key };
    }
  }
}

const hungSince = ({ runningSince, usualMs }: Watched, now: number): number[] =>
  [...runningSince.values()].filter((since) => now - since >= patienceFor(usualMs));
