/** The broadcast of one simulated node. It floods its connections, which approximates gossipsub's visible behaviour. */
import { hash } from 'node:crypto';
import type { NodeId } from '../../base/identity/node-id.ts';
import type { Clock } from '../../base/runtime/clock.ts';
import { misbehaviourBanMs, Reputation } from '../limits/reputation.ts';
import type { Network, TopicValidator, Verdict } from '../network.ts';
import { topicFor } from '../network-errors.ts';
import type { ConnectedNode, NodeEnvironment } from './medium.ts';

interface Topic {
  readonly maxBytes: number;
  readonly validate: TopicValidator;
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

interface FloodingNode extends ConnectedNode, Pick<Network, 'isConnected' | 'ban'> {
  readonly clock: Clock;
  /** False once the node has stopped or died. */
  readonly listening: boolean;
}

const seenForMs = 120_000;
const maxSeen = 100_000;

export class Flood {
  readonly #world: NodeEnvironment<unknown>;
  readonly #node: FloodingNode;
  readonly #neighbours: () => Iterable<Neighbour>;
  readonly #topics = new Map<string, Topic>();
  readonly #reputation: Reputation;

  constructor(world: NodeEnvironment<unknown>, node: FloodingNode, neighbours: () => Iterable<Neighbour>) {
    this.#world = world;
    this.#node = node;
    this.#neighbours = neighbours;
    this.#reputation = new Reputation(node.clock);
  }

  subscribe(topic: string, maxBytes: number, validate: TopicValidator): void {
    this.#topics.set(topic, { maxBytes, validate, seen: new Map() });
  }

  publish(topic: string, data: Uint8Array): void {
    const state = topicFor(this.#topics, topic, data);
    const message = { id: hash('sha256', data, 'base64'), data: new Uint8Array(data) };
    if (this.#markSeen(state, message)) this.#pass(topic, message, undefined);
  }

  #pass(topic: string, message: Message, except: NodeId | undefined): void {
    const { rng, options: faults } = this.#world;
    const { self, counters } = this.#node;
    for (const neighbour of this.#neighbours()) {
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
    const node = this.#node;
    const state = this.#topics.get(topic);
    if (!node.listening || state === undefined || !node.isConnected(from)) return;
    node.counters.bytesReceived += data.length;
    let verdict: Verdict = 'reject';
    if (data.length <= state.maxBytes) {
      if (!this.#markSeen(state, message)) return;
      try {
        verdict = await state.validate(new Uint8Array(data), from);
      } catch (error) {
        node.reportError(error, `validator of ${topic}`);
        verdict = 'ignore';
      }
    }
    if (!node.listening) return;
    if (verdict === 'accept') this.#pass(topic, message, from);
    if (verdict === 'reject' && this.#reputation.rejected(from)) {
      node.ban(from, misbehaviourBanMs, 'too many rejected messages');
    }
  }

  /** Marks a message as seen. Returns false if it was seen before. */
  #markSeen(topic: Topic, { id }: Message): boolean {
    const now = this.#node.clock.now();
    if (now - (topic.seen.get(id) ?? Number.NEGATIVE_INFINITY) < seenForMs) return false;
    for (const [old, at] of topic.seen) {
      if (now - at < seenForMs && topic.seen.size < maxSeen) break;
      topic.seen.delete(old);
    }
    topic.seen.set(id, now);
    return true;
  }
}
