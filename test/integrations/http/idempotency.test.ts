import { expect, it } from 'vitest';
import { createMesh, type Mesh } from '../../../src/index.ts';
import { simulateMesh } from '../../../src/testing.ts';
import { apiOf } from './api.ts';

const key = { 'idempotency-key': 'order-7' };

it('answers a repeat at any node, and refuses the key for another request', async () => {
  await using sim = await simulateMesh({ nodes: 4, seed: 1 });
  const [a, b] = [await apiOf(sim.nodes[0]), await apiOf(sim.nodes[1])];
  const first = await a.ask('counter', { name: 'n', add: 1 }, key);
  sim.crash(sim.nodes[0]);
  const again = await b.ask('counter', { add: 1, name: 'n', timeoutMs: 9_000 }, { 'idempotency-key': '"order-7"' });
  expect([first, again].map(({ body, headers }) => [body, headers.get('idempotency-replayed')])).toEqual([
    [1, null],
    [1, 'true'],
  ]);
  expect((await b.ask('counter', { name: 'n', add: 2 }, key)).status).toBe(422);
  expect(await sim.nodes[1].coordination.counter('n').get()).toBe(1);
});

/** Returns a mesh in which the answer to a request is never stored, and a promise of the first attempt to. */
function stalling(mesh: Mesh) {
  const { promise: reached, resolve } = Promise.withResolvers<void>();
  const map = mesh.coordination.map.bind(mesh.coordination);
  mesh.coordination.map = ((name: string) => {
    const found = map(name);
    if (name === 'quorate/http/keys') found.set = () => new Promise(() => resolve());
    return found;
  }) as never;
  return reached;
}

it.each([
  ['tasks/add', { queue: 'q', input: 1 }, 200, (mesh: Mesh) => Array.fromAsync(mesh.coordination.tasks('q').list())],
  ['workflows/start', { workflow: 'w' }, 200, (mesh: Mesh) => mesh.workflows.list()],
  [
    'streams/append',
    { name: 's', value: 1 },
    504,
    (mesh: Mesh) => Array.fromAsync(mesh.streams.get('s').read({ live: false })),
  ],
])('%s has one effect if its node dies before the answer is stored', async (path, input, status, effects) => {
  await using sim = await simulateMesh({ nodes: 4, seed: 1 });
  const [dying, other] = sim.nodes;
  const reached = stalling(dying);
  const [a, b] = [await apiOf(dying), await apiOf(other)];
  void a.ask(path, input, key);
  await reached;
  expect(await b.ask(path, input, key)).toMatchObject({ status: 409, body: { data: { reason: 'in-flight' } } });
  sim.crash(dying);
  await sim.advance(20_000);
  expect((await b.ask(path, input, key)).status).toBe(status);
  expect(await effects(other)).toHaveLength(1);
});

it('finishes a call whose client has left, for the repeat', async () => {
  await using mesh = await createMesh();
  const [api, leaving, gate] = [await apiOf(mesh), new AbortController(), Promise.withResolvers<void>()];
  let calls = 0;
  await mesh.registry.register('pay', async () => {
    leaving.abort();
    await gate.promise;
    return ++calls;
  });
  const first = api.send('agents/call', {
    method: 'POST',
    body: '{"agent":"pay"}',
    headers: key,
    signal: leaving.signal,
  });
  await expect.poll(() => leaving.signal.aborted).toBe(true);
  expect((await api.ask('agents/call', { agent: 'pay' }, key)).headers.get('retry-after')).toBe('1');
  gate.resolve();
  await first;
  expect([await api.ok('agents/call', { agent: 'pay' }, key), calls]).toEqual([{ result: 1 }, 1]);
});

it('tries again what was refused, and repeats failures and streams without running them', async () => {
  await using mesh = await createMesh();
  const api = await apiOf(mesh);
  expect((await api.ask('agents/stream', { agent: 'pay' }, key)).status).toBe(404);
  let calls = 0;
  await mesh.registry.register('pay', async function* () {
    yield ++calls;
    throw new Error('declined');
  });
  const first = await api.ok('agents/stream', { agent: 'pay' }, key);
  expect(first).toMatchObject([{ item: 1 }, { problem: { code: 'HANDLER_FAILED' } }]);
  expect([await api.ok('agents/stream', { agent: 'pay' }, key), calls]).toEqual([first, 1]);
});

it('deletes the keys that have expired, and only those', async () => {
  await using mesh = await createMesh();
  const [brief, lasting] = [await apiOf(mesh, { keepKeysMs: 100, onError: () => undefined }), await apiOf(mesh)];
  await lasting.ok('counter', { name: 'n', add: 1 }, { 'idempotency-key': 'kept' });
  const first = await brief.ok('tasks/add', { queue: 'q', input: 1 }, key);
  for (const name of ['keys', 'expiries']) {
    await expect.poll(() => Array.fromAsync(mesh.coordination.map(`quorate/http/${name}`).entries())).toHaveLength(1);
  }
  expect(await brief.ok('tasks/add', { queue: 'q', input: 1 }, key)).not.toBe(first);
  expect(await lasting.ok('counter', { name: 'n', add: 1 }, { 'idempotency-key': 'kept' })).toBe(1);
});

it('answers even if the answer is too large to store', { tags: ['large'] }, async () => {
  await using mesh = await createMesh();
  const errors: Error[] = [];
  const api = await apiOf(mesh, { onError: (error) => errors.push(error) });
  await mesh.registry.register('film', () => new Uint8Array(50 << 20));
  expect((await api.ok('agents/call', { agent: 'film' }, key)).result.$bytes.length).toBeGreaterThan(64 << 20);
  expect((await api.ask('agents/call', { agent: 'film' }, key)).body.code).toBe('UNKNOWN_OUTCOME');
  expect(errors).toMatchObject([{ message: expect.stringContaining('was not stored') }]);
});
