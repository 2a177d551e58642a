/**
 * Checks that the store still has the snapshot and the blocks of the latest point. Writers skip each block that the log
 * lists, so without this a lost one would be missing from all later snapshots too.
 */
import { ignoring, reportUnless } from '../../../base/catching.ts';
import { QuorateError } from '../../../base/errors.ts';
import { Pacer } from '../../../base/runtime/pacer.ts';
import type { Hash } from '../../../storage/chunk-store.ts';
import { readPageBytes } from '../../../storage/tree/stored-pages.ts';
import { localFirst } from '../values/tree-walk.ts';
import type { ArchiveSource, ArchiveStores } from './archive.ts';
import { blocksFrom, inParallel, ofChunk, ofPage } from './blocks.ts';
import { blockKey, encodeBlock, groupKey, nameIn } from './format.ts';
import type { Generation, LogView } from './log-view.ts';
import type { ArchivePart } from './part.ts';

/** The rest after each page of a listing, so that a large archive costs no more requests than a small one. */
const page = { blocks: 1_000, restMs: 25_000 };

const advice = 'Check its mount, its lifecycle rules and who deletes there.';

export const lostObjects = ({ store }: ArchivePart, what: string): string =>
  `The archive ${store.location} has lost objects (${what}), so earlier points may not be restorable. It goes on from a new snapshot. ${advice}`;

interface AuditParts {
  readonly source: ArchiveSource;
  readonly stores: ArchiveStores;
  readonly part: ArchivePart;
  readonly signal: AbortSignal;
  readonly report: (level: 'error', message: string) => void;
  readonly onSnapshotDue: () => void;
}

export class Audit {
  readonly #parts: AuditParts;
  /** The blocks that the store lacks. */
  #lost = new Set<Hash>();
  /** Those that no disk had either, at the end of the last audit. */
  #beyondRepair = new Set<Hash>();
  #dueAt: number;

  constructor(parts: AuditParts) {
    this.#parts = parts;
    this.#dueAt = parts.source.clock.now();
  }

  failureOf(log: LogView | undefined): string | undefined {
    const hash = this.#lost.values().find((one) => log?.blocks.has(one));
    if (hash === undefined) return undefined;
    return `The archive ${this.#parts.part.store.location} has lost blocks that a restore needs, such as ${blockKey(hash)}. Put them back, or replace the values that cannot be read. ${advice}`;
  }

  /** It runs beside the writing, which reports a store that fails. */
  startIfDue(log: LogView): void {
    const { clock, onError } = this.#parts.source;
    if (clock.now() < this.#dueAt || !log.isSound || log.generation === undefined) return;
    this.#dueAt = Number.POSITIVE_INFINITY;
    void this.#run(log, log.generation)
      .catch(reportUnless(onError, 'checking the archive', QuorateError))
      .finally(() => {
        this.#dueAt = clock.now() + page.restMs * Math.max(1, log.blocks.size / page.blocks);
      });
  }

  async #run(log: LogView, generation: Generation): Promise<void> {
    const { stores, part, signal, report } = this.#parts;
    const base = await part.base(({ number }) => number >= generation.number);
    if (base === undefined) this.#replace(generation, 'its last snapshot');
    else if ((await stores.root.stat(groupKey(part.group), signal)) === undefined)
      this.#replace(generation, groupKey(part.group));

    const absent = new Set(log.blocks.keys());
    for await (const { key } of part.store.list('blocks/', signal)) absent.delete(nameIn(key));
    const lost = absent.intersection(log.blocks);
    const count = lost.size;
    this.#lost = lost;
    await inParallel([...lost], async (hash) => (await this.#writeAgain(hash, log)) && lost.delete(hash));
    if (lost.size < count) {
      const message = `The archive ${part.store.location} had lost ${count - lost.size} of its blocks, which were written again. ${advice}`;
      report('error', message);
    }
    // The next snapshot does without them, unless they belong to a cold value.
    if (!lost.isSubsetOf(this.#beyondRepair)) this.#replace(log.generation ?? generation, `${lost.size} of its blocks`);
    this.#beyondRepair = lost;
  }

  #replace(generation: Generation, lacking: string): void {
    const { part, report, onSnapshotDue } = this.#parts;
    if (generation.isDamaged) return;
    generation.isDamaged = true;
    report('error', lostObjects(part, lacking));
    onSnapshotDue();
  }

  async #writeAgain(hash: Hash, log: LogView): Promise<boolean> {
    const { source, part, signal } = this.#parts;
    const pages = localFirst(new Pacer(source.clock), (name) => readPageBytes(source.pages, name), undefined, signal);
    const block =
      (await blocksFrom(pages, ofPage)(hash).catch(ignoring('DATA_DIR_UNUSABLE'))) ??
      (await blocksFrom(source.chunks(signal).fetch, ofChunk)(hash));
    if (block === undefined) return false;
    await part.store.put(blockKey(hash), encodeBlock([...block.chunks.values()], log.number + 1), signal);
    return true;
  }
}
