/**
 * Locates the control sockets. Each user has one directory with mode 0700, which holds one socket per running node.
 *
 * The default parent directory is shared, so both client and server verify the directory's owner. Otherwise another
 * user could create it first and impersonate a node.
 */

import { spawnSync } from 'node:child_process';
import { accessSync, chmodSync, constants, lstatSync, mkdirSync, readdirSync, statSync } from 'node:fs';
import { homedir } from 'node:os';
import { basename, join } from 'node:path';
import { attempt, isSystemError } from '../base/catching.ts';
import { checkPath } from '../base/checks/arguments.ts';
import { isQuorateError, messageOf, QuorateError } from '../base/errors.ts';
import { isOpenToOthers, type System, systemOf } from '../base/system.ts';

/** Returns the user id, as a user may have no name. Undefined on Windows, where the user's profile is private. */
const userId = (): number | undefined => process.getuid?.();

const ownIn = (temporary: string): string => join(temporary, `quorate-${userId()}`);

/** Returns the directory that is set, or that the system keeps for this user alone. */
function privateDirectory(env: NodeJS.ProcessEnv, users: string, system: System): string | undefined {
  const own = env['QUORATE_RUNTIME_DIR'];
  if (own) return checkPath('QUORATE_RUNTIME_DIR', own);
  if (system.sharedTemporary === undefined) {
    return join(env[system.stateVariable] || join(homedir(), 'AppData', 'Local'), 'quorate-run');
  }
  const places = [env['XDG_RUNTIME_DIR'] ?? '', join(users, String(userId()))];
  const runtime = places.find((path) => isOwn(statSync(path, { throwIfNoEntry: false })));
  return runtime && join(runtime, 'quorate');
}

const temporaryIn = (env: NodeJS.ProcessEnv): string | undefined => env['TMPDIR'] || env['TMP'] || env['TEMP'];

/**
 * Returns `QUORATE_RUNTIME_DIR`, `$XDG_RUNTIME_DIR/quorate`, or a per-user directory in `/tmp`. On Windows it is
 * `%LOCALAPPDATA%\quorate-run`.
 *
 * Coding agents pass neither `XDG_RUNTIME_DIR` nor `TMPDIR` to their child processes. So systemd's default for the
 * first is tried too, and the second counts only if `/tmp` cannot be used. `users` is the folder in which systemd
 * creates the runtime directory of each logged-in user.
 */
export function controlDirectory(
  env: NodeJS.ProcessEnv = process.env,
  users = '/run/user',
  system: System = systemOf(),
): string {
  const own = privateDirectory(env, users, system);
  if (own !== undefined) return own;
  const shared = system.sharedTemporary as string;
  return ownIn(canUse(shared) ? shared : (temporaryIn(env) ?? shared));
}

function canUse(temporary: string): boolean {
  try {
    const found = lstatSync(ownIn(temporary), { throwIfNoEntry: false });
    accessSync(found === undefined ? temporary : ownIn(temporary), constants.W_OK);
    return found === undefined || (found.isDirectory() && isOwn(found));
  } catch (error) {
    if (!isSystemError(error)) throw error;
    return false;
  }
}

/**
 * Returns the control directory, and then the others in which a node may have its socket: a sandbox may forbid that
 * node, or this process, to write to `/tmp`.
 */
export function controlDirectories(
  env: NodeJS.ProcessEnv = process.env,
  users = '/run/user',
  system: System = systemOf(),
): readonly [string, ...string[]] {
  const first = controlDirectory(env, users, system);
  if (privateDirectory(env, users, system) !== undefined) return [first];
  const places = [system.sharedTemporary, temporaryIn(env) ?? temporaryAtLogin(env, system)];
  const others = new Set(places.flatMap((place) => (place ? [ownIn(place)] : [])));
  others.delete(first);
  return [first, ...others];
}

function temporaryAtLogin(env: NodeJS.ProcessEnv, { temporaryQuery }: System): string | undefined {
  if (temporaryQuery === undefined) return undefined;
  const [program, ...args] = temporaryQuery;
  const { status, stdout } = spawnSync(program, args, { env, encoding: 'utf8', timeout: 2_000 });
  return status === 0 ? stdout.trim() : undefined;
}

/** Returns the sockets of all directories, each node's once. Only the first directory must be usable. */
export function socketsInAll([first, ...others]: readonly [string, ...string[]]): string[] {
  const found = new Map(controlSockets(first).map((path) => [basename(path), path]));
  for (const directory of others) {
    // No node of this user would use a directory that is refused.
    const paths = attempt(() => controlSockets(directory), isQuorateError) ?? [];
    for (const path of paths) if (!found.has(basename(path))) found.set(basename(path), path);
  }
  return [...found.values()];
}

/** Creates the directory if needed. Throws `CONTROL_UNAVAILABLE` if it is unusable or belongs to another user. */
export function prepareControlDirectory(directory: string): void {
  checkPath('directory', directory);
  explained(directory, () => {
    mkdirSync(directory, { recursive: true, mode: 0o700 });
    if (isOpenToOthers(requireOwn(directory))) chmodSync(directory, 0o700);
  });
}

/**
 * Returns the sockets in the directory, including those of killed nodes. Throws `CONTROL_UNAVAILABLE` if the directory
 * cannot be read or belongs to another user.
 */
export function controlSockets(directory: string): string[] {
  return explained(directory, () => {
    if (attempt(() => requireOwn(directory), 'ENOENT') === undefined) return []; // No node has ever run here.
    const paths = readdirSync(directory)
      .sort()
      .map((name) => join(directory, name));
    // Skip sockets that another user created while the directory was world-writable.
    return paths.filter((path) => path.endsWith('.sock') && isOwn(lstatSync(path, { throwIfNoEntry: false })));
  });
}

/** Returns the path of a node's socket. The name is short, because socket paths are limited to about 100 characters. */
export function socketPath(directory: string, pid: number, node: string): string {
  return join(directory, `${pid}-${node.slice(-8)}.sock`);
}

function isOwn(found: { readonly uid: number } | undefined): boolean {
  const user = userId();
  return found !== undefined && (user === undefined || found.uid === user);
}

/** Returns the mode of the directory. Throws unless it is a directory that this user owns. */
function requireOwn(directory: string): number {
  const found = lstatSync(directory);
  if (found.isDirectory() && isOwn(found)) return found.mode;
  const what = found.isDirectory() ? `It belongs to another user (id ${found.uid})` : 'It is not a directory';
  throw new Error(`${what}, which could answer in place of a node`);
}

function explained<T>(directory: string, act: () => T): T {
  try {
    return act();
  } catch (cause) {
    const why = messageOf(cause);
    throw new QuorateError(
      'CONTROL_UNAVAILABLE',
      `The directory of control sockets, ${directory}, is not used: ${why}. Set QUORATE_RUNTIME_DIR to a directory of this user.`,
      { directory },
      { cause },
    );
  }
}
