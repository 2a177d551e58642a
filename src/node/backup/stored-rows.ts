/** The rows and large values that belong to a validator's log, read without running the validator. */
import { encodeReference } from '../../base/encoding/value-reference.ts';
import type { NodeId } from '../../base/identity/node-id.ts';
import { realClock } from '../../base/runtime/clock.ts';
import { withBulkShare } from '../../base/runtime/slices.ts';
import { groupOfLog, readLog } from '../../protocols/pbft/driver/log-frames.ts';
import { logName } from '../../protocols/pbft/driver/write-ahead-log.ts';
import type { LogRecord } from '../../protocols/pbft/effects.ts';
import { decodeStable } from '../../protocols/pbft/encoding.ts';
import { applicationStateOf } from '../../protocols/pbft/replicated.ts';
import type { GroupDefinition } from '../../protocols/store/group/definition.ts';
import { coordinationParameters } from '../../protocols/store/machine/limits.ts';
import { CoordinationMachine, rowsRootOf } from '../../protocols/store/machine/machine.ts';
import type { KnownValue, MachineValues } from '../../protocols/store/machine/row-store.ts';
import { ColdMarks } from '../../protocols/store/values/cold-marks.ts';
import { requireCounts } from '../../protocols/store/values/counted-chunks.ts';
import { holderOf } from '../../protocols/store/values/released-values.ts';
import { type Hold, ValueStore } from '../../protocols/store/values/value-store.ts';
import { type ChunkStore, type ChunkView, type Hash, isDamage, MemoryChunkStore } from '../../storage/chunk-store.ts';
import { RowTree } from '../../storage/tree/row-tree.ts';
import { type PageSource, pagesOf } from '../../storage/tree/stored-pages.ts';
import { memoryFile } from '../files/validator-files.ts';
import { unrestorable } from './backup-file.ts';
import { folderOf, groupInFiles, groupsInFiles, type NodeFiles, type StoredGroup, wait } from './node-data.ts';

export interface StoredLog {
  /** The names of its stores in the data directory. */
  readonly rows: string;
  readonly values: string;
  /** The file that names the group which the node follows. */
  readonly groupFile: string;
  /** False for the log of a group that the node has left. */
  readonly isCurrent: boolean;
  readonly records: readonly LogRecord[];
  readonly root: Hash | undefined;
}

export function storesOf(log: string): Pick<StoredLog, 'rows' | 'values'> {
  const folder = log.slice(0, -logName.length);
  return { rows: `${folder}rows.db`, values: `${folder}values.db` };
}

/** Throws if the log is damaged. */
export function storedLog(files: NodeFiles, name: string): StoredLog {
  // `readLog` modifies its input, so pass a copy.
  const content = new Uint8Array(files[name] ?? []);
  const id = groupOfLog(content) ?? new Uint8Array(0);
  const found = readLog(content, id);
  if (!found.ok) throw new Error(`${name} is damaged: at byte ${found.offset} ${found.why}`);
  const groupFile = folderOf(name) + memoryFile;
  const isCurrent = Buffer.compare(groupInFiles(files, groupFile)?.id ?? id, id) === 0;
  return { ...storesOf(name), groupFile, isCurrent, records: found.records, root: rootIn(name, found.records) };
}

export const logsIn = (files: NodeFiles): StoredLog[] =>
  Object.keys(files)
    .filter((name) => name.endsWith(logName))
    .map((name) => storedLog(files, name));

export interface ValidatedGroup extends StoredGroup {
  readonly log: StoredLog;
}

/** Returns the groups whose agreed state the files have. */
export function validatedIn(files: NodeFiles): ValidatedGroup[] {
  const logs = logsIn(files);
  return groupsInFiles(files).flatMap((group) => {
    const log = logs.find(({ groupFile, isCurrent }) => isCurrent && groupFile === group.folder + memoryFile);
    return log === undefined ? [] : [{ ...group, log }];
  });
}

/** Returns the validators at a log's last checkpoint, or else the founders. */
export function validatorsOf(records: readonly LogRecord[], { founders }: GroupDefinition): readonly NodeId[] {
  const checkpoint = records.findLast(({ kind }) => kind === 'checkpoint');
  return ((checkpoint && decodeStable(checkpoint.bytes))?.proof.head.group ?? founders).validators;
}

/** Returns the root of the rows at the last checkpoint. Throws if that is not the state which the validators signed. */
export function rootIn(file: string, records: readonly LogRecord[]): Hash | undefined {
  const record = records.findLast(({ kind }) => kind === 'checkpoint');
  if (record === undefined) return undefined;
  const stable = decodeStable(record.bytes);
  const state = stable && applicationStateOf(stable.state, stable.proof.head, coordinationParameters);
  if (state === undefined) throw new Error(`the checkpoint in ${file} does not match its digest`);
  return rowsRootOf(state);
}

/** Reads from a view, and keeps what is written in memory. So a replay cannot disturb the owner of the file. */
export class ScratchStore extends MemoryChunkStore {
  readonly #view: ChunkView;

  constructor(view: ChunkView) {
    super();
    this.#view = view;
  }

  override get(name: string): Uint8Array | undefined {
    return super.get(name) ?? this.#view.get(name);
  }

  override has(name: string): boolean {
    return super.has(name) || this.#view.has(name);
  }

  override names(after: string, limit: number): string[] {
    return [...new Set([...super.names(after, limit), ...this.#view.names(after, limit)])].sort().slice(0, limit);
  }
}

/** How many pages or values are looked at before a node in this process may go on. */
const perTurn = 256;

/** Throws `DATA_DIR_UNUSABLE` if a page of the root is missing or damaged. */
export async function checkRows(store: PageSource, root: Hash | undefined): Promise<void> {
  let count = 0;
  for (const _ of pagesOf(store, root)) if (++count % perTurn === 0) await wait(0);
}

/** Reads all large values, and returns how many chunks are damaged. Throws `DATA_DIR_UNUSABLE` for other damage. */
export async function countDamagedChunks(view: ChunkView): Promise<number> {
  requireCounts(view);
  const values = new ValueStore(new ScratchStore(view), withBulkShare(realClock));
  let count = 0;
  for (const _ of values.check()) if (++count % perTurn === 0) await wait(0);
  return values.damaged.size;
}

/** Counts the values that a validator has left to the archive. */
export const countColdValues = (view: ChunkView): number => new ColdMarks(new ScratchStore(view)).totals.count;

/** Throws `INVALID_ARGUMENT` unless the pages that came from `source` are all those of the root. */
export async function checkCopiedRows(store: PageSource, root: Hash | undefined, source: string): Promise<void> {
  await checkRows(store, root).catch((error: unknown) => {
    throw isDamage(error) ? unrestorable(source, 'its rows are not those that the validators agreed on', error) : error;
  });
}

/** Counts the items for which `counts` is true. `after` gives the next few. */
async function countAll<T>(after: (last: T | undefined) => T[], counts: (item: T) => boolean): Promise<number> {
  let count = 0;
  for (let items = after(undefined); items.length > 0; items = after(items.at(-1))) {
    count += items.filter(counts).length;
    await wait(0);
  }
  return count;
}

/** Counts the values that the state uses, and that are not whole in the store. */
export function countMissingValues(known: MachineValues, store: ChunkStore): Promise<number> {
  const values = new ValueStore(store, withBulkShare(realClock));
  return countAll<KnownValue>(
    (last) => known.after(last, perTurn),
    (value) => value.state === 'used' && values.holdOf(value.hash, holderOf(value))?.isWhole !== true,
  );
}

/**
 * Counts the values that a log uses, and that its validator has not finished fetching. A replay would be exact, but it
 * needs the application's state machines, and would hold up a node in this process.
 */
export function countUnfetchedValues(
  log: StoredLog,
  rows: ChunkView,
  store: ChunkView,
  hasFile: boolean,
): Promise<number> {
  const tree = new RowTree(new ScratchStore(rows), { cacheBytes: 1 << 20 });
  tree.open(log.root);
  const known = new CoordinationMachine([], undefined, { tree }).values;
  if (!hasFile) return countMissingValues(known, new ScratchStore(store));
  // A value that the store does not hold at all is cold, or was released after the checkpoint.
  const marks = new ColdMarks(new ScratchStore(store));
  const values = new ValueStore(new ScratchStore(store), withBulkShare(realClock));
  const isInLog = (hold: Hold): boolean => {
    const reference = Buffer.from(encodeReference(hold));
    return log.records.some(({ bytes }) =>
      Buffer.from(bytes.buffer, bytes.byteOffset, bytes.length).includes(reference),
    );
  };
  return countAll<Hold>(
    (last) => values.held(last, perTurn),
    (hold) => !hold.isWhole && !marks.has(hold) && (known.stateOf(hold) === 'used' || isInLog(hold)),
  );
}
