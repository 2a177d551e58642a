/** A validator's table of event subscriptions. */
import { SetMap } from '../../../base/collections/maps.ts';
import type { NodeId } from '../../../base/identity/node-id.ts';
import type { MachineEvent } from '../machine/machine.ts';
import type { GroupFrame } from './frames.ts';

/**
 * Locks, queues and other things whose changes one node watches. It polls for further ones every 2 s.
 * @limit Nodes
 */
const maxTopicsPerPeer = 4_096;
/**
 * Nodes that a validator notifies of changes. Further ones poll every 2 s.
 * @limit Nodes
 */
const maxPeers = 4_096;

export class EventServer {
  readonly #send: (to: NodeId, frame: GroupFrame) => void;
  readonly #byTopic = new SetMap<string, NodeId>();
  readonly #byPeer = new SetMap<NodeId, string>();

  constructor(send: (to: NodeId, frame: GroupFrame) => void) {
    this.#send = send;
  }

  subscribe(peer: NodeId, topic: string): void {
    const topics = this.#byPeer.get(peer) ?? new Set<string>();
    const full = topics.size >= maxTopicsPerPeer && !topics.has(topic);
    if (full || (topics.size === 0 && this.#byPeer.size >= maxPeers)) return;
    this.#byPeer.add(peer, topic);
    this.#byTopic.add(topic, peer);
    this.#send(peer, { type: 'subscribed', topic });
  }

  unsubscribe(peer: NodeId, topic: string): void {
    this.#byPeer.remove(peer, topic);
    this.#byTopic.remove(topic, peer);
  }

  forget(peer: NodeId): void {
    for (const topic of this.#byPeer.get(peer) ?? []) this.#byTopic.remove(topic, peer);
    this.#byPeer.delete(peer);
  }

  /** Takes over the subscriptions of an earlier validator of this process, and reports a gap to the subscribers. */
  inherit(former: EventServer): void {
    for (const [peer, topics] of former.#byPeer) for (const topic of topics) this.subscribe(peer, topic);
    this.gap();
  }

  publish({ topic, revision, payload }: MachineEvent): void {
    for (const peer of this.#byTopic.get(topic) ?? []) this.#send(peer, { type: 'event', topic, revision, payload });
  }

  /** Notifies all subscribers that events were skipped, because the whole state was replaced. */
  gap(): void {
    for (const peer of this.#byPeer.keys()) this.#send(peer, { type: 'gap' });
  }
}
