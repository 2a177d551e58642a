/** The client of the ordered state: deadlines, retries, cancellation, and rereading after missed events. */

import type * as v from 'valibot';
import { decodePayload, encodePayload } from '../../../base/encoding/payload.ts';
import { referenceIn } from '../../../base/encoding/value-reference.ts';
import { isQuorateError, QuorateError, stopped } from '../../../base/errors.ts';
import { Alarm } from '../../../base/runtime/alarm.ts';
import { Backoff } from '../../../base/runtime/backoff.ts';
import { type Clock, pause, type Rng } from '../../../base/runtime/clock.ts';
import { endsNormally } from '../../../base/runtime/closable.ts';
import { untilAborted } from '../../../base/runtime/waiting.ts';
import type { Value } from '../../../base/value.ts';
import type { Certificate } from '../certificates/certificate.ts';
import type { Answer } from '../machine/context.ts';
import { maxCommandBytes, maxQueryBytes } from '../machine/limits.ts';
import { answerIn, decodeStored, parseReply, unwrap } from './answers.ts';
import { FormatGate, type FormatGateParts } from './format-gate.ts';
import { KeyedWaits, type TopicListener } from './keyed-waits.ts';
import type { Ordering, OrderingOptions, ReadOptions, RetryOptions, Sent, SubmitOptions } from './ordering.ts';
import { ValueLoader } from './value-loader.ts';
import { ValueSender } from './value-sender.ts';

export type { RetryOptions, Sent };

const retryable: ReadonlySet<string> = new Set(['NO_QUORUM', 'NO_VALIDATORS', 'UNKNOWN_OUTCOME', 'REJECTED']);

/** Returns true for an ordering error that a retry may overcome. */
export const isRetryable = (error: unknown): boolean => error instanceof QuorateError && retryable.has(error.code);

/** Returns true for an error that background work need not report: validators are unavailable, or the mesh stops. */
export const isExpected = (error: unknown): boolean => isRetryable(error) || isQuorateError(error, 'STOPPED');

const firstPauseMs = 50;
const longestPauseMs = 1_000;
/** The polling interval in milliseconds. It is long, because polling only makes up for lost events. */
const rereadMs = 2_000;

/** One reason for all: creating an error for each wait that ends would be a noticeable part of its cost. */
const unfollowed = new DOMException('Nobody waits for this read any more.', 'AbortError');

export interface Follow {
  readonly topics: readonly string[];
  /** Leaves out the events that have another `key`. Thousands of such followers are cheap (`keyed-waits.ts`). */
  readonly key?: string | undefined;
  /** Reads the state. A failed read is retried soon. An error that is not retryable also goes to `onError`. */
  read(signal: AbortSignal): Promise<void>;
  /** Default: reads the state. */
  readonly onEvent?: ((payload: Value) => void) | undefined;
  /** Called when events may have been missed. Default: reads the state. */
  readonly onGap?: () => void;
  onError(error: unknown): void;
  /** The polling interval in milliseconds. Default 2,000. */
  readonly everyMs?: number;
}

export interface Following {
  /** Reads the state now, or once more after the read in progress. */
  read(): void;
  stop(): void;
}

export interface Wait<T> extends Pick<Follow, 'key'> {
  readonly topic: string;
  /** Returns the awaited value if the event carries it; enough validators agree on events. Default: reads the state. */
  readonly fromEvent?: ((payload: Value) => T | undefined) | undefined;
  /** Returns true if this event should trigger a read. Default: every event does. */
  readonly isReason?: (payload: Value) => boolean;
  /** The polling interval in milliseconds. Default 2,000. */
  readonly everyMs?: number;
  /** Reads the state, and returns undefined to keep waiting. An error that is not retryable ends the wait. */
  read(signal: AbortSignal): Promise<T | undefined>;
  readonly signal?: AbortSignal | undefined;
  /** The timeout, and the error to reject with. If undefined, the wait lasts until `signal` aborts. */
  readonly deadline?: { readonly afterMs: number; error(): Error } | undefined;
}

export interface Watch<T> extends Pick<Wait<T>, 'topic' | 'fromEvent'> {
  read(signal: AbortSignal): Promise<T>;
  isNews(state: T, last: T): boolean;
  readonly signal: AbortSignal | undefined;
}

export interface ClientParts extends Pick<FormatGateParts, 'group'> {
  readonly ordering: Ordering;
  readonly clock: Clock;
  readonly rng: Rng;
  /** The default timeout of one attempt, in milliseconds. */
  readonly timeoutMs: number;
  /** Throws if it is certain that no validator would answer now. Called only for calls without a timeout. */
  readonly checkReach?: (() => void) | undefined;
}

export class CommandClient {
  readonly #parts: ClientParts;
  readonly #gate: FormatGate;
  readonly #sender: ValueSender;
  readonly #loader: ValueLoader;
  readonly #keyed = new KeyedWaits((topic, listener) => this.subscribe(topic, listener));
  readonly #latencyListeners = new Set<(ms: number) => void>();
  /** For each `follow` in progress, the function that tells it of the stop. */
  readonly #followers = new Set<() => void>();
  #hasStopped = false;

  constructor(parts: ClientParts) {
    this.#parts = parts;
    this.#sender = new ValueSender({ ...parts, repeat: (command, options) => this.#repeat(command, options) });
    this.#loader = new ValueLoader({ ...parts, query: (query, options) => this.query(query, options) });
    this.#gate = new FormatGate({ ...parts, ask: (query, options) => this.#ask(query, options) });
  }

  /** Ends all waits and watches with `STOPPED`. They would otherwise notice only at their next read. */
  stop(): void {
    this.#hasStopped = true;
    this.#sender.stop();
    this.#loader.stop();
    for (const onStop of [...this.#followers]) onStop();
  }

  /** Throws `STOPPED` after `stop`. */
  assertRunning(): void {
    if (this.#hasStopped) throw stopped();
  }

  /** Reports each answered command's latency in milliseconds, until unsubscribed. The listener must not throw. */
  onLatency(listener: (ms: number) => void): () => void {
    this.#latencyListeners.add(listener);
    return () => void this.#latencyListeners.delete(listener);
  }

  /** Returns a call's timeout in milliseconds. For a call without one, throws if no validator is reachable. */
  timeoutOf(timeoutMs: number | undefined): number {
    if (timeoutMs === undefined) this.#parts.checkReach?.();
    return timeoutMs ?? this.#parts.timeoutMs;
  }

  /**
   * Sends a command once, and returns the machine's answer, refusals included. Rejects as `Ordering.submit` does. Each
   * `Uint8Array` above `maxValueBytes` is uploaded first; the timeout then counts from the last progress.
   */
  submit(command: Sent, options?: SubmitOptions): Promise<Answer> {
    if (!this.#sender.isNeededFor(command, options?.lane)) return this.#order(command, options);
    return this.#send(command, options ?? {}, (small) => this.#order(small, options));
  }

  async #send(command: Sent, options: RetryOptions, order: (command: Sent) => Promise<Answer>): Promise<Answer> {
    return this.#sender.send(command, options, options.withinMs ?? this.timeoutOf(options.timeoutMs), order);
  }

  async #order(command: Sent, options: OrderingOptions | undefined): Promise<Answer> {
    this.timeoutOf(options?.timeoutMs);
    const began = this.#parts.clock.now();
    const bytes = encodePayload(command, maxCommandBytes);
    const { ordering } = this.#parts;
    const within = this.#gate.holds(command) ? await this.#gate.wait(options) : options;
    let answer = decodeAnswer(await ordering.submit(bytes, within));
    if (this.#gate.mayBeTooNew(answer)) {
      await this.#gate.requireNewest(command, within);
      answer = decodeAnswer(await ordering.submit(bytes, within));
    }
    const ms = this.#parts.clock.now() - began;
    for (const listener of this.#latencyListeners) listener(ms);
    return answer;
  }

  /** Like `submit`, but for an idempotent command: resends it until it is answered or the time is up. */
  repeat(command: Sent, options?: RetryOptions): Promise<Answer> {
    if (!this.#sender.isNeededFor(command, options?.lane)) return this.#repeat(command, options);
    return this.#send(command, options ?? {}, (small) => this.#repeat(small, options));
  }

  #repeat(command: Sent, options: RetryOptions | undefined): Promise<Answer> {
    return this.retry((within) => this.#order(command, within), options);
  }

  /**
   * Runs `attempt` until it succeeds, fails with an error that is not retryable, or runs out of time. When the time is
   * up, rejects with the last error, or with `UNKNOWN_OUTCOME` if any attempt ended that way and so may have run.
   */
  async retry<T>(attempt: (options: OrderingOptions) => Promise<T>, options: RetryOptions = {}): Promise<T> {
    const { signal, retryUnsent = false } = options;
    const isBounded = options.withinMs !== undefined;
    const timeoutMs = isBounded ? (options.timeoutMs ?? this.#parts.timeoutMs) : this.timeoutOf(options.timeoutMs);
    const { withinMs = timeoutMs } = options;
    const { clock, rng } = this.#parts;
    const until = clock.now() + withinMs;
    let backoff: Backoff | undefined;
    let unknown: unknown;
    for (let leftMs = withinMs; ; leftMs = until - clock.now()) {
      signal?.throwIfAborted();
      try {
        return await attempt({ signal, timeoutMs: Math.min(timeoutMs, Math.max(1, leftMs)) });
      } catch (error) {
        if (!isRetryable(error)) throw error;
        signal?.throwIfAborted();
        if (isQuorateError(error, 'UNKNOWN_OUTCOME')) unknown = error;
        backoff ??= new Backoff(rng, firstPauseMs, longestPauseMs);
        const pauseMs = backoff.next();
        const goesOn = retryUnsent || unknown !== undefined;
        if (!goesOn || clock.now() + pauseMs >= until) throw unknown ?? error;
        await pause(clock, pauseMs, signal);
      }
    }
  }

  /** Returns the answer to a query, refusals included. Rejects as `Ordering.query` does. */
  async query(query: Sent, options?: ReadOptions): Promise<Answer> {
    this.timeoutOf(options?.timeoutMs);
    const within = this.#gate.holds(query) ? await this.#gate.wait(options) : options;
    const answer = await this.#ask(query, within);
    if (!this.#gate.mayBeTooNew(answer)) return answer;
    await this.#gate.requireNewest(query, within);
    return this.#ask(query, within);
  }

  /** Returns true if the group is in this format or a later one. Only a true answer is remembered. Rejects like `query`. */
  hasFormat(format: number, options?: OrderingOptions): Promise<boolean> {
    return this.#gate.hasFormat(format, options);
  }

  async #ask(query: Sent, options?: ReadOptions): Promise<Answer> {
    return decodeAnswer(await this.#parts.ordering.query(encodePayload(query, maxQueryBytes), options));
  }

  /**
   * Returns the encoded value that `stored` holds or refers to. Rejects with `NOT_FOUND` if the value was released
   * meanwhile: read its row again. The timeout counts from the last progress.
   */
  async load(stored: Uint8Array, options?: OrderingOptions): Promise<Uint8Array> {
    const reference = referenceIn(stored);
    if (reference === undefined) return stored;
    return this.#loader.load(reference, options?.timeoutMs ?? this.#parts.timeoutMs, options?.signal);
  }

  /** Loads and decodes a stored value. The type `V` is not checked. */
  async loadValue<V>(stored: Uint8Array, options?: OrderingOptions): Promise<V> {
    return decodeStored<V>(await this.load(stored, options));
  }

  /** Reads a list page by page, and throws refusals. `next` returns the next cursor, or undefined at the end. */
  async *pages<S extends v.GenericSchema>(
    query: Sent,
    schema: S,
    next: (page: v.InferOutput<S>) => Value,
    options?: ReadOptions,
  ): AsyncGenerator<v.InferOutput<S>, void> {
    let after: Value;
    do {
      const where = after === undefined ? query : { ...query, after };
      const page = parseReply(schema, unwrap(await this.query(where, options)));
      yield page;
      after = next(page);
    } while (after !== undefined);
  }

  /**
   * Reads those pages of a list, sorted by name, that may hold names starting with `prefix`. The first and the last may
   * also hold others. Each page names its last entry in `next`, unless the list ends there.
   */
  pagesWithin<S extends v.GenericSchema<unknown, { readonly next?: string | undefined }>>(
    prefix: string,
    query: Sent,
    schema: S,
    options?: ReadOptions,
  ): AsyncGenerator<v.InferOutput<S>, void> {
    // A page starts after its cursor, and the prefix itself may be a name.
    const after = prefix.slice(0, -1);
    const isBeyond = (name: string): boolean => name > prefix && !name.startsWith(prefix);
    const cursor = ({ next }: v.InferOutput<S>): Value => (next === undefined || isBeyond(next) ? undefined : next);
    return this.pages(after === '' ? query : { ...query, after }, schema, cursor, options);
  }

  certify(query: Sent, options?: OrderingOptions): Promise<Certificate> {
    return this.#parts.ordering.certify(encodePayload(query, maxCommandBytes), options);
  }

  subscribe(topic: string, subscriber: TopicListener): () => void {
    return this.#parts.ordering.subscribe(topic, (bytes) => {
      const decoded = bytes && decodePayload(bytes);
      if (decoded?.ok) subscriber.onEvent(decoded.value);
      else subscriber.onGap();
    });
  }

  /** Follows the state: reads it now, after each event or gap, and periodically. Reads never overlap. */
  follow({ topics, key, read, onEvent, onGap, onError, everyMs = rereadMs }: Follow): Following {
    const over = new AbortController();
    let isReading = false;
    let isDue = false;
    const { clock } = this.#parts;
    const alarm = new Alarm(clock, () => {
      alarm.set(clock.now() + everyMs);
      look();
    });
    const readDue = async (): Promise<void> => {
      isReading = true;
      while (isDue && !over.signal.aborted) {
        isDue = false;
        try {
          await (key === undefined ? read(over.signal) : this.#keyed.inTurn(read, over.signal));
        } catch (error) {
          if (over.signal.aborted) break;
          alarm.set(clock.now() + Math.min(everyMs, rereadMs));
          if (!isExpected(error)) onError(error);
        }
      }
      isReading = false;
    };
    const look = (): void => {
      isDue = true;
      if (!isReading) void readDue();
    };
    const subscriber = { onEvent: onEvent ?? look, onGap: onGap ?? look };
    const unsubscribe = topics.map((topic) =>
      key === undefined ? this.subscribe(topic, subscriber) : this.#keyed.subscribe(topic, key, subscriber),
    );
    const onStop = (): void => onError(stopped());
    this.#followers.add(onStop);
    alarm.set(clock.now() + everyMs);
    look();
    return {
      read: look,
      stop: () => {
        this.#followers.delete(onStop);
        over.abort(unfollowed);
        alarm.cancel();
        for (const remove of unsubscribe) remove();
      },
    };
  }

  /** Waits until a read or an event yields the awaited value. */
  async until<T>({ topic, key, fromEvent, isReason, everyMs, read, signal, deadline }: Wait<T>): Promise<T> {
    signal?.throwIfAborted();
    const { promise, resolve, reject } = Promise.withResolvers<T>();
    const found = (value: T | undefined): void => {
      if (value !== undefined) resolve(value);
    };
    let following: Following | undefined;
    following = this.follow({
      topics: [topic],
      key,
      read: async (over) => found(await read(over)),
      onEvent: (payload) => {
        if (fromEvent !== undefined) found(fromEvent(payload));
        else if (isReason?.(payload) ?? true) following?.read();
      },
      onError: reject,
      ...(everyMs !== undefined && { everyMs }),
    });
    const timer = deadline && this.#parts.clock.after(deadline.afterMs, () => reject(deadline.error()));
    try {
      return await untilAborted(promise, signal);
    } finally {
      following.stop();
      timer?.cancel();
    }
  }

  /** Yields the current state, then each new one. A slow reader skips to the newest. */
  async *watch<T>({ topic, fromEvent, read, isNews, signal }: Watch<T>): AsyncGenerator<T, void> {
    let last: { readonly state: T } | undefined;
    const ifNews = (state: T | undefined): { readonly state: T } | undefined =>
      state !== undefined && (last === undefined || isNews(state, last.state)) ? { state } : undefined;
    for (;;) {
      try {
        last = await this.until({
          topic,
          signal,
          fromEvent: fromEvent && ((payload) => ifNews(fromEvent(payload))),
          read: async (over) => ifNews(await read(over)),
        });
      } catch (error) {
        if (endsNormally(error, signal)) return;
        throw error;
      }
      yield last.state;
    }
  }
}

function decodeAnswer(bytes: Uint8Array): Answer {
  const decoded = decodePayload(bytes);
  return answerIn(decoded.ok ? decoded.value : undefined);
}
