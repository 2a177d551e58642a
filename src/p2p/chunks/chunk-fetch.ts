/**
 * One fetch of chunks from a list of peers. It asks one peer at a time, and the next one for whatever that did not
 * supply. A slow peer is not given up, because the slow link may be this node's own: the next one is asked as well.
 */
import type { NodeId } from '../../base/identity/node-id.ts';
import type { Clock, Timer } from '../../base/runtime/clock.ts';
import type { ChunkLink } from './chunk-link.ts';
import type { Hash } from './frames.ts';

/** A peer is slow if it sends fewer than `leastAnswers` in `slowMs` milliseconds, while it owes more. */
const slowMs = 500;
const leastAnswers = 8;

export interface FetchParts {
  readonly hashes: readonly Hash[];
  readonly peers: readonly NodeId[];
  readonly clock: Clock;
  readonly linkTo: (peer: NodeId) => ChunkLink;
  readonly onChunk: (hash: Hash, chunk: Uint8Array) => void;
  readonly onLacking: ((peer: NodeId) => void) | undefined;
  readonly onSlow: (peer: NodeId) => void;
}

export class ChunkFetch {
  readonly #parts: FetchParts;
  readonly #left: Set<Hash>;
  readonly #result = Promise.withResolvers<Hash[]>();
  /** The number of peers that were asked, and of those that have not finished. */
  #asked = 0;
  #open = 0;
  #watch: Timer | undefined;

  constructor(parts: FetchParts) {
    this.#parts = parts;
    this.#left = new Set(parts.hashes);
  }

  /** Resolves with the hashes that no peer supplied. */
  start(): Promise<Hash[]> {
    this.#askNext();
    return this.#result.promise;
  }

  fail(reason: unknown): void {
    this.#result.reject(reason);
    this.#finish();
  }

  #askNext(): void {
    const peer = this.#parts.peers[this.#asked];
    if (peer === undefined || this.#left.size === 0) {
      if (this.#open === 0) this.#finish();
      return;
    }
    // A peer that is asked beside another begins at the other end.
    const order = this.#open % 2 === 0 ? [...this.#left].reverse() : [...this.#left];
    const turn = ++this.#asked;
    this.#open += 1;
    const link = this.#parts.linkTo(peer);
    this.#watchFor(peer, link);
    link.add({
      next: () => {
        let hash = order.pop();
        while (hash !== undefined && !this.#left.has(hash)) hash = order.pop();
        return hash;
      },
      onAnswer: (hash, chunk) => this.#take(peer, hash, chunk),
      onEnd: () => {
        this.#open -= 1;
        if (turn === this.#asked || this.#open === 0) this.#askNext();
      },
    });
  }

  /** Counts the answers of the whole link, so that a fetch which shares it with many others is not taken for slow. */
  #watchFor(peer: NodeId, link: ChunkLink): void {
    this.#watch?.cancel();
    if (this.#asked === this.#parts.peers.length) return;
    const before = link.answers;
    this.#watch = this.#parts.clock.after(slowMs, () => {
      if (link.answers - before >= leastAnswers) return this.#watchFor(peer, link);
      this.#parts.onSlow(peer);
      return this.#askNext();
    });
  }

  #take(peer: NodeId, hash: Hash, chunk: Uint8Array | undefined): void {
    try {
      if (chunk === undefined) this.#parts.onLacking?.(peer);
      else if (this.#left.delete(hash)) this.#parts.onChunk(hash, chunk);
    } catch (error) {
      this.fail(error);
    }
    if (this.#left.size === 0) this.#finish();
  }

  #finish(): void {
    this.#watch?.cancel();
    this.#result.resolve([...this.#left]);
    this.#left.clear();
  }
}
