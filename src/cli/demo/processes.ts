/** Starts, kills and cleans up the processes of the demo. */
import { type ChildProcess, fork } from 'node:child_process';
import { once } from 'node:events';
import { untilAborted } from '../../base/runtime/waiting.ts';
import type { NodeId } from '../../index.ts';
import type { Program } from './program.ts';

/** The first message of each process to its parent. */
export interface Started {
  readonly node: NodeId;
}

export interface DemoProcess extends Started {
  readonly pid: number;
  readonly exited: Promise<void>;
  /** Sends a message, and resolves with the next one of the process. Ask one thing at a time. */
  ask<Reply>(message: object): Promise<Reply>;
  /** Sends SIGKILL, so the process can neither leave the mesh nor close its sockets. */
  kill(): void;
}

export class DemoProcesses {
  readonly #children = new Set<ChildProcess>();
  /** The standard error output of the processes, which is printed if the demo fails. */
  readonly complaints: string[] = [];

  constructor() {
    // Kill the children whenever this process exits. This cannot run if the process itself gets SIGKILL.
    process.once('exit', () => {
      for (const child of this.#children) child.kill('SIGKILL');
    });
  }

  /** Resolves when the process has sent `Started`. Rejects when it ends before that. */
  async start(program: Program, settings: { readonly name: string }, signal: AbortSignal): Promise<DemoProcess> {
    signal.throwIfAborted();
    // fork uses process.execPath: the same Node.js as this process, whatever `node` is on the path.
    const child = fork(program.file, [JSON.stringify(settings)], {
      stdio: ['ignore', 'ignore', 'pipe', 'ipc'],
      env: { ...process.env, ...program.env },
    });
    // A process that could not be started has no id, and never exits.
    if (child.pid !== undefined) this.#children.add(child);
    child.once('exit', () => this.#children.delete(child));
    const exited = new Promise<void>((resolve) => child.once('exit', () => resolve()));
    child.stderr?.setEncoding('utf8').on('data', (text: string) => {
      if (this.complaints.length < 100) this.complaints.push(`${settings.name}: ${text.trimEnd()}`);
    });
    const ended = once(child, 'close').then(() => {
      throw new Error(`The process ${settings.name} ended before it was ready.`);
    });
    const reply = async <Reply>(): Promise<Reply> =>
      (await untilAborted(Promise.race([once(child, 'message'), ended]), signal))[0];
    const { node } = await reply<Started>();
    return {
      pid: child.pid ?? 0,
      node,
      exited,
      ask(message) {
        child.send(message);
        return reply();
      },
      kill: () => void child.kill('SIGKILL'),
    };
  }

  /** Sends SIGKILL to all processes at once, and resolves when they are gone. */
  async kill(): Promise<void> {
    for (const child of this.#children) child.kill('SIGKILL');
    await Promise.all([...this.#children].map((child) => once(child, 'exit')));
  }
}
