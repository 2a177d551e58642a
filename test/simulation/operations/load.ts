/**
 * Runs the workloads in each process. Operations cost most of a run's time, so they come quickly only for a moment
 * after something has happened, and one workload of each run is busier than the others.
 */

import type { Mesh } from '../../../src/index.ts';
import { isQuorateError } from '../../../src/index.ts';
import type { Rng } from './machine/product.ts';
import type { Record } from './record.ts';
import { agents } from './workloads/agents.ts';
import { alarms } from './workloads/alarms.ts';
import { counter } from './workloads/counter.ts';
import { durableCalls } from './workloads/durable.ts';
import { holdings, type Takers } from './workloads/holdings.ts';
import { type HomesSetup, homedAgents } from './workloads/homes.ts';
import { locks } from './workloads/locks.ts';
import { Payloads } from './workloads/payloads.ts';
import { register } from './workloads/register.ts';
import { schedules } from './workloads/schedules.ts';
import { streams } from './workloads/streams.ts';
import { sleeping, strong } from './workloads/strong.ts';
import { tasks } from './workloads/tasks.ts';
import { workflows } from './workloads/workflows.ts';
import type { Client, Workload } from './workloads/workload.ts';

export const workloads = {
  counter,
  register,
  locks,
  tasks,
  workflows,
  agents,
  strong,
  sleeping,
  streams,
  schedules,
  alarms,
  durable: durableCalls,
};
export type WorkloadName = keyof typeof workloads;

type Program = Pick<Client, 'name' | 'process' | 'signal'>;

export interface Pace {
  /** `homes` runs with the counter and `holdings` alone, each only if it is the busy one. */
  readonly busy:
    | WorkloadName
    | 'homes'
    | 'holdings'
    | 'payments'
    | 'books'
    | 'allocations'
    | 'trials'
    | 'halts'
    | 'none';
  /** Below 1, it slows all workloads. Above 1, it quickens the busy one. */
  readonly speed?: number;
  /** Tasks, steps, entries of maps and saved states have up to this size. Without it, they have a few bytes. */
  readonly largestBytes?: number | undefined;
}

const stirredMs = 600;
/** How much longer a client pauses while nothing happens, and in a workload that is not the busy one. */
const slower = { idle: 20, others: 10 };

export class Load {
  readonly payloads: Payloads;
  readonly homes: HomesSetup = { names: new Set(), rolledBack: new Set(), restored: new Set() };
  readonly takers: Takers = new Map();
  readonly #record: Record;
  readonly #rng: Rng;
  readonly #pace: Pace;
  readonly #workloads: [string, Workload][];
  readonly #sleepers = new Set<() => void>();
  #stirredUntil = 0;
  #isOver = false;

  constructor(record: Record, rng: Rng, pace: Pace) {
    this.#record = record;
    this.#rng = rng;
    this.#pace = pace;
    this.payloads = new Payloads(record, rng, pace.largestBytes ?? 0);
    const apart = {
      homes: { counter, homes: () => homedAgents(record, this.homes) },
      none: {},
      payments: {},
      books: {},
      allocations: {},
      trials: {},
      halts: {},
      holdings: { holdings: () => holdings(record, this.takers) },
    };
    const chosen: { [name: string]: (record: Record, payloads: Payloads) => Workload } =
      pace.busy in apart ? apart[pace.busy as keyof typeof apart] : workloads;
    this.#workloads = Object.entries(chosen).map(([name, create]) => [name, create(record, this.payloads)]);
    record.say(`The busiest workload is '${pace.busy}'`);
  }

  /** Adds a workload of a scenario's own. Call it before the hosts start. */
  add(name: string, workload: Workload): void {
    this.#workloads.push([name, workload]);
  }

  get hasLongCalls(): boolean {
    return this.#workloads.some(([, { hasLongCalls }]) => hasLongCalls);
  }

  stir(): void {
    this.#stirredUntil = this.#record.now + stirredMs;
    for (const wake of this.#sleepers) wake();
  }

  /** Call it in the program's process. */
  run(program: Program, mesh: Mesh): void {
    this.stir();
    for (const [name, workload] of this.#workloadsOf(mesh)) workload.run(this.#client(name, program, mesh));
  }

  /** Lets the operations under way finish, and begins no more. */
  stop(): void {
    this.#isOver = true;
  }

  /** Lets each workload read back what it was promised. Call it in the program's process. */
  async verify(program: Program, mesh: Mesh): Promise<void> {
    const verifyOne = async ([name, workload]: [string, Workload]): Promise<void> => {
      await workload.verify?.(this.#client(name, program, mesh)).catch((error: unknown) => {
        this.#record.violated(name, `${program.name} cannot read back at the end: ${error}`);
      });
    };
    await Promise.all(this.#workloadsOf(mesh).map(verifyOne));
  }

  /** Lets each workload delete what it has stored. Call it in the program's process. */
  async clear(program: Program, mesh: Mesh): Promise<void> {
    for (const [name, workload] of this.#workloadsOf(mesh)) await workload.clear?.(this.#client(name, program, mesh));
  }

  #workloadsOf(mesh: Mesh): [string, Workload][] {
    const isOld = mesh.streams === undefined;
    return this.#workloads.filter(([, { isRecent, isMissing }]) => !isMissing && !(isOld && isRecent));
  }

  #client(workload: string, program: Program, mesh: Mesh): Client {
    const { name, process, signal } = program;
    const record = this.#record;
    const repeat = async (everyMs: number, operation: () => Promise<string>): Promise<void> => {
      const { busy, speed = 1 } = this.#pace;
      const pauseMs = workload === busy ? everyMs / speed : (everyMs * slower.others) / Math.min(1, speed);
      await process.sleep(this.#rng.float() * pauseMs);
      while (!this.#isOver && !signal.aborted) {
        try {
          record.detail(`${name} ${workload}: ${await operation()}`);
          record.count(workload);
        } catch (error) {
          if (!isQuorateError(error) && !signal.aborted) throw error;
          record.detail(`${name} ${workload}: ${error}`);
        }
        await this.#pause(program, 2 * this.#rng.float() * pauseMs);
      }
    };
    return { name, mesh, process, signal, rng: this.#rng, repeat: (...given) => void repeat(...given) };
  }

  async #pause({ process }: Program, ms: number): Promise<void> {
    if (this.#record.now > this.#stirredUntil) {
      await new Promise<void>((resolve) => {
        const wake = (): void => {
          if (this.#sleepers.delete(wake)) process.after(0, resolve);
        };
        this.#sleepers.add(wake);
        process.after(ms * slower.idle, wake);
      });
    }
    await process.sleep(ms);
  }
}
