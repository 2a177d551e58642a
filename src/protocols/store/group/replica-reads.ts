/**
 * Reads and events that need no quorum (decision 124). They come from this node's own replica. A node that has none, or
 * is still catching up, asks the validators that it reaches.
 *
 * Invariant: an answer is never from an earlier state than an answer or event before it. A replica that is behind that
 * revision does not answer, as a ZooKeeper server refuses a client that has seen a later zxid.
 */

import type { NodeId } from '../../../base/identity/node-id.ts';
import { backoffDelay } from '../../../base/runtime/backoff.ts';
import { Emitter } from '../../../base/runtime/emitter.ts';
import { untilAborted, within } from '../../../base/runtime/waiting.ts';
import { weakQuorumOf } from '../../pbft/group.ts';
import type { Ordering, Reads, Subscriber } from '../client/ordering.ts';
import type { ReadOptions } from '../options.ts';
import type { GroupClient } from './group-client.ts';
import { noReplica } from './group-errors.ts';
import type { GroupOrderingParts } from './ordering-parts.ts';
import { gapTopic, type OwnEvents, type OwnReplica, type Peeked } from './own-replica.ts';

/** A read chooses its source again after this many milliseconds. The time doubles, for a slow validator. */
const firstAttemptMs = 100;
const longestAttemptMs = 3_200;

type Parts = Pick<GroupOrderingParts, 'identity' | 'clock' | 'options' | 'onListenerError'>;

interface Source extends Pick<Ordering, 'query' | 'subscribe'> {
  readonly currentClient: GroupClient | undefined;
  readonly validator: { readonly own: OwnReplica } | undefined;
  readonly present: readonly NodeId[];
  known(options: ReadOptions): Promise<void>;
}

export class ReplicaReads implements Reads {
  /** Undefined until the first subscription, so that other nodes pay nothing for it. */
  ownEvents: OwnEvents | undefined;
  readonly #source: Source;
  readonly #parts: Parts;
  /** The highest revision that readers have seen. Another group has another client, and revisions of its own. */
  readonly #seen = new WeakMap<GroupClient, number>();

  constructor(source: Source, parts: Parts) {
    this.#source = source;
    this.#parts = parts;
  }

  async query(query: Uint8Array, options: ReadOptions = {}): Promise<Uint8Array> {
    if (options.consistency === 'linearizable') return this.#source.query(query, options);
    const { clock } = this.#parts;
    const { timeoutMs = this.#parts.options.timeoutMs } = options;
    const until = clock.now() + timeoutMs;
    for (let attempts = 0, leftMs = timeoutMs; attempts === 0 || leftMs >= 1; leftMs = until - clock.now()) {
      await this.#source.known({ signal: options.signal, timeoutMs: leftMs });
      const client = this.#source.currentClient;
      // An only validator is its own quorum.
      if (client === undefined || this.#source.validator?.own.decidesAlone === true)
        return this.#source.query(query, { signal: options.signal, timeoutMs: Math.max(1, until - clock.now()) });
      const attemptMs = Math.min(leftMs, backoffDelay(attempts++, firstAttemptMs, longestAttemptMs));
      const peeked = await this.#peek(client, query, attemptMs, options.signal);
      // A concurrent read or an event may have shown a later state meanwhile.
      if (peeked !== undefined && this.#see(client, peeked.revision)) return peeked.result;
    }
    throw noReplica(timeoutMs);
  }

  subscribe(topic: string, subscriber: Subscriber): () => void {
    this.ownEvents ??= new Emitter((error, name) => this.#parts.onListenerError(error, `subscriber of '${name}'`));
    // An event can come from both sources.
    let last = 0;
    const onGap = (): void => {
      last = 0;
      subscriber(undefined);
    };
    const onEvent = (revision: number, payload: Uint8Array): void => {
      const client = this.#source.currentClient;
      if (client === undefined || revision <= last) return;
      last = revision;
      this.#see(client, revision);
      subscriber(payload);
    };
    const subscriptions = [
      this.ownEvents.on(gapTopic, onGap),
      this.ownEvents.on(topic, (event) => event && onEvent(event.revision, event.payload)),
      this.#source.subscribe(topic, (payload) => {
        const client = this.#source.currentClient;
        if (payload === undefined) onGap();
        else if (client && this.#ownSource(client) === undefined) onEvent(client.events.revisionOf(topic), payload);
      }),
    ];
    return () => {
      for (const unsubscribe of subscriptions) unsubscribe();
    };
  }

  #peek(client: GroupClient, query: Uint8Array, timeoutMs: number, signal?: AbortSignal): Promise<Peeked | undefined> {
    const own = this.#ownSource(client);
    if (own !== undefined) return within(this.#parts.clock, timeoutMs, untilAborted(own.peek(query), signal));
    return client.peek(this.#others, query, this.#seenIn(client), { timeoutMs, signal });
  }

  /** Returns the own replica, if reads go to it now. */
  #ownSource(client: GroupClient): OwnReplica | undefined {
    const own = this.#source.validator?.own;
    if (own === undefined || !own.hasReached(this.#seenIn(client))) return undefined;
    return own.isFarBehind && this.#others.length >= weakQuorumOf(client.driver.group) ? undefined : own;
  }

  get #others(): readonly NodeId[] {
    return this.#source.present.filter((id) => id !== this.#parts.identity.id);
  }

  #seenIn(client: GroupClient): number {
    return this.#seen.get(client) ?? 0;
  }

  /** Returns false if readers have seen a later revision. */
  #see(client: GroupClient, revision: number): boolean {
    if (revision < this.#seenIn(client)) return false;
    this.#seen.set(client, revision);
    return true;
  }
}
