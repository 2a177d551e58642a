/** The parent's end of `victim-process.ts`. */
import { type ChildProcess, fork } from 'node:child_process';
import { join } from 'node:path';
import { expect } from 'vitest';
import type { NodeId } from '../../src/base/identity/node-id.ts';
import type { MeshOptions } from '../../src/node/options.ts';
import { nextMessage } from '../next-message.ts';
import { execArgv } from '../programs.ts';

interface Report {
  /** What is left after a collection. */
  readonly liveBytes: number;
  readonly peers: number;
  readonly refused: Readonly<Record<string, number>>;
  readonly errors: readonly string[];
}

export class Victim {
  readonly id: NodeId;
  readonly address: string;
  readonly #child: ChildProcess;

  private constructor(child: ChildProcess, hello: { readonly id: NodeId; readonly address: string }) {
    this.#child = child;
    this.id = hello.id;
    this.address = hello.address;
  }

  static async start(options: MeshOptions): Promise<Victim> {
    const child = fork(join(import.meta.dirname, 'victim-process.ts'), [JSON.stringify(options)], { execArgv });
    const hello = await nextMessage<{ id: NodeId; address: string }>(child);
    return new Victim(child, hello);
  }

  get port(): number {
    return Number(this.address.split('/')[4]);
  }

  /** Fails when it has ended, or has caught an exception at the last moment. */
  async report(): Promise<Report> {
    expect(this.#child.exitCode).toBeNull();
    this.#child.send('report');
    const answer = await nextMessage<Report>(this.#child);
    expect(answer.errors).toEqual([]);
    return answer;
  }

  /** With nobody connected any more. */
  async settled(): Promise<number> {
    for (;;) {
      const { peers, liveBytes } = await this.report();
      if (peers === 0) return liveBytes;
      await new Promise((resolve) => setTimeout(resolve, 20));
    }
  }

  stop(): void {
    this.#child.kill('SIGKILL');
  }
}
