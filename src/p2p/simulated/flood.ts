/** The broadcast of one simulated node. It floods its connections, which approximates gossipsub's visible behaviour. */
import { hash } from 'node:crypto';
import type { NodeId } from '../../base/identity/node-id.ts';
import type { Clock, Rng } from '../../base/runtime/clock.ts';
import { misbehaviourBanMs, Reputation } from '../limits/reputation.ts';
import type { NetworkCounters, Verdict } from '../network.ts';
import { topicFor } from '../network-errors.ts';
import type { NodeEnvironment } from './medium.ts';

type Validator = (data: Uint8Array, from: NodeId) => Verdict | Promise<Verdict>;

interface Topic {
  readonly maxBytes: number;
  readonly validate: Validator;
  /** Message id → virtual time it was first seen. */
  readonly seen: Map<string, number>;
}

interface Message {
  /** The hash of the content. */
  readonly id: string;
  readonly data: Uint8Array;
}

/** A connected neighbour, and how a message gets to it. */
export interface Neighbour {
  readonly peer: NodeId;
  /** Runs `deliver` with the neighbour's `Flood` after `delays` one-way delays, in no particular order. */
  transmit(deliver: (flood: Flood) => void, delays: number): void;
}

export interface FloodPort {
  readonly self: NodeId;
  readonly clock: Clock;
  readonly rng: Rng;
  readonly faults: NodeEnvironment<unknown>['options'];
  readonly counters: NetworkCounters;
  neighbours(): Iterable<Neighbour>;
  /** False once the node has stopped or died. */
  isRunning(): boolean;
  isConnected(peer: NodeId): boolean;
  ban(peer: NodeId, forMs: number, reason: string): void;
  reportError(error: unknown, where: string): void;
}

const seenForMs = 120_000;
const maxSeen = 100_000;

export class Flood {
  readonly #port: FloodPort;
  readonly #topics = new Map<string, Topic>();
  readonly #reputation: Reputation;

  constructor(port: FloodPort) {
    this.#port = port;
    this.#reputation = new Reputation(port.clock);
  }

  subscribe(topic: string, maxBytes: number, validate: Validator): void {
    this.#topics.set(topic, { maxBytes, validate, seen: new Map() });
  }

  publish(topic: string, data: Uint8Array): void {
    const state = topicFor(this.#topics, topic, data);
    const message = { id: hash('sha256', data, 'base64'), data: new Uint8Array(data) };
    if (this.#markSeen(state, message)) this.#pass(topic, message, undefined);
  }

  #pass(topic: string, message: Message, except: NodeId | undefined): void {
    const { self, rng, faults, counters } = this.#port;
    for (const neighbour of this.#port.neighbours()) {
      if (neighbour.peer === except) continue;
      counters.bytesSent += message.data.length;
      const copies = rng.float() < faults.broadcastDuplication ? 2 : 1;
      for (let copy = 0; copy < copies; copy++) {
        if (rng.float() < faults.broadcastLoss) continue;
        const delays = rng.float() < faults.broadcastReordering ? 1 + rng.below(20) : 1;
        neighbour.transmit((flood) => void flood.#receive(topic, message, self), delays);
      }
    }
  }

  async #receive(topic: string, message: Message, from: NodeId): Promise<void> {
    const { data } = message;
    const port = this.#port;
    const state = this.#topics.get(topic);
    if (!port.isRunning() || state === undefined || !port.isConnected(from)) return;
    port.counters.bytesReceived += data.length;
    let verdict: Verdict = 'reject';
    if (data.length <= state.maxBytes) {
      if (!this.#markSeen(state, message)) return;
      try {
        verdict = await state.validate(new Uint8Array(data), from);
      } catch (error) {
        port.reportError(error, `validator of ${topic}`);
        verdict = 'ignore';
      }
    }
    if (!port.isRunning()) return;
    if (verdict === 'accept') this.#pass(topic, message, from);
    if (verdict === 'reject' && this.#reputation.rejected(from)) {
      port.ban(from, misbehaviourBanMs, 'too many rejected messages');
    }
  }

  /** Marks a message as seen. Returns false if it was seen before. */
  #markSeen(topic: Topic, { id }: Message): boolean {
    const now = this.#port.clock.now();
    if (now - (topic.seen.get(id) ?? Number.NEGATIVE_INFINITY) < seenForMs) return false;
    for (const [old, at] of topic.seen) {
      if (now - at < seenForMs && topic.seen.size < maxSeen) break;
      topic.seen.delete(old);
    }
    topic.seen.set(id, now);
    return true;
  }
}
