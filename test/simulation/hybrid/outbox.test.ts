import { expect, it } from 'vitest';
import type { Mesh } from '../../../src/index.ts';
import { type SimulatedMesh, simulateMesh } from '../../../src/testing.ts';

const shop = { mode: 'hybrid', zone: 'shop' } as const;

async function until(mesh: SimulatedMesh, isSo: () => boolean | Promise<boolean>): Promise<void> {
  for (let waited = 0; !(await isSo()); waited += 50) {
    if (waited > 1_200_000) throw new Error(`Not so after twenty minutes: ${isSo}`);
    await mesh.advance(50);
  }
}

it.each([false, true])(
  'keeps what a device did while it was cut off, and applies it once (restarted: %s)',
  async (restarts) => {
    await using mesh: SimulatedMesh = await simulateMesh({ nodes: [{}, {}, {}, {}, shop], seed: 3 });
    const [office] = mesh.nodes as [Mesh];
    const heard: unknown[] = [];
    await office.registry.register('office', { report: (sold: unknown) => void heard.push(sold) });
    let edge = mesh.nodes.at(-1) as Mesh;
    await until(mesh, () => edge.registry.lookup('office') !== undefined);
    mesh.partition([edge]);
    await mesh.advance(60_000);
    const numbers = Array.from({ length: 40 }, (_, index) => index);
    for (const number of numbers) await edge.outbox.cast('office', number, { method: 'report' });
    for (const number of numbers) await edge.outbox.addTask('orders', { key: `o-${number}`, input: number });
    if (restarts) {
      // Often: a device may have no link for weeks.
      for (let starts = 0; starts < 20; starts++) {
        mesh.crash(edge);
        edge = await mesh.restart(edge);
        await mesh.advance(2_000);
      }
      await mesh.advance(20_000);
    }
    expect(heard).toEqual([]);
    const states = async () => (await Array.fromAsync(edge.outbox.list())).map(({ state }) => state);
    expect(await states()).toEqual(Array(80).fill('kept'));
    mesh.heal();
    const healedAt = mesh.now;
    await until(mesh, async () => (await states()).every((state) => state === 'applied'));
    expect(mesh.now - healedAt).toBeLessThan(20_000);
    expect(heard).toEqual(numbers);
    const orders = await Array.fromAsync(office.coordination.tasks('orders').list());
    expect(orders.map(({ input }) => input)).toEqual(numbers);
  },
);

it('keeps large messages, tasks and results while it is cut off, across a restart', async () => {
  await using mesh: SimulatedMesh = await simulateMesh({ nodes: [{}, {}, {}, shop], seed: 2 });
  const [office] = mesh.nodes as [Mesh];
  const large = (name: string) => Array.from({ length: 30_000 }, (_, index) => `${name} ${index}`).join();
  const heard: unknown[] = [];
  await office.registry.register('office', (message: unknown) => void heard.push(message));
  let edge = mesh.nodes.at(-1) as Mesh;
  await office.coordination.tasks('count').add({ key: 'shelf', input: 1 });
  const task = await edge.coordination.tasks('count').take({ leaseMs: 3_600_000 });
  if (task === undefined) throw new Error('no task');
  await (await edge.outbox.cast('office', large('early'))).applied();
  mesh.partition([edge]);
  await mesh.advance(20_000);
  await Promise.all([edge.outbox.cast('office', large('photo')), edge.outbox.cast('office', 'small')]);
  await edge.outbox.addTask('orders', { key: 'order', input: large('order') });
  await edge.outbox.finishTask('count', task, large('count'));
  await edge.outbox.cast('nobody', large('lost'), { keepMs: 5_000 });
  await expect(edge.outbox.cast('office', 'x'.repeat(65 << 20))).rejects.toThrow('calls.maxMessageBytes');
  mesh.crash(edge);
  edge = await mesh.restart(edge);
  const lost: unknown[] = [];
  edge.on('undelivered', ({ value }) => lost.push(value));
  await mesh.advance(10_000);
  mesh.heal();
  await until(mesh, async () => (await Array.fromAsync(edge.outbox.list())).every(({ state }) => state !== 'kept'));
  expect(heard).toEqual([large('early'), large('photo'), 'small']);
  expect(lost).toEqual([large('lost')]);
  expect((await office.coordination.tasks('orders').get('order'))?.input).toBe(large('order'));
  expect(await office.coordination.tasks('count').result('shelf')).toBe(large('count'));
});

it('tells what it had to drop', async () => {
  await using mesh: SimulatedMesh = await simulateMesh({ nodes: [{}, {}, {}, shop], seed: 1 });
  const edge = mesh.nodes.at(-1) as Mesh;
  const lost: unknown[] = [];
  edge.on('undelivered', ({ to, value }) => lost.push([to, value]));
  const kept = await edge.outbox.cast('nobody', 1, { keepMs: 5_000 });
  await expect(kept.applied()).rejects.toMatchObject({ code: 'HANDLER_FAILED' });
  expect(lost).toEqual([['nobody', 1]]);
});

it('tells what the handler threw', async () => {
  await using mesh: SimulatedMesh = await simulateMesh({ nodes: [{}, shop], validators: 1 });
  const [office, edge] = mesh.nodes as [Mesh, Mesh];
  const cause = Object.assign(new Error('no stock'), { code: 'EMPTY', shelf: 4 });
  await office.registry.register('door', () => Promise.reject(new RangeError('refused', { cause })));
  const lost: unknown[] = [];
  edge.on('undelivered', ({ error, failure }) => lost.push(error, failure.cause?.cause?.fields));
  await expect((await edge.outbox.cast('door', 1)).applied()).rejects.toMatchObject({ cause: { cause: { cause } } });
  expect(lost).toEqual(['The handler of door failed: refused, caused by Error: no stock (EMPTY)', { shelf: 4 }]);
});

it('drops a message whose time ran out while it waited behind another one', async () => {
  await using mesh: SimulatedMesh = await simulateMesh({ nodes: [{}, shop], validators: 1 });
  const [office, edge] = mesh.nodes as [Mesh, Mesh];
  await edge.outbox.cast('door', 'report');
  const late = await edge.outbox.cast('door', 'open', { keepMs: 1_000 });
  await mesh.advance(10_000);
  const heard: unknown[] = [];
  await office.registry.register('door', (message) => void heard.push(message));
  await expect(late.applied()).rejects.toMatchObject({ code: 'HANDLER_FAILED' });
  expect(heard).toEqual(['report']);
});

it('hands in the result of a task that was taken before the cut', async () => {
  await using mesh: SimulatedMesh = await simulateMesh({ nodes: [{}, {}, {}, shop], seed: 1 });
  const [office] = mesh.nodes as [Mesh];
  const edge = mesh.nodes.at(-1) as Mesh;
  const key = await office.coordination.tasks('count').add({ input: 'shelf' });
  const task = await edge.coordination.tasks('count').take({ leaseMs: 3_600_000 });
  if (task === undefined) throw new Error('no task');
  mesh.partition([edge]);
  await mesh.advance(20_000);
  const kept = await edge.outbox.finishTask('count', task, 12);
  mesh.heal();
  await kept.applied();
  expect(await office.coordination.tasks('count').result(key)).toBe(12);
});

it('sends nothing that another node has put there, and lets no receiver that is away hold up the others', async () => {
  await using mesh: SimulatedMesh = await simulateMesh({ nodes: [{}, {}, {}, shop, shop], seed: 1 });
  const [office] = mesh.nodes as [Mesh];
  const [edge, thief] = mesh.nodes.slice(3) as [Mesh, Mesh];
  const heard: unknown[] = [];
  await office.registry.register(
    'office',
    (message: unknown, { callerNode }) => void heard.push([message, callerNode]),
  );
  const forged = { kind: 'cast', to: 'office', value: 'pay', until: Number.MAX_SAFE_INTEGER };
  await thief.coordination.tasks(`outbox/${edge.id}`, { scope: 'zone' }).add({ input: forged, attempts: 1 });
  for (let number = 0; number < 40; number++) await edge.outbox.cast('nobody', number);
  await (await edge.outbox.cast('office', 'sold')).applied();
  expect(heard).toEqual([['sold', edge.id]]);
  expect((await Array.fromAsync(edge.outbox.list())).filter(({ state }) => state === 'kept')).toHaveLength(40);
});

it.each(['ends', 'is cut off'])('sends once what a device has left that %s for long', async (fate) => {
  await using mesh: SimulatedMesh = await simulateMesh({ nodes: [{}, shop, shop, shop], seed: 1 });
  const [office, ...tills] = mesh.nodes as [Mesh, Mesh, Mesh, Mesh];
  const heard: unknown[] = [];
  await office.registry.register('office', (message: unknown) => void heard.push(message));
  const lost = tills[2];
  await until(mesh, () => lost.status().coordination?.zone?.validators.length === 3);
  await (await lost.outbox.cast('office', 0)).applied();
  mesh.partition(tills);
  await mesh.advance(10_000);
  for (const number of [1, 2, 3]) await lost.outbox.cast('office', number);
  if (fate === 'ends') mesh.crash(lost);
  mesh.heal();
  if (fate !== 'ends') mesh.partition([lost]);
  lost.on('undelivered', ({ value }) => heard.push(['undelivered', value]));
  await until(mesh, () => heard.length === 4);
  expect(heard).toEqual([0, 1, 2, 3]);
  if (fate === 'ends') return;
  mesh.heal();
  await (await lost.outbox.cast('office', 4)).applied();
  expect(heard).toEqual([0, 1, 2, 3, 4]);
});

it('does not run a message twice when its agent moves away from a paused node', async () => {
  await using mesh = await simulateMesh({ nodes: 4, seed: 1, validators: 1 });
  const [sender, ...hosts] = mesh.nodes;
  const heard: unknown[] = [];
  for (const host of hosts) host.agents.define('clerk', () => (message: unknown) => void heard.push(message));
  await sender.agents.start('clerk', { id: 'office' });
  await mesh.advance(5_000);
  await sender.call('office', 0);
  const paused = hosts.find(({ id }) => id === sender.registry.lookup('office')?.node) as Mesh;
  mesh.pause(paused);
  const kept = await sender.outbox.cast('office', 1);
  await mesh.advance(8_000);
  mesh.resume(paused);
  await mesh.advance(3_000);
  expect(heard).toEqual([0, 1]);
  await expect(kept.applied()).rejects.toThrow('The handler may have run');
});

it.each([0, 1])(
  'does not run a message twice whose handler runs on after its agent has left node %i',
  async (first) => {
    await using mesh: SimulatedMesh = await simulateMesh({ nodes: 3, seed: 1, validators: 1 });
    const [sender, , next] = mesh.nodes as [Mesh, Mesh, Mesh];
    const heard: unknown[] = [];
    const clerk = () => async (ms: number) => {
      heard.push(ms);
      await mesh.advance(ms);
    };
    mesh.nodes[first]?.agents.define('clerk', clerk);
    await sender.agents.start('clerk', { id: 'office' });
    next.agents.define('clerk', clerk);
    await mesh.advance(1_000);
    // It takes longer than a call may, so the outbox repeats it.
    await sender.outbox.cast('office', 70_000);
    await until(mesh, () => heard.length > 0);
    await sender.agents.move('office', { to: next.id });
    await (await sender.outbox.cast('office', 1)).applied();
    expect(heard).toEqual([70_000, 1]);
  },
);

it('does not run a message twice when its sender and its host come back from a partition together', async () => {
  await using mesh = await simulateMesh({ nodes: [{}, {}, {}, {}, shop], seed: 1, validators: 1 });
  const [, , , , till] = mesh.nodes;
  const heard: unknown[] = [];
  const clerk = () => async (ms: number) => {
    heard.push(ms);
    await mesh.advance(ms);
  };
  for (const host of mesh.nodes.slice(1, 4)) host.agents.define('clerk', clerk);
  await till.agents.start('clerk', { id: 'office' });
  await mesh.advance(5_000);
  const kept = await till.outbox.cast('office', 20_000);
  await mesh.advance(500);
  mesh.partition(mesh.nodes.filter(({ id }) => id === till.registry.lookup('office')?.node));
  mesh.partition([till]);
  await mesh.advance(8_000);
  mesh.heal();
  await kept.applied();
  expect(heard).toEqual([20_000]);
});

it('goes on after a restart in other modes, too', async () => {
  await using mesh: SimulatedMesh = await simulateMesh({ nodes: [{}, {}, {}], seed: 1 });
  const [office, , sender] = mesh.nodes as [Mesh, Mesh, Mesh];
  await sender.outbox.cast('office', 1);
  await mesh.advance(1_000);
  mesh.crash(sender);
  await mesh.restart(sender);
  const heard: unknown[] = [];
  await office.registry.register('office', (message: unknown) => void heard.push(message));
  await until(mesh, () => heard.length > 0);
  expect(heard).toEqual([1]);
});

it.each([false, true])('reports what another node has cancelled (restarted: %s)', async (restarts) => {
  await using mesh: SimulatedMesh = await simulateMesh({ nodes: [{}, shop, shop], seed: 1 });
  const [, device, thief] = mesh.nodes as [Mesh, Mesh, Mesh];
  let till = device;
  await (await till.outbox.addTask('orders', { input: 0 })).applied();
  for (const number of [1, 2, 3]) await till.outbox.cast('office', number);
  await mesh.advance(5_000);
  const box = thief.coordination.tasks(`outbox/${till.id}`, { scope: 'zone' });
  for await (const { key, state } of box.list()) if (state === 'ready') await box.cancel(key);
  if (restarts) {
    mesh.crash(till);
    till = await mesh.restart(till);
  }
  const lost: unknown[] = [];
  till.on('undelivered', ({ value }) => lost.push(value));
  await until(mesh, () => lost.length === 3);
  expect(lost).toEqual([1, 2, 3]);
});

it.each(['the device starts again', 'the sender stops'])(
  'repeats nothing that a device has left when %s meanwhile',
  async (event) => {
    await using mesh: SimulatedMesh = await simulateMesh({ nodes: [{}, shop, shop, shop], seed: 1, validators: 1 });
    const [office, , , lost] = mesh.nodes as [Mesh, Mesh, Mesh, Mesh];
    await until(mesh, () => lost.status().coordination?.zone?.validators.length === 3);
    for (const number of [0, 1, 2, 3]) await lost.outbox.cast('office', number);
    mesh.crash(lost);
    const heard: unknown[] = [];
    const caller = Promise.withResolvers<string>();
    await office.registry.register('office', async (message: unknown, { callerNode }) => {
      heard.push(message);
      caller.resolve(callerNode);
      await mesh.advance(3_000);
    });
    const sender = await caller.promise;
    if (event === 'the sender stops') await (mesh.nodes.find(({ id }) => `via ${id}` === sender) as Mesh).stop();
    await mesh.restart(lost);
    await until(mesh, () => heard.includes(3));
    expect(heard).toEqual([0, 1, 2, 3]);
  },
);
it('a node that sends for a lost device drops what no outbox would keep, and sends the rest', async () => {
  await using mesh = await simulateMesh({ nodes: [shop, shop, shop, {}], seed: 3 });
  const [till, , liar] = mesh.nodes;
  await until(mesh, () => till.status().coordination.zone?.validators.length === 3);
  const keys: unknown[] = [];
  await till.registry.register('safe', (_, { idempotencyKey }) => void keys.push(idempotencyKey));
  const valid = { kind: 'cast', to: 'safe', until: 0, keepMs: 1_000 };
  const inputs = [null, { ...valid, to: 'x'.repeat(600) }, { ...valid, keepMs: 1e15 }, valid];
  const queue = liar.coordination.tasks(`outbox/${liar.id}`, { scope: 'zone' });
  await queue.add([{ key: '-1.0.x', input: valid }, ...inputs.map((input, n) => ({ key: `1.${n}.x`, input }))]);
  mesh.crash(liar);
  await mesh.advance(13 * 60_000);
  expect(keys).toEqual([`outbox 1.3 of ${liar.id}`]);
  expect(await till.coordination.queues({ scope: 'zone' })).toMatchObject([{ tasks: { ready: 0 } }]);
});

it('a lost device cannot call in the name of the node that sends for it', async () => {
  await using mesh = await simulateMesh({ nodes: [shop, shop, shop, {}], seed: 3 });
  const [one, two, liar] = mesh.nodes;
  await until(mesh, () => one.status().coordination.zone?.validators.length === 3);
  const callers: string[] = [];
  const queue = liar.coordination.tasks(`outbox/${liar.id}`, { scope: 'zone' });
  // One of the two sends, so one call is local and one is remote.
  for (const { id, registry } of [one, two]) {
    await registry.register(id, (_, { callerNode }) => void callers.push(callerNode));
    const input = { kind: 'cast', to: id, until: 0, keepMs: 60_000 };
    const task = { ...input, kind: 'task', to: `zone/shop/outbox/${id}`, value: { key: '1.1.x', input } };
    await queue.add([
      { key: `1.1.${id}`, input },
      { key: `1.9999999999999999.${id}`, input },
      { key: `1.2.${id}`, input: task },
    ]);
  }
  mesh.crash(liar);
  await mesh.advance(13 * 60_000);
  expect(callers).toBeOneOf([one, two].map(({ id }) => [`via ${id}`, `via ${id}`]));
  const queues = await mesh.nodes[3].coordination.queues();
  expect(queues).toEqual([]);
});

it('a node cannot pose as another one by naming it in a ticket', async () => {
  await using mesh = await simulateMesh({ nodes: 2, seed: 1 });
  const [host, liar] = mesh.nodes;
  await host.registry.register('safe', (_, { callerNode }) => callerNode);
  await until(mesh, () => liar.registry.lookup('safe') !== undefined);
  expect(await liar.call('safe', null, { idempotencyKey: `outbox 1.1 of ${host.id}` })).toBe(`via ${liar.id}`);
});
