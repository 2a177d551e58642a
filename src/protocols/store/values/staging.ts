/** Pushed chunks in a validator's memory. None reaches the disk unless a reserved value has it. */
import { addCount } from '../../../base/collections/maps.ts';
import type { NodeId } from '../../../base/identity/node-id.ts';
import type { Clock, Timer } from '../../../base/runtime/clock.ts';
import { type Hash, hashOf } from '../../../storage/chunk-store.ts';

export const maxStagedPerPeer = 16 << 20;
export const maxStagedBytes = 64 << 20;
export const stagedMs = 5_000;
/** What a chunk takes besides its bytes. */
const chunkOverhead = 256;

/** The chunks of one push. They are gone when it is disposed, or has expired. */
export interface Staged extends Disposable {
  readonly chunks: Map<Hash, Uint8Array>;
  bytes: number;
}

export class Staging {
  readonly #clock: Clock;
  readonly #arriving = new Map<NodeId, Staged>();
  readonly #bytes = new Map<NodeId, number>();
  readonly #timers = new Map<Staged, Timer>();
  #total = 0;

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  /** Drops them if there is no room. They are views of one buffer, which counts in full. */
  add(peer: NodeId, chunks: readonly Uint8Array[]): void {
    const bytes = (chunks[0]?.buffer.byteLength ?? 0) + chunks.length * chunkOverhead;
    if (bytes === 0 || !this.hasRoom(peer, bytes)) return;
    const staged = this.#arriving.get(peer) ?? this.#begin(peer);
    this.#charge(peer, staged, bytes);
    for (const chunk of chunks) staged.chunks.set(hashOf(chunk), chunk);
  }

  hasRoom(peer: NodeId, bytes: number): boolean {
    return (this.#bytes.get(peer) ?? 0) + bytes <= maxStagedPerPeer && this.#total + bytes <= maxStagedBytes;
  }

  /** Returns what the peer has sent since the last call. */
  take(peer: NodeId): Staged | undefined {
    const staged = this.#arriving.get(peer);
    this.#arriving.delete(peer);
    return staged;
  }

  stop(): void {
    for (const staged of this.#timers.keys()) staged[Symbol.dispose]();
  }

  #begin(peer: NodeId): Staged {
    const end = (): void => {
      this.#timers.get(staged)?.cancel();
      this.#timers.delete(staged);
      if (this.#arriving.get(peer) === staged) this.#arriving.delete(peer);
      this.#charge(peer, staged, -staged.bytes);
      staged.chunks.clear();
    };
    const staged: Staged = { chunks: new Map(), bytes: 0, [Symbol.dispose]: end };
    this.#timers.set(staged, this.#clock.after(stagedMs, end));
    this.#arriving.set(peer, staged);
    return staged;
  }

  #charge(peer: NodeId, staged: Staged, bytes: number): void {
    staged.bytes += bytes;
    this.#total += bytes;
    addCount(this.#bytes, peer, bytes);
  }
}
