/** Listens for control connections at a path in the control directory: on a Unix socket, or on a named pipe. */

import { once } from 'node:events';
// biome-ignore lint/style/noRestrictedImports: it renames only a socket, which stores nothing.
import { chmodSync, renameSync, rmSync } from 'node:fs';
import { createServer, type Socket } from 'node:net';
import { dirname } from 'node:path';
import { messageOf, QuorateError } from '../base/errors.ts';
import { type System, systemOf } from '../base/system.ts';
import { prepareControlDirectory } from './directory.ts';
import { ControlPipe } from './pipe.ts';

export interface Listener {
  /** Accepts no more connections. Resolves once those that it has handed over are closed too. */
  close(): Promise<void>;
}

export interface Callers {
  /** Takes a connection of this user. */
  onConnection(socket: Socket): void;
  onRefused(): void;
}

/**
 * The path appears only once the node listens, so a refused connection always means a dead node. Throws
 * `CONTROL_UNAVAILABLE`.
 */
export async function listenAt(
  path: string,
  { onConnection, onRefused }: Callers,
  { maxSocketBytes }: System = systemOf(),
): Promise<Listener> {
  const bytes = Buffer.byteLength(path);
  if (maxSocketBytes !== undefined && bytes > maxSocketBytes) {
    const why = `its path is too long (${bytes} bytes, and this system allows ${maxSocketBytes})`;
    throw notOpened(path, `${why}. Set QUORATE_RUNTIME_DIR to a directory with a shorter path`);
  }
  prepareControlDirectory(dirname(path));
  const pipe = maxSocketBytes === undefined ? new ControlPipe() : undefined;
  const server = createServer((socket) =>
    pipe === undefined ? onConnection(socket) : pipe.admit(socket, () => onConnection(socket), onRefused),
  );
  const unnamed = `${path.slice(0, -1)}~`;
  try {
    rmSync(unnamed, { force: true });
    server.listen(pipe?.name ?? unnamed);
    await once(server, 'listening');
    if (pipe === undefined) chmodSync(unnamed, 0o600);
    else pipe.writeTo(unnamed);
    renameSync(unnamed, path);
  } catch (cause) {
    server.close();
    throw notOpened(path, `${messageOf(cause)}. Set QUORATE_RUNTIME_DIR to another directory`, cause);
  }
  // An error means a failed accept, for example without file descriptors. Unhandled, it would end the process.
  server.on('error', onRefused);
  return {
    close: () =>
      new Promise((resolve) => {
        server.close(() => resolve());
        pipe?.close();
      }),
  };
}

const notOpened = (path: string, why: string, cause?: unknown): QuorateError =>
  new QuorateError('CONTROL_UNAVAILABLE', `The control socket ${path} cannot be opened: ${why}.`, { path }, { cause });
