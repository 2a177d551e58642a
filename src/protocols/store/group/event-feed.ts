/**
 * A client's view of the machine's events. An event counts once f + 1 validators have sent it, since one is honest.
 *
 * Each validator sends a topic's events in log order, so dropping late events preserves the order. Events from before
 * enough validators had the subscription are lost. The subscriber is then notified of a gap, and reads the state.
 *
 * A topic stays subscribed for a while after its last subscriber leaves. So a node that keeps returning to a barrier
 * need not subscribe and reread each time.
 */

import { hash } from 'node:crypto';
import type { NodeId } from '../../../base/identity/node-id.ts';
import { Alarm } from '../../../base/runtime/alarm.ts';
import { backoffDelay } from '../../../base/runtime/backoff.ts';
import type { Clock, Timer } from '../../../base/runtime/clock.ts';
import { Emitter } from '../../../base/runtime/emitter.ts';
import { type Group, isValidator, quorumOf, weakQuorumOf } from '../../pbft/group.ts';
import type { Subscriber, Topics } from '../client/ordering.ts';
import type { GroupFrame } from './frames.ts';

/**
 * The most unconfirmed events per topic and validator. Beyond it, that validator's oldest is dropped, so a malicious
 * validator cannot displace the events of others.
 */
const maxOpen = 256;
/** The most topics kept without a subscriber. The least recently used one ends first. */
const maxDormant = 64;
/** A topic without a subscriber ends after this many events. */
const maxUnwanted = 16;
const gapPauseMs = 1_000;
/** An unconfirmed subscription is retried after this many milliseconds, with exponential backoff. */
const askAgainMs = 250;
const longestAskMs = 8_000;

interface Topic {
  /** The revision of the last confirmed event. */
  revision: number;
  readonly subscribed: Set<NodeId>;
  established: boolean;
  /** Validator → revision → digest of the payload. Only digests are kept, to bound memory use. */
  readonly told: Map<NodeId, Map<number, string>>;
  /** The number of events confirmed while the topic had no subscriber. */
  unwanted: number;
}

export class EventFeed {
  readonly #subscribers: Topics;
  readonly #topics = new Map<string, Topic>();
  readonly #dormant = new Set<string>();
  readonly #send: (to: NodeId, frame: GroupFrame) => void;
  readonly #clock: Clock;
  #group: Group;
  /** Retries unconfirmed subscriptions. */
  readonly #asking: Alarm;
  #retries = 0;
  /** Validators that recently reported a gap, and whether they have reported another since. */
  readonly #gaps = new Map<NodeId, { readonly timer: Timer; again: boolean }>();

  constructor(
    group: Group,
    clock: Clock,
    send: (to: NodeId, frame: GroupFrame) => void,
    onListenerError: (error: unknown, where: string) => void,
  ) {
    this.#group = group;
    this.#clock = clock;
    this.#asking = new Alarm(clock, () => this.#askAgain());
    this.#send = send;
    this.#subscribers = new Emitter((error, topic) => onListenerError(error, `subscriber of '${topic}'`));
  }

  subscribe(name: string, subscriber: Subscriber): () => void {
    const remove = this.#subscribers.on(name, subscriber);
    this.#dormant.delete(name);
    const known = this.#topics.get(name);
    if (known !== undefined) known.unwanted = 0;
    else {
      this.#topics.set(name, { revision: 0, subscribed: new Set(), established: false, told: new Map(), unwanted: 0 });
      for (const validator of this.#group.validators) this.#ask(validator, name);
    }
    return () => {
      remove();
      if (this.#subscribers.listenerCount(name) === 0 && this.#topics.has(name)) this.#rest(name);
    };
  }

  /** Returns the revision of a topic's last event. */
  revisionOf(name: string): number {
    return this.#topics.get(name)?.revision ?? 0;
  }

  #rest(name: string): void {
    this.#dormant.delete(name);
    this.#dormant.add(name);
    const [oldest] = this.#dormant;
    if (this.#dormant.size > maxDormant && oldest !== undefined) this.#end(oldest);
  }

  #end(name: string): void {
    this.#dormant.delete(name);
    if (!this.#topics.delete(name)) return;
    for (const validator of this.#group.validators) this.#send(validator, { type: 'unsubscribe', topic: name });
  }

  useGroup(group: Group): void {
    this.#group = group;
    for (const [name, topic] of this.#topics) {
      topic.told.clear();
      for (const validator of topic.subscribed) if (!isValidator(group, validator)) topic.subscribed.delete(validator);
      topic.established &&= this.#enough(topic);
      for (const validator of this.#missing(topic)) this.#ask(validator, name);
    }
    this.#emitGap();
  }

  #emitGap(): void {
    for (const name of [...this.#topics.keys()]) this.#subscribers.emit(name, undefined);
  }

  /** Repeats all subscriptions after the channel to a validator was reopened. */
  resubscribe(validator: NodeId): void {
    if (!this.#group.validators.includes(validator)) return;
    for (const [name, topic] of this.#topics) {
      topic.subscribed.delete(validator);
      // If too few subscriptions remain, events may be missed. Report a gap once there are enough again.
      topic.established &&= this.#enough(topic);
      this.#ask(validator, name);
    }
  }

  #ask(validator: NodeId, topic: string): void {
    this.#send(validator, { type: 'subscribe', topic });
    this.#retries = 0;
    this.#asking.setBy(this.#clock.now() + askAgainMs);
  }

  #askAgain(): void {
    const againMs = backoffDelay(++this.#retries, askAgainMs, longestAskMs);
    for (const [topic, state] of this.#topics) {
      for (const validator of this.#missing(state)) {
        this.#send(validator, { type: 'subscribe', topic });
        this.#asking.setBy(this.#clock.now() + againMs);
      }
    }
  }

  #missing({ subscribed }: Topic): readonly NodeId[] {
    return this.#group.validators.filter((validator) => !subscribed.has(validator));
  }

  onFrame(from: NodeId, frame: GroupFrame): void {
    if (!this.#group.validators.includes(from)) return;
    if (frame.type === 'gap') this.#onGap(from);
    else if (frame.type === 'subscribed') this.#onSubscribed(from, frame.topic);
    else if (frame.type === 'event') this.#onEvent(from, frame.topic, frame.revision, frame.payload);
  }

  /** Reports a gap, at most once a second per validator, because every subscriber then reads the state. */
  #onGap(from: NodeId): void {
    const before = this.#gaps.get(from);
    if (before !== undefined) {
      before.again = true;
      return;
    }
    const timer = this.#clock.after(gapPauseMs, () => {
      const { again } = this.#gaps.get(from) ?? { again: false };
      this.#gaps.delete(from);
      if (again) this.#onGap(from);
    });
    this.#gaps.set(from, { timer, again: false });
    this.#emitGap();
  }

  /** Forgets all topics. The feed can be used again. */
  stop(): void {
    this.#asking.cancel();
    for (const { timer } of this.#gaps.values()) timer.cancel();
    this.#gaps.clear();
    this.#topics.clear();
    this.#dormant.clear();
  }

  #onSubscribed(from: NodeId, name: string): void {
    const topic = this.#topics.get(name);
    if (topic === undefined) return;
    topic.subscribed.add(from);
    if (!this.#enough(topic) || topic.established) return;
    topic.established = true;
    this.#subscribers.emit(name, undefined);
  }

  /** Returns true if a quorum has confirmed the subscription: f of them may fail, and f + 1 remain. */
  #enough({ subscribed }: Topic): boolean {
    return subscribed.size >= quorumOf(this.#group);
  }

  #onEvent(from: NodeId, name: string, revision: number, payload: Uint8Array): void {
    const topic = this.#topics.get(name);
    if (topic === undefined || revision <= topic.revision) return;
    if (weakQuorumOf(this.#group) > 1 && !this.#isConfirmed(topic, from, revision, payload)) return;
    topic.revision = revision;
    if (this.#dormant.has(name) && ++topic.unwanted >= maxUnwanted) this.#end(name);
    else this.#subscribers.emit(name, payload);
  }

  /** Notes what a validator has sent, and returns true if enough have sent the same. */
  #isConfirmed(topic: Topic, from: NodeId, revision: number, payload: Uint8Array): boolean {
    const told = topic.told.get(from) ?? new Map<number, string>();
    topic.told.set(from, told);
    const digest = hash('sha256', payload, 'base64');
    told.set(revision, digest);
    let alike = 0;
    for (const other of topic.told.values()) if (other.get(revision) === digest) alike++;
    if (alike < weakQuorumOf(this.#group)) {
      if (told.size > maxOpen) told.delete(told.keys().next().value as number);
      return false;
    }
    for (const open of topic.told.values()) {
      for (const known of open.keys()) if (known <= revision) open.delete(known);
    }
    return true;
  }
}
