/**
 * Named lines, each of which lets a fixed number of jobs be under way, in the order of their arrival. A job begins when
 * another ends, so a line moves at the pace of whatever its jobs wait for, even on another machine.
 */
import type { Clock } from '../runtime/clock.ts';
import { type Backlog, BacklogMeter } from './backlog.ts';

/** Offers a slot to a job. Returns false if the job is no longer wanted. */
type Offer = () => boolean;

interface Line {
  readonly waiting: Set<Offer>;
  /** A new iterator would pass all deleted entries again. This one never ends: it is used only if a job waits. */
  readonly first: Iterator<Offer>;
  readonly meter: BacklogMeter;
  held: number;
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
  run<T>(name: string, job: () => Promise<T>, isWanted: () => boolean): Promise<T | undefined> {
    const line = this.#lines.get(name) ?? this.#open(name);
    const inSlot = async (): Promise<T> => {
      try {
        return await job();
      } finally {
        this.#release(name, line);
      }
    };
    if (line.held < this.#slots) {
      line.held += 1;
      return inSlot();
    }
    line.meter.onJoined();
    const { promise, resolve } = Promise.withResolvers<boolean>();
    line.waiting.add(() => {
      const takesSlot = isWanted();
      resolve(takesSlot);
      return takesSlot;
    });
    return promise.then((hasSlot) => (hasSlot ? inSlot() : undefined));
  }

  /** Returns undefined unless the line is long. */
  backlogOf(name: string): Backlog | undefined {
    return this.#lines.get(name)?.meter.backlog;
  }

  backlogs(): Backlog[] {
    return [...this.#lines.keys()].flatMap((name) => this.backlogOf(name) ?? []);
  }

  #open(name: string): Line {
    const waiting = new Set<Offer>();
    const line = { waiting, first: waiting.values(), meter: new BacklogMeter(this.#clock), held: 0 };
    this.#lines.set(name, line);
    return line;
  }

  #release(name: string, line: Line): void {
    while (line.waiting.size > 0) {
      const offer = line.first.next().value as Offer;
      line.waiting.delete(offer);
      if (offer()) {
        line.meter.onServed();
        return;
      }
      line.meter.onDropped();
    }
    line.held -= 1;
    if (line.held === 0) this.#lines.delete(name);
  }
}
