/** The thread that writes a chunk file. Each file has its own, so a large write to one delays no other. */
import { closeSync, fstatSync, openSync, statSync } from 'node:fs';
import { Worker } from 'node:worker_threads';
import { attempt, isSystemError } from '../base/catching.ts';
import { threadsShareDescriptors } from '../base/runtimes.ts';
import type { Changes } from './write-behind.ts';

/** `lengths` has -1 for a delete. `bytes` holds the new chunks one after another. */
interface Request {
  readonly names: readonly string[];
  readonly lengths: readonly number[];
  readonly bytes: ArrayBuffer;
}

interface Report {
  /** `settled` means that nothing is left to do until the next write. */
  readonly kind: 'written' | 'tidied' | 'settled';
  /** The size of the file and its log. */
  readonly bytes: number;
}

const tuning = {
  /** A longer log is copied into the file. */
  logBytes: 8 << 20,
  /** A write of many chunks keeps up to this many changed pages in memory: for each, one of the table and the index. */
  heldPages: 4096,
  /** A busy file keeps this many free pages, and a quarter of its size. */
  sparePages: 2048,
  /** Free pages are returned for this long at a time, with pauses as long. A write may have to wait for one such step. */
  stepMs: 10,
  /** After this time without a write, all free space is returned. */
  idleMs: 2_000,
  /** A busy file's log is cut off this often, because it has earlier versions of pages. */
  truncateMs: 10_000,
};

type Settings = typeof tuning & {
  readonly file: string;
  readonly shared: number | undefined;
};

function startWorker(workerData: Settings): Worker {
  const program = `const { parentPort: port, workerData } = process.getBuiltinModule('node:worker_threads');
    const handle = (${writeChunks})(workerData, (report) => port.postMessage(report));
    port.on('message', (request) => { handle(request); if (request === 'close') process.exit(); });`;
  return new Worker(program, {
    eval: true,
    workerData,
    // The application's flags and preloaded modules are not meant for this thread.
    execArgv: ['--no-warnings'],
    env: {},
    resourceLimits: { maxYoungGenerationSizeMb: 1 },
  });
}

export class ChunkWriter {
  static readonly #idle = new Set<ChunkWriter>();
  readonly #settings: Settings;
  readonly #onSize: (bytes: number) => void;
  #thread: Thread | undefined;
  /** Resolves when the former thread has ended. */
  #retired: Promise<void> | undefined;
  #closed: Promise<void> | undefined;

  /** The file must exist. `onSize` gets the bytes of the file and its log whenever they may have changed. */
  constructor(file: string, onSize: (bytes: number) => void) {
    // The descriptor outlives the threads, because closing it releases SQLite's locks in the whole process.
    this.#settings = { file, shared: threadsShareDescriptors() ? openSync(file, 'r+') : undefined, ...tuning };
    this.#onSize = onSize;
    this.#thread = this.#start();
  }

  /** Frees about 10 MB for each idle file. Its next write must start a thread, so this is only for small devices. */
  static async endIdleThreads(): Promise<void> {
    await Promise.all(Array.from(ChunkWriter.#idle, (writer) => writer.#retire()));
  }

  /** Writes must not overlap. */
  async write(changes: Changes): Promise<void> {
    if (this.#thread === undefined) await this.#retired;
    if (this.#closed !== undefined) throw new Error('it is closed');
    ChunkWriter.#idle.delete(this);
    this.#thread ??= this.#start();
    await this.#thread.write(changes);
  }

  close(): Promise<void> {
    this.#closed ??= this.#close();
    return this.#closed;
  }

  async #close(): Promise<void> {
    const { shared } = this.#settings;
    await this.#retired;
    // Only a connection that may write removes the log.
    if (this.#thread === undefined && this.#isInPlace()) this.#thread = this.#start();
    await this.#retire();
    if (shared !== undefined) closeSync(shared);
  }

  #isInPlace(): boolean {
    const { file, shared } = this.#settings;
    return shared !== undefined && attempt(() => statSync(file).ino === fstatSync(shared).ino, isSystemError) === true;
  }

  #start(): Thread {
    return new Thread(this.#settings, ({ kind, bytes }) => {
      this.#onSize(bytes);
      ChunkWriter.#idle.delete(this);
      if (kind === 'settled' && this.#settings.shared !== undefined) ChunkWriter.#idle.add(this);
    });
  }

  async #retire(): Promise<void> {
    ChunkWriter.#idle.delete(this);
    this.#retired = this.#thread?.close() ?? this.#retired;
    this.#thread = undefined;
    await this.#retired;
  }
}

class Thread {
  readonly #worker: Worker;
  readonly #ended: Promise<void>;
  #answer: PromiseWithResolvers<void> | undefined;
  #failure: unknown;

  constructor(settings: Settings, onReport: (report: Report) => void) {
    this.#worker = startWorker(settings);
    this.#worker.on('message', (report: Report) => {
      onReport(report);
      if (report.kind === 'written') this.#answer?.resolve();
    });
    this.#worker.on('error', (error) => this.#fail(error));
    this.#ended = new Promise((resolve) => {
      this.#worker.once('exit', () => resolve(this.#fail(new Error('the thread that writes it has ended'))));
    });
    this.#worker.unref();
  }

  async write(changes: Changes): Promise<void> {
    if (this.#failure !== undefined) throw this.#failure;
    // Posting the chunks themselves would copy the whole buffer behind each of them.
    const lengths = Array.from(changes.values(), (chunk) => chunk?.length ?? -1);
    const bytes = new Uint8Array(lengths.reduce((sum, length) => sum + Math.max(length, 0), 0));
    let at = 0;
    for (const chunk of changes.values()) {
      if (chunk === undefined) continue;
      bytes.set(chunk, at);
      at += chunk.length;
    }
    this.#answer = Promise.withResolvers();
    this.#worker.ref();
    this.#worker.postMessage({ names: [...changes.keys()], lengths, bytes: bytes.buffer } satisfies Request, [
      bytes.buffer,
    ]);
    await this.#answer.promise.finally(() => this.#worker.unref());
  }

  close(): Promise<void> {
    this.#worker.ref();
    this.#worker.postMessage('close');
    return this.#ended;
  }

  #fail(error: unknown): void {
    this.#failure ??= error;
    this.#answer?.reject(this.#failure);
  }
}

/**
 * The thread's program. It runs from its source text, so that it needs no file of its own in an application's bundle.
 * It may use nothing else from this module. Its functions are methods, because bundlers wrap other named functions.
 */
function writeChunks(
  { file, shared, logBytes, heldPages, sparePages, stepMs, idleMs, truncateMs }: Settings,
  report: (report: Report) => void,
): (request: Request | 'close') => void {
  const { DatabaseSync } = process.getBuiltinModule('node:sqlite');
  const { closeSync, fdatasyncSync, openSync, readSync, statSync, writeSync } = process.getBuiltinModule('node:fs');
  const { crc32 } = process.getBuiltinModule('node:zlib');
  const database = new DatabaseSync(file);
  database.exec(`PRAGMA busy_timeout = 5000; PRAGMA synchronous = FULL; PRAGMA fullfsync = ON; PRAGMA cache_size = -4096;
    PRAGMA secure_delete = ON; PRAGMA wal_autocheckpoint = 0; PRAGMA journal_size_limit = ${logBytes}`);
  const put = database.prepare(
    'INSERT INTO chunks VALUES (?, ?, ?) ON CONFLICT DO UPDATE SET sum = excluded.sum, bytes = excluded.bytes',
  );
  const remove = database.prepare('DELETE FROM chunks WHERE name = ?');
  const pages = database.prepare('SELECT * FROM pragma_freelist_count, pragma_page_count');
  let timer: NodeJS.Timeout | undefined;
  let checkpointAt = logBytes;
  let truncateAt = performance.now() + truncateMs;
  const descriptor = shared ?? openSync(file, 'r+');
  const logDescriptor = openSync(`${file}-wal`, 'r');
  // From SQLite's file format.
  const [logHeadBytes, frameHeadBytes, leafHeadBytes, tableLeaf] = [32, 24, 8, 13];
  const page = Buffer.alloc(database.prepare('PRAGMA page_size').get()?.['page_size'] as number);
  const zeros = Buffer.alloc(page.length);
  const thread = {
    write({ names, lengths, bytes }: Request): void {
      // A page that leaves SQLite's cache before the commit is logged again at its next change.
      database.exec(`PRAGMA cache_spill = ${Math.min(2 * names.length, heldPages) + 1}; BEGIN IMMEDIATE`);
      // Deletes go first. The new chunks then fill the freed pages, which would otherwise be written as zeros.
      for (const [index, name] of names.entries()) if (lengths[index] === -1) remove.run(name);
      let at = 0;
      for (const [index, name] of names.entries()) {
        const length = lengths[index] as number;
        if (length === -1) continue;
        const chunk = new Uint8Array(bytes, at, length);
        put.run(name, crc32(chunk), length === 0 ? null : chunk);
        at += length;
      }
      database.exec('COMMIT');
      bytes.transfer(0); // Frees the memory now. This thread makes too little garbage for a timely collection.
      thread.report('written');
      thread.tidy(false);
    },
    /** Does one short step of returning free pages and emptying the log, and plans the next. */
    tidy(isIdle: boolean): void {
      const { freelist_count: free, page_count: all } = pages.get() as { freelist_count: number; page_count: number };
      // A busy file soon uses its free pages again.
      const shrinks = free > (isIdle ? 0 : sparePages + all / 4);
      if (shrinks) thread.shrink(free);
      const isLast = isIdle && !shrinks;
      const truncates = isLast || performance.now() > truncateAt;
      if (truncates || statSync(`${file}-wal`).size > checkpointAt) {
        const isDone = thread.checkpoint('RESTART') && (!truncates || thread.checkpoint('TRUNCATE'));
        if (truncates) truncateAt = performance.now() + truncateMs;
        checkpointAt = logBytes + (isDone ? 0 : statSync(`${file}-wal`).size);
        thread.report('tidied');
      }
      clearTimeout(timer);
      if (isLast && checkpointAt === logBytes) thread.report('settled');
      else timer = setTimeout(() => thread.tidy(isIdle || !shrinks), shrinks ? stepMs : idleMs).unref();
    },
    /** This waits for a read of the main thread, but not for a view. It then returns false, and the log grows. */
    checkpoint(mode: 'RESTART' | 'TRUNCATE'): boolean {
      database.exec('PRAGMA busy_timeout = 20');
      const { busy, log, checkpointed } = database.prepare(`PRAGMA wal_checkpoint(${mode})`).get() ?? {};
      database.exec('PRAGMA busy_timeout = 5000');
      if (log === checkpointed) thread.wipeGaps(log as number);
      return busy === 0;
    },
    /**
     * When SQLite moves rows between pages, copies can stay in the unused middle of a page, and `secure_delete` misses
     * them. This zeroes that part of the pages which the log has just changed. After a crash the log still names them.
     */
    wipeGaps(frames: number): void {
      // Other pages begin with a page's number. From about 900 GB on, that can look like the mark of a leaf.
      if (frames <= 0 || statSync(file).size / page.length >= tableLeaf * 2 ** 24) return;
      let hasWiped = false;
      for (const number of thread.loggedLeaves(frames)) {
        const at = (number - 1) * page.length;
        if (readSync(descriptor, page, 0, page.length, at) < page.length || page[0] !== tableLeaf) continue;
        const start = leafHeadBytes + 2 * page.readUInt16BE(3);
        const gap = page.subarray(start, page.readUInt16BE(5));
        if (gap.equals(zeros.subarray(0, gap.length))) continue;
        writeSync(descriptor, zeros, 0, gap.length, at + start);
        hasWiped = true;
      }
      if (!hasWiped) return;
      fdatasyncSync(descriptor);
      database.exec('PRAGMA shrink_memory'); // A cached page would bring its copies back.
    },
    loggedLeaves(frames: number): Set<number> {
      const leaves = new Set<number>();
      for (let frame = 0; frame < frames; frame++) {
        readSync(logDescriptor, page, 0, frameHeadBytes + 1, logHeadBytes + frame * (frameHeadBytes + page.length));
        if (page[frameHeadBytes] === tableLeaf) leaves.add(page.readUInt32BE(0));
      }
      return leaves;
    },
    /** The cost of returning a page grows with the number of free pages, so a step is bounded by time. */
    shrink(free: number): void {
      const until = performance.now() + stepMs;
      database.exec('BEGIN IMMEDIATE');
      let left = free;
      do {
        database.exec('PRAGMA incremental_vacuum(16)');
        left -= 16;
      } while (left > 0 && performance.now() < until);
      database.exec('COMMIT');
    },
    report(kind: Report['kind']): void {
      report({ kind, bytes: statSync(file).size + statSync(`${file}-wal`).size });
    },
  };
  timer = setTimeout(() => thread.tidy(true), idleMs).unref();
  return (request) => {
    if (request !== 'close') return thread.write(request);
    clearTimeout(timer);
    try {
      thread.checkpoint('RESTART');
    } finally {
      database.close();
      if (shared === undefined) closeSync(descriptor);
      closeSync(logDescriptor);
    }
  };
}
