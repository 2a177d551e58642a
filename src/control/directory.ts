/**
 * Locates the control sockets. Each user has one directory with mode 0700, which holds one socket per running node.
 *
 * The default parent directory is shared, so both client and server verify the directory's owner. Otherwise another
 * user could create it first and impersonate a node.
 */
import { chmodSync, lstatSync, mkdirSync, readdirSync, statSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { messageOf, QuorateError } from '../base/errors.ts';

/** Returns the user id, as a user may have no name. Undefined on Windows, where the temporary directory is private. */
const userId = (): number | undefined => process.getuid?.();

/**
 * Returns `QUORATE_RUNTIME_DIR`, `$XDG_RUNTIME_DIR/quorate`, or a per-user directory in the temporary directory.
 *
 * Coding agents do not pass `XDG_RUNTIME_DIR` to their child processes, so systemd's default for it is tried too.
 * `users` is the folder in which systemd creates the runtime directory of each logged-in user.
 */
export function controlDirectory(env: NodeJS.ProcessEnv = process.env, users = '/run/user'): string {
  const own = env['QUORATE_RUNTIME_DIR'];
  if (own) return own;
  const places = [env['XDG_RUNTIME_DIR'] ?? '', join(users, String(userId()))];
  const runtime = places.find((path) => isOwn(statSync(path, { throwIfNoEntry: false })));
  return runtime ? join(runtime, 'quorate') : join(tmpdir(), `quorate-${userId() ?? 'user'}`);
}

/** Creates the directory if needed. Throws `CONTROL_UNAVAILABLE` if it is unusable or belongs to another user. */
export function prepareControlDirectory(directory: string): void {
  explained(directory, () => {
    mkdirSync(directory, { recursive: true, mode: 0o700 });
    if ((requireOwn(directory) & 0o077) !== 0) chmodSync(directory, 0o700);
  });
}

/**
 * Returns the sockets in the directory, including those of killed nodes. Throws `CONTROL_UNAVAILABLE` if the directory
 * cannot be read or belongs to another user.
 */
export function controlSockets(directory: string): string[] {
  return explained(directory, () => {
    try {
      requireOwn(directory);
    } catch (error) {
      if ((error as NodeJS.ErrnoException).code === 'ENOENT') return []; // No node has ever run here.
      throw error;
    }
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
