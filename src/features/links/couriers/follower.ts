/** Hands each change of a crew's streams to one handler. What that cannot settle comes again after a pause. */
import { reportUnless } from '../../../base/catching.ts';
import { isQuorateError, QuorateError, stopped } from '../../../base/errors.ts';
import { Alarm } from '../../../base/runtime/alarm.ts';
import { Backoff } from '../../../base/runtime/backoff.ts';
import type { Runtime } from '../../../base/runtime/runtime.ts';
import type { Stream } from './bag.ts';
import { pageSize } from './commands.ts';
import type { Mailbag } from './mailbag.ts';

const againMs = { first: 2_000, most: 300_000 };

export interface Change {
  readonly stream: Stream;
  readonly change: number;
}

/** Resolves with the streams that are not settled. If it rejects, none is. */
type Handler = (changes: readonly Change[], signal: AbortSignal) => Promise<readonly Stream[]>;

export class Follower {
  readonly crew: string;
  readonly #parts: Runtime & { readonly bag: Mailbag };
  readonly #handle: Handler;
  readonly #stopping = new AbortController();
  readonly #backoff: Backoff;
  readonly #next: Alarm;
  readonly #again: Alarm;
  #cursor = 0;
  /** Where to read again: before the first change that is not settled. */
  #unsettledAfter: number | undefined;
  #isRunning = false;
  #isDue = false;

  constructor(parts: Runtime & { readonly bag: Mailbag }, crew: string, handle: Handler) {
    this.crew = crew;
    this.#parts = parts;
    this.#handle = handle;
    this.#backoff = new Backoff(parts.rng, againMs.first, againMs.most);
    this.#next = new Alarm(parts.clock, () => this.run());
    this.#again = new Alarm(parts.clock, () => this.#rewind(this.#unsettledAfter));
  }

  run(): void {
    this.#isDue = true;
    if (!this.#isRunning && !this.#stopping.signal.aborted) void this.#run();
  }

  runWithin(ms: number): void {
    if (!this.#stopping.signal.aborted) this.#next.setBy(this.#parts.clock.now() + ms);
  }

  stop(): void {
    this.#stopping.abort(stopped());
    this.#next.cancel();
    this.#again.cancel();
  }

  #rewind(after: number | undefined): void {
    if (after === undefined) return;
    if (this.#isRunning) this.#again.set(this.#parts.clock.now() + againMs.first);
    else {
      [this.#cursor, this.#unsettledAfter] = [after, undefined];
      this.run();
    }
  }

  async #run(): Promise<void> {
    const { clock, onError } = this.#parts;
    this.#isRunning = true;
    try {
      while (this.#isDue) await this.#readPage();
    } catch (error) {
      reportUnless(onError, 'carrying sealed messages', QuorateError)(error);
      // A peer that lacks the request, such as a linked cluster, is no courier on this connection.
      if (isQuorateError(error, 'WRONG_VERSION') && error.data['request'] !== undefined) this.stop();
      this.#unsettledAfter ??= this.#cursor;
    }
    this.#isRunning = false;
    if (this.#unsettledAfter === undefined) this.#backoff.reset();
    else if (!this.#stopping.signal.aborted && this.#again.at === Number.POSITIVE_INFINITY)
      this.#again.set(clock.now() + this.#backoff.next());
  }

  async #readPage(): Promise<void> {
    const { signal } = this.#stopping;
    this.#isDue = false;
    const changes = await this.#parts.bag.changes(this.crew, this.#cursor, signal);
    const unsettled = changes.length === 0 ? [] : await this.#handle(changes, signal);
    const first = changes.find(({ stream }) => unsettled.includes(stream));
    if (first !== undefined) this.#unsettledAfter ??= first.change - 1;
    this.#cursor = changes.at(-1)?.change ?? this.#cursor;
    this.#isDue ||= changes.length === pageSize;
  }
}
