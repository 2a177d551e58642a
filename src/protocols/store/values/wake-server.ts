/** A validator's side of waking cold values. */
import { keepNewest, SetMap } from '../../../base/collections/maps.ts';
import type { ValueReference } from '../../../base/encoding/value-reference.ts';
import type { NodeId } from '../../../base/identity/node-id.ts';
import type { PeerChannels } from '../../../p2p/channels/peer-channels.ts';
import type { Hash } from '../../../storage/chunk-store.ts';
import { keyOf } from './carrier.ts';
import { encodeWakeFrame, type WakeFrame } from './frames.ts';
import type { ValueReplicator } from './value-replicator.ts';

/** More than a client loads at once. */
const maxPerPeer = 128;
const maxPeers = 1_024;

export class WakeServer {
  readonly #channels: PeerChannels;
  readonly #replicator: () => ValueReplicator | undefined;
  readonly #waking = new SetMap<NodeId, string>();
  /** The latest cold values whose top list each peer has asked for in vain. */
  readonly #missed = new Map<NodeId, Map<Hash, ValueReference>>();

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

  /** A peer without this protocol only keeps asking for the top list. Opening a channel shows whether this is one. */
  onMiss(peer: NodeId, hash: Hash): void {
    const value = this.#replicator()?.cold?.withTop(hash);
    if (value === undefined) return;
    const missed = this.#missed.get(peer) ?? new Map();
    keepNewest(missed, hash, value, maxPerPeer);
    keepNewest(this.#missed, peer, missed, maxPeers);
    this.#channels.open(peer);
  }

  /** `isRefused`: the peer is there, and takes no channel. */
  onEnded(peer: NodeId, isRefused: boolean): void {
    const missed = this.#missed.get(peer)?.values() ?? [];
    this.#missed.delete(peer);
    if (isRefused) for (const value of missed) void this.onWake(peer, value);
  }
}
