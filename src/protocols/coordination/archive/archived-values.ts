/** A validator's large values in the archive: in its group's part, or still in that of an ancestor. */
import type { ValueReference } from '../../../base/encoding/value-reference.ts';
import type { Hash } from '../../../storage/chunk-store.ts';
import type { FetchChunks } from '../values/tree-walk.ts';
import type { ValueArchive } from '../values/value-archive.ts';
import type { ArchiveSource } from './archive.ts';
import { blocksFrom, chunksFrom, inParallel, ofChunk, type ReadBlock, type UploadRound } from './blocks.ts';
import { blockKey, encodeBlock } from './format.ts';
import type { LogView } from './log-view.ts';
import type { ArchivePart } from './part.ts';

/** For each value. Many values cool at once, and their checks must not crowd out the uploads. */
const checksAtOnce = 2;

export interface ArchivedValuesParts {
  readonly source: ArchiveSource;
  readonly part: ArchivePart;
  readonly ancestors: readonly ArchivePart[];
  readonly coldAfterMs: number;
  /** Returns true if an entry or a snapshot that has yet to be written may need the value. */
  readonly isWanted: (value: ValueReference) => boolean;
  readonly isOutrun: () => boolean;
  readonly signal: AbortSignal;
}

export class ArchivedValues implements ValueArchive {
  readonly coldAfterMs: number;
  readonly #parts: ArchivedValuesParts;
  readonly #listeners = new Set<() => void>();
  #log: LogView | undefined;
  #inherited: ReadonlyMap<Hash, ArchivePart> = new Map();

  constructor(parts: ArchivedValuesParts) {
    this.#parts = parts;
    this.coldAfterMs = parts.coldAfterMs;
  }

  reset(log: LogView, inherited: ReadonlyMap<Hash, ArchivePart>): void {
    this.#log = log;
    this.#inherited = inherited;
    for (const listener of this.#listeners) listener();
  }

  onReset(listener: () => void): () => void {
    this.#listeners.add(listener);
    return () => void this.#listeners.delete(listener);
  }

  get isOutrun(): boolean {
    return this.#parts.isOutrun();
  }

  get hasInherited(): boolean {
    return this.#inherited.size > 0;
  }

  has({ hash }: ValueReference): boolean | undefined {
    return this.#log && (this.#log.blocks.has(hash) || this.#inherited.has(hash));
  }

  awaits(value: ValueReference): boolean {
    return this.has(value) !== true && this.#parts.isWanted(value);
  }

  /** Also writes the blocks again that the store has lost, while the disk still has them. */
  async confirm(value: ValueReference, signal: AbortSignal): Promise<boolean> {
    const { source, part } = this.#parts;
    const blocks = this.#log?.below([value.hash]) ?? [];
    const own = blocksFrom(source.chunks(signal).fetch, ofChunk);
    // The store has checked each upload against its checksum. Only a malicious writer could have sent other bytes.
    const trustsWriter = source.replica().state.group.f === 0;
    let isWhole = blocks.length > 0;
    await inParallel(
      blocks,
      async ({ hash, children }) => {
        const key = blockKey(hash);
        if (trustsWriter && (await part.store.stat(key, signal)) !== undefined) return;
        const stored = await blocksFrom(this.fetcher(signal), ofChunk)(hash);
        const block = stored ?? (await own(hash));
        if (block === undefined || block.children.join() !== children.join()) isWhole = false;
        else if (stored === undefined) await part.store.put(key, encodeBlock([...block.chunks.values()], 0), signal);
      },
      checksAtOnce,
    );
    return isWhole;
  }

  fetcher(signal: AbortSignal): FetchChunks {
    return chunksFrom(async (hash) => {
      for (const home of this.#homesOf(hash)) {
        const chunks = await home.block(hash, signal);
        if (chunks.has(hash)) return chunks;
      }
      return undefined;
    });
  }

  /** A read right after a restore does not wait until the logs have been read. */
  #homesOf(hash: Hash): readonly ArchivePart[] {
    const { part, ancestors } = this.#parts;
    if (this.#log === undefined) return [part, ...ancestors];
    return [this.#log.blocks.has(hash) ? part : (this.#inherited.get(hash) ?? part)];
  }

  /** Returns false if a later round must try again. A value that nobody has must not hold up the log. */
  async upload(value: ValueReference, round: UploadRound): Promise<boolean> {
    const { source, signal } = this.#parts;
    const supply = source.chunks(signal);
    const ofValidators = blocksFrom(supply.fetch, ofChunk);
    const ofArchive: ReadBlock = (hash) => blocksFrom(this.fetcher(signal), ofChunk)(hash);
    const [first, second] = this.#inherited.has(value.hash) ? [ofArchive, ofValidators] : [ofValidators, ofArchive];
    const outcome = await round.upload(value.hash, async (hash) => (await first(hash)) ?? second(hash));
    signal.throwIfAborted();
    if (outcome !== 'missing') return outcome === 'done';
    return supply.isExhausted() || source.values.stateOf(value) !== 'used';
  }
}
