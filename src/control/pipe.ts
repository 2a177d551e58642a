/**
 * The control socket on Windows: a named pipe, and a file in the control directory that stands for it.
 *
 * Every user can list pipes and open them for reading, and can take the name of one whose node has ended. So the file
 * has two secrets besides the name. The client sends one, and only then does the node send the other, and its greeting.
 * Both are new for each pipe, so a process that takes the name later learns nothing of use.
 */
import { randomBytes, timingSafeEqual } from 'node:crypto';
import { readFileSync, writeFileSync } from 'node:fs';
import { connect, type Socket } from 'node:net';

const secretBytes = 32;
/** Connections that have not sent the secret yet. The oldest gives way, so that they cannot keep the user out. */
const maxStrangers = 64;
const secretTimeoutMs = 10_000;

const pipeName = (id: string): string => `\\\\.\\pipe\\quorate-${id}`;
const draw = (bytes: number): string => randomBytes(bytes).toString('hex');

export class ControlPipe {
  readonly #id = draw(16);
  readonly #ofClient = draw(secretBytes / 2);
  readonly #ofNode = draw(secretBytes / 2);
  readonly #strangers = new Set<Socket>();

  get name(): string {
    return pipeName(this.#id);
  }

  /** Writes the file that stands for the pipe. */
  writeTo(file: string): void {
    writeFileSync(file, `${this.#id} ${this.#ofClient} ${this.#ofNode}\n`, { mode: 0o600, flag: 'wx' });
  }

  /** Calls `onAdmitted` once the client has sent its secret, or `onRefused` if the connection ends before. */
  admit(socket: Socket, onAdmitted: () => void, onRefused: () => void): void {
    const [oldest] = this.#strangers;
    if (oldest !== undefined && this.#strangers.size >= maxStrangers) {
      this.#strangers.delete(oldest);
      oldest.destroy();
    }
    this.#strangers.add(socket);
    const timer = setTimeout(() => socket.destroy(), secretTimeoutMs).unref();
    const forget = (): void => {
      clearTimeout(timer);
      this.#strangers.delete(socket);
    };
    socket.on('error', () => socket.destroy());
    socket.once('close', forget).once('close', onRefused);
    expectSecret(socket, this.#ofClient, () => {
      forget();
      socket.off('close', onRefused).write(this.#ofNode);
      onAdmitted();
    });
  }

  /** Closes the connections that were not admitted. */
  close(): void {
    for (const socket of this.#strangers) socket.destroy();
  }
}

/** Connects to the pipe that `file` stands for, and calls `onProven` if its node answers. Throws if it stands for none. */
export function connectPipe(file: string, onProven: () => void): Socket {
  const [, id, ofClient, ofNode] = /^(\w{32}) (\w{32}) (\w{32})\n$/.exec(readFileSync(file, 'latin1')) ?? [];
  if (id === undefined || ofClient === undefined || ofNode === undefined) throw new Error('the file names no pipe');
  const socket = connect(pipeName(id));
  socket.write(ofClient);
  expectSecret(socket, ofNode, onProven);
  return socket;
}

/** Takes the secret from the start of the stream, and leaves the rest to a `data` listener that `then` adds. */
function expectSecret(socket: Socket, secret: string, then: () => void): void {
  socket.on('readable', function onReadable() {
    const sent = socket.read(secretBytes) as Buffer | null;
    if (sent === null) return;
    if (sent.length !== secretBytes || !timingSafeEqual(sent, Buffer.from(secret))) {
      socket.destroy(new Error('it does not know the secret of the pipe'));
      return;
    }
    socket.off('readable', onReadable);
    then();
  });
}
