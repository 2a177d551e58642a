/**
 * One value on its way to the validators. Each is asked to keep it, and then fetches the chunks that it lacks. The
 * upload ends as soon as a quorum has it. The others get the rest from those.
 */
import { keepNewest } from '../../../base/collections/maps.ts';
import type { NodeId } from '../../../base/identity/node-id.ts';
import type { Hash } from '../../../storage/chunk-store.ts';
import { type Group, quorum } from '../../pbft/group.ts';
import type { UploadOptions } from './carrier.ts';
import type { CutValue } from './chunk-tree.ts';
import type { ValueFrame } from './frames.ts';

/** About 2 MB. Validators ask for the same chunks at about the same time. */
const maxRecent = 256;

export class Upload {
  readonly value: CutValue;
  /** Answers from before the reservation are for another upload, and promise nothing. */
  isReserved = false;
  readonly #options: UploadOptions;
  readonly #group: () => Group | undefined;
  readonly #done = Promise.withResolvers<void>();
  readonly #whole = new Set<NodeId>();
  /** The validators that have fetched a chunk since progress was last reported. */
  readonly #advanced = new Set<NodeId>();
  /** The bytes that each validator has fetched. */
  readonly #fetched = new Map<NodeId, number>();
  readonly #recent = new Map<Hash, Uint8Array>();

  constructor(value: CutValue, options: UploadOptions, group: () => Group | undefined) {
    this.value = value;
    this.#options = options;
    this.#group = group;
  }

  get done(): Promise<void> {
    return this.#done.promise;
  }

  /** The current validators that have not confirmed. */
  get pending(): NodeId[] {
    return this.#group()?.validators.filter((id) => !this.#whole.has(id)) ?? [];
  }

  chunk(hash: Hash, peer: NodeId): Uint8Array | undefined {
    const chunk = this.#recent.get(hash) ?? this.value.chunk(hash);
    if (chunk === undefined || this.#group()?.validators.includes(peer) !== true) return chunk;
    keepNewest(this.#recent, hash, chunk, maxRecent);
    const fetched = (this.#fetched.get(peer) ?? 0) + chunk.length;
    this.#fetched.set(peer, fetched);
    // One that fetches the value again and again, and never confirms, makes no progress.
    if (fetched <= 3 * this.value.reference.bytes) this.#advance(peer);
    return chunk;
  }

  onAnswer(from: NodeId, type: ValueFrame['type']): void {
    if (!this.isReserved || !this.pending.includes(from)) return;
    if (type === 'unknown') this.#options.onUnknown();
    if (type !== 'whole') return;
    this.#whole.add(from);
    this.#advance(from);
    this.check();
  }

  /** Call it from time to time, because the validators may change. */
  check(): void {
    if (this.#isQuorum((id) => this.#whole.has(id))) this.#done.resolve();
  }

  #advance(peer: NodeId): void {
    this.#advanced.add(peer);
    if (!this.#isQuorum((id) => this.#whole.has(id) || this.#advanced.has(id))) return;
    this.#advanced.clear();
    this.#options.onProgress();
  }

  #isQuorum(counts: (validator: NodeId) => boolean): boolean {
    const group = this.#group();
    return group !== undefined && group.validators.filter(counts).length >= quorum(group.validators.length, group.f);
  }
}
