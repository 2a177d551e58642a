/** The replica of a candidate. It follows the group without voting, and so fills the stores that a validator needs. */
import { messageOf } from '../../../../base/errors.ts';
import type { Clock, Timer } from '../../../../base/runtime/clock.ts';
import type { Validator } from '../validator.ts';
import { damageIn } from './stores.ts';

export interface LearnerParts {
  readonly clock: Clock;
  /** Makes a replica that has not started. `isSuspect` is true if the last one met a damaged page. */
  readonly make: (isSuspect: boolean, onFailed: (error: unknown) => void) => Promise<Validator>;
}

/** A candidate that no validator has asked for this long stops following. What it has copied stays on its disk. */
const unwantedMs = 120_000;
/** How long a failure is reported, before the next request tries again. */
const failedMs = 5_000;

export class Learner {
  readonly #parts: LearnerParts;
  #validator: Validator | undefined;
  #starting: Promise<void> | undefined;
  #failure: string | undefined;
  #timer: Timer | undefined;
  #isSuspect = false;
  #isOver = false;

  constructor(parts: LearnerParts) {
    this.#parts = parts;
  }

  get validator(): Validator | undefined {
    return this.#validator;
  }

  get failure(): string | undefined {
    return this.#failure;
  }

  /** Starts to follow, or goes on for a while. */
  want(): void {
    if (this.#isOver || this.#failure !== undefined) return;
    this.#starting ??= this.#start();
    this.#resetAfter(unwantedMs);
  }

  /** Stops for good. Resolves when the stores are free. */
  async stop(): Promise<void> {
    this.#isOver = true;
    this.#timer?.cancel();
    this.#halt();
    await this.#starting;
  }

  async #start(): Promise<void> {
    try {
      const validator = await this.#parts.make(this.#isSuspect, (error) => this.#fail(error));
      this.#validator = validator;
      if (this.#isOver) this.#halt();
      else validator.start();
    } catch (error) {
      this.#fail(error);
    }
  }

  #fail(error: unknown): void {
    this.#halt();
    this.#isSuspect ||= damageIn(error) !== undefined;
    this.#failure = messageOf(error);
    if (!this.#isOver) this.#resetAfter(failedMs);
  }

  #halt(): void {
    this.#validator?.stop();
    this.#validator = undefined;
  }

  #resetAfter(ms: number): void {
    this.#timer?.cancel();
    this.#timer = this.#parts.clock.after(ms, async () => {
      await this.#starting;
      this.#halt();
      this.#starting = undefined;
      this.#failure = undefined;
    });
  }
}
