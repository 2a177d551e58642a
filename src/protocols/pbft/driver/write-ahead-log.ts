/**
 * The write-ahead log of a validator. Each vote is persisted here before it is sent to any peer.
 *
 * Group commit (DeWitt et al., SIGMOD '84): everything that is appended while no write can begin forms the next batch.
 * A lone record does not wait: its write starts in the microtask after `append`, so that the records of one turn share
 * a write. While the disk is quick (`DiskPace`), a small batch is written by this thread instead, once the event loop
 * has read its sockets and sent what was ready. While it is slow and busy (`Overlap`), two batches are in flight.
 *
 * Compaction starts on request, or when the file has grown and a checkpoint has made most of it obsolete. The records that
 * `recordsToKeep` returns are written to a second file while appends continue. Then, with no batch in flight, the
 * second file gets the remaining records and its header, and is renamed over the first. The next batch is written only after
 * the directory is synced. So whichever file survives a crash holds every acknowledged record. A half-written second
 * file has another name and is never read.
 *
 * Opening rewrites the recovered records in the same way, because they may be only in the page cache. After a failed
 * sync, the kernel marks pages as clean that are not on disk (Rebello et al., USENIX ATC '20). For the same reason a
 * failed write is never retried. The log fails, and the next opening recovers it by the rules in log-frames.ts.
 */

import { join } from 'node:path';
import { callUncaught, isOneOf } from '../../../base/catching.ts';
import type { QuorateError } from '../../../base/errors.ts';
import { type LogFiles, openLogFiles } from '../../../storage/log-files.ts';
import type { LogRecord } from '../effects.ts';
import { recordsToKeep } from '../recovery.ts';
import { DiskPace, maxBlockingBytes, Overlap } from './disk-pace.ts';
import { damagedLog, outOfDescriptors, unwritableLog } from './log-errors.ts';
import { endOfFile, frameBytes, maxRecordBytes, readLog } from './log-frames.ts';
import { LogWriter } from './log-writer.ts';

export interface LogListener {
  /** Called when a write begins, perhaps beside another. The function that it returns is called once it is synced. */
  onWrite?(bytes: number): () => void;
  /** Called when everything up to this position is on disk. Positions increase, and may skip numbers. */
  onDurable(position: number): void;
  /** Called once with `DATA_DIR_UNUSABLE`, as the last call. No record after `durable` will ever be acknowledged. */
  onFailed(error: QuorateError): void;
}

export interface WriteAheadLog {
  /** The records found at opening, in order, for `restore`. */
  readonly recovered: readonly LogRecord[];
  /** Empties `recovered`, to free its memory. */
  releaseRecovered(): void;
  /**
   * Queues a record and returns its position, counting from 1. Never blocks and never throws. After a failure or
   * `close`, the record is dropped and its position never becomes durable. Do not modify the record afterwards.
   */
  append(record: LogRecord): number;
  /** Starts to remove from the disk what checkpoints have made obsolete. Returns false once nothing of that is left. */
  compact(): boolean;
  /** Everything up to this position is on disk; 0 at first. */
  readonly durable: number;
  /** A listener must not throw: what it throws becomes an uncaught exception. */
  listen(listener: LogListener): void;
  /** Syncs what is queued, closes the file. Idempotent. */
  close(): Promise<void>;
  /** The current size on disk. */
  readonly bytes: number;
}

export interface FileLogOptions {
  /** Bytes of zeros written ahead to make syncs cheap. Compaction starts at three quarters full. Default 4 MiB. */
  readonly reserveBytes?: number;
  /** The log fails if more bytes than this are queued. Default 1 GiB, the size of the largest record. */
  readonly maxQueuedBytes?: number;
}

export const logName = 'pbft.log';
/** The name of a new log while it is written. A file left under this name was interrupted, and can be deleted. */
export const nextLogName = 'pbft.log.next';

/** Compaction copies new records while appends continue, until at most this many bytes remain. */
const switchBelowBytes = 64 << 10;
/** A log that is compacted before it is full gets this share of the reserve. It gets all when it outgrows that. */
const quietShare = 1 / 16;

/**
 * Opens the log of the group `groupId` in `<directory>/pbft.log` (0600; the directory is created with 0700). The caller
 * must hold the lock on the data directory. Throws `DATA_DIR_UNUSABLE` if the log is damaged, belongs to another group,
 * or cannot be read or written.
 */
export async function openFileLog(
  directory: string,
  groupId: Uint8Array,
  options: FileLogOptions & Pick<LogFiles, 'cipher'> = {},
): Promise<WriteAheadLog> {
  const file = join(directory, logName);
  try {
    return await openLog(await openLogFiles(directory, options.cipher), file, groupId, options);
  } catch (error) {
    throw unwritableLog(file, error);
  }
}

/** Opens a log on any file system. `file` is used in error messages. */
export async function openLog(
  files: LogFiles,
  file: string,
  groupId: Uint8Array,
  { reserveBytes = 4 << 20, maxQueuedBytes = maxRecordBytes }: FileLogOptions = {},
): Promise<WriteAheadLog> {
  const content = await files.read(logName);
  const recovered = content === undefined ? [] : recordsOf(content, file, groupId, files);
  const kept = recordsToKeep(recovered);
  const begin = async (records: readonly LogRecord[], reserved: number): Promise<LogWriter> => {
    const writer = await LogWriter.create(files, nextLogName, groupId);
    try {
      await writer.append(records);
      await writer.reserve(reserved);
    } catch (error) {
      await writer.close();
      await discard();
      throw error;
    }
    return writer;
  };
  /** Frees the space of the second file. */
  // biome-ignore lint/plugin/no-swallowed-errors: it cleans up after a failure of the disk, which is being reported.
  const discard = (): Promise<void> => files.remove(nextLogName).catch(() => undefined);
  const install = async (writer: LogWriter): Promise<void> => {
    await writer.seal();
    await files.rename(nextLogName, logName);
    await files.sync();
  };
  const writer = await begin(kept, reserveBytes);
  try {
    await install(writer);
  } catch (error) {
    await writer.close();
    await discard();
    throw error;
  }
  const now = (): number => files.clock?.now() ?? 0;
  return new FileLog({ writer, begin, discard, install, now, file, maxQueuedBytes, reserveBytes }, recovered, kept);
}

function recordsOf(content: Uint8Array, file: string, groupId: Uint8Array, { cipher }: LogFiles): LogRecord[] {
  const found = readLog(content, groupId, cipher);
  // Copy the records. Some are needed indefinitely, and a view would keep the whole file in memory.
  if (found.ok) return found.records.map((record) => ({ ...record, bytes: new Uint8Array(record.bytes) }));
  throw damagedLog(file, found);
}

interface FileLogParts {
  readonly writer: LogWriter;
  /** Writes the records to a second file. */
  readonly begin: (records: readonly LogRecord[], reserveBytes: number) => Promise<LogWriter>;
  /** Removes a second file that will never be the log. Never rejects. */
  readonly discard: () => Promise<void>;
  /** Makes the second file the log. */
  readonly install: (writer: LogWriter) => Promise<void>;
  readonly now: () => number;
  readonly file: string;
  readonly maxQueuedBytes: number;
  readonly reserveBytes: number;
}

/** A second file that is being written. `missing` holds the records that it still lacks. */
interface Compaction {
  missing: LogRecord[];
  /** Set when the second file is ready to replace the first. */
  writer: LogWriter | undefined;
  readonly finished: Promise<void>;
}

class FileLog implements WriteAheadLog {
  recovered: readonly LogRecord[];
  durable = 0;
  readonly #parts: FileLogParts;
  readonly #listeners: LogListener[] = [];
  readonly #pace = new DiskPace();
  readonly #overlap = new Overlap();
  #writer: LogWriter;
  /** The durable records that are still needed, in the order in which they must be kept. */
  #live: LogRecord[];
  #queue: LogRecord[] = [];
  #queuedBytes = 0;
  #appended = 0;
  #reserveBytes: number;
  /** A checkpoint has followed the start of the last compaction. */
  #hasObsolete = false;
  /** The work in progress, oldest first. None rejects. */
  readonly #working: Promise<void>[] = [];
  /** True while a batch is in flight that another may overlap. */
  #isOpen = false;
  /** Defined while the next write is about to be considered. */
  #starting: Promise<void> | undefined;
  #lastEnded = 0;
  #compaction: Compaction | undefined;
  #failure: QuorateError | undefined;
  #closed: Promise<void> | undefined;

  /** `kept` holds the recovered records that are in the rewritten file. */
  constructor(parts: FileLogParts, recovered: readonly LogRecord[], kept: readonly LogRecord[]) {
    this.#parts = parts;
    this.recovered = recovered;
    this.#writer = parts.writer;
    this.#live = [...kept];
    this.#reserveBytes = parts.reserveBytes;
  }

  releaseRecovered(): void {
    this.recovered = [];
  }

  get bytes(): number {
    return this.#writer.bytes;
  }

  append(record: LogRecord): number {
    this.#appended++;
    if (this.#failure !== undefined || this.#closed !== undefined) return this.#appended;
    this.#queue.push(record);
    this.#queuedBytes += record.bytes.length;
    if (this.#queuedBytes > this.#parts.maxQueuedBytes) this.#failLater();
    else this.#drain();
    return this.#appended;
  }

  /** Fails the log after `append` has returned, because its caller does not have the position yet. */
  #failLater(): void {
    const text = `more than ${this.#parts.maxQueuedBytes} bytes wait to be written. Use a faster disk, or keep less state`;
    queueMicrotask(() => this.#fail(Object.assign(new Error(text), { code: 'ENOBUFS' })));
  }

  listen(listener: LogListener): void {
    this.#listeners.push(listener);
    const error = this.#failure;
    if (error !== undefined) queueMicrotask(() => callUncaught(() => listener.onFailed(error)));
  }

  #drain(): void {
    this.#starting ??= Promise.resolve().then(() => {
      this.#starting = undefined;
      this.#writeNext();
    });
  }

  /** Starts the next write, if there is one and it may begin. */
  #writeNext(): void {
    if (this.#failure !== undefined) return;
    const compaction = this.#compaction;
    if (this.#working.length > 0) {
      if (this.#queue.length === 0 || !this.#isOpen) return;
      this.#overlap.noteBusy();
      const hasRoom = this.#working.length === 1 && compaction?.writer === undefined;
      if (hasRoom && this.#overlap.isWorthwhile && this.#writer.canOverlap) this.#track(this.#writeQueue(false));
    } else if (compaction?.writer !== undefined) this.#track(this.#switchTo(compaction.writer, compaction));
    else if (this.#queue.length === 0) return;
    else if (!this.#pace.mayBlock || !this.#writer.canBlock) this.#track(this.#writeQueue(false));
    else this.#track(new Promise((resolve) => setImmediate(() => resolve(this.#writeQueue(true)))));
  }

  /** Acknowledges a batch when its write has ended. `LogWriter` ends its writes in order. */
  #track(writing: Promise<readonly LogRecord[]>): void {
    const finish = (batch: readonly LogRecord[]): void => {
      void this.#working.shift();
      if (this.#working.length === 0) this.#isOpen = false;
      if (this.#failure !== undefined) return;
      this.#markDurable(batch);
      const position = this.durable;
      // Start the next write before the listeners handle this one.
      this.#writeNext();
      if (batch.length > 0) for (const listener of this.#listeners) callUncaught(() => listener.onDurable(position));
    };
    const fail = (error: unknown): void => {
      void this.#working.shift();
      this.#fail(error);
    };
    this.#working.push(writing.then(finish, fail));
  }

  async #writeQueue(mayBlock: boolean): Promise<readonly LogRecord[]> {
    const batch = this.#queue;
    const isSmall = this.#queuedBytes <= maxBlockingBytes;
    const ends = this.#listeners.map((listener) => listener.onWrite?.(this.#queuedBytes));
    this.#queue = [];
    this.#queuedBytes = 0;
    this.#isOpen = !mayBlock;
    const began = this.#parts.now();
    await this.#writer.append(batch, {
      blocks: mayBlock && isSmall,
      fillsPage: !mayBlock && this.#overlap.isWorthwhile,
    });
    const ended = this.#parts.now();
    if (isSmall) {
      this.#pace.note(ended - began, mayBlock);
      this.#overlap.note({ began, ended }, this.#lastEnded);
    }
    this.#lastEnded = ended;
    for (const end of ends) end?.();
    return batch;
  }

  #markDurable(batch: readonly LogRecord[]): void {
    this.durable += batch.length;
    for (const record of batch) {
      this.#compaction?.missing.push(record);
      this.#live.push(record);
    }
    if (!batch.some(({ kind }) => kind === 'checkpoint')) return;
    this.#live = recordsToKeep(this.#live);
    this.#hasObsolete = true;
    const due = Math.max((this.#reserveBytes * 3) / 4, sizeOf(this.#live));
    if (this.#compaction === undefined && this.#writer.grownBytes > due) this.#startCompaction(1);
  }

  compact(): boolean {
    if (this.#failure !== undefined || this.#closed !== undefined) return false;
    if (this.#hasObsolete && this.#compaction === undefined) this.#startCompaction(quietShare);
    return this.#compaction !== undefined;
  }

  #startCompaction(share: number): void {
    this.#hasObsolete = false;
    this.#reserveBytes = Math.ceil(share * this.#parts.reserveBytes);
    const finished = this.#parts
      .begin([...this.#live], this.#reserveBytes) // A copy: later records go to `missing`, and must not be written twice.
      .then((writer) => this.#catchUp(writer))
      .catch((error: unknown) => {
        this.#hasObsolete = true;
        // Running out of file descriptors is not a disk failure. Keep the current log; the next checkpoint retries.
        if (isOneOf(error, ...outOfDescriptors)) this.#compaction = undefined;
        else this.#fail(error);
      });
    this.#compaction = { missing: [], writer: undefined, finished };
  }

  async #catchUp(writer: LogWriter): Promise<void> {
    const compaction = this.#compaction as Compaction;
    try {
      while (sizeOf(compaction.missing) > switchBelowBytes && this.#failure === undefined) {
        const batch = compaction.missing;
        compaction.missing = [];
        await writer.append(batch);
      }
    } catch (error) {
      await writer.close();
      throw error;
    }
    compaction.writer = writer;
    this.#drain();
  }

  /** Replaces the log with the second file. No batch is in flight, so nothing is acknowledged meanwhile. */
  async #switchTo(writer: LogWriter, { missing }: Compaction): Promise<readonly LogRecord[]> {
    if (missing.length > 0) await writer.append(missing);
    await this.#writer.close();
    this.#writer = writer;
    await this.#parts.install(writer);
    // Not earlier: the next compaction uses the same name.
    this.#compaction = undefined;
    return [];
  }

  #fail(cause: unknown): void {
    if (this.#failure !== undefined) return;
    const error = unwritableLog(this.#parts.file, cause);
    this.#failure = error;
    this.#queue = [];
    void this.#parts.discard();
    for (const listener of this.#listeners) callUncaught(() => listener.onFailed(error));
  }

  close(): Promise<void> {
    this.#closed ??= this.#shut();
    return this.#closed;
  }

  async #shut(): Promise<void> {
    await this.#idle();
    await this.#compaction?.finished;
    await this.#idle();
    try {
      // Recovery never truncates a record that precedes this marker: see log-frames.ts.
      if (this.#failure === undefined) await this.#writer.append([endOfFile]);
      await this.#compaction?.writer?.close();
      await this.#writer.close();
    } catch (error) {
      this.#fail(error);
    }
  }

  async #idle(): Promise<void> {
    while (this.#starting !== undefined || this.#working.length > 0) await (this.#starting ?? this.#working[0]);
  }
}

const sizeOf = (records: readonly LogRecord[]): number => records.reduce((sum, record) => sum + frameBytes(record), 0);

/**
 * Creates a log that is lost with the process. It is for tests, and for groups that explicitly treat a restarted
 * validator as a new one. When `append` returns, the record counts as durable and the listeners have been notified.
 */
export function createMemoryLog(): WriteAheadLog {
  const listeners: LogListener[] = [];
  let durable = 0;
  let appended = 0;
  let closed = false;
  return {
    recovered: [],
    releaseRecovered: () => undefined,
    compact: () => false,
    bytes: 0,
    get durable() {
      return durable;
    },
    append() {
      appended++;
      if (closed) return appended;
      durable = appended;
      for (const listener of listeners) callUncaught(() => listener.onDurable(durable));
      return appended;
    },
    listen(listener) {
      listeners.push(listener);
    },
    async close() {
      closed = true;
    },
  };
}
