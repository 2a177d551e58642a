/** What a clause can do. It knows nothing of placements, faults or test runners: a `Stage` supplies those. */
import assert from 'node:assert/strict';
import { isDeepStrictEqual } from 'node:util';
import type { Mesh, RunDelay, WorkflowRun, WorkflowStatus } from '../../../src/index.ts';
import type { Member, Script } from './member.ts';

export interface Stage {
  readonly kind: Member;
  /** Returns the key of the agent with this name. */
  keyOf(name: string): string;
  /** Runs an operation on a node. Each is safe to repeat, so a stage with faults may try again, on any node. */
  ask<T>(operation: (mesh: Mesh) => Promise<T>): Promise<T>;
  /** Like `ask`, on a member that the kind's `hosts` do not name. Default: `ask`. */
  askStranger?<T>(operation: (mesh: Mesh) => Promise<T>): Promise<T>;
  /** Like `ask`, in the mesh that keeps an agent or a run. A link shows only a part of a run. Default: `ask`. */
  askKeeper?<T>(id: string, operation: (mesh: Mesh) => Promise<T>): Promise<T>;
  pause(ms: number): Promise<void>;
  /** The pauses of one wait add up to this many milliseconds before its clause fails. */
  readonly patienceMs: number;
  /** Lets something happen that must make no difference, such as a restart. The `idle` agents can fall asleep. */
  interlude(idle: readonly string[]): Promise<void>;
}

/** A promise of the guide. It rejects if that is broken, and otherwise leaves no open work. */
export type Clause = (scene: Scene) => Promise<void>;
export type Clauses = Readonly<Record<string, Clause>>;

/** One performance of one clause. */
export class Scene {
  readonly stage: Stage;
  /** No other scene has this name, so it serves as that of a lock, barrier, vote or team. */
  readonly name: string;
  readonly ada: Agent;
  readonly bo: Agent;
  readonly cy: Agent;

  constructor(stage: Stage, name: string) {
    this.stage = stage;
    this.name = name;
    this.ada = new Agent(stage, `${name}-ada`);
    this.bo = new Agent(stage, `${name}-bo`);
    this.cy = new Agent(stage, `${name}-cy`);
  }

  /** Each clause has one, where most is at stake. */
  readonly interlude = (...idle: readonly Agent[]): Promise<void> => this.stage.interlude(idle.map(({ id }) => id));
}

/** Reads until the value is the expected one. */
export async function eventually<T>(
  stage: Pick<Stage, 'pause' | 'patienceMs'>,
  read: () => Promise<T>,
  expected: T,
): Promise<void> {
  let value = await read();
  for (let waitedMs = 0; waitedMs < stage.patienceMs && !isDeepStrictEqual(value, expected); value = await read()) {
    const pauseMs = Math.min(50 + waitedMs / 2, 5_000);
    await stage.pause(pauseMs);
    waitedMs += pauseMs;
  }
  assert.deepEqual(value, expected);
}

class Agent {
  readonly id: string;
  readonly #stage: Stage;
  #calls = 0;

  constructor(stage: Stage, name: string) {
    this.#stage = stage;
    this.id = `${stage.kind.name}/${stage.keyOf(name)}`;
  }

  on(mesh: Mesh) {
    return mesh.agents.get(this.#stage.kind, { id: this.id });
  }

  async start(...script: Script): Promise<Run> {
    const idempotencyKey = `call-${++this.#calls}`;
    const { id } = await this.#stage.ask((mesh) => this.on(mesh).act.start(script, { idempotencyKey }));
    return new Run(this.#stage, id);
  }

  async act(...script: Script): Promise<unknown[]> {
    return (await this.start(...script)).result();
  }

  read(): Promise<{ total: number; added: readonly number[]; alarms: readonly string[] }> {
    return this.#stage.ask((mesh) => this.on(mesh).read());
  }

  async total(): Promise<number> {
    return (await this.read()).total;
  }

  async delete(): Promise<void> {
    await this.#stage.ask((mesh) => mesh.agents.delete(this.id));
  }

  /** Resolves with the errors of the agent's failed runs. */
  async errors(): Promise<string[]> {
    const runs = await this.#stage.ask((mesh) => mesh.workflows.list({ agent: this.id, state: 'failed' }));
    return Promise.all(runs.map(({ id }) => new Run(this.#stage, id).ask((run) => run.result().then(String, String))));
  }

  /** Resolves with the run of the agent's only vote or bid, once that has begun. */
  invitation(): Promise<Run> {
    return this.#onlyRun('.$');
  }

  /** Resolves with the run of the agent's only action, once that has arrived. */
  action(): Promise<Run> {
    return this.#onlyRun('.act');
  }

  /** Resolves with the run of the agent's only answer, once it has been asked. */
  answer(): Promise<Run> {
    return this.#onlyRun('.answers.');
  }

  async #onlyRun(ofMethod: string): Promise<Run> {
    const list = async (): Promise<readonly WorkflowStatus[]> => {
      const runs = await this.#stage.ask((mesh) => mesh.workflows.list({ agent: this.id }));
      return runs.filter(({ workflow }) => workflow.includes(ofMethod));
    };
    await eventually(this.#stage, async () => (await list()).length, 1);
    const [run] = await list();
    assert(run);
    return new Run(this.#stage, run.id);
  }
}

export class Run {
  readonly id: string;
  readonly #stage: Stage;

  constructor(stage: Stage, id: string) {
    this.#stage = stage;
    this.id = id;
  }

  ask<T>(operation: (run: WorkflowRun<unknown[]>) => Promise<T>): Promise<T> {
    const onRun = (mesh: Mesh): Promise<T> => operation(mesh.workflows.get(this.id));
    return this.#stage.askKeeper?.(this.id, onRun) ?? this.#stage.ask(onRun);
  }

  waitsFor(kind: RunDelay['kind']): Promise<void> {
    return this.#reaches(kind, ({ delay }) => delay?.kind);
  }

  ends(state: 'done' | 'failed' | 'cancelled'): Promise<void> {
    return this.#reaches(state, (status) => status.state);
  }

  async result(): Promise<unknown[]> {
    await this.ends('done');
    return this.ask((run) => run.result());
  }

  /** Ends the script's `wait`. */
  go(): Promise<void> {
    return this.#tell((run) => run.signal('go'));
  }

  approve(): Promise<void> {
    return this.ask(async (run) => {
      for (const wait of (await run.status()).waitsFor) await run.approve(wait, true);
    });
  }

  async cancel(): Promise<void> {
    await this.#tell((run) => run.cancel());
    await this.ends('cancelled');
  }

  /** Resolves with the child that the run waits for. */
  async child(): Promise<Run> {
    let id: string | undefined;
    await this.#reaches('child', ({ delay }) => {
      id = delay?.run;
      return delay?.kind;
    });
    return new Run(this.#stage, String(id));
  }

  /** A repeat may find that the first attempt has ended the run. */
  #tell(operation: (run: WorkflowRun<unknown[]>) => Promise<void>): Promise<void> {
    return this.ask(async (run) => {
      if ((await run.status()).endedAt === undefined) await operation(run);
    });
  }

  #reaches(expected: string, partOf: (status: WorkflowStatus) => string | undefined): Promise<void> {
    const read = async (): Promise<string> => {
      const status = await this.ask((run) => run.status());
      if (partOf(status) === expected) return expected;
      if (status.state === 'failed') await this.ask((run) => run.result());
      assert(status.endedAt === undefined, `Run '${this.id}' is ${status.state}, and will never reach '${expected}'.`);
      return `Run '${this.id}' is ${status.state}: ${status.delay?.message}`;
    };
    return eventually(this.#stage, read, expected);
  }
}
