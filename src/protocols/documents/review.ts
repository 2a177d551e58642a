/**
 * Compares this node's copies with what the validators know: at the start, after a deletion, and from time to time.
 * So a node that was away drops what was deleted, and hands in what it wrote meanwhile. Closed copies under a
 * kept prefix may be very many, and are left to `closed/kept-durables.ts`.
 */
import { isOneOf } from '../../base/catching.ts';
import { messageOf } from '../../base/errors.ts';
import { Alarm } from '../../base/runtime/alarm.ts';
import type { Clock } from '../../base/runtime/clock.ts';
import { generationIn, nameIn } from './keys.ts';
import type { Standings } from './standings.ts';
import { type Standing, type UpdateLog, unavailable } from './update-log.ts';

/** The pause between two reviews of all copies, which grows with their number, and that after a failure. */
const reviewMs = { least: 30_000, perCopy: 30, again: 2_000 };

export interface ReviewParts {
  readonly updateLog: UpdateLog;
  readonly standings: Standings;
  readonly clock: Clock;
  readonly held: ReadonlySet<string>;
  /** Drops the copies that a generation makes void. */
  readonly learn: (name: string, generation: number) => Promise<void>;
  /** Makes sure that the validators, whose last position is given, have all of a durable copy. */
  readonly handIn: (key: string, last: number) => Promise<void>;
}

export class Review {
  /** Why copies could not be dropped or handed in, by key. */
  readonly problems = new Map<string, string>();
  readonly #parts: ReviewParts;
  readonly #due = new Set<string>();
  readonly #soon: Alarm;
  readonly #regular: Alarm;
  #unsubscribe: (() => void) | undefined;
  #isRunning = false;
  #hasStopped = false;

  constructor(parts: ReviewParts) {
    this.#parts = parts;
    this.#soon = new Alarm(parts.clock, () => void this.#run());
    this.#regular = new Alarm(parts.clock, () => this.addAll(''));
  }

  /** Idempotent. */
  start(): void {
    if (this.#unsubscribe !== undefined || this.#hasStopped) return;
    this.#unsubscribe = this.#parts.updateLog.onDeleted((prefix) => this.addAll(prefix));
    this.addAll('');
  }

  add(key: string, inMs: number = reviewMs.again): void {
    this.#due.add(key);
    this.#runIn(inMs);
  }

  stop(): void {
    this.#hasStopped = true;
    this.#unsubscribe?.();
    this.#soon.cancel();
    this.#regular.cancel();
  }

  addAll(prefix: string): void {
    const { held, clock } = this.#parts;
    if (this.#hasStopped) return;
    for (const key of [...held, ...this.problems.keys()]) if (key.startsWith(prefix)) this.add(key, 0);
    this.#regular.setBy(clock.now() + Math.max(reviewMs.least, held.size * reviewMs.perCopy));
  }

  #runIn(ms: number): void {
    if (!this.#hasStopped) this.#soon.setBy(this.#parts.clock.now() + ms);
  }

  async #run(): Promise<void> {
    const { updateLog, standings, learn, handIn } = this.#parts;
    const isReachable = (key: string): boolean => updateLog.isReachable(nameIn(key));
    // The copies of a home that is away must not hold up those of the others.
    const keys = this.#isRunning ? [] : [...this.#due].filter(isReachable);
    for (const key of keys) this.#due.delete(key);
    if (this.#due.size > 0) this.#runIn(reviewMs.again);
    if (keys.length === 0) return;
    this.#isRunning = true;
    await this.#attempt(keys, async () => {
      const found = await standings.look(keys.map(nameIn));
      const durable = new Map<string, number>();
      for (const [index, key] of keys.entries()) {
        const { generation, last } = found[index] as Standing;
        if (generation > generationIn(key)) await this.settle(key, () => learn(nameIn(key), generation));
        else if (standings.isDurable(nameIn(key), found[index])) durable.set(key, last);
        else this.problems.delete(key);
      }
      for (const [key, last] of durable) {
        if (this.#hasStopped || !isReachable(key)) this.add(key);
        else await this.settle(key, () => handIn(key, last));
      }
    });
    this.#isRunning = false;
  }

  /** Resolves with whether the work on a copy has succeeded. Otherwise `problems` says why, unless validators are away. */
  settle(key: string, work: () => Promise<void>): Promise<boolean> {
    return this.#attempt([key], () => work().then(() => void this.problems.delete(key)));
  }

  /** The next review repeats what fails. */
  async #attempt(keys: readonly string[], work: () => Promise<void>): Promise<boolean> {
    try {
      await work();
      return true;
    } catch (error) {
      if (isOneOf(error, ...unavailable)) return false;
      for (const key of keys)
        this.problems.set(
          key,
          `This node's copy of document '${nameIn(key)}' differs from the validators': ${messageOf(error)}`,
        );
      return false;
    }
  }
}
