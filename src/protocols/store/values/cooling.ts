/** Finds the values on a validator's disk that nobody uses, and that the archive vouches for. */
import { ignoring } from '../../../base/catching.ts';
import type { ValueReference } from '../../../base/encoding/value-reference.ts';
import { Alarm } from '../../../base/runtime/alarm.ts';
import type { Clock } from '../../../base/runtime/clock.ts';
import type { Hash } from '../../../storage/chunk-store.ts';
import type { ValueArchive } from './value-archive.ts';

/** A reader must find the value that it has woken, whatever the option says. Milliseconds. */
const leastWarmMs = 2_000;
/** The pause between steps, and that after a failure of the store, in milliseconds. */
const stepMs = 250;
const failedMs = 5_000;
const stepValues = 1_024;
const maxConfirms = 16;

export interface CoolingParts {
  readonly archive: ValueArchive;
  readonly clock: Clock;
  readonly signal: AbortSignal;
  readonly evict: (value: ValueReference) => Promise<void>;
  readonly onError: (error: unknown) => void;
}

interface Warm extends ValueReference {
  readonly until: number;
}

export class Cooling {
  readonly #parts: CoolingParts;
  readonly #alarm: Alarm;
  /** The least recently used first. A whole value has one size, so its hash names it. */
  readonly #warm = new Map<Hash, Warm>();
  /** Those that wait only for the archive. They take turns. */
  readonly #due = new Map<Hash, Warm>();
  #isStepping = false;

  constructor(parts: CoolingParts) {
    this.#parts = parts;
    this.#alarm = new Alarm(parts.clock, () => this.#step().catch(parts.onError));
    parts.signal.addEventListener('abort', () => this.#alarm.cancel());
  }

  get(hash: Hash): ValueReference | undefined {
    return this.#warm.get(hash) ?? this.#due.get(hash);
  }

  /** Notes a use of a value that is whole on this disk. */
  touch({ hash, bytes }: ValueReference): void {
    const { archive, clock, signal } = this.#parts;
    const until = clock.now() + Math.max(archive.coldAfterMs, leastWarmMs);
    if (until === Number.POSITIVE_INFINITY || signal.aborted) return;
    this.forget({ hash, bytes });
    this.#warm.set(hash, { hash, bytes, until });
    if (!this.#isStepping) this.#alarm.setBy(until);
  }

  forget({ hash, bytes }: ValueReference): void {
    if (this.get(hash)?.bytes !== bytes) return;
    this.#warm.delete(hash);
    this.#due.delete(hash);
  }

  async #step(): Promise<void> {
    const { clock, signal } = this.#parts;
    this.#isStepping = true;
    for (const value of this.#warm.values().take(stepValues)) {
      if (value.until > clock.now()) break;
      this.#warm.delete(value.hash);
      this.#due.set(value.hash, value);
    }
    const turn = this.#due.values().take(stepValues).toArray().values();
    const work = async (): Promise<boolean> => {
      for (const value of turn) if (!(await this.#cool(value))) return false;
      return true;
    };
    const hasFailed = (await Promise.all(Array.from({ length: maxConfirms }, work))).includes(false);
    signal.throwIfAborted();
    this.#isStepping = false;
    const [oldest] = (this.#due.size > 0 ? this.#due : this.#warm).values();
    if (oldest !== undefined) this.#alarm.set(Math.max(oldest.until, clock.now() + (hasFailed ? failedMs : stepMs)));
  }

  /** Returns false if the store fails. */
  async #cool(value: Warm): Promise<boolean> {
    const { archive, signal, evict } = this.#parts;
    const { hash, bytes } = value;
    if (this.#due.get(hash) !== value) return true;
    this.#due.delete(hash);
    this.#due.set(hash, value);
    if (archive.has(value) !== true) return true;
    const isThere = await archive.confirm({ hash, bytes }, signal).catch(ignoring('ARCHIVE_UNAVAILABLE'));
    signal.throwIfAborted();
    if (isThere === undefined) return false;
    if (this.#due.get(hash) !== value) return true; // It was used meanwhile.
    this.forget(value);
    if (isThere && archive.has(value) === true) await evict(value);
    else this.touch(value);
    return true;
  }
}
