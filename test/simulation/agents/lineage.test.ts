/**
 * Random saves, moves, stops, crashes, hangs, restarts, partitions and heals, often milliseconds apart. A checker
 * then compares the final state of each agent with the history of its saves.
 *
 * A state is a list of numbers, and each save appends a new number. So a state shows which saves it descends from.
 * With `isStored`, many states are padded beyond what a spec holds, and the specs of ended agents leave the feeds early.
 */
import { expect, it, vi } from 'vitest';
import { Retention } from '../../../src/agents/supervised/supervisor/retention.ts';
import { type Rng, seededRng } from '../../../src/base/runtime/clock.ts';
import { msToStamp } from '../../../src/base/runtime/hlc.ts';
import type { AgentContext, Mesh } from '../../../src/index.ts';
import { FeedEntries } from '../../../src/protocols/sharing/feed-entries.ts';
import { type SimulatedMesh, simulateMesh } from '../../../src/testing.ts';
import { seeds, size } from '../seeds.ts';

type List = readonly number[];
type Padded = readonly (number | string)[];

/** One process of a node. A restart creates a new one. */
interface Process {
  readonly node: Mesh;
  readonly entries: FeedEntries;
  /** The saves that it has received, each named by its number. */
  readonly received: Set<number>;
  status: 'up' | 'paused' | 'crashed';
}

interface Run {
  readonly agent: string;
  readonly process: Process;
  readonly save: (state: Padded) => Promise<void>;
  state: List;
}

interface Save {
  readonly agent: string;
  readonly number: number;
  readonly state: List;
  readonly node: string;
  readonly at: number;
  /** It was made among a majority of the nodes, long after the last fault. */
  readonly isOnLargerSide: boolean;
  isAcknowledged: boolean;
}

const nodeCount = 5;
/** Agents of the kind `set` have the option `merge`, and those of the kind `list` do not. */
const agents = ['set-1', 'set-2', 'list-1', 'list-2'];
const union = (own: Padded | undefined, other: Padded): Padded => [...new Set([...(own ?? []), ...other])];
/** Within this time after a fault, each side has settled on its run. Milliseconds. */
const calmMs = 15_000;
/** Within this time, all nodes notice a partition. Milliseconds. */
const noticeMs = 5_000;
const paddings = ['', 'a'.repeat(20_000), 'b'.repeat(50_000)];
const pausesMs = [0, 2, 20, 100, 400, 1_500, 4_000, 8_000, calmMs];

class Scenario {
  readonly log: string[] = [];
  readonly saves: Save[] = [];
  readonly runs = new Set<Run>();
  readonly processes: Process[];
  /** The agents that have started without a state after their first save. */
  readonly emptied = new Set<string>();
  readonly #isStored: boolean;
  readonly #faultsAt: number[] = [];
  readonly #mesh: SimulatedMesh;
  readonly #rng: Rng;
  #cutOff: ReadonlySet<string> = new Set();
  /** When the sides last changed, or an agent was moved. */
  #changedAt = Number.NEGATIVE_INFINITY;
  /** This partition began too close to another change. A node may then place an agent as if it were on the larger side. */
  #isUnclear = false;

  constructor(mesh: SimulatedMesh, seed: number, isStored: boolean) {
    this.#isStored = isStored;
    this.#mesh = mesh;
    this.#rng = seededRng(seed);
    this.processes = mesh.nodes.map((node) => this.#boot(node));
  }

  async play(steps: number): Promise<void> {
    await this.#mesh.advance(1_000);
    await Promise.all(agents.map((id) => this.#mesh.nodes[0]?.agents.start(id.slice(0, -2), { id })));
    for (const run of this.runs) this.#save(run);
    await this.#mesh.advance(1_000);
    for (let step = 0; step < steps; step++) {
      await this.#act();
      await this.#mesh.advance(this.#pick(pausesMs));
      for (const run of this.runs) if (run.process.status === 'up' && this.#rng.below(2) === 0) this.#save(run);
      await this.#mesh.advance(this.#pick([0, 2, 20, 1_000]));
      this.#noteReceived();
    }
    this.#partition([]);
    // Some of the crashed nodes never return, unless they may be the only ones with a state.
    for (const process of this.processes) {
      if (process.status === 'paused' || this.#isStored || this.#rng.below(2) === 0) await this.#recover(process);
    }
    await this.#mesh.advance(40_000);
    await this.#having('up')[0]?.node.agents.start('set', { id: 'set-2' }); // A fault may have prevented its last start.
    await this.#mesh.advance(1_000);
  }

  /** Returns whether the save is on the disk of a live node, or in the memory of one. */
  survives({ number, node, isAcknowledged }: Save): boolean {
    return this.#having('up').some((live) => live.received.has(number) || (isAcknowledged && live.node.id === node));
  }

  /** Returns whether the larger side had a second to replicate the save before the next fault. */
  isSettled({ at, isOnLargerSide, isAcknowledged }: Save): boolean {
    return isOnLargerSide && isAcknowledged && !this.#faultsAt.some((fault) => fault >= at && fault < at + 1_000);
  }

  #boot(node: Mesh): Process {
    const factory = ({ id, state: padded = [], save, signal }: AgentContext<Padded>) => {
      const state = padded.filter((item) => typeof item === 'number');
      if (state.length === 0 && this.#faultsAt.length > 0 && process.status !== 'crashed') this.emptied.add(id);
      const run = { agent: id, process, state, save };
      if (process.status !== 'crashed') this.runs.add(run);
      this.#note(`${id} starts on ${this.#name(node)} with ${state}`);
      signal.addEventListener('abort', () => this.runs.delete(run));
      return () => run.state;
    };
    // The spy finds the node's entries.
    using set = vi.spyOn(FeedEntries.prototype, 'set');
    node.agents.define('set', factory, { merge: union });
    node.agents.define('list', factory, { consistency: 'eventual' });
    const process: Process = { node, entries: set.mock.contexts[0] as FeedEntries, received: new Set(), status: 'up' };
    return process;
  }

  async #act(): Promise<void> {
    const up = this.#having('up');
    const down = this.processes.filter(({ status }) => status !== 'up');
    const hosts = up.filter((process) => this.runs.values().some((run) => run.process === process));
    const victim = this.#pick([...up, ...hosts]);
    const action = this.#pick([
      'move',
      'move',
      'cut',
      'cut',
      'heal',
      'heal',
      'crash',
      'pause',
      'recover',
      'recover',
      'stop',
    ]);
    if (action === 'move') this.#move(this.#pick(up).node, this.#pick(agents));
    else if (action === 'stop') this.#stopAndStart(this.#pick(up).node);
    else if (action === 'cut' || action === 'heal') {
      const isCut = action === 'cut' && (this.#cutOff.size === 0 || this.#rng.below(2) === 0);
      this.#partition(isCut ? [victim.node, this.#pick([victim, ...up]).node] : []);
    } else if (down.length >= (action === 'recover' ? 1 : 2)) await this.#recover(this.#pick(down));
    else if (action !== 'recover') this.#fail(victim, action === 'crash' ? 'crashed' : 'paused');
  }

  #move(caller: Mesh, agent: string): void {
    this.#note(`${this.#name(caller)} moves ${agent}`);
    if (this.#cutOff.size === 0) this.#changedAt = this.#mesh.now;
    else this.#isUnclear ||= this.#mesh.now - this.#changedAt < noticeMs;
    caller.agents.move(agent).catch(() => undefined); // A fault may prevent the move.
  }

  /** Only with `merge`: a start after a stop outranks the larger side. */
  #stopAndStart(caller: Mesh): void {
    this.#note(`${this.#name(caller)} stops and starts set-2`);
    caller.agents
      .stop('set-2')
      .then(() => (this.#isStored ? this.#mesh.advance(this.#pick([0, 30_000])) : undefined))
      .then(() => caller.agents.start('set', { id: 'set-2' }))
      .catch(() => undefined);
  }

  #partition(nodes: readonly Mesh[]): void {
    this.#fault(nodes.length === 0 ? 'heal' : `cut off ${nodes.map((node) => this.#name(node))}`);
    const { now } = this.#mesh;
    const isSwitch = this.#cutOff.size > 0;
    this.#isUnclear = nodes.length > 0 && (isSwitch || now - this.#changedAt < noticeMs);
    if (isSwitch || nodes.length > 0) this.#changedAt = now;
    this.#mesh.heal();
    if (nodes.length > 0) this.#mesh.partition(nodes);
    this.#cutOff = new Set(nodes.map(({ id }) => id));
  }

  #fail(process: Process, status: 'crashed' | 'paused'): void {
    this.#fault(`${this.#name(process.node)} is ${status}`);
    process.status = status;
    if (status === 'paused') {
      this.#mesh.pause(process.node);
      return;
    }
    this.#mesh.crash(process.node);
    for (const run of this.runs) if (run.process === process) this.runs.delete(run);
  }

  async #recover(process: Process): Promise<void> {
    if (process.status === 'up') return;
    this.#fault(`${this.#name(process.node)} returns`);
    if (process.status === 'crashed') {
      this.processes[this.processes.indexOf(process)] = this.#boot(await this.#mesh.restart(process.node));
      return;
    }
    process.status = 'up';
    this.#mesh.resume(process.node);
  }

  #save(run: Run): void {
    const { agent, process } = run;
    const number = this.saves.length;
    const at = this.#mesh.now;
    const side = this.#having('up').filter(
      ({ node }) => this.#cutOff.has(node.id) === this.#cutOff.has(process.node.id),
    );
    const isCalm = !this.#isUnclear && at - (this.#faultsAt.at(-1) ?? -calmMs) >= calmMs;
    const isOnLargerSide = isCalm && side.length > nodeCount / 2;
    run.state = [...run.state, number];
    const save = { agent, number, state: run.state, node: process.node.id, at, isOnLargerSide, isAcknowledged: false };
    this.saves.push(save);
    this.#note(`${agent} saves ${run.state} on ${this.#name(process.node)}`);
    run.save(this.#isStored ? [...run.state, this.#pick(paddings)] : run.state).then(
      () => {
        save.isAcknowledged = process.status !== 'crashed';
      },
      () => this.#note(`${agent} could not save ${number}`),
    );
  }

  #noteReceived(): void {
    for (const { entries, received } of this.#having('up')) {
      for (const key of agents.map((id) => `agent ${id}`)) {
        for (const [, spec] of [...entries.of(key), ...entries.hiddenOf(key)]) {
          for (const number of (spec as { readonly state?: List }).state ?? []) received.add(number);
        }
      }
    }
  }

  #having(status: Process['status']): readonly Process[] {
    return this.processes.filter((process) => process.status === status);
  }

  #pick<T>(items: readonly T[]): T {
    return items[this.#rng.below(items.length)] as T;
  }

  #name({ id }: Mesh): string {
    return `node ${this.#mesh.nodes.findIndex((node) => node.id === id)}`;
  }

  #fault(text: string): void {
    this.#faultsAt.push(this.#mesh.now);
    this.#note(text);
  }

  #note(text: string): void {
    this.log.push(`${Math.round(this.#mesh.now)} ms: ${text}`);
  }
}

/** Returns the guarantees that the agent has broken. */
function violations(scenario: Scenario, agent: string): readonly string[] {
  if (scenario.emptied.has(agent)) return ['started without its state'];
  const [run, ...others] = [...scenario.runs].filter((each) => each.agent === agent);
  if (run === undefined || others.length > 0) return [`has ${run === undefined ? 'no run' : 'several runs'}`];
  const live = scenario.processes.filter(({ status }) => status === 'up');
  if (live.some(({ node }) => node.registry.lookup(agent)?.node !== run.process.node.id)) return ['cannot be found'];
  const missing = scenario.saves.filter((save) => save.agent === agent && !run.state.includes(save.number));
  return missing.flatMap((save) => {
    if (scenario.isSettled(save)) return [`lost save ${save.number} of the larger side`];
    if (!scenario.survives(save)) return [];
    if (agent.startsWith('set')) return [`did not merge save ${save.number}`];
    return run.state.every((number) => save.state.includes(number)) ? [`fell back behind save ${save.number}`] : [];
  });
}

async function check(seed: number, isStored: boolean): Promise<void> {
  const latency = seed % 2 === 0 ? { minMs: 0.2, maxMs: 2 } : { minMs: 5, maxMs: 60 };
  await using mesh: SimulatedMesh = await simulateMesh({
    nodes: nodeCount,
    validators: isStored && seed % 3 > 0 ? 3 : 1,
    seed,
    latency,
  });
  const scenario = new Scenario(mesh, seed, isStored);
  await scenario.play(size(20, 30));
  for (const agent of agents) {
    const history = scenario.log.filter((line) => line.includes(agent) || !/(set|list)-/.test(line));
    expect(violations(scenario, agent), `${agent}\n${history.join('\n')}\n`).toEqual([]);
  }
}

it.each(seeds(2))('seed %i: each agent ends with one run, and with the state that the rules promise', (seed) =>
  check(seed, false),
);

it.each(seeds(3))('seed %i: so it does with large states, and with endings that leave the feeds', async (seed) => {
  // The hour for which an ending is kept passes in two seconds.
  const { isOld } = Retention.prototype;
  using _ = vi.spyOn(Retention.prototype, 'isOld').mockImplementation(function (this: Retention, spec) {
    return isOld.call(this, { ...spec, at: spec.at - (spec.ending === undefined ? 0 : msToStamp(3_598_000)) });
  });
  await check(seed, true);
});
