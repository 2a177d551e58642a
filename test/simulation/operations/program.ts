/** One process of a host: it creates a node, runs the load on it, and is held to the checks of a running node. */
import type { NodeHealth } from '../../../src/admin.ts';
import { createMesh, type Mesh, type MeshOptions } from '../../../src/index.ts';
import type { Load } from './load.ts';
import type { Machine, OsProcess } from './machine/world.ts';
import { type CheckedHost, checkHealth, checkRefusal, checkStart, checkStop, longestStopMs } from './node-checks.ts';
import type { Record } from './record.ts';

type Host = CheckedHost & { readonly machine: Machine };

interface Run {
  readonly record: Record;
  readonly load: Load;
}

export class Program {
  readonly host: Host;
  readonly name: string;
  readonly process: OsProcess;
  /** Undefined until `createMesh` has resolved. */
  mesh: Mesh | undefined;
  /** The latest answer of `mesh.health()`, which only the process itself may call. */
  health: NodeHealth | undefined;
  readonly #run: Run;
  readonly #stopping = new AbortController();
  readonly #ended = Promise.withResolvers<void>();

  constructor(run: Run, host: Host, name: string, options: MeshOptions, onRefused: () => void) {
    this.#run = run;
    this.host = host;
    this.name = name;
    this.process = host.machine.spawn();
    void this.process.run(() => this.#main(options, onRefused));
  }

  /** Aborts when the process is asked to stop. */
  get signal(): AbortSignal {
    return this.#stopping.signal;
  }

  /** Resolves when the process has ended. */
  get ended(): Promise<void> {
    return this.#ended.promise;
  }

  async #main(options: MeshOptions, onRefused: () => void): Promise<void> {
    const { record, load } = this.#run;
    const detail = (message: string, data?: object) =>
      record.detail(`${this.name} logs: ${message} ${data === undefined ? '' : JSON.stringify(data)}`);
    const say = (message: string) => record.say(`  ${this.name} logs: ${message}`);
    const logger = { debug: detail, info: detail, warn: detail, error: say };
    try {
      this.mesh = await createMesh({ ...options, logger, logLevel: 'info', telemetry: false, signal: this.signal });
    } catch (error) {
      this.kill();
      if (this.signal.aborted) return;
      checkRefusal(record, this, error);
      return onRefused();
    }
    checkStart(record, this, this.mesh);
    this.mesh.on('validators', ({ epoch, validators }) => {
      record.sawValidators(epoch, validators);
      load.stir();
    });
    this.#probe(this.mesh);
    load.run(this, this.mesh);
  }

  #probe(mesh: Mesh): void {
    const { hiddenCheck } = this.#run.record;
    const health = mesh.health();
    const findings = health.findings.filter(({ check }) => hiddenCheck === undefined || !check.endsWith(hiddenCheck));
    for (const { check, found } of findings) {
      const isNew = !this.health?.findings.some((former) => former.check === check);
      if (isNew) this.#run.record.detail(`${this.name} finds, as '${check}': ${found}`);
    }
    this.health = { ...health, findings };
    checkHealth(this.#run.record, this, mesh, this.health);
    this.process.after(1_000, () => this.#probe(mesh));
  }

  /** SIGTERM, and SIGKILL if that does not help. Resolves when the process has ended. */
  async stop(): Promise<void> {
    const { record } = this.#run;
    const { world } = this.host.machine;
    if (!this.process.isAlive) return;
    const askedAt = world.now;
    void this.process.run(async () => {
      this.#stopping.abort();
      if (this.mesh === undefined) return;
      await this.mesh.stop();
      this.kill();
    });
    const patience = world.clock.after(longestStopMs, () => this.kill());
    await this.#ended.promise;
    patience.cancel();
    checkStop(record, this, askedAt, this.#run.load.hasLongCalls);
  }

  kill(): void {
    this.process.end();
    this.#ended.resolve();
  }
}
