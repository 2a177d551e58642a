/** A mesh of real processes that are all killed at once, again and again. Checks that nothing is missing that was acknowledged. */
import { type ChildProcess, fork } from 'node:child_process';
import { once } from 'node:events';
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import type { MeshOptions } from '../../src/index.ts';
import { pollUntil } from '../mesh/poll.ts';
import { execArgv } from '../programs.ts';
import type { DarkSaid } from './dark-worker.ts';

export class DarkMesh {
  /** What was wrong. */
  readonly problems: string[] = [];
  readonly #folder = mkdtempSync(join(tmpdir(), 'quorate-dark-'));
  readonly #addresses: (string | undefined)[];
  readonly #agents: readonly string[];
  /** The highest number of each agent that was acknowledged, and how it was before the last darkness. */
  readonly #counts = new Map<string, number>();
  #before: ReadonlyMap<string, number> = new Map();
  /** Answers of each agent that each node has had since the last start. */
  readonly #answers = new Map<string, number>();
  readonly #ended = new Set<string>();
  #endedBefore: ReadonlySet<string> = new Set();
  #processes: ChildProcess[] = [];
  acknowledged = 0;

  constructor(nodes: number, agents: number) {
    this.#addresses = Array.from({ length: nodes }, () => undefined);
    this.#agents = Array.from({ length: agents }, (_, index) => `agent-${index}`);
  }

  /** Starts all nodes. Only at the first start are they told of each other. */
  async start(): Promise<void> {
    for (const [index, former] of this.#addresses.entries()) {
      const [first] = this.#addresses;
      const options: MeshOptions = {
        mode: 'cluster',
        mesh: 'dark',
        dataDir: join(this.#folder, `${index}`),
        listen: [former?.replace(/\/p2p\/.*/, '') ?? '/ip4/127.0.0.1/tcp/0'],
        bootstrap: former === undefined && first !== undefined ? [first] : [],
      };
      const child = fork(
        join(import.meta.dirname, 'dark-worker.ts'),
        [JSON.stringify({ options, agents: this.#agents })],
        { execArgv },
      );
      this.#processes.push(child);
      child.on('message', (said: DarkSaid) => this.#hear(index, said));
      child.once('exit', (code) => {
        if (code !== null) this.problems.push(`node ${index} ended by itself`);
      });
      if (former === undefined) await pollUntil(() => this.#addresses[index] !== undefined);
    }
  }

  #hear(index: number, said: DarkSaid): void {
    if (said.type === 'ready') this.#addresses[index] = said.address;
    else if (said.type === 'error') this.problems.push(`node ${index}: ${said.message}`);
    else if (said.type === 'ended') this.#ended.add(said.id);
    else if (said.type === 'begins') {
      if (this.#endedBefore.has(said.id))
        this.problems.push(`${said.id} runs again, and was stopped before the darkness`);
    } else {
      const { id, count } = said;
      this.acknowledged += 1;
      const before = this.#before.get(id) ?? 0;
      if (count <= before && this.problems.length < 10) {
        this.problems.push(`${id} answered ${count}, after ${before} before the darkness`);
      }
      this.#counts.set(id, Math.max(count, this.#counts.get(id) ?? 0));
      const caller = `${index}/${id}`;
      this.#answers.set(caller, (this.#answers.get(caller) ?? 0) + 1);
    }
  }

  /** Resolves when each node has had so many answers of each agent since the last start. */
  async answered(times: number): Promise<void> {
    const callers = this.#addresses.flatMap((_, index) => this.#agents.map((id) => `${index}/${id}`));
    const hasAnswers = (caller: string): boolean => (this.#answers.get(caller) ?? 0) >= times;
    await pollUntil(() => this.problems.length > 0 || callers.every(hasAnswers));
  }

  async killAll(): Promise<void> {
    const exits = this.#processes.map((child) => once(child, 'exit'));
    for (const child of this.#processes) child.kill('SIGKILL');
    await Promise.all(exits);
    this.#processes = [];
    this.#answers.clear();
    this.#before = new Map(this.#counts);
    this.#endedBefore = new Set(this.#ended);
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.killAll();
    rmSync(this.#folder, { recursive: true, force: true });
  }
}
