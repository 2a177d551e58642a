/**
 * Keeps this node's copies level with one counterpart: another holder, the validators or the hub. It finds out what
 * differs, and then exchanges those documents, a few at a time. A document that is refused holds up no other.
 *
 * Invariant: a name that was added is exchanged afterwards, unless the reconciler stops.
 */
import { whenSettled } from '../../../base/catching.ts';
import { asError, QuorateError, stopped } from '../../../base/errors.ts';
import { Alarm } from '../../../base/runtime/alarm.ts';
import { Backoff, backoffDelay } from '../../../base/runtime/backoff.ts';
import { Condition } from '../../../base/runtime/condition.ts';
import type { Runtime } from '../../../base/runtime/runtime.ts';
import { sharedRun } from '../../../base/runtime/shared-run.ts';
import { untilAborted } from '../../../base/runtime/waiting.ts';
import { keptDocumentsCap } from '../limits.ts';

export interface Counterpart {
  /** Yields the names of the documents that may differ. */
  differences(): AsyncIterable<string>;
  exchange(name: string): Promise<void>;
  /** Whether an error says that the counterpart is out of reach, and nothing about one document. */
  isAway(error: unknown): boolean;
}

export const exchangesAtOnce = 8;
const awayMs = { first: 250, most: 30_000 };
const refusedMs = { first: 2_000, most: 600_000 };
/** Stands for the comparison among the names. No document has it. */
const all = '';

export class Reconciler {
  readonly #counterpart: Counterpart;
  readonly #clock: Runtime['clock'];
  readonly #backoff: Backoff;
  readonly #alarm: Alarm;
  readonly #progress = new Condition();
  readonly #due = new Set<string>();
  readonly #later = new Map<string, number>();
  readonly #running = new Map<string, { callers: number; readonly run: () => Promise<void> }>();
  readonly #refused = new Map<string, { readonly error: Error; readonly times: number }>();
  /** Set while the counterpart is away. */
  #pausedUntil: number | undefined;
  #hasStopped = false;

  constructor(counterpart: Counterpart, { clock, rng }: Pick<Runtime, 'clock' | 'rng'>) {
    this.#counterpart = counterpart;
    this.#clock = clock;
    this.#backoff = new Backoff(rng, awayMs.first, awayMs.most);
    this.#alarm = new Alarm(clock, () => this.#promote((_, at) => at <= clock.now()));
  }

  /** Yields each document whose last exchange was refused. A comparison that has failed has no name. */
  *refusals(): Generator<readonly [name: string | undefined, error: Error]> {
    for (const [name, { error }] of this.#refused) yield [name === all ? undefined : name, error];
  }

  isRefused(name: string): boolean {
    return this.#refused.has(name);
  }

  compare(): void {
    this.add(all, 0);
  }

  add(name: string, inMs: number): void {
    if (this.#hasStopped || this.#due.has(name)) return;
    const at = Math.min(this.#clock.now() + inMs, this.#later.get(name) ?? Number.POSITIVE_INFINITY);
    if (inMs === 0) {
      this.#due.add(name);
      this.#start();
      return;
    }
    this.#later.set(name, at);
    this.#alarm.setBy(at);
  }

  /** Ends the pause, because the counterpart may be back. */
  resume(): void {
    this.#pausedUntil = undefined;
    this.#backoff.reset();
    this.#start();
  }

  /** Resolves after an exchange that begins from now on, or rejects with its error. */
  exchange(name: string): Promise<void> {
    const running = this.#running.getOrInsertComputed(name, () => ({
      callers: 0,
      run: sharedRun(() => this.#attempt(name)),
    }));
    running.callers += 1;
    return running.run().finally(() => {
      if (--running.callers === 0) this.#running.delete(name);
      this.#start();
    });
  }

  /** Compares, and resolves when all that differs was exchanged or refused, or the counterpart is away. */
  async catchUp(signal: AbortSignal): Promise<void> {
    this.resume();
    this.compare();
    this.#promote(() => true);
    while (!this.#hasStopped && this.#pausedUntil === undefined && this.#due.size + this.#running.size > 0)
      await untilAborted(this.#progress.wait(), signal);
  }

  stop(): void {
    this.#hasStopped = true;
    this.#alarm.cancel();
    this.#progress.notify();
  }

  #promote(isDue: (name: string, at: number) => boolean): void {
    for (const [name, at] of this.#later) {
      if (!isDue(name, at)) this.#alarm.setBy(at);
      else if (this.#later.delete(name)) this.#due.add(name);
    }
    if ((this.#pausedUntil ?? 0) > this.#clock.now()) this.#alarm.setBy(this.#pausedUntil as number);
    else this.#pausedUntil = undefined;
    this.#start();
  }

  #start(): void {
    this.#progress.notify();
    if (this.#hasStopped || this.#pausedUntil !== undefined) return;
    for (const name of this.#due) {
      if (this.#running.size >= exchangesAtOnce) return;
      // `#attempt` keeps the error, and repeats the work.
      if (!this.#running.has(name)) void whenSettled(this.exchange(name));
    }
  }

  async #attempt(name: string): Promise<void> {
    if (this.#hasStopped) throw stopped();
    this.#due.delete(name);
    this.#later.delete(name);
    try {
      await (name === all ? this.#compare() : this.#counterpart.exchange(name));
      this.#refused.delete(name);
      this.#backoff.reset();
    } catch (error) {
      if (!this.#hasStopped) this.#onFailure(name, error);
      throw error;
    }
  }

  async #compare(): Promise<void> {
    for await (const name of this.#counterpart.differences()) {
      if (this.#due.size + this.#refused.size >= keptDocumentsCap.most) {
        const text = `More than ${keptDocumentsCap.most} documents differ. ${keptDocumentsCap.advice}`;
        throw new QuorateError('LIMIT_EXCEEDED', text, { limit: keptDocumentsCap.most });
      }
      this.add(name, 0);
    }
  }

  #onFailure(name: string, error: unknown): void {
    if (this.#counterpart.isAway(error)) {
      this.#due.add(name);
      this.#pausedUntil ??= this.#clock.now() + this.#backoff.next();
      this.#alarm.setBy(this.#pausedUntil);
      return;
    }
    const times = this.#refused.get(name)?.times ?? 0;
    this.#refused.set(name, { error: asError(error), times: times + 1 });
    this.add(name, backoffDelay(times, refusedMs.first, refusedMs.most));
  }
}
