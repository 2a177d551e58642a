/** The two processes that host the agents of `bench/agents.ts` or `bench/teams.ts`. */
import assert from 'node:assert/strict';
import { type ChildProcess, fork } from 'node:child_process';
import { once } from 'node:events';
import { join } from 'node:path';
import { setTimeout as delay } from 'node:timers/promises';
import { buildSync } from 'esbuild';
import type { Mesh, MeshOptions } from '../../src/index.ts';
import { common, type Group } from '../storage/group.ts';

export async function answerOf(child: ChildProcess): Promise<unknown> {
  const over = new AbortController();
  const ended = once(child, 'exit', over).then(() => Promise.reject(new Error('A host ended.')));
  const [answer] = await Promise.race([once(child, 'message', over), ended]).finally(() => over.abort());
  return answer;
}

export async function untilAllSleep(mesh: Mesh, kind: string): Promise<void> {
  await delay(1_000);
  const lastAt = performance.now() + 60_000;
  while (mesh.registry.count({ kind }) > 0) {
    assert.ok(performance.now() < lastAt, 'Some agents do not fall asleep.');
    await delay(100);
  }
}

export class Hosts {
  readonly #group: Group;
  readonly #words: readonly string[];
  readonly #processes = new Map<string, ChildProcess>();
  #started = 0;

  private constructor(group: Group, words: readonly string[]) {
    this.#group = group;
    this.#words = words;
  }

  /** `program` gets the options of its mesh, and then `words`. */
  static async start(group: Group, program: string, ...words: string[]): Promise<Hosts> {
    buildSync({ entryPoints: [program], outfile: join(group.folder, 'host.js') });
    const hosts = new Hosts(group, words);
    await Promise.all([hosts.add(), hosts.add()]);
    return hosts;
  }

  async add(): Promise<void> {
    const { folder, founders } = this.#group;
    const options: MeshOptions = {
      ...common,
      dataDir: join(folder, `host-${++this.#started}`),
      bootstrap: founders.map(({ address }) => address),
    };
    const child = fork(join(folder, 'host.js'), [JSON.stringify(options), ...this.#words], { execArgv: [] });
    this.#processes.set(String(await answerOf(child)), child);
    await delay(2_000); // The others learn which kinds it hosts.
  }

  async kill(node: string): Promise<void> {
    const child = this.#processes.get(node) ?? assert.fail(`${node} is no host.`);
    this.#processes.delete(node);
    if (child.kill('SIGKILL')) await once(child, 'exit');
  }

  /** Returns the memory of the larger process. */
  async rssMB(): Promise<number> {
    const children = [...this.#processes.values()];
    for (const child of children) child.send('measure');
    return Math.max(...(await Promise.all(children.map(answerOf))).map(Number));
  }

  async stop(): Promise<void> {
    await Promise.all([...this.#processes.keys()].map((node) => this.kill(node)));
  }
}
