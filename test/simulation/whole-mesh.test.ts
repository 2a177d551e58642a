/**
 * Whole meshes under faults, through the entrance that users have. Nodes crash, start again, stand still and are cut off, while they take locks, write, call and tune.
 * No lock has two holders, nothing acknowledged is lost, and an outcome tells the truth. When the faults end, all nodes agree again.
 */
import { expect, test } from 'vitest';
import { isQuorateError } from '../../src/base/errors.ts';
import { type Rng, seededRng } from '../../src/base/runtime/clock.ts';
import type { Mesh } from '../../src/node/mesh.ts';
import type { Lock } from '../../src/protocols/coordination/primitives/locks/locks.ts';
import { type SimulatedMesh, simulateMesh } from '../../src/testing.ts';
import { costly, seeds } from './seeds.ts';

const nodeCount = 4;
const pick = <T>(rng: Rng, list: readonly T[]): T => list[rng.below(list.length)] as T;

class Application {
  readonly #mesh: SimulatedMesh;
  readonly #rng: Rng;
  readonly locks: Lock[] = [];
  /** Additions to the counter that were acknowledged, and those that may have happened. */
  readonly added = { surely: 0, perhaps: 0 };
  /** How often the handler ran for each call. */
  readonly runs = new Map<number, number>();
  readonly outcomes: { readonly call: number; readonly code: string }[] = [];
  #calls = 0;
  #working = 0;

  constructor(mesh: SimulatedMesh, rng: Rng) {
    this.#mesh = mesh;
    this.#rng = rng;
  }

  get isIdle(): boolean {
    return this.#working === 0;
  }

  /** What each new process does first. */
  async start(node: Mesh): Promise<void> {
    const { name } = node.status();
    node.variables.float('temperature', { min: 0, max: 1, default: 0 });
    await node.registry.register(`agent-of-${name}`, (call: number) => this.#handle(call), { capabilities: ['work'] });
  }

  async #handle(call: number): Promise<number> {
    this.runs.set(call, (this.runs.get(call) ?? 0) + 1);
    await this.#mesh.advance(pick(this.#rng, [0, 0, 5, 500]));
    return call;
  }

  /** Does something on a node, without waiting for it. It may fail with a code. */
  async act(node: Mesh): Promise<void> {
    const acts = [() => this.#lock(node), () => this.#add(node), () => this.#call(node), () => this.#tune(node)];
    this.#working += 1;
    try {
      await pick(this.#rng, acts)();
    } catch (error) {
      if (!isQuorateError(error)) throw error;
    } finally {
      this.#working -= 1;
    }
  }

  async #lock(node: Mesh): Promise<void> {
    const lock = await node.coordination.lock('one', { timeoutMs: 5_000, leaseMs: 2_000 });
    expect(lock.token).toBeGreaterThan(Math.max(0, ...this.locks.map(({ token }) => token)));
    this.locks.push(lock);
    await this.#mesh.advance(this.#rng.below(3_000));
    await lock.release();
  }

  async #add(node: Mesh): Promise<void> {
    try {
      await node.coordination.counter('sum').add(1);
      this.added.surely += 1;
    } catch (error) {
      if (!isQuorateError(error)) throw error;
      if (error.code !== 'NO_QUORUM') this.added.perhaps += 1;
    }
  }

  async #call(node: Mesh): Promise<void> {
    const call = ++this.#calls;
    try {
      expect(await node.call({ capabilities: 'work' }, call, { timeoutMs: 3_000 })).toBe(call);
      this.outcomes.push({ call, code: 'reply' });
    } catch (error) {
      if (!isQuorateError(error)) throw error;
      this.outcomes.push({ call, code: error.code });
    }
  }

  async #tune(node: Mesh): Promise<void> {
    await node.variables.get('temperature')?.set(this.#rng.float());
  }
}

test.each(seeds(costly(5)))('seed %i', async (seed) => {
  const rng = seededRng(seed);
  await using mesh = await simulateMesh({ nodes: nodeCount, seed, latency: { minMs: 0.2, maxMs: 20 }, loss: 0.01 });
  const application = new Application(mesh, rng);
  for (const node of mesh.nodes) await application.start(node);
  const down = new Set<Mesh>();
  const start = async (node: Mesh): Promise<void> => {
    down.delete(node);
    await application.start(await mesh.restart(node));
  };

  for (let step = 0; step < 80; step++) {
    const node = pick(rng, mesh.nodes);
    const fault = rng.below(20);
    if (fault === 0) mesh.partition([node]);
    else if (fault === 1) mesh.partition([node], [pick(rng, mesh.nodes)]);
    else if (fault < 5) mesh.heal();
    else if (fault === 5) mesh.pause(node);
    else if (fault < 9) for (const each of mesh.nodes) mesh.resume(each);
    else if (fault === 9 && !down.has(node)) {
      mesh.crash(node);
      down.add(node);
    } else if (fault < 13) for (const each of down) await start(each);
    for (let burst = rng.below(4); burst > 0; burst--) void application.act(pick(rng, mesh.nodes));
    await mesh.advance(rng.below(rng.float() < 0.1 ? 10_000 : 500));
    expect(application.locks.filter(({ held }) => held).length, `holders after step ${step}`).toBeLessThanOrEqual(1);
  }

  mesh.heal();
  for (const node of mesh.nodes) mesh.resume(node);
  for (const node of down) await start(node);
  await mesh.advance(120_000);
  expect(application.isIdle).toBe(true);
  // In some seeds there is no quorum for most of the time.
  expect(application.locks.length).toBeGreaterThan(0);
  for (const { call, code } of application.outcomes) {
    const runs = application.runs.get(call) ?? 0;
    expect(runs, `call ${call}: ${code}`).toBeLessThanOrEqual(1);
    if (code === 'reply') expect(runs, `call ${call}`).toBe(1);
    else if (code !== 'UNKNOWN_OUTCOME') expect(runs, `call ${call}: ${code}`).toBe(0);
  }
  expect(application.outcomes.some(({ code }) => code === 'reply')).toBe(true);
  const { surely, perhaps } = application.added;
  const sums = await Promise.all(mesh.nodes.map((node) => node.coordination.counter('sum').get()));
  expect(new Set(sums).size).toBe(1);
  expect(sums[0]).toBeGreaterThanOrEqual(surely);
  expect(sums[0]).toBeLessThanOrEqual(surely + perhaps);
  const views = mesh.nodes.map((node) => ({
    members: node.status().members,
    agents: node.registry.query({}, { orderBy: 'id' }).map(({ id, node: home }) => `${id} on ${home}`),
    temperature: node.variables.get('temperature')?.value,
  }));
  expect(views[0]).toMatchObject({ members: { alive: nodeCount }, agents: { length: nodeCount } });
  for (const view of views) expect(view).toEqual(views[0]);
});
