/** A simulation that leaps over idle time shows what one shows that steps through it. */
import { expect, it, vi } from 'vitest';
import { defineAgent, type Mesh } from '../../src/index.ts';
import { SimulatedWorld } from '../../src/p2p/simulated/world.ts';
import { type SimulatedMesh, type SimulatedNodeOptions, simulateMesh } from '../../src/testing.ts';
import { seam } from '../simulation/links/bare-link.ts';

const [minute, hour, day] = [60_000, 3_600_000, 86_400_000];
/** How long a step may go on after its timeout. */
const graceMs = 5_000;

/** Starts nodes, and collects all that would worry their operator. */
async function watched(given: readonly SimulatedNodeOptions[], options: object = {}) {
  const worries: unknown[] = [];
  const worry = (text: unknown): void => void worries.push(text);
  const logger = { debug: () => undefined, info: () => undefined, warn: worry, error: worry };
  const sim = await simulateMesh({ skipIdle: true, ...options, nodes: given.map((node) => ({ ...node, logger })) });
  await sim.advance(10_000);
  for (const node of sim.nodes) node.on('health', worry);
  worries.length = 0;
  return { sim, worries, [Symbol.asyncDispose]: () => sim.stop() };
}

const sleep = (mesh: Mesh, ms: number): Promise<unknown> =>
  mesh.workflows
    .define(`sleep${ms}`, (flow) => flow.sleep(ms))
    .start()
    .then((run) => run.result());

/** Begins waits of every kind, each some `unit`s long. Returns after how many milliseconds each has ended. */
async function waits(sim: SimulatedMesh, unit: number): Promise<Record<string, number>> {
  const [a, b] = sim.nodes as [Mesh, Mesh];
  const began = sim.now;
  const ended: Record<string, number> = {};
  const end = (name: string): void => {
    expect(ended).not.toHaveProperty(name);
    ended[name] = sim.now - began;
  };

  const lock = await a.coordination.lock('held', { leaseMs: 2_000 });
  const next = b.coordination.lock('held', { timeoutMs: 10 * unit });
  const release = Promise.withResolvers<void>();
  const step = vi.fn(() => release.promise);
  const working = await b.workflows.define('working', (flow) => flow.step('work', step)).start();
  const trial = defineAgent({
    name: 'trial',
    state: {},
    actions: { begin: ({ alarms }) => alarms.set('expire', { delayMs: 3 * unit }), expire: () => end('alarm') },
  });
  await b.agents.host(trial).get('ada').begin();
  let ticks = 0;
  a.workflows.define('tick', (flow) => flow.step('tick', () => end(`tick ${++ticks}`)));
  await a.schedules.set('ticks', { everyMs: 4 * unit, workflow: 'tick' });
  const token = await a.access.grant({ subject: 'ada', expiresInMs: 5 * unit });
  (await b.access.verify(token)).onEnd(() => end('token'));
  const queue = a.coordination.tasks('later');
  void queue.work(() => void end('task')).catch(() => undefined);
  await queue.add({ key: 'one', input: 1, delayMs: 6 * unit });
  const hanging = a.workflows.define('hanging', (flow) =>
    flow.step('hang', () => new Promise(() => undefined), { timeoutMs: 7 * unit - graceMs, retries: 0 }),
  );
  void (await hanging.start()).result().catch(() => end('timeout'));
  const brief = await a.workflows.define('brief', () => 1, { keepMs: 8 * unit }).start();
  const dated = a.workflows.define('dated', async (flow) => {
    await flow.sleep(9 * unit);
    return flow.now - flow.beganAt;
  });
  void sim.advance(2.5 * unit).then(() => end('advance'));

  ended['flow.now'] = await (await dated.start()).result();
  end('sleep');
  await expect(brief.result()).rejects.toMatchObject({ code: 'NOT_FOUND' });
  expect(lock.held).toBe(true);
  await lock.release();
  expect((await next).token).toBeGreaterThan(lock.token);
  release.resolve();
  await working.result();
  expect(step).toHaveBeenCalledOnce();
  await sim.stop();
  return ended;
}

/** Allows 2.5 s, because a token's expiry is rounded to a second, and checked once a second. */
const toSeconds = (ended: Record<string, number>, unit = 0) =>
  Object.fromEntries(Object.entries(ended).map(([name, n]) => [name, expect.closeTo(unit ? n * unit : n, -3.7)]));

it('ends every kind of wait when a stepping run does, and worries nobody', async () => {
  using leap = vi.spyOn(SimulatedWorld.prototype, 'leap');
  await using stepping = await watched([{}, {}], { skipIdle: false });
  const expected = await waits(stepping.sim, 2 * minute);
  expect(leap).not.toHaveBeenCalled();
  await using leaping = await watched([{}, {}]);
  await leaping.sim.advance(hour); // After the first leap, short waits are leapt too.
  leap.mockClear();
  expect(await waits(leaping.sim, 2 * minute)).toEqual(toSeconds(expected));
  expect(leap).toHaveBeenCalled();
  expect(leaping.worries).toEqual(stepping.worries);
});

it('passes days with few events, and on time', async () => {
  using run = vi.spyOn(SimulatedWorld.prototype, 'run');
  await using mesh = await watched([{}, {}, {}]);
  const early = { advance: 2.5, alarm: 3, 'tick 1': 4, token: 5, task: 6 };
  const units = { ...early, timeout: 7, 'tick 2': 8, 'flow.now': 9, sleep: 9 };
  const ended = await waits(mesh.sim, day);
  expect(ended).toEqual(toSeconds(units, day));
  expect(Object.keys(ended)).toEqual(Object.keys(units));
  // One step is held for all those days.
  expect(mesh.worries).toEqual([expect.stringMatching(/^Work is halted: 1 run of working /)]);
  expect(run.mock.calls.length * 1_000).toBeLessThan(hour);
});

it('ends the leases of a node that crashes after a leap as soon as ever', async () => {
  await using sim = await simulateMesh({ nodes: 3, skipIdle: true });
  const [a, b] = sim.nodes;
  await a.coordination.lock('held');
  const define = (mesh: Mesh) =>
    mesh.workflows.define('work', (flow) => flow.step('work', () => mesh === b || new Promise(() => undefined)));
  const { id } = await define(a).start();
  // The validators' deadline cuts a leap short that was already prepared.
  await a.coordination.tasks('later').add({ key: 'one', input: 1, delayMs: 5 * hour });
  await b.coordination.tasks('later').take({ timeoutMs: day });
  sim.crash(a);
  const crashedAt = sim.now;
  define(b);
  await Promise.all([b.coordination.lock('held'), b.workflows.get(id).result()]);
  expect(sim.now - crashedAt).toBeLessThan(minute);
});

it('keeps homes, sites and crews together', async () => {
  const link = { grant: { agents: [] }, crew: 'shop', neighbours: true };
  const nodes = [{}, { home: 'eu' }, { zone: 'a', link }, { zone: 'b', link }];
  await using mesh = await watched(nodes, { crews: { shop: { agents: [] } } });
  const [hub, eu, a] = mesh.sim.nodes as [Mesh, Mesh, Mesh];
  const locks = await Promise.all(
    [hub, eu, a].map((node, at) => node.coordination.lock(`held${at}`, at > 0 ? { scope: 'home' } : {})),
  );
  await sleep(hub, day);
  expect(locks.map(({ held }) => held)).toEqual([true, true, true]);
  expect([seam(hub).isUp('a'), seam(a).isUp('b')]).toEqual([true, true]);
  expect(mesh.worries).toEqual([]);
});

it('expires an idle agent, and renews a daily budget', async () => {
  await using sim = await simulateMesh({ nodes: 1, skipIdle: true });
  const [mesh] = sim.nodes;
  const actions = { add: ({ state }: { state: { n: number } }) => ++state.n };
  const carts = mesh.agents.host(defineAgent({ name: 'cart', deleteAfterIdleMs: 2 * day, state: { n: 0 }, actions }));
  const budget = mesh.infrastructure.rateLimiter({ id: 'budget', total: 1, per: 'day' });
  await Promise.all([carts.get('kept').add(), carts.get('gone').add(), budget.acquire()]);
  await sim.advance(1.9 * day);
  await budget.acquire();
  expect(await carts.get('kept').add()).toBe(2);
  await sim.advance(0.3 * day);
  expect(await carts.get('gone').add()).toBe(1);
});

it('sends a reminder after 30 days, on a node that has restarted from a log with leaps', async () => {
  await using sim = await simulateMesh({ nodes: 1, skipIdle: true });
  const remind = vi.fn(() => sim.now);
  const define = (mesh: Mesh) =>
    mesh.workflows.define('trial', async (flow) => {
      await flow.sleep(30 * day);
      return flow.step('remind', remind);
    });
  const began = sim.now;
  const { id } = await define(sim.nodes[0]).start();
  await sim.advance(10 * day);
  sim.crash(sim.nodes[0]);
  const restarted = await sim.restart(sim.nodes[0]);
  define(restarted);
  expect(await restarted.workflows.get(id).result()).toBeCloseTo(began + 30 * day, -3.5);
  expect(remind).toHaveBeenCalledOnce();
});

it('keeps the order of those who wait for a lock, and the beat of an interval', async () => {
  await using sim = await simulateMesh({ nodes: 3, skipIdle: true });
  const held = await sim.nodes[0].coordination.lock('line');
  const order: number[] = [];
  const turns = [];
  for (const at of [2, 0, 1] as const) {
    const turn = sim.nodes[at].coordination.lock('line', { timeoutMs: 2 * day });
    turns.push(turn.then((lock) => lock.release()).then(() => order.push(at)));
    await sim.advance(1_000);
  }
  const began = sim.now;
  for (let beat = 1; beat <= 6; beat++) {
    await sim.advance(4 * hour);
    expect(sim.now - began).toBeCloseTo(beat * 4 * hour, 0);
  }
  expect(order).toEqual([]);
  await held.release();
  await Promise.all(turns);
  expect(order).toEqual([2, 0, 1]);
});

it('times out each of a series of calls on time', async () => {
  await using sim = await simulateMesh({ nodes: 1, skipIdle: true });
  const [mesh] = sim.nodes;
  await mesh.registry.register('silent', () => new Promise(() => undefined));
  await sim.advance(hour);
  for (let call = 0; call < 4; call++) {
    const began = sim.now;
    await expect(mesh.call('silent', 1, { timeoutMs: 20 * minute })).rejects.toMatchObject({ code: 'UNKNOWN_OUTCOME' });
    expect(sim.now - began).toBeCloseTo(20 * minute, -3);
  }
});

it('lets a lease that nobody renews end on time, in the middle of a long wait', async () => {
  await using sim = await simulateMesh({ nodes: 4, validators: 3, skipIdle: true });
  const [first, , , holder] = sim.nodes;
  await holder.coordination.lock('held', { leaseMs: hour });
  await sim.advance(day);
  sim.crash(holder);
  const crashedAt = sim.now;
  await first.coordination.lock('held', { timeoutMs: day });
  // The last renewal was at most a quarter of the lease ago.
  expect(sim.now - crashedAt).toBeGreaterThan(0.7 * hour);
  expect(sim.now - crashedAt).toBeLessThan(hour + 5_000);
});

it('gives a seeded program without long waits the same run as a stepping one', async () => {
  const traceOf = async (skipIdle: boolean): Promise<unknown[]> => {
    using schedule = vi.spyOn(SimulatedWorld.prototype, 'schedule');
    await using sim = await simulateMesh({ nodes: 2, seed: 7, loss: 0.01, skipIdle });
    const { token } = await sim.nodes[1].coordination.lock('held');
    await sleep(sim.nodes[0], 9 * minute);
    return [token, sim.now, schedule.mock.calls.map(([delayMs]) => delayMs).join()];
  };
  expect(await traceOf(true)).toEqual(await traceOf(false));
});

it('steps through a partition', async () => {
  using leap = vi.spyOn(SimulatedWorld.prototype, 'leap');
  await using sim = await simulateMesh({ nodes: 1, skipIdle: true });
  sim.partition(sim.nodes);
  await sleep(sim.nodes[0], 20 * minute);
  expect(leap).not.toHaveBeenCalled();
});

it('refuses to skip real time', async () => {
  const starting = simulateMesh({ nodes: 1, realTime: true, skipIdle: true });
  await expect(starting).rejects.toMatchObject({ code: 'INVALID_OPTIONS' });
});
