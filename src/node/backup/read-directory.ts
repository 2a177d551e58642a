/**
 * Reads a data directory whose node may be running, in this process or in another, without its help.
 *
 * A log is read first, and right afterwards a snapshot of each of its stores is opened. A node writes to a store before
 * its log refers to that, and deletes only some time after the log has ceased to. So the snapshots have what the log needs.
 */

import { readFile } from 'node:fs/promises';
import { join } from 'node:path';
import { attempt, ignoring } from '../../base/catching.ts';
import { realClock } from '../../base/runtime/clock.ts';
import { groupOfLog, readLog } from '../../protocols/pbft/driver/log-frames.ts';
import { logName } from '../../protocols/pbft/driver/write-ahead-log.ts';
import { graceMs } from '../../protocols/store/values/group-values.ts';
import { viewChunkFile } from '../../storage/chunk-file.ts';
import { type ChunkView, isDamage } from '../../storage/chunk-store.ts';
import { namesInDataDir } from '../../storage/data-dir.ts';
import type { Cipher } from '../../storage/encryption/cipher.ts';
import { openFile } from '../../storage/file-system.ts';
import { identityIn, readIdentity } from '../../storage/key-file.ts';
import { pagesOf } from '../../storage/tree/stored-pages.ts';
import { unusable } from '../../storage/whole-file.ts';
import { recode } from '../files/recode.ts';
import {
  folderOf,
  groupsInFiles,
  isKept,
  keyName,
  matchesName,
  type NodeData,
  ownStores,
  type RecordBatch,
  type StoredRecord,
  wait,
} from './node-data.ts';
import { countColdValues, countUnfetchedValues, type StoredLog, storedLog, storesOf } from './stored-rows.ts';
import { type OwnVotes, readOwnVotes } from './stored-votes.ts';

export interface ReadOptions {
  readonly cipher?: Cipher | undefined;
  /** For a recovery, the node is stopped, and only the stores of its present groups are read. */
  readonly purpose: 'backup' | 'recovery';
  /** Called for lost votes, and for large values, states and documents that are left out. It may throw. Damaged rows always fail. */
  readonly onLoss: (what: string) => void;
  /** Told how many large values of a log are only in the archive. */
  readonly onCold?: (log: string, count: number) => void;
}

/** How often a log is read again if concurrent writes made the copy inconsistent. */
const maxReads = 20;
const readAgainMs = 20;
/** How long each attempt lets a validator fetch the values of the log that was read. */
const fetchWaitsMs = [0, 250, 2_000];
/** A slower read may miss a value that was released meanwhile. */
const maxReadMs = graceMs * 0.8;
const batchBytes = 1 << 20;
const namesAtOnce = 256;

/** Throws `DATA_DIR_UNUSABLE`, and so do its batches. */
export async function openDirectory(dataDir: string, options: ReadOptions): Promise<NodeData> {
  const reader = new DirectoryReader(dataDir, options);
  try {
    await reader.open();
    return { files: reader.files, batches: reader.batches(), [Symbol.asyncDispose]: () => reader.close() };
  } catch (error) {
    await reader.close();
    throw unusable(dataDir, error);
  }
}

class DirectoryReader {
  readonly files: Record<string, Uint8Array> = {};
  readonly #dataDir: string;
  readonly #options: ReadOptions;
  readonly #views = new Map<string, ChunkView>();
  readonly #logs: StoredLog[] = [];

  constructor(dataDir: string, options: ReadOptions) {
    this.#dataDir = dataDir;
    this.#options = options;
  }

  async open(): Promise<void> {
    const all = await namesInDataDir(this.#dataDir);
    const names = all.filter(isKept);
    if (!names.includes(keyName)) throw new Error('no node has run there. Choose the directory of a node');
    for (const name of names) if (!name.endsWith(logName)) this.#keep(name, await readFile(this.#pathOf(name)));
    if (this.#options.purpose === 'backup') for (const store of ownStores) await this.#viewUnlessDamaged(store);
    const votes = await this.#readVotes();
    for (const name of names) if (name.endsWith(logName)) this.#logs.push(await this.#openLog(name, all));
    for (const [folder, ofGroup] of votes) {
      const log = this.#logs.find(({ isCurrent, groupFile }) => isCurrent && folderOf(groupFile) === folder);
      if (ofGroup.areLostFrom(log?.records ?? []))
        this.#options.onLoss(
          `the validator in ${this.#pathOf(folder)} has lost votes, and so may lack confirmed writes`,
        );
    }
  }

  async *batches(): AsyncGenerator<RecordBatch> {
    for (const [store, view] of this.#views) {
      const log = this.#logs.find(({ rows }) => rows === store);
      yield* inBatches(store, log === undefined ? this.#recordsOf(store, view) : pagesOf(view, log.root));
      await this.#closeView(store);
    }
  }

  async close(): Promise<void> {
    for (const store of this.#views.keys()) await this.#closeView(store);
  }

  /** Returns the record of the node's votes for the folder of each group. */
  async #readVotes(): Promise<Map<string, OwnVotes>> {
    const votes = new Map<string, OwnVotes>();
    // Without a usable key, the node's record cannot be told from those of its peers.
    const identity = await readIdentity(this.#dataDir, this.#options.cipher).catch(ignoring('KEY_INVALID'));
    if (identity === undefined) return votes;
    for (const { folder, definition } of groupsInFiles(this.files))
      votes.set(folder, await readOwnVotes(this.#pathOf(folder), definition, identity.id));
    return votes;
  }

  #keep(name: string, content: Uint8Array): void {
    // A recovery replaces the node's key, which may be damaged.
    if (name === keyName && this.#options.purpose === 'recovery') return;
    if (name === keyName) identityIn(content, this.#pathOf(name), this.#options.cipher);
    this.files[name] = recode(this.#pathOf(name), content, { from: this.#options.cipher });
  }

  #pathOf(name: string): string {
    return join(this.#dataDir, name);
  }

  async #openLog(name: string, present: readonly string[]): Promise<StoredLog> {
    const path = this.#pathOf(name);
    const { rows, values } = storesOf(name);
    for (const waitMs of fetchWaitsMs) {
      const began = realClock.now();
      const content = await readValidatorLog(path, this.#options);
      const ofRows = await this.#view(rows);
      if (waitMs > 0) await wait(waitMs);
      const ofValues = await this.#viewUnlessDamaged(values);
      const isLate = realClock.now() - began > maxReadMs;
      if (isLate && Buffer.compare(content, await readValidatorLog(path, this.#options)) !== 0) continue;
      this.#keep(name, content);
      const log = storedLog(this.files, name);
      const isBackup = this.#options.purpose === 'backup';
      // The stores of a group that the node has left may be gone.
      if (!log.isCurrent && !(isBackup && (log.root === undefined || ofRows.has(log.root)))) {
        for (const store of [rows, values]) await this.#closeView(store);
      }
      const mustHave = log.isCurrent && isBackup && ofValues !== undefined;
      const unfetched = mustHave ? await countUnfetchedValues(log, ofRows, ofValues, present.includes(values)) : 0;
      if (unfetched > 0 && waitMs !== fetchWaitsMs.at(-1)) continue;
      if (unfetched > 0) this.#options.onLoss(`${this.#pathOf(values)} lacks ${unfetched} of the large values in use`);
      if (mustHave) this.#options.onCold?.(name, attempt(() => countColdValues(ofValues), isDamage) ?? 0);
      return log;
    }
    throw new Error(`reading ${path} takes too long while its validator runs. Try again when the machine is less busy`);
  }

  async #view(store: string): Promise<ChunkView> {
    await this.#closeView(store);
    const view = await viewChunkFile(this.#pathOf(store), this.#options.cipher);
    this.#views.set(store, view);
    return view;
  }

  async #viewUnlessDamaged(store: string): Promise<ChunkView | undefined> {
    try {
      return await this.#view(store);
    } catch (error) {
      if (!isDamage(error)) throw error;
      this.#options.onLoss(`${this.#pathOf(store)} is damaged`);
      return undefined;
    }
  }

  async #closeView(store: string): Promise<void> {
    await this.#views.get(store)?.close();
    this.#views.delete(store);
  }

  *#recordsOf(store: string, view: ChunkView): Generator<StoredRecord> {
    let damaged = 0;
    let names = attempt(() => view.names('', namesAtOnce), isDamage);
    while (names !== undefined && names.length > 0) {
      for (const name of names) {
        const bytes = attempt(() => view.get(name), isDamage);
        if (bytes !== undefined && matchesName([name, bytes])) yield [name, bytes];
        else damaged++;
      }
      const last = names.at(-1) as string;
      names = attempt(() => view.names(last, namesAtOnce), isDamage);
    }
    if (names === undefined) this.#options.onLoss(`${this.#pathOf(store)} is damaged`);
    else if (damaged > 0) this.#options.onLoss(`${this.#pathOf(store)} has damaged records (${damaged})`);
  }
}

function* inBatches(store: string, all: Iterable<StoredRecord>): Generator<RecordBatch> {
  let records: StoredRecord[] = [];
  let bytes = 0;
  for (const record of all) {
    records.push(record);
    // A small record takes about as long to read as one of this size.
    bytes += Math.max(record[1].length, 2048);
    if (bytes < batchBytes) continue;
    yield { store, records };
    records = [];
    bytes = 0;
  }
  if (records.length > 0) yield { store, records };
}

async function readValidatorLog(path: string, { cipher }: ReadOptions): Promise<Uint8Array> {
  for (let reads = 1; ; reads++) {
    const content = await readBackwards(path);
    const group = groupOfLog(content);
    // `readLog` modifies its input, so pass a copy.
    const found = readLog(Uint8Array.from(content), group ?? new Uint8Array(0), cipher);
    if (found.ok) return content;
    if (reads === maxReads) throw new Error(`${path} is damaged: at byte ${found.offset} ${found.why}`);
    await wait(readAgainMs);
  }
}

const chunkBytes = 1 << 16;

/** Reads a file from the end. The log is append-only, so the copy contains everything before any record in it. */
async function readBackwards(path: string): Promise<Uint8Array> {
  const handle = await openFile(path, 'r');
  try {
    const { size } = await handle.stat();
    const content = Buffer.alloc(size);
    for (let end = size; end > 0; end -= chunkBytes) {
      const start = Math.max(0, end - chunkBytes);
      await handle.read(content, start, end - start, start);
    }
    return content;
  } finally {
    await handle.close();
  }
}
