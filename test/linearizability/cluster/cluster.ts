/**
 * Four validators with data directories, some clients, and an observer whom no fault meets: each a process, all on loopback or each on a host of its own.
 */
import { mkdir } from 'node:fs/promises';
import { join } from 'node:path';
import { setTimeout as delay } from 'node:timers/promises';
import type { NodeId } from '../../../src/base/identity/node-id.ts';
import { ensureNodeKey } from '../../../src/node/files/node-key.ts';
import type { Hosts } from '../../network/hosts.ts';
import type { Results, Setup } from './protocol.ts';
import { machineNow } from './record.ts';
import { type Reply, WorkerProcess } from './worker-process.ts';

export const validatorCount = 4;
/** Deadline of an operation. Short, so that a time without a quorum leaves few operations open. */
const operationMs = 3_000;
/** On hosts of their own all listen on the same. */
const port = 4700;
/** After a fault is over, all validators keep up again within this time, or something is stuck. */
const recoveryMs = 120_000;

interface Validator {
  readonly dataDir: string;
  readonly id: NodeId;
  /** Where it was reached last. */
  address: string | undefined;
  worker: WorkerProcess | undefined;
}

/** How long after a fault, milliseconds. */
export interface Recovery {
  /** Until a command was decided. */
  readonly decidedMs: number;
  /** Until all validators had executed it, too. */
  readonly allMs: number;
  /** Until every process took every other for alive, and saw the agents that validators had registered during the fault. */
  readonly agreedMs: number;
}

export interface ClusterEvents {
  /** Something that must not happen; the run has failed. */
  readonly onFailed: (message: string) => void;
  readonly onLost: (owner: string, name: string, token: number) => void;
  readonly onKilled: (id: string, at: number) => void;
}

export class Cluster {
  readonly #directory: string;
  readonly #events: ClusterEvents;
  readonly #hosts: Hosts | undefined;
  /** The host of each process, by its name. */
  readonly #places = new Map<string, number>();
  readonly #validators: Validator[] = [];
  readonly #clients: WorkerProcess[] = [];
  #observer: WorkerProcess | undefined;
  /** Agents that validators registered during the last fault, each with its process. */
  #marks: readonly (readonly [string, WorkerProcess])[] = [];
  #lives = 0;

  /** With `hosts`, one for each process that `start` starts, cuts are those of a real network. */
  constructor(directory: string, events: ClusterEvents, hosts?: Hosts) {
    this.#directory = directory;
    this.#events = events;
    this.#hosts = hosts;
  }

  async start(clients: number): Promise<void> {
    for (let index = 0; index < validatorCount; index++) {
      const dataDir = join(this.#directory, `validator-${index}`);
      await mkdir(dataDir, { recursive: true, mode: 0o700 });
      const id = await ensureNodeKey(dataDir);
      this.#validators.push({ dataDir, id, address: undefined, worker: undefined });
    }
    await this.startValidator(0);
    await Promise.all([1, 2, 3].map((index) => this.startValidator(index)));
    const members = Array.from({ length: clients }, () => this.#startMember(this.#nextName()));
    this.#observer = await this.#startMember('observer');
    this.#clients.push(...(await Promise.all(members)));
    await this.recovered();
  }

  get observer(): WorkerProcess {
    return this.#observer as WorkerProcess;
  }

  get clients(): readonly WorkerProcess[] {
    return this.#clients;
  }

  validator(index: number): WorkerProcess | undefined {
    return this.#validators[index]?.worker;
  }

  async startValidator(index: number): Promise<void> {
    const validator = this.#validators[index] as Validator;
    const worker = await this.#startWorker(`validator-${index}`, {
      dataDir: validator.dataDir,
      ...(validator.address === undefined || this.#hosts !== undefined ? {} : { listen: [validator.address] }),
      coordination: { validators: this.#validators.map(({ id }) => id), f: 1, timeoutMs: operationMs },
    });
    validator.address = this.#addressOf(worker);
    validator.worker = worker;
  }

  #addressOf(worker: WorkerProcess): string {
    if (this.#hosts === undefined) return worker.address.split('/p2p/')[0] as string;
    return `/ip4/${this.#hosts.address(this.placeOf(worker))}/tcp/${port}`;
  }

  /** What goes wrong between hosts; undefined on loopback. */
  get hosts(): Hosts | undefined {
    return this.#hosts;
  }

  placeOf(worker: WorkerProcess): number {
    return this.#places.get(worker.name) as number;
  }

  /** The validator goes on running and has another address. */
  async moveValidator(index: number): Promise<void> {
    const validator = this.#validators[index] as Validator;
    await this.#hosts?.move(index);
    validator.address = this.#addressOf(validator.worker as WorkerProcess);
  }

  async killValidator(index: number): Promise<void> {
    await this.validator(index)?.kill();
  }

  /** The client dies, and another comes in its place. */
  async replaceClient(index: number): Promise<WorkerProcess> {
    const client = this.#clients[index] as WorkerProcess;
    // Before it dies: what its death frees cannot be free earlier.
    this.#events.onKilled(client.id, machineNow());
    await client.kill();
    const name = this.#nextName();
    this.#places.set(name, this.placeOf(client));
    const next = await this.#startMember(name);
    this.#clients[index] = next;
    return next;
  }

  /** No connection between one side and the other, until `mend`. */
  async cut(one: readonly WorkerProcess[], other: readonly WorkerProcess[]): Promise<void> {
    await this.#gate('cut', one, other);
  }

  async mend(one: readonly WorkerProcess[], other: readonly WorkerProcess[]): Promise<void> {
    await this.#gate('mend', one, other);
  }

  async #gate(what: 'cut' | 'mend', one: readonly WorkerProcess[], other: readonly WorkerProcess[]): Promise<void> {
    const places = (workers: readonly WorkerProcess[]): number[] => workers.map((worker) => this.placeOf(worker));
    if (this.#hosts !== undefined) return this.#hosts[what](places(one), places(other));
    const tell = (side: readonly WorkerProcess[], against: readonly WorkerProcess[]) =>
      side.map((worker) => worker.ask({ do: what, peers: against.map(({ id }) => id) }));
    await Promise.all([...tell(one, other), ...tell(other, one)]);
  }

  /** Every validator that can registers an agent: others may see it only when the fault is over. */
  async mark(name: string): Promise<void> {
    const marks: (readonly [string, WorkerProcess])[] = [];
    await Promise.all(
      this.#validators.map(async ({ worker }, index) => {
        const agent = `mark-${name}-${index}`;
        const reply = await worker?.ask({ do: 'mark', agent });
        if (worker !== undefined && typeof reply === 'object' && reply.ok) marks.push([agent, worker]);
      }),
    );
    this.#marks = marks;
  }

  /** Resolves when a command of now is decided, all validators have executed it, and all processes see the same mesh. */
  async recovered(): Promise<Recovery> {
    const startedAt = machineNow();
    await this.#until('decide anything', async () => {
      const reply = await this.observer.ask({ do: 'set', key: 'probe', value: String(startedAt) });
      return { reached: typeof reply === 'object' && reply.ok, said: reply };
    });
    const decidedAt = machineNow();
    let decided: number | undefined;
    await this.#until('keep up', async () => {
      const { executed, said } = await this.#executed();
      decided ??= executed === undefined ? undefined : Math.max(...executed);
      return { reached: decided !== undefined && executed?.every((one) => one >= decided!) === true, said };
    });
    const allMs = machineNow() - startedAt;
    await this.#until('see the same mesh', async () => {
      const said = await this.#unseen();
      return {
        reached: said.every((reply) => typeof reply === 'object' && reply.ok && reply.value.length === 0),
        said,
      };
    });
    return { decidedMs: decidedAt - startedAt, allMs, agreedMs: machineNow() - startedAt };
  }

  /** What validators and the observer do not see of each other. Clients have faults of their own. */
  #unseen(): Promise<readonly Reply<Results['unseen']>[]> {
    const processes = [this.observer, ...this.#validators.flatMap(({ worker }) => worker ?? [])];
    const members = processes.map(({ id }) => id);
    // An agent ends with its process.
    const agents = this.#marks.filter(([, worker]) => worker.runs).map(([agent]) => agent);
    return Promise.all(processes.map((worker) => worker.ask({ do: 'unseen', members, agents })));
  }

  /** Resolves when all validators have executed the same; only when nobody asks anything any more. */
  async agreed(): Promise<void> {
    await this.#until('execute the same', async () => {
      const { executed, said } = await this.#executed();
      return { reached: executed !== undefined && new Set(executed).size === 1, said };
    });
  }

  async stop(): Promise<void> {
    const workers = [...this.#validators.map(({ worker }) => worker), ...this.#clients, this.#observer];
    await Promise.all(workers.map((worker) => worker?.kill()));
  }

  async #until(what: string, attempt: () => Promise<{ reached: boolean; said: unknown }>): Promise<void> {
    const startedAt = machineNow();
    for (;;) {
      const { reached, said } = await attempt();
      if (reached) return;
      if (machineNow() - startedAt > recoveryMs) {
        const last = JSON.stringify(said);
        throw new Error(
          `Within ${recoveryMs} ms without a fault the validators do not ${what}; the last word: ${last}`,
        );
      }
      await delay(100);
    }
  }

  /** What each validator has executed; undefined unless all of them say. */
  async #executed(): Promise<{ readonly executed: readonly number[] | undefined; readonly said: unknown }> {
    const said = await this.observer.ask({ do: 'health' });
    const executed = typeof said === 'object' && said.ok ? said.value.filter((sequence) => sequence !== null) : [];
    return { executed: executed.length === validatorCount ? executed : undefined, said };
  }

  #nextName(): string {
    return `client-${this.#lives++}`;
  }

  #startMember(name: string): Promise<WorkerProcess> {
    return this.#startWorker(name, { coordination: { timeoutMs: operationMs } });
  }

  async #startWorker(name: string, setup: Setup): Promise<WorkerProcess> {
    const bootstrap = this.#validators.flatMap(({ address }) => address ?? []);
    const place = this.#places.get(name) ?? this.#places.size;
    this.#places.set(name, place);
    const onHost =
      this.#hosts === undefined ? {} : { listen: [`/ip4/0.0.0.0/tcp/${port}`], networkKey: false as const };
    const log = join(this.#directory, `${name}.log`);
    const worker: WorkerProcess = await WorkerProcess.start(
      name,
      { mode: 'cluster', mesh: 'linearizability', bootstrap, ...onHost, ...setup },
      log,
      {
        onFailed: this.#events.onFailed,
        onLost: (lost, token) => this.#events.onLost(worker.id, lost, token),
      },
      this.#hosts?.command(place),
    );
    return worker;
  }
}
