/**
 * Preloaded into a process on Linux, this makes it call itself Windows, and refuse what Windows refuses. The name of a
 * pipe then is a socket in the current folder. Each refusal is also printed, because the caller may try again.
 */
import fs from 'node:fs';
import { syncBuiltinESMExports } from 'node:module';
import { resolve } from 'node:path';

const { readdirSync, readlinkSync, statSync } = fs;

function refuse(what: string): never {
  process.stderr.write(`Windows refuses: ${what}\n`);
  throw Object.assign(new Error(`EPERM: ${what}`), { code: 'EPERM' });
}

function isOpen(path: string): boolean {
  return readdirSync('/proc/self/fd').some((fd) => {
    try {
      return readlinkSync(`/proc/self/fd/${fd}`) === resolve(path);
    } catch {
      return false; // It was closed meanwhile.
    }
  });
}

/** Node.js lets others delete and rename the files that it has open. SQLite does not. */
const isOfSqlite = (path: string): boolean => /\.(db(\.\w+)?(-wal|-shm)?|lock)$/.test(path);

function checkRemoval(path: string): void {
  if (isOfSqlite(path) && isOpen(path)) refuse(`${path} is open in SQLite`);
}

function checkRename(from: string, to: string): void {
  checkRemoval(from);
  if (isOpen(to)) refuse(`${to} is open, and cannot be replaced`);
}

function madeUp<Found extends fs.Stats | fs.BigIntStats | undefined>(found: Found): Found {
  const typed = typeof found?.mode === 'bigint' ? BigInt : Number;
  return found && Object.assign(found, { mode: typed(Number(found.mode) | 0o666), uid: typed(0) });
}

// biome-ignore lint/suspicious/noExplicitAny: the functions have many overloads.
type Any = any;
function wrap(owner: Any, name: string, around: (call: () => Any, ...args: Any[]) => unknown): void {
  const original = owner[name];
  owner[name] = (...args: unknown[]) => around(() => original.apply(owner, args), ...args);
}

for (const [name, check] of Object.entries({ rename: checkRename, rm: checkRemoval, unlink: checkRemoval })) {
  const checked = (call: () => unknown, path: string, to: string): unknown => {
    check(path, to);
    return call();
  };
  wrap(fs, `${name}Sync`, checked);
  wrap(fs.promises, name, async (call, path, to) => checked(call, path, to));
}
for (const name of ['stat', 'lstat']) {
  wrap(fs, `${name}Sync`, (call) => madeUp(call()));
  wrap(fs.promises, name, (call) => call().then(madeUp));
}
wrap(fs, 'symlinkSync', (_call, _target, path) => refuse(`the link ${path} needs a privilege`));
wrap(fs.promises, 'open', async (call, path, flags) => {
  const handle = await call();
  wrap(handle, 'stat', (stat) => stat().then(madeUp));
  for (const name of ['sync', 'datasync', 'truncate']) {
    wrap(handle, name, async (act) =>
      flags === 'r' || statSync(path).isDirectory() ? refuse(`${name} of ${path}, which is open for reading`) : act(),
    );
  }
  return handle;
});
wrap(process, 'kill', (call, pid) => (pid < 0 ? refuse('there are no process groups') : call()));
Object.defineProperties(process, { platform: { value: 'win32' }, getuid: { value: undefined } });
syncBuiltinESMExports();
