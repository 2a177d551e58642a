/**
 * An operator stops and starts hosts cleanly: together or in any order, milliseconds or minutes apart, under load and
 * while agents move. No acknowledged save may be lost.
 *
 * Each agent counts its calls, and saves the count before it answers. So an agent that goes on from an older state
 * answers with a count that was acknowledged before.
 */
import { expect, it } from 'vitest';
import { type Rng, seededRng } from '../../../src/base/runtime/clock.ts';
import { type AgentContext, isQuorateError, type Mesh } from '../../../src/index.ts';
import { costly, seeds } from '../seeds.ts';
import { RestartingHosts, type SimulatedHost } from './restarting-hosts.ts';

const stopGapsMs = [0, 0, 0, 1, 5, 40, 300, 3_000, 20_000];
const startGapsMs = [0, 0, 0, 3, 50, 700, 4_000, 25_000, 100_000];
const defineGapsMs = [0, 0, 0, 2, 30, 400, 5_000, 22_000];
/** One that each host starts, one that its kind declares, and two that their first call starts. */
const agents = ['named', 'declared-1', 'counter/a', 'counter/b'];

class Scenario {
  readonly log: string[] = [];
  readonly violations: string[] = [];
  readonly #on: RestartingHosts;
  readonly #rng: Rng;
  readonly #acknowledged = new Map(agents.map((agent) => [agent, new Set<number>()]));
  readonly #highest = new Map<string, number>();
  readonly #runningOn = new Map<string, string>();
  readonly #loads: Promise<void>[] = [];

  constructor(on: RestartingHosts, rng: Rng) {
    this.#on = on;
    this.#rng = rng;
  }

  async play(rounds: number): Promise<void> {
    const { hosts } = this.#on;
    await this.#start(hosts);
    await this.#check();
    const actions = [this.#restartAll, this.#restartAll, this.#roll, this.#restartInTurns, this.#wipeOne];
    for (let round = 0; round < rounds && this.violations.length === 0; round++) {
      await this.#pick(actions).call(this);
      await this.#check();
    }
    await Promise.all(hosts.map((host) => this.#on.stop(host)));
    await Promise.all(this.#loads);
  }

  async #restartAll(): Promise<void> {
    await this.#stop(this.#shuffled());
    if (this.#rng.below(4) === 0) this.#on.readdress(this.#pick(this.#on.hosts));
    await this.#start(this.#shuffled());
  }

  async #roll(): Promise<void> {
    for (const host of this.#shuffled()) {
      await this.#stop([host]);
      await this.#start([host]);
    }
  }

  /** Any hosts stop and start, also while they still wait for others. */
  async #restartInTurns(): Promise<void> {
    const some = (isUp: boolean) =>
      this.#shuffled().filter(({ mesh }) => (mesh !== undefined) === isUp && this.#rng.below(3) > 0);
    for (let turn = 0; turn < 3; turn++) {
      await this.#stop(some(true));
      await this.#start(some(false));
    }
    await this.#start(this.#shuffled().filter(({ mesh }) => mesh === undefined));
  }

  /** The wiped host is the first to stop, so its disk holds no save that the others lack. */
  async #wipeOne(): Promise<void> {
    const [wiped, ...others] = this.#shuffled() as [SimulatedHost, ...SimulatedHost[]];
    await this.#stop([wiped]);
    await this.#on.advance(1_000);
    await this.#stop(others);
    this.#note(`${wiped.name} is wiped`);
    this.#on.wipe(wiped);
    if (this.#rng.below(2) === 0) this.#on.readdress(wiped);
    await this.#start(this.#rng.below(2) === 0 ? [wiped, ...others] : this.#shuffled());
  }

  #stop(hosts: readonly SimulatedHost[]): Promise<void> {
    return this.#staggered(hosts, stopGapsMs, async (host) => {
      if (this.#rng.below(3) === 0) {
        this.#loads.push(unlessRefused(host.mesh?.agents.move(this.#pick(agents), { timeoutMs: 5_000 })));
      }
      this.#note(`${host.name} stops`);
      await this.#on.stop(host);
      this.#note(`${host.name} has stopped`);
    });
  }

  #start(hosts: readonly SimulatedHost[]): Promise<void> {
    // Hosts that run one program take equally long to define their kinds.
    const commonGapMs = this.#rng.below(2) === 0 ? this.#pick(defineGapsMs) : undefined;
    return this.#staggered(hosts, startGapsMs, async (host) => {
      this.#note(`${host.name} starts`);
      const mesh = await this.#on.start(host);
      this.#loads.push(this.#load(host, mesh, commonGapMs ?? this.#pick(defineGapsMs)));
    });
  }

  async #staggered(
    hosts: readonly SimulatedHost[],
    gapsMs: readonly number[],
    act: (host: SimulatedHost) => Promise<void>,
  ): Promise<void> {
    const isTogether = this.#rng.below(3) === 0;
    const acts: Promise<void>[] = [];
    for (const host of hosts) {
      if (!isTogether) await this.#on.advance(this.#pick(gapsMs));
      acts.push(act(host));
    }
    await Promise.all(acts);
  }

  /** The program of a host. */
  async #load(host: SimulatedHost, mesh: Mesh, defineAfterMs: number): Promise<void> {
    const isRunning = (): boolean => mesh.status().state === 'running';
    await this.#on.advance(defineAfterMs);
    if (!isRunning()) return;
    this.#note(`${host.name} defines its kinds`);
    const factory = (context: AgentContext<number>) => this.#counter(host, context);
    mesh.agents.define('counter', factory, { consistency: 'eventual' });
    mesh.agents.define('declared', factory, { consistency: 'eventual', count: 1 });
    const callers = agents.map(async (agent) => {
      // Calls are frequent after a start, when the races are.
      for (let gapMs = 20; isRunning(); gapMs = Math.min(gapMs * 2, 8_000)) {
        await unlessRefused(this.#add(mesh, agent, 5_000));
        await this.#on.advance(this.#rng.below(gapMs));
      }
    });
    await Promise.all([...callers, unlessRefused(mesh.agents.start('counter', { id: 'named' }))]);
  }

  #counter({ name }: SimulatedHost, { id, state: count = 0, save }: AgentContext<number>) {
    this.#note(`${id} runs on ${name} from ${count}`);
    const other = this.#runningOn.get(id);
    if (other !== undefined) this.#violated(`${id} runs on ${other} and on ${name}`);
    this.#runningOn.set(id, name);
    return {
      add: async () => {
        const saved = ++count;
        await save(saved);
        return saved;
      },
      // The last save of a run is made while its host stops.
      [Symbol.asyncDispose]: async () => {
        const [saved, highest] = [++count, this.#highest.get(id) ?? 0];
        this.#runningOn.delete(id);
        await unlessRefused(save(saved).then(() => this.#acknowledge(id, saved, highest)));
      },
    };
  }

  async #add(mesh: Mesh, agent: string, timeoutMs: number): Promise<void> {
    const highest = this.#highest.get(agent) ?? 0;
    const key = agent.split('/')[1];
    const count = await (key === undefined
      ? mesh.call<number>(agent, null, { method: 'add', timeoutMs })
      : mesh.agents.get<{ add(): number }>('counter', key).add(undefined, { timeoutMs }));
    this.#acknowledge(agent, count, highest);
  }

  #acknowledge(agent: string, count: number, highestBefore: number): void {
    const counts = this.#acknowledged.get(agent) as Set<number>;
    if (counts.has(count) || count <= highestBefore) this.#violated(`${agent} saved ${count} after ${highestBefore}`);
    counts.add(count);
    this.#highest.set(agent, Math.max(count, this.#highest.get(agent) ?? 0));
  }

  /** All hosts run. Each agent must answer each of them, without an operator's help. */
  async #check(): Promise<void> {
    const deadline = this.#on.world.now + 90_000;
    for (const { name, mesh } of this.#on.hosts) {
      for (const agent of agents) {
        for (let error: unknown = 'not asked'; error !== undefined;) {
          if (this.#on.world.now > deadline) return this.#violated(`${agent} does not answer ${name}: ${error}`);
          error = await this.#add(mesh as Mesh, agent, 10_000).catch((thrown) => thrown);
          if (error !== undefined) await this.#on.advance(500);
        }
      }
    }
    this.#note('all agents answer');
  }

  #shuffled(): SimulatedHost[] {
    const drawn = this.#on.hosts.map((host) => ({ host, rank: this.#rng.float() }));
    return drawn.sort((a, b) => a.rank - b.rank).map(({ host }) => host);
  }

  #pick<T>(choices: readonly T[]): T {
    return choices[this.#rng.below(choices.length)] as T;
  }

  #violated(text: string): void {
    this.violations.push(text);
    this.#note(`VIOLATION: ${text}`);
  }

  #note(text: string): void {
    if (this.violations.length <= 1) this.log.push(`${this.#on.world.now.toFixed(1)} ms: ${text}`);
  }
}

/** An operation that fails acknowledges nothing. */
async function unlessRefused(operation: Promise<unknown> | undefined): Promise<void> {
  try {
    await operation;
  } catch (error) {
    if (!isQuorateError(error)) throw error;
  }
}

it.each(seeds(costly(20), [3, 4, 105, 210, 250]))(
  'seed %i: clean stops and starts lose no save, and run no agent twice',
  async (seed) => {
    const rng = seededRng(seed);
    const delay = seed % 2 === 0 ? { minMs: 0.2, maxMs: 2 } : { minMs: 2, maxMs: 20 };
    await using hosts = new RestartingHosts([3, 3, 2, 4][rng.below(4)] as number, { seed, delay });
    const scenario = new Scenario(hosts, rng);
    await scenario.play(3);
    expect(scenario.violations.slice(0, 1), `${scenario.log.slice(-70).join('\n')}\n`).toEqual([]);
    expect(hosts.errors).toEqual([]);
  },
);
