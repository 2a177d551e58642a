import { expect, it, vi } from 'vitest';
import { createMesh, type Mesh } from '../../../src/index.ts';
import { OrderedTasks } from '../../../src/protocols/coordination/primitives/tasks/ordered-tasks.ts';
import { TasksReducer } from '../../../src/protocols/coordination/primitives/tasks/reducer.ts';
import { LocalEntries } from '../../../src/protocols/sharing/local-entries.ts';
import { simulateMesh } from '../../../src/testing.ts';
import { MeshOutbox } from '../../../src/work/outbox/mesh-outbox.ts';
import { OutboxStore } from '../../../src/work/outbox/outbox-store.ts';
import { SharedOrder, settle } from '../../protocols/store/local-store.ts';

it('sends a message that is added at the moment at which the outbox is listed', async () => {
  await using mesh = await createMesh();
  const received: number[] = [];
  await mesh.registry.register('office', (sold: number) => received.push(sold));
  await (await mesh.outbox.cast('office', 1)).applied();
  const [, kept] = await Promise.all([Array.fromAsync(mesh.outbox.list()), mesh.outbox.cast('office', 2)]);
  await kept.applied();
  expect(received).toEqual([1, 2]);
});

it('keeps a message without keepMs, however long its receiver is away', async () => {
  await using sim = await simulateMesh({ nodes: 1 });
  const [mesh] = sim.nodes as [Mesh];
  const kept = await mesh.outbox.cast('office', 1);
  sim.stepClock(mesh, 400 * 86_400_000);
  await sim.advance(3_700_000);
  await mesh.registry.register('office', () => undefined);
  await expect(kept.applied()).resolves.toBeUndefined();
});

it('refuses wrong arguments at once, and does not keep what it could never send', async () => {
  await using mesh = await createMesh();
  const { outbox } = mesh;
  await expect(outbox.addTask('orders', { input: 1, priorty: 2 } as never)).rejects.toThrow("Did you mean 'priority'");
  await expect(outbox.finishTask('orders', 'key' as never, 1)).rejects.toThrow('task must be a task');
  expect(await Array.fromAsync(outbox.list())).toEqual([]);
  const kept = await outbox.addTask('orders', { input: 1 });
  await expect(kept.applied({ timeoutMs: 1 } as never)).rejects.toThrow("no option 'timeoutMs'");
});

it('adds a task under the key of a cancelled one, and replaces one', async () => {
  await using mesh = await createMesh();
  const orders = mesh.coordination.tasks('orders');
  await orders.add({ key: 'a', input: 1 });
  await orders.cancel('a');
  await (await mesh.outbox.addTask('orders', { key: 'a', input: 1 })).applied();
  expect((await orders.get('a'))?.state).toBe('ready');
  await (await mesh.outbox.addTask('orders', { key: 'a', input: 2, group: 'g', replace: true })).applied();
  expect(await orders.get('a')).toMatchObject({ input: 2, group: 'g' });
});

it("keeps a receiver's note exactly until the zone has removed its last message, however many end meanwhile", async () => {
  const store = new SharedOrder([]).node();
  const { self } = store;
  const entries = new LocalEntries({ self, zone: 'z', nameOf: String, onError: () => undefined });
  const [zone, last] = [Promise.withResolvers<void>(), Promise.withResolvers<void>()];
  const tasks = {
    list: () => [],
    add: async () => undefined,
    delete: async () => true,
    cancel: (key: string) => (key.includes('.1002.') ? last : zone).promise,
  };
  const outbox = new MeshOutbox({
    store,
    entries,
    former: [],
    maxMessageBytes: 1_024,
    settled: async () => undefined,
    onUndelivered: () => undefined,
    coordination: { tasks: () => tasks },
    registry: { find: async () => ({ node: self }), lookup: () => ({ node: self }) },
    messaging: { wake: async () => {}, call: async () => undefined },
  } as never);
  await (await outbox.cast('rare', 0)).applied();
  const kept = await Promise.all(Array.from({ length: 1_001 }, () => outbox.cast('busy', 0)));
  await kept.at(-1)?.applied();
  zone.resolve();
  await settle();
  expect([...entries.keys()]).toEqual(['sent agent busy']);
  last.resolve();
  await settle();
  expect([...entries.keys()]).toEqual([]);
});

it('waits for a rate limit of its own node', async () => {
  await using mesh = await createMesh();
  const received: number[] = [];
  await mesh.registry.register('office', (sold: number) => received.push(sold));
  const limit = { id: 'office', agent: 'office', requestsPerSecond: 5, burst: 1, whenExceeded: 'reject' } as const;
  mesh.infrastructure.rateLimiter(limit);
  const kept = await Promise.all([1, 2, 3].map((sold) => mesh.outbox.cast('office', sold)));
  await Promise.all(kept.map((one) => one.applied()));
  expect(received).toEqual([1, 2, 3]);
});

it.each([[[]], [['backup']]])('waits for an open breaker, and sends nothing to its fallbacks %j', async (fallbacks) => {
  await using mesh = await createMesh();
  const received: string[] = [];
  await mesh.registry.register('backup', () => received.push('backup'));
  await mesh.registry.register('office', (isBad: boolean) => {
    if (isBad) throw new Error('The database is down.');
    received.push('office');
  });
  const breaker = { agent: 'office', failureThreshold: 1, recoveryTimeMs: 500, fallbackAgents: fallbacks };
  mesh.infrastructure.circuitBreaker(breaker);
  await expect(mesh.call('office', true)).rejects.toThrow('database');
  await (await mesh.outbox.cast('office', false)).applied();
  expect(received).toEqual(['office']);
});

it('has stored none of the messages that it refuses when it is full', async () => {
  const store = new SharedOrder([new TasksReducer()]).node();
  const tasks = new OrderedTasks(store).tasks<string>('outbox');
  const kept = new OutboxStore<string>({
    store,
    tasks,
    owner: store.self,
    isItem: () => true,
    outline: () => '',
    mayBeOpen: () => false,
    onStored: () => undefined,
    settled: async () => undefined,
  });
  const repeat = store.client.repeat.bind(store.client);
  vi.spyOn(store.client, 'repeat')
    .mockImplementationOnce(repeat)
    .mockResolvedValue({ ok: false, code: 'LIMIT_EXCEEDED', data: {} });
  const added = Array.from({ length: 64 }, () => kept.add('x'.repeat(500)).catch(() => []));
  await added[0];
  await kept.stop(0);
  const stored = (await Array.fromAsync(tasks.list())).map(({ key }) => key);
  expect((await Promise.all(added)).flat()).toEqual(stored);
});
