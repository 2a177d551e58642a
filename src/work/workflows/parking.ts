/** Gives up a durable call that only waits, so that its agent can sleep. */
import type { Attempts } from './attempts.ts';
import type { Children } from './children.ts';
import { notOwner } from './failures.ts';
import { maxAwaited } from './journal/commands.ts';
import type { OpenCalls } from './open-calls.ts';
import type { OwnJournal } from './own-journal.ts';

export interface ParkingParts {
  readonly journal: OwnJournal;
  readonly attempts: Attempts;
  readonly calls: OpenCalls;
  readonly children: Children;
  /** The number of entries that the code has received. */
  readonly delivered: number;
}

/** Whether the code has received all there is, and only waits for signals, timers, children or the end of a pause. */
export function canPark({ journal, attempts, calls, children, delivered }: ParkingParts): boolean {
  const isLevel = delivered === journal.entries.length && !journal.written();
  return isLevel && calls.size > 0 && attempts.isResting && children.awaited.size <= maxAwaited;
}

/** The validators give the run an owner again when what it waits for has happened. */
export function park({ journal, attempts, calls, children, delivered }: ParkingParts): Promise<void> {
  const parks = { length: delivered, until: calls.nextTimerAt, children: [...children.awaited] };
  attempts.stop(notOwner());
  return journal.write({ kind: 'left', parks });
}
