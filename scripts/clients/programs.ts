/** Starts the programs of a scenario, and keeps a transcript of all that they say. */
import { type ChildProcessWithoutNullStreams, spawn } from 'node:child_process';
import { once } from 'node:events';
import { appendFileSync } from 'node:fs';
import { createInterface } from 'node:readline';
import { setTimeout as pause } from 'node:timers/promises';

const patienceMs = 60_000;

export function record(who: string, what: string): void {
  appendFileSync('transcript.log', `${performance.now().toFixed(0)} ${who}: ${what.trimEnd()}\n`);
}

/** Resolves with the first result of `look` that is not undefined. */
export async function until<T>(what: string, look: () => T | undefined, withinMs = patienceMs): Promise<T> {
  for (const start = performance.now(); performance.now() - start < withinMs; await pause(20)) {
    const found = look();
    if (found !== undefined) return found;
  }
  throw new Error(`Waited ${withinMs / 1000} s in vain for ${what}.`);
}

export class Program {
  /** All that the program has printed, on both streams. */
  output = '';
  protected readonly child: ChildProcessWithoutNullStreams;
  readonly #name: string;
  readonly #closed: Promise<unknown>;

  constructor(cwd: string, [command, ...words]: readonly [string, ...string[]], env: NodeJS.ProcessEnv = {}) {
    this.child = spawn(command, words, { cwd, env: { ...process.env, ...env } });
    this.#name = `${command} ${this.child.pid}`;
    this.#closed = once(this.child, 'close');
    record(this.#name, `started in ${cwd}: ${words.join(' ')}`);
    for (const stream of [this.child.stdout, this.child.stderr]) {
      stream.setEncoding('utf8').on('data', (text: string) => {
        this.output += text;
        record(this.#name, text);
      });
    }
  }

  /** Like `until`, but rejects at once if the program has ended. */
  until<T>(what: string, look: () => T | undefined): Promise<T> {
    return until(what, () => {
      const found = look();
      if (found === undefined && this.child.exitCode !== null) throw this.#ended();
      return found;
    });
  }

  /** Closes the program's input, and resolves with its output once it has ended. */
  async exited(): Promise<string> {
    this.closeInput();
    await this.#closed;
    return this.output;
  }

  /** Like `exited`, but rejects if the program has failed. */
  async done(): Promise<string> {
    await this.exited();
    if (this.child.exitCode !== 0) throw this.#ended();
    return this.output;
  }

  closeInput(): this {
    this.child.stdin.end();
    return this;
  }

  #ended(): Error {
    return new Error(`${this.#name} ended with code ${this.child.exitCode}:\n${this.output.slice(-2_000)}`);
  }
}

interface Message {
  readonly id?: number;
  readonly method?: string;
  readonly result?: unknown;
  readonly error?: unknown;
}

/** A program that speaks JSON-RPC on its standard streams, and so outlives turns and sessions. */
export class Server extends Program {
  readonly #received: Message[] = [];
  #requests = 0;

  constructor(...given: ConstructorParameters<typeof Program>) {
    super(...given);
    createInterface(this.child.stdout).on('line', (line) => this.#received.push(JSON.parse(line)));
  }

  async request<T>(method: string, params: object): Promise<T> {
    const id = ++this.#requests;
    this.child.stdin.write(`${JSON.stringify({ jsonrpc: '2.0', id, method, params })}\n`);
    const { result, error } = await this.#take(`the answer to ${method}`, (one) => one.id === id && !one.method);
    if (error !== undefined) throw new Error(`${method} failed: ${JSON.stringify(error)}`);
    return result as T;
  }

  async notified(method: string): Promise<void> {
    await this.#take(method, (one) => one.method === method);
  }

  #take(what: string, isIt: (message: Message) => boolean): Promise<Message> {
    return this.until(what, () => takeFrom(this.#received, isIt));
  }
}

/** Removes and returns the first item that matches. */
export function takeFrom<T>(items: T[], isIt: (item: T) => boolean): T | undefined {
  const index = items.findIndex(isIt);
  return index < 0 ? undefined : items.splice(index, 1)[0];
}
