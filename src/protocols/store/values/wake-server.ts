/** A validator's side of waking cold values. */
import { SetMap } from '../../../base/collections/maps.ts';
import type { ValueReference } from '../../../base/encoding/value-reference.ts';
import type { NodeId } from '../../../base/identity/node-id.ts';
import type { PeerChannels } from '../../../p2p/channels/peer-channels.ts';
import { keyOf } from './carrier.ts';
import { encodeWakeFrame, type WakeFrame } from './frames.ts';
import type { ValueReplicator } from './value-replicator.ts';

/** More than a client loads at once. */
const maxPerPeer = 128;

export class WakeServer {
  readonly #channels: PeerChannels;
  readonly #replicator: () => ValueReplicator | undefined;
  readonly #waking = new SetMap<NodeId, string>();

  constructor(channels: PeerChannels, replicator: () => ValueReplicator | undefined) {
    this.#channels = channels;
    this.#replicator = replicator;
  }

  async onWake(peer: NodeId, value: ValueReference): Promise<void> {
    const answer = (type: WakeFrame['type']): void => void this.#channels.send(peer, encodeWakeFrame({ type, value }));
    const [cold, key] = [this.#replicator()?.cold, keyOf(value)];
    if (cold === undefined) return answer(this.#replicator()?.isCold(value) ? 'stranded' : 'unknown');
    const waking = this.#waking.get(peer) ?? new Set();
    if (waking.has(key) || waking.size >= maxPerPeer) return answer(cold.progressOf(value) ?? 'unavailable');
    this.#waking.add(peer, key);
    answer(await cold.wake(value));
    this.#waking.remove(peer, key);
  }
}
