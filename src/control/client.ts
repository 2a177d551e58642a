/** The control socket client. It finds the nodes on this machine and sends requests to them. */
import { lstatSync, rmSync } from 'node:fs';
import { connect, type Socket } from 'node:net';
import { isQuorateError, messageOf, QuorateError } from '../base/errors.ts';
import { endOfId } from '../base/identity/node-id.ts';
import { Condition } from '../base/runtime/condition.ts';
import { type System, systemOf } from '../base/system.ts';
import type { Value } from '../base/value.ts';
import { controlDirectories, socketsInAll } from './directory.ts';
import { connectPipe } from './pipe.ts';
import {
  asError,
  asGreeting,
  asServerFrame,
  controlVersion,
  encodeFrame,
  FrameReader,
  type Greeting,
  maxReplyBytes,
  maxRequestBytes,
  type ServerFrame,
} from './wire.ts';

const greetingTimeoutMs = 3_000;
const greetingSteps = 12;

type Fields = { readonly [key: string]: Value };

/** The callbacks of one pending request. */
interface Waiting {
  onItem(value: Value): void;
  /** Called when the request ends, with the error if it failed. */
  onEnd(error?: Error): void;
}

export interface ControlClient extends Disposable {
  readonly path: string;
  readonly greeting: Greeting;
  /** False once the connection has closed, or `close` was called. */
  readonly isOpen: boolean;
  /** Returns the name of this node, or of one whose id appeared in an earlier reply. */
  readonly nameOf: (node: string) => string;
  /**
   * Runs an operation and resolves with its reply. Rejects with the node's error, or with `CONTROL_UNAVAILABLE` if the
   * connection closes. `signal` cancels the operation on the node.
   */
  request(operation: string, input?: Fields, signal?: AbortSignal): Promise<Value>;
  /** Runs an operation and yields its replies. Leaving the loop or aborting `signal` cancels it on the node. */
  stream(operation: string, input?: Fields, signal?: AbortSignal): AsyncIterable<Value>;
  close(): void;
}

export interface FoundNodes {
  readonly answering: readonly ControlClient[];
  /** The sockets of nodes that are running but do not answer, because they are suspended or too busy. */
  readonly silent: readonly string[];
}

/** Finds the user's nodes on this machine. Throws `CONTROL_UNAVAILABLE` if another user owns the socket directory. */
export async function findNodes(directory?: string): Promise<FoundNodes> {
  const answering: ControlClient[] = [];
  const silent: string[] = [];
  const look = async (path: string): Promise<void> => {
    try {
      answering.push(await connectControl(path));
    } catch (error) {
      if (!isQuorateError(error, 'CONTROL_UNAVAILABLE')) throw error;
      // Otherwise the node has just stopped, or the socket does not belong to a node.
      if (error.data['silent'] === true) silent.push(path);
    }
  };
  await Promise.all(socketsInAll(directory === undefined ? controlDirectories() : [directory]).map(look));
  return { answering, silent };
}

/** Connects to one control socket. Rejects with `CONTROL_UNAVAILABLE` when no node answers there. */
export async function connectControl(path: string, system: System = systemOf()): Promise<ControlClient> {
  let silent = false;
  const unavailable = (why: string, cause?: unknown): QuorateError =>
    new QuorateError('CONTROL_UNAVAILABLE', `No running node answers at ${path}: ${why}.`, { path, silent }, { cause });
  return new Promise((resolve, reject) => {
    const isPipe = system.maxSocketBytes === undefined;
    let socket: Socket;
    try {
      socket = isPipe ? connectPipe(path, () => socket.on('data', onGreeting)) : connect(path).on('data', onGreeting);
    } catch (error) {
      return reject(unavailable(messageOf(error), error));
    }
    // The timeout is counted in steps, so that a pause of this process itself costs only one step.
    let stepsLeft = greetingSteps;
    const timer = setInterval(() => {
      stepsLeft -= 1;
      if (stepsLeft > 0) return;
      silent = true;
      socket.destroy(new Error(`it has not answered for ${greetingTimeoutMs / 1000} s`));
    }, greetingTimeoutMs / greetingSteps);
    const reader = new FrameReader(maxReplyBytes);
    const fail = (error?: NodeJS.ErrnoException): void => {
      clearInterval(timer);
      // A killed node left the socket, a link to it, or the file of its pipe. A live node listens before they appear.
      if (error?.code === 'ECONNREFUSED' || (error?.code === 'ENOENT' && (isPipe || isLink(path)))) {
        rmSync(path, { force: true });
      }
      reject(unavailable(error?.message ?? 'it closed the connection', error));
    };
    socket.once('error', fail).once('close', fail);
    function onGreeting(chunk: Buffer): void {
      const { values, refused } = reader.push(chunk);
      if (refused !== undefined) return void socket.destroy(new Error('it speaks another protocol'));
      if (values.length === 0) return;
      clearInterval(timer);
      socket.off('data', onGreeting).off('error', fail).off('close', fail);
      const greeting = asGreeting(values[0]);
      if (greeting === undefined || greeting.quorate !== controlVersion) {
        socket.destroy();
        reject(unavailable('it speaks another version of the control protocol'));
        return;
      }
      resolve(new SocketClient(path, greeting, socket, reader));
    }
  });
}

const isLink = (path: string): boolean => lstatSync(path, { throwIfNoEntry: false })?.isSymbolicLink() === true;

class SocketClient implements ControlClient {
  readonly path: string;
  readonly greeting: Greeting;
  readonly #socket: Socket;
  readonly #reader: FrameReader;
  readonly #waiting = new Map<number, Waiting>();
  readonly #names = new Map<string, string>();
  #nextId = 1;

  constructor(path: string, greeting: Greeting, socket: Socket, reader: FrameReader) {
    this.path = path;
    this.greeting = greeting;
    this.#names.set(greeting.node, greeting.name);
    this.#socket = socket;
    this.#reader = reader;
    socket.on('data', (chunk: Buffer) => this.#onData(chunk));
    socket.on('error', () => socket.destroy()); // `close` follows, and ends the requests.
    socket.once('close', () => {
      for (const waiting of this.#waiting.values()) waiting.onEnd(this.#gone());
      this.#waiting.clear();
    });
  }

  get isOpen(): boolean {
    return !this.#socket.destroyed;
  }

  readonly nameOf = (node: string): string => this.#names.get(node) ?? endOfId(node);

  async request(operation: string, input: Fields = {}, signal?: AbortSignal): Promise<Value> {
    let answer: Value;
    for await (const item of this.stream(operation, input, signal)) answer = item;
    signal?.throwIfAborted();
    return answer;
  }

  async *stream(operation: string, input: Fields = {}, signal?: AbortSignal): AsyncGenerator<Value, void, undefined> {
    const items: Value[] = [];
    let hasEnded = false;
    let failure: Error | undefined;
    const news = new Condition();
    const onEnd = (error?: Error): void => {
      if (!hasEnded) failure = error;
      hasEnded = true;
      news.notify();
    };
    const id = this.#start(operation, input, {
      onItem: (value) => {
        items.push(value);
        if (items.length > 256) this.#socket.pause(); // Applies backpressure to the node.
        news.notify();
      },
      onEnd,
    });
    const onAbort = (): void => onEnd();
    signal?.addEventListener('abort', onAbort, { once: true });
    if (signal?.aborted) onAbort();
    try {
      for (;;) {
        while (items.length > 0) yield items.shift();
        this.#socket.resume();
        if (failure !== undefined) throw failure;
        if (hasEnded) return;
        await news.wait();
      }
    } finally {
      signal?.removeEventListener('abort', onAbort);
      this.#socket.resume();
      if (this.#waiting.delete(id)) this.#socket.write(encodeFrame({ type: 'cancel', id }, maxRequestBytes));
    }
  }

  close(): void {
    this.#socket.destroy();
  }

  [Symbol.dispose](): void {
    this.close();
  }

  #start(operation: string, input: Fields, waiting: Waiting): number {
    const id = this.#nextId++;
    if (this.#socket.destroyed) {
      waiting.onEnd(this.#gone());
      return id;
    }
    this.#socket.write(encodeFrame({ type: 'request', id, op: operation, args: input }, maxRequestBytes));
    this.#waiting.set(id, waiting);
    return id;
  }

  #onData(chunk: Buffer): void {
    const { values, refused } = this.#reader.push(chunk);
    for (const value of values) {
      const frame = asServerFrame(value);
      if (frame === undefined) return void this.#socket.destroy();
      this.#onFrame(frame);
    }
    if (refused !== undefined) this.#socket.destroy();
  }

  #onFrame(frame: ServerFrame): void {
    if (frame.type === 'names') {
      for (const [node, name] of Object.entries(frame.names)) this.#names.set(node, name);
      return;
    }
    const waiting = this.#waiting.get(frame.id);
    if (waiting === undefined) return; // The reply was already in flight when the request was cancelled.
    if (frame.type === 'item') {
      waiting.onItem(frame.value);
      return;
    }
    this.#waiting.delete(frame.id);
    waiting.onEnd(frame.type === 'error' ? asError(frame.error) : undefined);
  }

  #gone(): QuorateError {
    return new QuorateError('CONTROL_UNAVAILABLE', `The node at ${this.path} went away.`, { path: this.path });
  }
}
