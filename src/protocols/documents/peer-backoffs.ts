/** For one document, the peers whose last session ended by a `leave`: when to try them again, and what went wrong. */
import { QuorateError } from '../../base/errors.ts';
import type { NodeId } from '../../base/identity/node-id.ts';
import { Backoff } from '../../base/runtime/backoff.ts';
import type { Rng } from '../../base/runtime/clock.ts';
import type { LeaveReason } from './frames.ts';

const [firstBackoffMs, maxBackoffMs] = [100, 60_000];
/** After a refusal. The next try may move the whole document. */
const leastRefusedMs = 2_000;

interface PeerBackoff {
  /** The peer's stamp at the time. With another, it is tried at once. */
  readonly stamp: number | undefined;
  readonly backoff: Backoff;
  readonly until: number;
  readonly refusal: { readonly reason: LeaveReason; readonly by: 'us' | 'them' } | undefined;
}

export class PeerBackoffs {
  readonly #peers = new Map<NodeId, PeerBackoff>();
  readonly #rng: Rng;
  readonly #stampOf: (peer: NodeId) => number | undefined;

  constructor(rng: Rng, stampOf: (peer: NodeId) => number | undefined) {
    this.#rng = rng;
    this.#stampOf = stampOf;
  }

  add(peer: NodeId, reason: LeaveReason, by: 'us' | 'them', now: number): void {
    const known = this.#peers.get(peer);
    const isRecent = known !== undefined && now - known.until < maxBackoffMs;
    const backoff = isRecent ? known.backoff : new Backoff(this.#rng, firstBackoffMs, maxBackoffMs);
    const isRefusal = reason !== 'done' && reason !== 'not held';
    const until = now + backoff.next(isRefusal ? leastRefusedMs : 0);
    this.#peers.set(peer, {
      stamp: this.#stampOf(peer),
      backoff,
      until,
      refusal: isRefusal ? { reason, by } : undefined,
    });
  }

  /** Returns the time before which the peer is left alone. */
  retryAt(peer: NodeId): number {
    return this.#peers.get(peer)?.until ?? Number.NEGATIVE_INFINITY;
  }

  hasRefusal(peer: NodeId): boolean {
    return this.#peers.get(peer)?.refusal !== undefined;
  }

  /** The peers with which an exchange has failed. */
  refused(): NodeId[] {
    return [...this.#peers.keys()].filter((peer) => this.hasRefusal(peer));
  }

  clear(peer?: NodeId): void {
    if (peer === undefined) this.#peers.clear();
    else this.#peers.delete(peer);
  }

  /** Forgets the peers that have gone, or have opened or closed the document since. */
  prune(now: number): void {
    for (const [peer, { stamp, until }] of this.#peers) {
      if (stamp !== this.#stampOf(peer) || (stamp === undefined && now >= until)) this.#peers.delete(peer);
    }
  }

  /** Describes a refusal that keeps the copies apart, if there is one. */
  error(name: string, nameOf: (node: NodeId) => string): QuorateError | undefined {
    for (const [peer, { refusal, stamp }] of this.#peers) {
      if (refusal === undefined || stamp === undefined) continue;
      const start = `Document '${name}' is not shared with ${nameOf(peer)}`;
      const who = refusal.by === 'us' ? 'this node' : 'that node';
      if (refusal.reason === 'too large') {
        const text = `${start}: the two copies together are too large. Delete content on either node.`;
        return new QuorateError('PAYLOAD_TOO_LARGE', text, { name, peer });
      }
      const why = refusal.reason === 'malformed' ? "finds the other's changes malformed" : 'cannot read its copy';
      return new QuorateError('CONFLICT', `${start}: ${who} ${why}. See the logs of both.`, { name, peer });
    }
    return undefined;
  }
}
