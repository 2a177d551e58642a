/**
 * What differs between Node.js, Bun and Deno. No other file asks which of them it runs on. The command
 * line loads this file first, so it must stay loadable by old versions of Node.js.
 */

/** The first major version of Node.js that can run Quorate, as `engines` in package.json says. */
export const oldestNode = 26;

/** Returns why Quorate cannot run in this process, or undefined if it can. */
export function runtimeProblem(): string | undefined {
  const { node } = process.versions;
  if (Number.parseInt(node, 10) >= oldestNode) return undefined;
  return `Quorate needs Node.js ${oldestNode} or newer, but ${process.execPath} is ${node}. Install a newer one from nodejs.org.`;
}

/**
 * Lets the process end after libp2p has stopped. Its peer store opens a global `BroadcastChannel`, never closes it, and
 * calls `unref` if there is one. Deno has that method only on the subclass in `node:worker_threads`.
 */
export function allowUnrefOfChannels(): void {
  const { prototype } = globalThis.BroadcastChannel;
  if (Reflect.has(prototype, 'unref')) return;
  Reflect.set(prototype, 'unref', process.getBuiltinModule('node:worker_threads').BroadcastChannel.prototype.unref);
}

/**
 * Whether libp2p's TLS works. On Deno its handshake fails with "unsupported protocol". Yarn's Plug'n'Play cannot load
 * `@peculiar/webcrypto`, whose ES module it takes for CommonJS.
 */
export const hasLibp2pTls = (): boolean => (process.versions['deno'] ?? process.versions['pnp']) === undefined;

/**
 * Lets the heap grow by 60 % between full collections. By default it may grow fourfold, and a busy validator then
 * holds 100 MB of dead objects and buffers. This changes the whole process, so only the command line may call it.
 */
export function collectGarbageSooner(): void {
  const { bun, deno } = process.versions;
  if ((bun ?? deno) !== undefined || process.execArgv.some((flag) => /^--heap.growing.percent/.test(flag))) return;
  process.getBuiltinModule('node:v8').setFlagsFromString('--heap-growing-percent=60');
}

/** Whether a worker can use a file descriptor of the main thread. That is only known of Node.js. */
export const threadsShareDescriptors = (): boolean =>
  (process.versions['bun'] ?? process.versions['deno']) === undefined;

/** Reports whether Deno's permissions forbid a call. Unlike that of Node.js, its error has no code. */
export const isDeniedByDeno = (error: unknown): boolean => error instanceof Error && error.name === 'NotCapable';

/** SQLite's primary result codes. `error` is what a missing table or column gives. */
export const sqliteResults = {
  error: 1,
  busy: 5,
  readOnly: 8,
  io: 10,
  corrupt: 11,
  full: 13,
  cannotOpen: 14,
  notADatabase: 26,
} as const;

/** How SQLite's messages begin. */
const sqliteMessages: readonly (readonly [RegExp, number])[] = [
  [/^no such (table|column)/, sqliteResults.error],
  [/^database is locked/, sqliteResults.busy],
  [/^attempt to write a readonly database/, sqliteResults.readOnly],
  [/^disk I\/O error/, sqliteResults.io],
  [/^(database disk image is malformed|malformed database schema)/, sqliteResults.corrupt],
  [/^database or disk is full/, sqliteResults.full],
  [/^unable to open database file/, sqliteResults.cannotOpen],
  [/^file is not a database/, sqliteResults.notADatabase],
];

/** Returns the primary result code of an error of SQLite. Deno gives only the message when `exec` or opening fails. */
export function sqliteResultOf(error: unknown): number | undefined {
  const { errcode, code, message } = error as { errcode?: number; code?: string; message: string };
  if (errcode !== undefined) return errcode & 0xff;
  return code === 'ERR_SQLITE_ERROR' ? sqliteMessages.find(([start]) => start.test(message))?.[1] : undefined;
}

export const isDamageInSqlite = (error: unknown): boolean =>
  [sqliteResults.error, sqliteResults.corrupt, sqliteResults.notADatabase].some(
    (result) => result === sqliteResultOf(error),
  );

const heapStatistics = () => process.getBuiltinModule('node:v8').getHeapStatistics();
let chosenHeapMB: number | undefined;

/** Returns the size of lasting objects at which the process ends. Bun has no V8, and so no such limit. */
export function heapLimitBytes(): number {
  if (process.versions['bun'] !== undefined) return Number.POSITIVE_INFINITY;
  chosenHeapMB ??= oldSpaceMBIn([process.env['NODE_OPTIONS'], ...process.execArgv].join(' '));
  // V8's own figure includes the young generation, which does not shrink with that flag.
  return Math.min(chosenHeapMB * 2 ** 20, heapStatistics().heap_size_limit);
}

const oldSpaceMBIn = (flags: string): number =>
  Number(/.*--max.old.space.size=([1-9]\d*)/.exec(flags)?.[1] ?? Number.POSITIVE_INFINITY);

export const heapUsedBytes = (): number => heapStatistics().used_heap_size;

/** That needs the inspector of Node.js, which a build may lack, and which its permission model forbids. */
export function canReleaseFreeHeap(): boolean {
  const { bun, deno } = process.versions;
  return (bun ?? deno) === undefined && process.features.inspector && process.permission === undefined;
}

/** Collects all garbage, and returns the free pages to the system. It opens no port, and changes no setting. */
export async function releaseFreeHeap(): Promise<void> {
  const session = new (process.getBuiltinModule('node:inspector/promises').Session)();
  session.connect();
  try {
    await session.post('HeapProfiler.collectGarbage');
  } finally {
    session.disconnect();
  }
}
