import { isQuorateError, stopped } from '../../../base/errors.ts';
import { Alarm } from '../../../base/runtime/alarm.ts';
import type { Clock } from '../../../base/runtime/clock.ts';
import { endsNormally } from '../../../base/runtime/closable.ts';
import { untilAborted } from '../../../base/runtime/waiting.ts';
import type { Value } from '../../../base/value.ts';
import { KeyedWaits, type TopicListener } from './keyed-waits.ts';

/** The polling interval in milliseconds. It is long, because polling only makes up for lost events. */
const rereadMs = 2_000;
/** More waits than this poll less often, so that those for a long backlog do not crowd out its work. */
const manyWaits = 500;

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
  /** Makes `ARCHIVE_UNAVAILABLE` count as not retryable. */
  readonly needsArchive?: boolean | undefined;
  /** The polling interval in milliseconds. Default 2,000. */
  readonly everyMs?: number;
  /** True if `read` renews a place in a line, so a simulation calls it before a leap. */
  readonly renews?: boolean | undefined;
}

export interface Following {
  /** Reads the state now, or once more after the read in progress. */
  read(): void;
  stop(): void;
}

export interface Wait<T> extends Pick<Follow, 'key' | 'needsArchive' | 'renews'> {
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

interface WatcherParts {
  readonly clock: Clock;
  readonly subscribe: (topic: string, listener: TopicListener) => () => void;
  /** Returns true for the error of a read that is only repeated, and not reported. */
  readonly isExpected: (error: unknown) => boolean;
}

export class Watcher {
  readonly #parts: WatcherParts;
  readonly #keyed: KeyedWaits;
  /** For each `follow` in progress, the function that tells it of the stop. */
  readonly #followers = new Set<() => void>();

  constructor(parts: WatcherParts) {
    this.#parts = parts;
    this.#keyed = new KeyedWaits(parts.subscribe);
  }

  stop(): void {
    for (const onStop of [...this.#followers]) onStop();
  }

  follow(what: Follow): Following {
    return this.#follow(what, () => 1);
  }

  /** `slowdown` returns the factor by which the polling interval is stretched. */
  #follow(what: Follow, slowdown: () => number): Following {
    const { topics, key, read, onEvent, onGap, onError, needsArchive, everyMs = rereadMs } = what;
    const over = new AbortController();
    let isReading = false;
    let isDue = false;
    const { clock } = this.#parts;
    const alarm = new Alarm(clock, () => {
      alarm.set(clock.now() + everyMs * slowdown());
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
          if (!this.#parts.isExpected(error) || (needsArchive && isQuorateError(error, 'ARCHIVE_UNAVAILABLE')))
            onError(error);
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
      key === undefined ? this.#parts.subscribe(topic, subscriber) : this.#keyed.subscribe(topic, key, subscriber),
    );
    const onStop = (): void => onError(stopped());
    this.#followers.add(onStop);
    const leaveLeaps = what.renews ? clock.leaps?.join({ renew: look, isRenewing: () => isReading }) : undefined;
    alarm.set(clock.now() + everyMs * slowdown());
    look();
    return {
      read: look,
      stop: () => {
        this.#followers.delete(onStop);
        leaveLeaps?.();
        over.abort(unfollowed);
        alarm.cancel();
        for (const remove of unsubscribe) remove();
      },
    };
  }

  async until<T>(wait: Wait<T>): Promise<T> {
    const { topic, key, fromEvent, isReason, everyMs, read, signal, deadline, needsArchive, renews } = wait;
    signal?.throwIfAborted();
    const { promise, resolve, reject } = Promise.withResolvers<T>();
    // An event during the last read would start another before the wait has ended.
    let isFound = false;
    const found = (value: T | undefined): void => {
      if (value === undefined) return;
      isFound = true;
      resolve(value);
    };
    let following: Following | undefined;
    const what: Follow = {
      topics: [topic],
      key,
      read: async (over) => (isFound ? undefined : found(await read(over))),
      onEvent: (payload) => {
        if (fromEvent !== undefined) found(fromEvent(payload));
        else if (isReason?.(payload) ?? true) following?.read();
      },
      onError: reject,
      needsArchive,
      renews,
      ...(everyMs !== undefined && { everyMs }),
    };
    following = this.#follow(what, () => Math.max(1, this.#followers.size / manyWaits));
    const timer = deadline && this.#parts.clock.after(deadline.afterMs, () => reject(deadline.error()));
    try {
      return await untilAborted(promise, signal);
    } finally {
      following.stop();
      timer?.cancel();
    }
  }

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
