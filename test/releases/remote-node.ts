/** A node in a process of its own, which runs a release or today's code. */
import { type ChildProcess, fork } from 'node:child_process';
import { once } from 'node:events';
import { join } from 'node:path';
import { pathToFileURL } from 'node:url';
import { execArgv } from '../programs.ts';
import type { Fact } from './history.ts';
import type { Steps } from './node-process.ts';
import type { SlowClock } from './slow-clock.ts';

export interface NodeSetup {
  /** The folder of a built package. Default: today's code. */
  readonly from?: string | undefined;
  /** The state directory of the node's host. */
  readonly state: string;
  /** Options of `createMesh`, as that version names them. */
  readonly options?: object;
  /** The wall clock at the start, for data whose leases were granted long ago. */
  readonly now?: number | undefined;
  readonly slowClock?: SlowClock | undefined;
}

export class RemoteNode implements AsyncDisposable {
  /** What `load` has been told so far. */
  readonly answers: { readonly sum: number; readonly token: number }[] = [];
  /** What the workload and the holdings have reported so far. */
  readonly facts: Fact[] = [];
  /** The node's warnings and errors. */
  logged = '';
  readonly #child: ChildProcess;
  readonly #ended: Promise<unknown>;
  readonly #calls = [Promise.withResolvers<unknown>()];

  constructor({ from, state, options = {}, now, slowClock }: NodeSetup) {
    const entry = from === undefined ? 'quorate' : pathToFileURL(join(from, 'dist/index.js')).href;
    this.#child = fork(
      join(import.meta.dirname, 'node-process.ts'),
      [JSON.stringify({ entry, options, now, slowClock })],
      {
        execArgv,
        env: { ...process.env, QUORATE_STATE_DIR: state },
        serialization: 'advanced',
        stdio: ['ignore', 'inherit', 'pipe', 'ipc'],
      },
    );
    this.#ended = once(this.#child, 'exit');
    this.#child.stderr?.setEncoding('utf8').on('data', (text) => {
      this.logged += text;
    });
    this.#child.on('message', ({ id, value, error, answered, fact }: Record<string, never>) => {
      if (answered) this.answers.push(answered);
      else if (fact) this.facts.push(fact);
      else if (error) this.#calls[Number(id)]?.reject(Object.assign(new Error(), error, { logged: this.logged }));
      else this.#calls[Number(id)]?.resolve(value);
    });
  }

  async call<Name extends keyof Steps>(
    name: Name,
    argument?: Parameters<Steps[Name]>[1],
  ): Promise<Awaited<ReturnType<Steps[Name]>>> {
    return (await this.#send(name, argument)) as Awaited<ReturnType<Steps[Name]>>;
  }

  /** Stops the mesh cleanly, and ends the process. */
  async stop(): Promise<void> {
    await this.#send('stop');
    await this.kill();
  }

  async kill(): Promise<void> {
    this.#child.kill('SIGKILL');
    await this.#ended;
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.kill();
  }

  async #send(name: string, argument?: unknown): Promise<unknown> {
    const ended = this.#ended.then(() => Promise.reject(new Error(`The node ended during ${name}.\n${this.logged}`)));
    await Promise.race([this.#calls[0]?.promise, ended]);
    const call = Promise.withResolvers<unknown>();
    // Without the callback, a send to a dying process emits 'error', which would make `kill` fail too.
    this.#child.send({ id: this.#calls.push(call) - 1, name, argument }, (cause) => {
      if (cause) call.reject(new Error(`The node ended before ${name}.\n${this.logged}`, { cause }));
    });
    return Promise.race([call.promise, ended]);
  }
}
