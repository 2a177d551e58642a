/**
 * Serves a control socket for a mesh, through which the command line and other programs can run operations.
 *
 * The socket has mode 0600 in a 0700 directory, so only the node's user can open it (for Windows, see `pipe.ts`).
 * Clients are still not trusted: frames, requests in flight, connections and unread replies are all limited. A client
 * that violates the protocol is disconnected.
 */

import { existsSync, rmSync } from 'node:fs';
import type { Socket } from 'node:net';
import { dirname } from 'node:path';
import { isSystemError, warnUnless } from '../base/catching.ts';
import { type OptionNames, refuseUnknown } from '../base/checks/arguments.ts';
import { isQuorateError } from '../base/errors.ts';
import { isNodeId } from '../base/identity/node-id.ts';
import { untilAborted } from '../base/runtime/waiting.ts';
import type { Value } from '../base/value.ts';
import type { Mesh } from '../node/mesh.ts';
import { controlDirectory, socketPath } from './directory.ts';
import { type Facts, gatherFacts } from './facts.ts';
import { type Listener, listenAt } from './listener.ts';
import type { ask } from './operations.ts';
import { userName } from './user-name.ts';
import {
  asClientFrame,
  asWireError,
  type ClientFrame,
  controlVersion,
  encodeFrame,
  FrameReader,
  maxReplyBytes,
  maxRequestBytes,
  type ServerFrame,
} from './wire.ts';

export interface ControlOptions {
  /**
   * The bootstrap addresses that you passed to `createMesh`, so that `quorate doctor` can check them. Default: only the
   * addresses that have failed are checked.
   */
  readonly bootstrap?: readonly string[];
  /** The link that `quorate dashboard` prints, such as the `url` of `serveDashboard`. */
  readonly dashboard?: string;
  /**
   * The directory for the socket. It is recreated if it is deleted. Default: `QUORATE_RUNTIME_DIR`,
   * `$XDG_RUNTIME_DIR/quorate`, or a per-user directory in `/tmp`; on Windows, `%LOCALAPPDATA%\quorate-run`.
   */
  readonly directory?: string;
}

const controlNames: OptionNames<ControlOptions> = { bootstrap: true, dashboard: true, directory: true };

export interface ControlServer {
  /**
   * The path of the socket, or on Windows of the file that names its pipe. It may change if its directory is deleted,
   * for example at logout.
   */
  readonly path: string;
  /** The number of connections that were rejected, or closed for violating the protocol. */
  readonly refused: number;
  /** How long no client has been connected. */
  readonly idleMs: number;
  /** Closes all connections and removes the socket. Idempotent. */
  stop(): Promise<void>;
  [Symbol.asyncDispose](): Promise<void>;
}

const maxConnections = 64;
const maxInFlight = 64;
/** A partly received frame must be complete within this time. */
const frameTimeoutMs = 10_000;
/** How often to check that the socket still exists. The system deletes its directory when the user logs out. */
const lookEveryMs = 2_000;

/**
 * Opens a control socket, so that `quorate` commands can reach this node. The socket closes when you stop the returned
 * server or the mesh. Throws `CONTROL_UNAVAILABLE` if the socket cannot be created.
 *
 * @example
 * const mesh = await createMesh({ mode: 'cluster' });
 * await using control = await serveControl(mesh); // `quorate members` now works against this process
 */
export function serveControl<Custom>(controlled: Mesh<Custom>, options: ControlOptions = {}): Promise<ControlServer> {
  return openControl(controlled, options);
}

/**
 * `onUpgrade` takes over each connection that begins with an HTTP request, paused and unread.
 * @internal Its type would lead the declarations that pages use to Node.js.
 */
export async function openControl<Custom>(
  controlled: Mesh<Custom>,
  options: ControlOptions,
  onUpgrade?: (socket: Socket) => void,
): Promise<ControlServer> {
  const mesh = controlled as unknown as Mesh; // The type of the application's custom fields is irrelevant here.
  refuseUnknown('serveControl', options, controlNames);
  const pathNow = (): string => socketPath(options.directory ?? controlDirectory(), process.pid, mesh.id);
  // Imported lazily, as applications without a control socket do not need the operations.
  const { ask } = await import('./operations.ts');

  const facts = gatherFacts(mesh, options);
  const sockets = new Set<Socket>();
  let refused = 0;
  let upgraded = 0;
  let leftAt = performance.now();
  const onRefused = (): void => {
    refused += 1;
  };
  const status = mesh.status();
  const greeting = encodeFrame(
    {
      quorate: controlVersion,
      node: mesh.id,
      name: status.name,
      mesh: status.mesh,
      version: status.version,
      pid: process.pid,
    },
    maxReplyBytes,
  );
  const onConnection = (socket: Socket): void => {
    if (sockets.size - upgraded >= maxConnections) {
      onRefused();
      socket.destroy();
      return;
    }
    sockets.add(socket);
    socket.once('close', () => {
      sockets.delete(socket);
      leftAt = performance.now();
    });
    // A client may disconnect during a write. `close` follows and cleans up.
    socket.on('error', () => socket.destroy());
    socket.once('data', (first: Buffer) => {
      socket.pause().unshift(first);
      // As the length of a frame, these bytes would be far too much.
      if (onUpgrade !== undefined && first.toString('latin1', 0, 10) === 'GET /v1/ws') {
        upgraded += 1;
        onUpgrade(socket.once('close', () => upgraded--));
      } else new ControlConnection({ mesh, facts, ask }, socket.resume(), onRefused);
    });
    socket.write(greeting);
  };
  const open = (at: string): Promise<Listener> => listenAt(at, { onConnection, onRefused });
  let path = pathNow();
  let server = await open(path).catch((error: unknown) => {
    facts[Symbol.dispose]();
    throw error;
  });
  let reopening = Promise.resolve();
  const reopen = async (): Promise<void> => {
    const wanted = pathNow();
    if ((wanted === path && existsSync(path)) || !existsSync(dirname(dirname(wanted)))) return;
    const gone = { server, path };
    server = await open(wanted);
    path = wanted;
    gone.server.close().catch(warnUnless('closing the former control socket'));
    if (gone.path !== path) rmSync(gone.path, { force: true });
  };
  const look = setInterval(() => {
    // The next check retries.
    reopening = reopening
      .then(reopen)
      .catch(warnUnless('reopening the control socket', 'CONTROL_UNAVAILABLE', isSystemError));
  }, lookEveryMs).unref();

  const close = async (): Promise<void> => {
    facts[Symbol.dispose]();
    unsubscribe();
    clearInterval(look);
    await reopening;
    rmSync(path, { force: true });
    const closed = server.close();
    for (const socket of sockets) socket.destroy();
    await closed;
  };
  let stopping: Promise<void> | undefined;
  const stop = (): Promise<void> => {
    stopping ??= close();
    return stopping;
  };
  // An open socket would keep the process running, even after the mesh has stopped because of an error.
  const unsubscribe = mesh.on(
    'stopped',
    () => void stop().catch(warnUnless('closing the control socket', isSystemError)),
  );
  return {
    get path() {
      return path;
    },
    get refused() {
      return refused;
    },
    get idleMs() {
      return sockets.size > 0 ? 0 : performance.now() - leftAt;
    },
    stop,
    [Symbol.asyncDispose]: stop,
  };
}

/** The parts that all connections share. */
interface Served {
  readonly mesh: Mesh;
  readonly facts: Facts;
  readonly ask: typeof ask;
}

/** One client connection, with its partly received frame and its requests in flight. */
class ControlConnection {
  readonly #served: Served;
  readonly #socket: Socket;
  readonly #reader = new FrameReader(maxRequestBytes);
  readonly #inFlight = new Map<number, AbortController>();
  readonly #onRefused: () => void;
  #frameTimer: NodeJS.Timeout | undefined;

  constructor(served: Served, socket: Socket, onRefused: () => void) {
    this.#served = served;
    this.#socket = socket;
    this.#onRefused = onRefused;
    socket.on('data', (chunk: Buffer) => this.#onData(chunk));
    socket.once('close', () => {
      clearTimeout(this.#frameTimer);
      for (const request of this.#inFlight.values()) request.abort();
    });
  }

  #onData(chunk: Buffer): void {
    const { values, refused } = this.#reader.push(chunk);
    const frames = values.map(asClientFrame);
    if (refused !== undefined || frames.includes(undefined)) {
      this.#refuse();
      return;
    }
    for (const frame of frames) if (frame !== undefined) this.#onFrame(frame);
    // More bytes of the same frame do not extend its deadline.
    if (values.length > 0 || !this.#reader.unfinished) {
      clearTimeout(this.#frameTimer);
      this.#frameTimer = undefined;
    }
    if (this.#reader.unfinished) this.#frameTimer ??= setTimeout(() => this.#refuse(), frameTimeoutMs).unref();
  }

  #refuse(): void {
    this.#onRefused();
    this.#socket.destroy();
  }

  #onFrame(frame: ClientFrame): void {
    if (frame.type === 'cancel') {
      this.#inFlight.get(frame.id)?.abort();
      return;
    }
    if (this.#inFlight.has(frame.id) || this.#inFlight.size >= maxInFlight) {
      this.#refuse();
      return;
    }
    const abort = new AbortController();
    this.#inFlight.set(frame.id, abort);
    void this.#run(frame.id, frame.op, frame.args, abort).finally(() => this.#inFlight.delete(frame.id));
  }

  /** Runs a request. Never rejects: errors are sent as replies, and if that fails, the connection is closed. */
  async #run(id: number, op: string, input: Value, abort: AbortController): Promise<void> {
    try {
      await this.#answer(id, op, input, abort.signal);
      await this.#send({ type: 'end', id });
    } catch (error) {
      try {
        await this.#send({ type: 'error', id, error: asWireError(error) });
      } catch (unsent) {
        this.#socket.destroy();
        // The error may contain values that cannot be encoded.
        warnUnless('replying on the control socket', isQuorateError)(unsent);
      }
    } finally {
      abort.abort(); // Ends anything that the operation still holds, such as watches or a call in flight.
    }
  }

  async #answer(id: number, op: string, input: Value, signal: AbortSignal): Promise<void> {
    const { mesh, facts, ask } = this.#served;
    // Only the node's own user can open the socket.
    const answers = ask(mesh, op, input, { facts, signal, operator: userName() });
    try {
      for (let next = answers.next(); ;) {
        // An operation that ignores its signal must not keep the request open.
        const { done, value } = await untilAborted(next, signal);
        if (done) return;
        // The operation hears of a reply that cannot be encoded, and may go on without it.
        next = this.#send({ type: 'item', id, value: value as Value }).then(
          () => answers.next(),
          (error: unknown) => answers.throw(error),
        );
      }
    } finally {
      // Releases what the operation holds. The request has ended, so there is no caller to report a failure to.
      answers.return().catch(warnUnless(`ending '${op}'`, isQuorateError, (error) => error === signal.reason));
    }
  }

  /** Sends a frame, and resolves when the socket can take more. A slow client thus slows only its own requests. */
  async #send(frame: ServerFrame): Promise<void> {
    const bytes = encodeFrame(frame, maxReplyBytes);
    if (frame.type === 'item') {
      const names = namesIn(frame.value, this.#served.mesh.membership);
      if (Object.keys(names).length > 0) this.#socket.write(encodeFrame({ type: 'names', names }, maxReplyBytes));
    }
    if (this.#socket.destroyed || this.#socket.write(bytes)) return;
    await new Promise<void>((resolve) => {
      const done = (): void => {
        this.#socket.off('drain', done).off('close', done);
        resolve();
      };
      this.#socket.once('drain', done).once('close', done);
    });
  }
}

/** Returns the names of the nodes whose ids are in a value, by id. */
function namesIn(value: unknown, membership: Mesh['membership'], names: Record<string, string> = {}): typeof names {
  if (typeof value === 'string') {
    if (isNodeId(value)) names[value] = membership.nameOf(value);
  } else if (typeof value === 'object' && value !== null && !(value instanceof Uint8Array)) {
    const parts = Array.isArray(value) ? value : value instanceof Map ? value : Object.entries(value);
    for (const part of parts) namesIn(part, membership, names);
  }
  return names;
}
