/** The mesh of one part of `bench/work.ts`: worker processes, and this process with the validator and the sink. */
import { type ChildProcess, fork } from 'node:child_process';
import { once } from 'node:events';
import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { createMesh, type Mesh } from '../../src/index.ts';
import type { Sink } from './terms.ts';

export interface Worker {
  readonly process: ChildProcess;
  readonly node: string;
}

export class Crew implements AsyncDisposable {
  readonly mesh: Mesh;
  readonly #dataDir: string;
  readonly #processes: ChildProcess[] = [];

  private constructor(mesh: Mesh, dataDir: string) {
    this.mesh = mesh;
    this.#dataDir = dataDir;
  }

  static async gather(sink: Sink): Promise<Crew> {
    const dataDir = await mkdtemp(join(tmpdir(), 'work-'));
    const coordination = { validators: ['self'] } as const;
    const mesh = await createMesh({ mode: 'cluster', mesh: 'work', discover: false, dataDir, coordination });
    await mesh.registry.register('sink', sink, { capabilities: ['sink'] });
    return new Crew(mesh, dataDir);
  }

  /** Starts a script of this folder as a process, and resolves when it is ready. */
  async start(script: string): Promise<Worker> {
    const child = fork(join(import.meta.dirname, script), this.mesh.status().addresses);
    this.#processes.push(child);
    const [node] = (await once(child, 'message')) as [string];
    return { process: child, node };
  }

  async [Symbol.asyncDispose](): Promise<void> {
    for (const child of this.#processes) child.kill('SIGKILL');
    await this.mesh.stop();
    await rm(this.#dataDir, { recursive: true });
  }
}
