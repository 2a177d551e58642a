/**
 * Named lines, each of which lets a fixed number of jobs be under way, in the order of their arrival. A job begins when
 * another ends, so a line moves at the pace of whatever its jobs wait for, even on another machine.
 */
import type { Clock } from '../runtime/clock.ts';
import { Semaphore } from '../runtime/semaphore.ts';
import { type Backlog, BacklogMeter } from './admission.ts';

interface Line {
  readonly slots: Semaphore;
  readonly meter: BacklogMeter;
}

export class Lines {
  readonly #clock: Pick<Clock, 'now'>;
  readonly #slots: number;
  /** A line exists only while one of its slots is held. */
  readonly #lines = new Map<string, Line>();

  constructor(clock: Pick<Clock, 'now'>, slots: number) {
    this.#clock = clock;
    this.#slots = slots;
  }

  /** Runs the job at once if a slot is free. Resolves with undefined if it has waited, and is no longer wanted. */
  async run<T>(name: string, job: () => Promise<T>, isWanted: () => boolean): Promise<T | undefined> {
    const { slots, meter } = this.#lines.get(name) ?? this.#open(name);
    try {
      if (!slots.tryAcquire()) {
        meter.onJoined();
        await slots.acquire();
        const isServed = isWanted();
        meter.onLeft(isServed);
        if (!isServed) return undefined;
      }
      return await job();
    } finally {
      slots.release();
      if (slots.isIdle) this.#lines.delete(name);
    }
  }

  meterOf(name: string): BacklogMeter | undefined {
    return this.#lines.get(name)?.meter;
  }

  backlogs(): Backlog[] {
    return [...this.#lines.values()].flatMap(({ meter }) => meter.backlog ?? []);
  }

  #open(name: string): Line {
    const line = { slots: new Semaphore(this.#slots), meter: new BacklogMeter(this.#clock) };
    this.#lines.set(name, line);
    return line;
  }
}
