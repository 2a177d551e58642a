/** The drain of outboxes, on entries that are stored as 0.6.0 stores them. `test/releases` has those of the real one. */
import { expect, it } from 'vitest';
import { defineAgent, type Mesh } from '../../../src/index.ts';
import { type SimulatedMesh, simulateMesh } from '../../../src/testing.ts';
// Loaded now, because a simulation does not wait for an import.
import '../../../src/migrate/outbox/drain.ts';

const shop = { mode: 'hybrid', zone: 'shop' } as const;
const inZone = { scope: 'zone' } as const;
const forever = { until: 8.64e15, keepMs: 30 * 86_400_000 };

const outboxOf = (node: Mesh, owner: Mesh = node) => node.coordination.tasks<unknown>(`outbox/${owner.id}`, inZone);
const cast = (to: string, value: unknown, more: object = {}) => ({ kind: 'cast', to, value, ...more });
const keep = (node: Mesh, items: readonly object[]) =>
  outboxOf(node).add(items.map((item, at) => ({ key: `1.${at + 1}.x`, input: { ...forever, ...item } })));
const inputsOf = async (node: Mesh, queue: string, options?: typeof inZone): Promise<unknown[]> =>
  (await Array.fromAsync(node.coordination.tasks(queue, options).list({ state: 'ready' }))).map(({ input }) => input);
const isEmpty = async (node: Mesh, owner: Mesh = node): Promise<boolean> =>
  (await inputsOf(node, `outbox/${owner.id}`, inZone)).length === 0;
const findingOf = (node: Mesh) => node.health().findings.find(({ check }) => check === 'outbox');

async function until(sim: SimulatedMesh, isSo: () => unknown): Promise<void> {
  for (let waited = 0; !(await isSo()); waited += 500) {
    if (waited > 1_200_000) throw new Error(`Not so after twenty minutes: ${isSo}`);
    await sim.advance(500);
  }
}

async function listen(sim: SimulatedMesh, node: Mesh, takesMs = 0): Promise<unknown[]> {
  const heard: unknown[] = [];
  await node.registry.register('office', async (message: unknown) => {
    heard.push(message);
    if (takesMs > 0) await sim.advance(takesMs);
  });
  return heard;
}

function crashAndRestart(sim: SimulatedMesh, node: Mesh): Promise<Mesh> {
  sim.crash(node);
  return sim.restart(node);
}

it('keeps casts, tasks and results while it is cut off, names them, and delivers each once', async () => {
  await using sim: SimulatedMesh = await simulateMesh({ nodes: [{}, shop], validators: 1, seed: 3 });
  let [office, till] = sim.nodes as [Mesh, Mesh];
  const heard = await listen(sim, office);
  const large = Array.from({ length: 30_000 }, (_, index) => index).join();
  await office.coordination.tasks('count').add({ key: 'shelf', input: 1 });
  const taken = await till.coordination.tasks('count').take({ leaseMs: 3_600_000 });
  sim.partition([till]);
  await keep(till, [
    ...[1, large, 3].map((value) => cast('office', value)),
    ...[1, large].map((input, at) => ({ kind: 'task', to: 'orders', value: { key: `order-${at}`, input } })),
    { kind: 'result', to: 'count', value: 12, task: { key: 'shelf', token: taken?.token } },
  ]);
  till = await crashAndRestart(sim, till);
  await until(sim, () => findingOf(till));
  expect(findingOf(till)).toMatchObject({
    found: '6 entries of an outbox have not been delivered yet',
    advice: expect.stringContaining("The next is for 'office'"),
  });
  expect(await inputsOf(till, `${findingOf(till)?.advice?.split(' ').at(-1)}`)).toHaveLength(6);
  sim.heal();
  await until(sim, async () => (await isEmpty(till)) && findingOf(till) === undefined);
  expect(heard).toEqual([1, large, 3]);
  expect(await inputsOf(office, 'orders')).toEqual([1, large]);
  expect(await office.coordination.tasks('count').result('shelf')).toBe(12);
  expect(await inputsOf(till, 'quorate/undelivered', inZone)).toEqual([]);
});

it('repeats nothing when it crashes again and again in the middle, for longer than keys are cached', async () => {
  await using sim: SimulatedMesh = await simulateMesh({ nodes: [{}, shop], validators: 1, seed: 1 });
  let [office, till] = sim.nodes as [Mesh, Mesh];
  const heard = await listen(sim, office, 2_000);
  await keep(
    till,
    [1, 2, 3].map((value) => cast('office', value)),
  );
  for (const count of [1, 2, 3]) {
    await until(sim, () => heard.length >= count);
    sim.crash(till);
    await sim.advance(360_000);
    till = await sim.restart(till);
  }
  await until(sim, () => isEmpty(till));
  expect(heard).toEqual([1, 2, 3]);
});

it('wakes a durable agent, and does not run a message twice whose agent has moved meanwhile', async () => {
  await using sim: SimulatedMesh = await simulateMesh({ nodes: [{}, {}, shop], validators: 1, seed: 1 });
  const [office, next, till] = sim.nodes as [Mesh, Mesh, Mesh];
  const books = office.agents.host(
    defineAgent({ name: 'books', state: { sold: 0 }, actions: { count: ({ state }) => ++state.sold } }),
  );
  const heard: unknown[] = [];
  const clerk = () => async (ms: number) => {
    heard.push(ms);
    await sim.advance(ms);
  };
  office.agents.define('clerk', clerk);
  await office.agents.start('clerk', { id: 'office' });
  next.agents.define('clerk', clerk);
  // The first takes longer than a call may, so it is repeated.
  await keep(till, [cast('office', 70_000), cast('office', 1), cast('books/all', null, { method: 'count' })]);
  await until(sim, () => heard.length > 0);
  await office.agents.move('office', { to: next.id });
  await until(sim, () => isEmpty(till));
  expect([heard, await books.get('all').count()]).toEqual([[70_000, 1], 2]);
  expect(await inputsOf(till, 'quorate/undelivered', inZone)).toEqual([]);
});

it('sets aside what fails or expires, and sends nothing that was cancelled or that another node has added', async () => {
  await using sim: SimulatedMesh = await simulateMesh({ nodes: [{}, shop, shop], validators: 1, seed: 1 });
  const [office, till, other] = sim.nodes as [Mesh, Mesh, Mesh];
  await office.registry.register('door', () => Promise.reject(new Error('jammed')));
  const late = cast('office', 'late', { until: 0, keepMs: 1_000 });
  await keep(till, [cast('office', 'cancelled'), late, cast('office', 'kept'), cast('door', 'open')]);
  await outboxOf(other, till).add({ key: '1.9.x', input: { ...forever, ...cast('office', 'forged') } });
  // A receiver that is away holds up no other.
  await until(sim, async () => (await inputsOf(till, 'quorate/undelivered', inZone)).length === 1);
  await sim.advance(5_000);
  await outboxOf(till).cancel('1.1.x');
  const heard = await listen(sim, office);
  await until(sim, () => isEmpty(till));
  expect(heard).toEqual(['kept']);
  expect(await inputsOf(till, 'quorate/undelivered', inZone)).toMatchObject([
    { to: 'door', value: 'open', error: expect.stringContaining('jammed') },
    { to: 'office', value: 'late', error: expect.stringContaining('keepMs') },
  ]);
});

it('a site sends across its link, and sets aside the cast that a crash has left without an answer', async () => {
  const link = { grant: { agents: ['office'], tasks: ['orders'] } };
  await using sim: SimulatedMesh = await simulateMesh({ nodes: [{}, { zone: 'shop', link }], seed: 1 });
  let [hub, site] = sim.nodes as [Mesh, Mesh];
  const heard = await listen(sim, hub, 2_000);
  const task = { kind: 'task', to: 'orders', value: { key: 'order', input: 1 } };
  await keep(site, [...[1, 2, 3].map((value) => cast('office', value)), task]);
  await until(sim, () => heard.length === 2);
  site = await crashAndRestart(sim, site);
  await until(sim, () => isEmpty(site));
  expect([heard, await inputsOf(hub, 'orders')]).toEqual([[1, 2, 3], [1]]);
  expect(await inputsOf(site, 'quorate/undelivered', inZone)).toMatchObject([{ to: 'office', value: 2 }]);
});

it.each(['stays away', 'comes back', 'comes back while its substitute stops'])(
  'sends once what a device has left that %s',
  async (fate) => {
    await using sim: SimulatedMesh = await simulateMesh({ nodes: [{}, shop, shop, shop], seed: 1, validators: 1 });
    const [office, one, two, lost] = sim.nodes as [Mesh, Mesh, Mesh, Mesh];
    await until(sim, () => lost.status().coordination?.zone?.validators.length === 3);
    const task = { kind: 'task', to: 'orders', value: { key: 'order', input: 1 } };
    await keep(lost, [...[0, 1, 2, 3].map((value) => cast('office', value)), task]);
    sim.crash(lost);
    const heard: unknown[] = [];
    const caller = Promise.withResolvers<string>();
    await office.registry.register('office', async (message: unknown, { callerNode }) => {
      heard.push(message);
      caller.resolve(callerNode);
      await sim.advance(3_000);
    });
    await until(sim, () => findingOf(one));
    const sender = await caller.promise;
    const [substitute, other] = sender === `via ${one.id}` ? [one, two] : [two, one];
    expect(sender).toBe(`via ${substitute.id}`);
    if (fate.endsWith('stops')) await substitute.stop();
    if (fate !== 'stays away') await sim.restart(lost);
    await until(sim, () => isEmpty(other, lost));
    expect([heard, await inputsOf(office, 'orders')]).toEqual([[0, 1, 2, 3], [1]]);
  },
);

it('drops what no outbox would keep, and lets a lost device send nothing in the name of its substitute', async () => {
  await using sim: SimulatedMesh = await simulateMesh({ nodes: [shop, shop, shop, {}], seed: 3 });
  const [till, , liar, office] = sim.nodes as [Mesh, Mesh, Mesh, Mesh];
  await until(sim, () => till.status().coordination?.zone?.validators.length === 3);
  const keys: unknown[] = [];
  await till.registry.register('safe', (_, { idempotencyKey }) => void keys.push(idempotencyKey));
  const valid = { ...forever, ...cast('safe', 1) };
  const nested = { ...valid, kind: 'task', to: `zone/shop/outbox/${till.id}`, value: { key: '1.1.x', input: valid } };
  const inputs = [null, { ...valid, to: 'x'.repeat(600) }, nested, valid];
  const badKeys = ['-1.0.x', '1.9999999999999999.x'].map((key) => ({ key, input: valid }));
  await outboxOf(liar).add([...badKeys, ...inputs.map((input, at) => ({ key: `1.${at}.x`, input }))]);
  sim.crash(liar);
  await sim.advance(13 * 60_000);
  expect(keys).toEqual([`outbox 1.3 of ${liar.id}`]);
  expect(await till.coordination.queues(inZone)).toMatchObject([{ tasks: { ready: 0 } }]);
  expect(await office.coordination.queues()).toEqual([]);
});

it('a node cannot pose as another one by naming it in a ticket', async () => {
  await using sim = await simulateMesh({ nodes: 2, seed: 1 });
  const [host, liar] = sim.nodes;
  await host.registry.register('safe', (_, { callerNode }) => callerNode);
  await until(sim, () => liar.registry.lookup('safe'));
  expect(await liar.call('safe', null, { idempotencyKey: `outbox 1.1 of ${host.id}` })).toBe(`via ${liar.id}`);
});
