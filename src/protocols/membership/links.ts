/**
 * Decides which connections to keep: those to ring neighbours (about ten, and symmetric), those used for calls, and a
 * minimum number overall. Surplus connections are closed slowly, because two nodes can briefly disagree about the rings.
 * Each connection has its own delay. A rule that waits for stable rings would close nothing in a large mesh, in which
 * some node is always joining or leaving.
 */
import type { NodeId } from '../../base/identity/node-id.ts';

/** A connection is closed only if it has been surplus for this long. */
const surplusMs = 10_000;
/** A connection is kept this long after it last had a messaging channel, or carried a relayed connection. */
const idleMs = 60_000;
/** The minimum number of connections to keep. A small mesh therefore stays fully connected. */
export const minLinks = 8;
/** Maximum number of connections closed per round. */
export const prunePerRound = 4;

interface Link {
  usedAt: number;
  surplusSince: number | undefined;
}

export class Links {
  readonly #links = new Map<NodeId, Link>();

  get size(): number {
    return this.#links.size;
  }

  has(peer: NodeId): boolean {
    return this.#links.has(peer);
  }

  connected(peer: NodeId): void {
    this.#links.set(peer, { usedAt: Number.NEGATIVE_INFINITY, surplusSince: undefined });
  }

  disconnected(peer: NodeId): void {
    this.#links.delete(peer);
  }

  /** Records that the connection is in use. */
  used(peer: NodeId, now: number): void {
    const link = this.#links.get(peer);
    if (link !== undefined) link.usedAt = now;
  }

  /** Returns the connections to close now, starting with the one that has been surplus longest. */
  takeSurplus(needed: ReadonlySet<NodeId>, now: number): NodeId[] {
    const surplus: { peer: NodeId; since: number }[] = [];
    for (const [peer, link] of this.#links) {
      if (needed.has(peer)) {
        link.surplusSince = undefined;
        continue;
      }
      link.surplusSince ??= now;
      if (now - link.surplusSince < surplusMs || now - link.usedAt < idleMs) continue;
      surplus.push({ peer, since: link.surplusSince });
    }
    const most = Math.min(prunePerRound, this.#links.size - minLinks);
    surplus.sort((a, b) => a.since - b.since || (a.peer < b.peer ? -1 : 1));
    return surplus.slice(0, Math.max(0, most)).map(({ peer }) => peer);
  }
}
