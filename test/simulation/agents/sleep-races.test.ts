/** Messages race with agents that fall asleep, wake, move and lose their hosts. */
import { expect, it } from 'vitest';
import { seededRng } from '../../../src/base/runtime/clock.ts';
import { defineAgent, isQuorateError, type Mesh } from '../../../src/index.ts';
import { type SimulatedMesh, simulateMesh } from '../../../src/testing.ts';
import { count } from '../round-trips/count.ts';
import { costly, seeds } from '../seeds.ts';

type Message = readonly [sender: number, number: number];
const keys = ['ada', 'bob'];

async function race(seed: number, kills: boolean) {
  const rng = seededRng(seed);
  const latency = { minMs: 0.2, maxMs: [2, 10, 30][rng.below(3)] as number };
  await using mesh: SimulatedMesh = await simulateMesh({
    nodes: 5,
    validators: 1,
    seed,
    latency,
    loss: seed % 2 ? 0 : 0.01,
  });
  let wakes = 0;
  const log = defineAgent({
    name: 'log',
    state: { messages: [] as Message[] },
    local() {
      wakes += 1;
      return { [Symbol.asyncDispose]: () => mesh.advance(rng.below(20)) };
    },
    actions: { add: ({ state }, message: Message) => void state.messages.push(message) },
    queries: { all: ({ state }) => state.messages },
  });
  const strategy = (['keyed', 'leastLoaded', 'nearest'] as const)[rng.below(3)] as 'keyed';
  const options = { idleMs: 1 + rng.below(30), concurrency: 1, placement: { strategy } };
  const define = (node: Mesh) => node.agents.host(log, options);
  const at = (index: number) => mesh.nodes[index] as Mesh;
  // Nodes 0 to 2 send, 2 to 4 host, and 3 and 4 come and go.
  for (const index of [2, 3, 4]) define(at(index));
  await mesh.advance(2_000);

  const acknowledged = new Map(keys.map((key) => [key, [] as Message[]]));
  const failures: unknown[] = [];
  const send = async (sender: number) => {
    const pending: Promise<unknown>[] = [];
    for (let number = 0; number < 60; number++) {
      const key = keys[rng.below(keys.length)] as string;
      const { add } = at(sender).agents.get(log, key);
      const isCast = rng.below(2) === 0;
      const sent = isCast ? add.cast([sender, number]) : add([sender, number]);
      // A mailbox dies with its process.
      const count = () => (isCast && kills) || acknowledged.get(key)?.push([sender, number]);
      pending.push(sent.then(count, (error) => failures.push(error)));
      if (rng.below(3) > 0) await mesh.advance(rng.below(rng.below(3) === 0 ? 40 * latency.maxMs + 200 : 10));
    }
    await Promise.all(pending);
  };
  let isOver = false;
  const disturb = async () => {
    while (!isOver) {
      await mesh.advance(rng.below(100 * latency.maxMs + 500));
      const id = `log/${keys[rng.below(keys.length)]}`;
      const choice = rng.below(4);
      if (choice === 0) await at(0).agents.stop(id);
      else if (choice === 1) {
        await at(1)
          .agents.move(id)
          .catch((error) => expect(['NOT_FOUND', 'CONFLICT', 'NO_MATCH']).toContain(error.code));
      } else {
        const host = at(3 + rng.below(2));
        if (kills) mesh.crash(host);
        define(await mesh.restart(host));
      }
    }
  };
  const disturbing = disturb();
  await Promise.all([0, 1, 2].map(send));
  isOver = true;
  await disturbing;

  for (const key of keys) {
    const applied = await at(0).agents.get(log, key).all();
    expect(new Set(applied.map(String)).size).toBe(applied.length);
    expect(applied).toEqual(expect.arrayContaining(acknowledged.get(key) as Message[]));
    for (const sender of [0, 1, 2]) {
      const numbers = applied.filter(([from]) => from === sender).map(([, number]) => number);
      expect(numbers, `${key} from ${sender}`).toEqual(numbers.toSorted((a, b) => a - b));
    }
  }
  expect(failures.filter((error) => !kills || !isQuorateError(error, 'UNKNOWN_OUTCOME'))).toEqual([]);
  expect(wakes).toBeGreaterThan(keys.length + 1);
  await mesh.advance(5_000);
  for (const node of mesh.nodes) expect([node.registry.count(), node.agents.list()]).toEqual([0, []]);
}

it.each(seeds(6, [19]))('every message is handled once and in order (seed %i)', (seed) => race(seed, false));

it.each(seeds(6))('when hosts are killed, every answered call counts once and in order (seed %i)', (seed) =>
  race(seed, true),
);

it.each(seeds(costly(6)))(
  'an action that wakes its agent runs once, or never if it says so (seed %i)',
  async (seed) => {
    const rng = seededRng(seed);
    const latency = { minMs: 0.2, maxMs: [2, 10][seed % 2] as number };
    await using mesh: SimulatedMesh = await simulateMesh({ nodes: 4, validators: 3, seed, latency, loss: 0.01 });
    const log = defineAgent({
      name: 'log',
      idleMs: 1 + rng.below(40),
      eager: seed % 3 !== 2,
      state: { numbers: [] as number[] },
      actions: { add: ({ state }, number: number) => state.numbers.push(number) },
      queries: { all: ({ state }) => state.numbers },
    });
    const at = (index: number) => mesh.nodes[index] as Mesh;
    // Nodes 0 and 1 call. The others come and go, and node 2 also validates.
    for (const index of [1, 2, 3]) at(index).agents.host(log);
    await mesh.advance(5_000);

    const agents = Array.from({ length: 8 }, (_, key) => at(key % 2).agents.get(log, `${key}`));
    /** By agent and number: the place that the answer has named, or the code of the error. */
    const outcomes = agents.map(() => [] as (number | string)[]);
    const callAll = (number: number) =>
      agents.map(async (agent, key) => {
        const options = rng.below(5) === 0 ? { timeoutMs: 1 + rng.below(8 * latency.maxMs) } : {};
        const outcome = await agent.add(number, options).catch((error) => error.code);
        outcomes[key]?.push(outcome);
        if (options.timeoutMs === undefined) expect(outcome).toBeTypeOf('number');
      });
    const disturb = async (choice: number) => {
      const host = at(2 + rng.below(2));
      const { id } = agents[rng.below(agents.length)] as (typeof agents)[0];
      if (choice === 0) await at(0).agents.stop(id);
      else if (choice === 1) {
        const moving = at(0).agents.move(id);
        await moving.catch((error) => expect(['NOT_FOUND', 'CONFLICT', 'NO_MATCH']).toContain(error.code));
      } else if (choice === 2) {
        mesh.cut([host]);
        await mesh.advance(rng.below(3_000));
        mesh.heal();
      } else if (choice < 6) {
        if (choice > 3) mesh.crash(host);
        (await mesh.restart(host)).agents.host(log);
      }
    };
    const rounds = 16;
    const { commands } = await count(async () => {
      for (let number = 0; number < rounds; number++) {
        // The fault meets the wakes, the ends of the calls, or the releases.
        const fault = mesh.advance(rng.below(rng.below(2) === 0 ? 6 * latency.maxMs : 20 * latency.maxMs + 40));
        await Promise.all([...callAll(number), fault.then(() => disturb(rng.below(10)))]);
        await mesh.advance(rng.below(4) === 0 ? rng.below(40) : 1_200);
      }
    });
    await mesh.advance(15_000);

    for (const [key, agent] of agents.entries()) {
      const applied = await agent.all();
      expect(new Set(applied).size).toBe(applied.length);
      for (const [number, outcome] of outcomes[key]?.entries() ?? []) {
        if (typeof outcome === 'number') expect(applied[outcome - 1]).toBe(number);
        else if (outcome !== 'UNKNOWN_OUTCOME') expect(applied, outcome).not.toContain(number);
      }
    }
    expect(commands['states.take']).toBeGreaterThan((rounds * agents.length) / 3);
    await mesh.advance(5_000);
    for (const node of mesh.nodes) expect(node.registry.count()).toBe(0);
    for (const { id } of agents) expect(await at(0).agents.inspect(id)).toMatchObject({ node: undefined });
  },
);
