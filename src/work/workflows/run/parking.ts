/** Whether an execution can leave memory, and what must bring its run back. */

import { forEver, maxAwaited, pollMs, type Written } from '../journal/commands.ts';
import type { Attempts } from './attempts.ts';
import type { Delivery } from './delivery.ts';
import type { OpenCalls } from './open-calls.ts';
import type { OwnJournal } from './own-journal.ts';
import type { RunClock } from './run-clock.ts';
import type { Tenure } from './tenure.ts';

export interface ParkingParts {
  readonly attempts: Attempts;
  readonly calls: OpenCalls;
  readonly clock: RunClock;
  readonly delivery: Delivery;
  readonly journal: OwnJournal;
  readonly tenure: Tenure;
  /** The ids of the children that the run waits for. */
  readonly awaited: ReadonlySet<string>;
  /** A child is noted after a second. If the run left before, its steps would not list that child. */
  readonly owesNote: boolean;
  /** The code has returned, or the run is being undone. */
  readonly isEnding: boolean;
}

/**
 * - `working`: its code or a step runs, or its journal is being read or written.
 * - `queued`: a step waits for a slot.
 * - `resting`: it waits for signals, timers, retries, children or the end of a pause.
 * - `pinned`: it waits with something that only this process has.
 */
type Occupation = 'working' | 'queued' | 'resting' | 'pinned';

/** A view of an execution at one moment. */
export class Parking {
  readonly #parts: ParkingParts;

  constructor(parts: ParkingParts) {
    this.#parts = parts;
  }

  /** Whether the code has reacted to every entry, and has written all its own. */
  get #isLevel(): boolean {
    const { delivery, journal, owesNote } = this.#parts;
    if (owesNote) return false;
    return delivery.now > 0 && !delivery.isBusy && delivery.count === journal.entries.length && !journal.written();
  }

  /** Whether a replay would bring the code back to where it waits. */
  get #isReplayable(): boolean {
    const { calls, tenure, isEnding } = this.#parts;
    return calls.size > 0 && !isEnding && !tenure.locks?.isHolding;
  }

  get letsAgentSleep(): boolean {
    const { attempts, awaited } = this.#parts;
    return this.#isLevel && this.#isReplayable && attempts.isResting && awaited.size <= maxAwaited;
  }

  get occupation(): Occupation {
    const { attempts, tenure } = this.#parts;
    if (!this.#isLevel || attempts.hasSlot) return 'working';
    const canLeave = this.#isReplayable && tenure.listeners === 0;
    if (attempts.isResting || attempts.isBackingOff) return canLeave ? 'resting' : 'pinned';
    return attempts.isQueued && canLeave ? 'queued' : 'working';
  }

  /** The entry that parks the run. One that is queued comes back at once, to the end of its line. */
  get entry(): Written {
    const { attempts, clock, delivery, awaited } = this.#parts;
    // A child that is not named may have ended unnoticed.
    const pollAt = awaited.size > maxAwaited ? clock.date + pollMs : forEver;
    const until = Math.min(clock.nextTimerAt, attempts.nextAttemptAt, pollAt);
    const children = awaited.values().take(maxAwaited).toArray();
    return { kind: 'left', parks: { length: delivery.count, until, children } };
  }
}
