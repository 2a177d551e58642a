/**
 * Serves the waits for single keys of a topic, such as the results of tasks. A process may have thousands. So an event
 * is decoded once and reaches only the waits for its key, and their reads take turns.
 */
import * as v from 'valibot';
import { SetMap } from '../../../base/collections/maps.ts';
import { Semaphore } from '../../../base/runtime/semaphore.ts';
import type { Value } from '../../../base/value.ts';

export interface TopicListener {
  onEvent(payload: Value): void;
  onGap(): void;
}

type Subscribe = (topic: string, listener: TopicListener) => () => void;

interface Topic {
  readonly byKey: SetMap<string, TopicListener>;
  readonly unsubscribe: () => void;
}

/** After a gap all waits read. More reads at once would crowd out this process's commands at the validators. */
const maxReads = 64;
const keyed = v.object({ key: v.string() });

export class KeyedWaits {
  readonly #subscribe: Subscribe;
  readonly #topics = new Map<string, Topic>();
  readonly #reads = new Semaphore(maxReads);

  constructor(subscribe: Subscribe) {
    this.#subscribe = subscribe;
  }

  /** Passes on the topic's gaps, and its events that have this `key`, until the returned function is called. */
  subscribe(name: string, key: string, listener: TopicListener): () => void {
    const { byKey, unsubscribe } = this.#topics.get(name) ?? this.#open(name);
    byKey.add(key, listener);
    return () => {
      if (!byKey.remove(key, listener) || byKey.size > 0) return;
      this.#topics.delete(name);
      unsubscribe();
    };
  }

  /** Runs `read` when it is its turn. Rejects with the reason of `signal` if that aborts first. */
  async inTurn(read: (signal: AbortSignal) => Promise<void>, signal: AbortSignal): Promise<void> {
    if (!this.#reads.tryAcquire()) await this.#reads.acquire(signal);
    try {
      await read(signal);
    } finally {
      this.#reads.release();
    }
  }

  #open(name: string): Topic {
    const byKey: Topic['byKey'] = new SetMap();
    const unsubscribe = this.#subscribe(name, {
      onEvent(payload) {
        if (v.is(keyed, payload)) for (const listener of byKey.get(payload.key) ?? []) listener.onEvent(payload);
      },
      onGap() {
        for (const listeners of byKey.values()) for (const listener of listeners) listener.onGap();
      },
    });
    const topic = { byKey, unsubscribe };
    this.#topics.set(name, topic);
    return topic;
  }
}
