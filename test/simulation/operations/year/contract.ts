/** The agent contract as a workload: its clauses run in the root, in zones and spread, and an event is their interlude. */
import { clauses } from '../../../contract/agent/clauses.ts';
import { differenceOf, type KindOptions } from '../../../contract/agent/differences.ts';
import { defineVariable, defineWorkflow, member, visitorOf } from '../../../contract/agent/member.ts';
import { Scene, type Stage } from '../../../contract/agent/scene.ts';
import { lasting, patienceMs } from '../calm.ts';
import type { Deployment } from '../deployment.ts';
import { pick, shuffled } from '../draws.ts';
import { type Client, patience, type Workload } from '../workloads/workload.ts';
import { ask, askOnce, during } from './callers.ts';

const placements = { rooted: {}, zoned: { home: 'byKey' }, spread: { home: 'spread', eager: true } } satisfies Record<
  string,
  KindOptions
>;
type Placement = keyof typeof placements;

const kindOf = (placement: Placement) => member(placement, { ...placements[placement], idleMs: 5_000 });

/** Each clause in each placement in which it holds. */
const repertoire = (Object.keys(placements) as Placement[]).flatMap((placement) =>
  Object.keys(clauses).flatMap((title) => (differenceOf(title, placements[placement]) ? [] : [{ placement, title }])),
);
type Part = (typeof repertoire)[number];

/** The scenes that share one event. */
interface Round {
  readonly scenes: Scene[];
  readonly open: Set<string>;
  readonly repaired: PromiseWithResolvers<void>;
  /** An `overdue` scene fails at its next wait. A `void` one ends there too, but breaks no promise. */
  state: 'running' | 'overdue' | 'void';
}

export class Contract implements Workload {
  readonly hasLongCalls = true;
  readonly #d: Deployment;
  #parts: Part[] = [];
  #round!: Round;
  #scenes = 0;

  constructor(deployment: Deployment) {
    this.#d = deployment;
  }

  run({ mesh, name }: Client): void {
    const { belongs } = this.#d.hosts.find((host) => host.name === name)!;
    const host = (placement: Placement): void => {
      mesh.agents.host(kindOf(placement));
      mesh.agents.host(visitorOf(kindOf(placement)));
    };
    host(belongs === undefined ? 'rooted' : 'zoned');
    if (belongs?.mode !== 'hybrid') host('spread');
    if (belongs === undefined) defineWorkflow(mesh, 'errand');
    defineWorkflow(mesh, 'chore');
    defineVariable(mesh);
  }

  /** Begins scenes. Half of them start at once, and wait in their interlude. The others run into the event. */
  begin(count: number): void {
    this.#round = { scenes: [], open: new Set(), repaired: Promise.withResolvers(), state: 'running' };
    for (let index = 0; index < count; index++) {
      if (this.#parts.length === 0) this.#parts = shuffled(this.#d.rng, repertoire);
      void this.#perform(this.#round, this.#parts.pop()!, index % 2 === 0);
    }
  }

  /** Gives up the present scenes, because a restore takes back what they were told. */
  abandon(): void {
    this.#round.state = 'void';
  }

  /** Ends the interlude, and waits for the scenes. */
  async finish(): Promise<void> {
    const d = this.#d;
    const round = this.#round;
    const unfinished = (): string | undefined => [...round.open][0];
    round.repaired.resolve();
    await lasting(d, unfinished, patience.timeoutMs);
    if (round.state === 'running') round.state = 'overdue';
    const hanging = await lasting(d, unfinished);
    if (hanging !== undefined) d.record.violated('contract', `a request of ${hanging} never settles`);
    if (round.state === 'void') await Promise.all(round.scenes.map((scene) => this.#clear(scene)));
  }

  /** Checks that an action answers in each of these homes, on a node of that home. */
  async checkServing(homes: readonly string[], although: string): Promise<void> {
    const d = this.#d;
    const callIn = async (home: string): Promise<void> => {
      const { programs } = d.hostsOf(home)[0]!;
      await lasting(d, () => (programs[0]?.mesh ? undefined : 'starting'));
      const kind = kindOf(home === '' ? 'rooted' : 'zoned');
      await askOnce(programs[0], (mesh) =>
        mesh.agents.get(kind, `${home || 'root'}/witness`).act([['add', 1]], { timeoutMs: 60_000 }),
      ).catch((error) => d.record.violated('isolation', `the home '${home}' stops because ${although}: ${error}`));
    };
    await Promise.all(homes.map(callIn));
  }

  async #perform(round: Round, { placement, title }: Part, isEarly: boolean): Promise<void> {
    const d = this.#d;
    const scene = new Scene(this.#stageFor(round, placement, isEarly), `scene${++this.#scenes}x`);
    const name = `${scene.name} (${placement}: ${title})`;
    round.scenes.push(scene);
    round.open.add(name);
    if (!isEarly) await Promise.race([d.sleep(d.rng.below(pick(d.rng, [4_000, 30_000]))), round.repaired.promise]);
    d.record.detail(`${name} begins`);
    try {
      await clauses[title]!(scene);
      d.record.count(`clauses kept by ${placement} agents`);
    } catch (error) {
      if (round.state === 'void') return;
      d.record.violated(`contract, ${placement}: ${title}`, `${scene.name}: ${error}`.replace(/\s+/g, ' '));
      await this.#clear(scene);
    } finally {
      round.open.delete(name);
    }
  }

  #stageFor(round: Round, placement: Placement, isEarly: boolean): Stage {
    const d = this.#d;
    const goesOn = (): boolean => round.state === 'running';
    const zones = d.homes.filter((home) => home !== '');
    return {
      kind: kindOf(placement),
      keyOf: (name) => (placement === 'zoned' ? `${pick(d.rng, zones)}/${name}` : name),
      ask: (operation) => ask(d, operation, goesOn),
      pause: (ms) => d.sleep(ms),
      get patienceMs() {
        return goesOn() ? Number.POSITIVE_INFINITY : 0;
      },
      interlude: () => (isEarly ? round.repaired.promise : Promise.resolve()),
    };
  }

  /** Deletes the agents of a scene that has not ended, and cancels its workflow. All else must end with those. */
  async #clear({ name, ada, bo, cy }: Scene): Promise<void> {
    const d = this.#d;
    const clearing = ask(
      d,
      async ({ agents, workflows }) => {
        const runs = (await workflows.list({ limit: 1_000 })).filter(({ id }) => id.includes(name));
        for (const run of runs) d.record.detail(`${name} leaves ${JSON.stringify(run)}`);
        if (runs.some(({ id, endedAt }) => id === name && endedAt === undefined)) await workflows.get(name).cancel();
        for (const { id } of [ada, bo, cy]) await agents.delete(id);
      },
      during(d, patienceMs),
    );
    await clearing.catch((error) => d.record.violated('contract', `${name} cannot be deleted: ${error}`));
  }
}
