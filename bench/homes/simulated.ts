/** The figures of `bench/homes.ts` that come from simulated meshes, in virtual time. */
import assert from 'node:assert/strict';
import { chatsOf, defineChat } from '../../src/ai-sdk.ts';
import { seededRng } from '../../src/base/runtime/clock.ts';
import { defineAgent, type Mesh } from '../../src/index.ts';
import { resolveSimulation } from '../../src/testing/options.ts';
import { startSimulation } from '../../src/testing/simulation.ts';
import { simulateMesh } from '../../src/testing.ts';
import { instantModel, question } from '../chat/model.ts';
import { perSecond, quantile } from '../harness.ts';

const idleMs = 1_000;
const counterIn = (home: 'byKey' | 'spread') =>
  defineAgent({ name: 'counter', home, idleMs, state: { count: 0 }, actions: { add: ({ state }) => ++state.count } });

/** Long enough for each home to give its three nodes a seat. */
async function untilSeated(sim: { advance(ms: number): Promise<void> }, nodes: readonly Mesh[]): Promise<void> {
  for (let seconds = 0; nodes.some((node) => node.coordination.status().zone?.present.length !== 3); seconds++) {
    assert.ok(seconds < 600, 'A home has fewer than three validators.');
    await sim.advance(1_000);
  }
}

/** Three regions of three nodes. The root has a validator in each. Latencies are one-way. */
export async function regionFigures(): Promise<Record<'zoneCallMs' | 'zoneFirstTokenMs', number | null>> {
  const homes = ['us', 'eu', 'asia'];
  await using sim = await simulateMesh({
    nodes: [...homes, ...homes, ...homes].map((home) => ({ home })),
    validators: 3,
    latency: 1,
    zoneLatency: { minMs: 40, maxMs: 80 },
  });
  const counter = counterIn('byKey');
  const model = instantModel(() => undefined);
  const chat = defineChat({ name: 'chat', home: 'byKey', settings: () => ({ model }) });
  const chats = sim.nodes.map((node) => {
    node.agents.host(counter, { idleMs: 600_000 });
    node.agents.host(chat, { idleMs: 600_000 });
    return chatsOf(node, chat);
  });
  await untilSeated(sim, sim.nodes);
  const [callMs, tokenMs]: [number[], number[]] = [[], []];
  // The first round wakes the agents.
  for (const round of [0, 1, 2]) {
    for (let n = 0; n < 27; n++) {
      const at = n % sim.nodes.length;
      const key = `${homes[at % homes.length]}/${n}`;
      let began = sim.now;
      assert.equal(await sim.nodes[at]?.agents.get(counter, key).add(), round + 1);
      if (round > 0) callMs.push(sim.now - began);
      const request = new Request('http://localhost/chat', {
        method: 'POST',
        body: JSON.stringify({ message: question() }),
      });
      began = sim.now;
      let firstMs: number | undefined;
      for await (const bytes of (await chats[at]?.respond(key, request))?.body ?? []) {
        if (Buffer.from(bytes).includes('"text-delta"')) firstMs ??= sim.now - began;
      }
      assert.ok(firstMs !== undefined, 'A turn had no text.');
      if (round > 0) tokenMs.push(firstMs);
    }
  }
  return { zoneCallMs: quantile(callMs, 0.5), zoneFirstTokenMs: quantile(tokenMs, 0.5) };
}

/**
 * One node validates the root, and the others form homes of three. Any of them calls any agent. Each home has the same
 * load at each size: on average, one call at a time.
 */
export async function messagesPerCall(size: number, wakesPerHome: number): Promise<number> {
  const homes = (size - 1) / 3;
  const wakes = homes * wakesPerHome;
  let frames = 0;
  const nodes = [{}, ...Array.from({ length: size - 1 }, (_, at) => ({ home: `shard-${Math.floor(at / 3)}` }))];
  await using sim = await startSimulation(resolveSimulation({ nodes, validators: 1 }), ({ network }) => {
    // The network adds to this counter once for each frame.
    let bytes = 0;
    const set = (sum: number): void => {
      [frames, bytes] = [frames + 1, sum];
    };
    Object.defineProperty(network.counters, 'bytesReceived', { get: () => bytes, set });
    return {};
  });
  const counter = counterIn('spread');
  const hosts = sim.nodes.slice(1);
  for (const host of hosts) host.agents.host(counter);
  await untilSeated(sim, hosts);
  const rng = seededRng(1);
  const callAll = async (count: number): Promise<void> => {
    await perSecond(0, wakes, homes, async (n) => {
      assert.equal(await hosts[rng.below(hosts.length)]?.agents.get(counter, `${n}`).add(), count);
    });
    await sim.advance(3 * idleMs);
    assert.ok(
      hosts.every(({ registry }) => registry.count({ kind: 'counter' }) === 0),
      'An agent is still awake.',
    );
  };
  await callAll(1);
  // The callers forget where the agents were awake.
  await sim.advance(30_000);
  const [began, before] = [sim.now, frames];
  await callAll(2);
  const [tookMs, busy] = [sim.now - began, frames - before];
  await sim.advance(tookMs);
  const idle = frames - before - busy;
  return (busy - idle) / wakes;
}
