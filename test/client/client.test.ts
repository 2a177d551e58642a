import { gzipSync } from 'node:zlib';
import * as fc from 'fast-check';
import { expect, expectTypeOf, it } from 'vitest';
import { buildClient } from '../../scripts/build.ts';
import { read, write } from '../../src/client/json.ts';
import { connect, QuorateError } from '../../src/client.ts';
import { readValue, writeValue } from '../../src/control/json-form.ts';
import { PublicError } from '../../src/index.ts';
import { failure } from '../mesh/mesh-nodes.ts';
import { pollUntil } from '../mesh/poll.ts';
import { usersValue } from '../values.ts';
import { type Account, defineAccount, grant, reader, served } from './served.ts';

it('is under 15 KB, and needs nothing of Node.js', async () => {
  const code = await buildClient();
  expect(gzipSync(code).length).toBeLessThan(15_000);
  expect(code).not.toMatch(/\bBuffer\b|\bprocess\.\w/);
});

it('has the JSON form of the server', async () => {
  const likeTags = fc.dictionary(fc.constantFrom('$bytes', '$object', '$map', '$error'), usersValue, { maxKeys: 2 });
  const errors = fc
    .string()
    .map((text) => new QuorateError('CONFLICT', text, { at: 1 }, { cause: new TypeError(text) }));
  await fc.assert(
    fc.property(fc.oneof(usersValue, likeTags, errors), (value) => {
      const text = writeValue(value);
      expect(write(value)).toBe(text);
      expect(writeValue(read(text))).toBe(writeValue(readValue(text)));
    }),
    { seed: 43, numRuns: 500 },
  );
  const cycle = new Map();
  expect(() => write(cycle.set(1, cycle))).toThrow('contains itself');
  expect(() => write({ a: [new Set()] })).toThrow('a[0] is a Set');
});

it('calls and watches agents, with the types of their kind', async () => {
  const { mesh, url, token, cut } = await served();
  defineAccount(mesh);
  using client = connect(url, { token });
  const ada = client.agents.get<Account>('account', 'ada');
  const state = reader(client.agents.watch<Account>(ada.id));
  expectTypeOf(ada.pay).parameter(0).toEqualTypeOf<number>();
  expectTypeOf(ada.total).returns.toEqualTypeOf<Promise<number>>();
  expectTypeOf(state).returns.toEqualTypeOf<Promise<{ total: number }>>();
  expect([await state(), await ada.pay(5), await state()]).toEqual([{ total: 0 }, 5, { total: 5 }]);
  const next = state();
  cut();
  const run = await ada.pay.start(2, { idempotencyKey: 'k' });
  expect([await run.result(), await ada.pay.attach('k').result(), await ada.pay(2, { idempotencyKey: 'k' })]).toEqual([
    7, 7, 7,
  ]);
  expect([await next, await client.ref<{ total(): number }>(ada.id).total()]).toEqual([{ total: 7 }, 7]);
  expect((await client.workflows.list({ agent: ada.id })).map(({ id }) => id)).toContain(run.id);
  expect((await Array.fromAsync(ada.digits.stream('12'.repeat(400)))).join('')).toBe('12'.repeat(400));
  for (const value of [undefined, null, new Map([[1n, new Uint8Array(20_000)]])])
    expect(await client.call('echo', value)).toEqual(value);
  await mesh.registry.register('broken', () => Promise.reject(new RangeError('too far')));
  expect((await failure(client.call('broken'), 'HANDLER_FAILED')).cause).toBeUndefined();
  await mesh.registry.register('frank', () => Promise.reject(new PublicError('too far')));
  const told = await failure(client.call('frank'), 'HANDLER_FAILED');
  expect(told).toMatchObject({ message: 'too far', cause: { name: 'PublicError' } });
});

it('starts, approves, signals and cancels runs', async () => {
  const { mesh, url } = await served();
  mesh.workflows.define('order', async (flow) => [(await flow.approve('ok')).by, await flow.event('go')]);
  using client = connect(url, { token: () => grant(mesh, { workflows: [{ name: 'order', can: ['manage'] }] }) });
  const run = await client.workflows.start('order');
  await run.signal('go', 3);
  for await (const {
    waitsFor: [wait],
  } of run.watch())
    if (wait?.kind === 'approval') await run.approve(wait, true);
  expect(await client.workflows.get(run.id).result()).toEqual(['ada', 3]);
  const other = await client.workflows.start('order');
  await failure(other.result({ timeoutMs: 20 }), 'TIMED_OUT');
  await other.cancel();
  await failure(other.result(), 'WORKFLOW_FAILED');
  expect((await other.status()).state).toBe('cancelled');
});

it('adds, answers and cancels tasks', async () => {
  const { mesh, url } = await served();
  using client = connect(url, {
    token: () => grant(mesh, { tasks: [{ name: 'q', can: ['add', 'read', 'approve', 'cancel'] }] }),
  });
  const queue = client.tasks('q');
  const [key, other] = [await queue.add({ input: 1 }), await queue.add({ input: 2 })];
  expect([await queue.cancel(other), await queue.cancel(other), await queue.get('none')]).toEqual([
    true,
    false,
    undefined,
  ]);
  const task = await mesh.coordination.tasks('q').take();
  const answer = task?.askHuman('sure?');
  while ((await queue.get(key))?.state !== 'asking');
  await queue.answer(key, 'yes');
  await task?.finish(await answer);
  expect(await queue.result(key)).toBe('yes');
});

it('adds trials to a variable as its subject, under a grant that allows nothing else', async () => {
  const { mesh, url } = await served();
  const model = mesh.variables.choice('model', { choices: ['1', '2'], default: '1', learn: true });
  const as = async (subject: string, ...can: ('read' | 'report')[]) =>
    connect(url, { token: await grant(mesh, { subject, variables: [{ name: 'model', can }] }) });
  using ada = await as('ada', 'read', 'report');
  using bob = await as('bob', 'report');
  using cy = await as('cy', 'read');
  expect(await ada.variable('model').suggest()).toBe('1');
  for (const client of [ada, ada, bob]) await client.variable('model').report(0.9, { value: '2', key: 'job' });
  await failure(cy.variable('model').report(0, { value: '2' }), 'NOT_PERMITTED');
  await failure(ada.variable('model').set('1'), 'NOT_PERMITTED');
  await failure(ada.variable('model').report(0.9, { value: '3' }), 'OUT_OF_RANGE');
  await failure(ada.variable('model').report(9, { value: '2' }), 'INVALID_ARGUMENT');
  expect([await cy.variable('model').get(), model.explain().learnt]).toMatchObject(['2', { trials: 2, agents: 2 }]);
});

it('uses maps, variables and streams', async () => {
  const { mesh, url, token } = await served();
  using client = connect(url, { token });
  const map = client.map('m');
  const large = 'x'.repeat(50_000);
  await Promise.all([map.set('a', 1), map.set('a', large), map.set('b', 2)]);
  await failure(map.set('b', 3, { ifVersion: 0 }), 'CONFLICT');
  expect(await reader(map.watch({ key: 'b' }))()).toMatchObject({ value: 2 });
  expect([await map.delete('b'), await map.delete('b'), await map.get('b')]).toEqual([true, false, undefined]);
  expect(await Array.fromAsync(map.entries())).toMatchObject([{ key: 'a', value: large }]);

  mesh.variables.float('heat', { min: 0, max: 2, default: 1 });
  const heat = client.variable('heat');
  const change = reader(heat.watch());
  expect([await change(), await heat.set(2), await change(), await heat.get()]).toMatchObject([
    { value: 1 },
    { value: 2 },
    { value: 2 },
    2,
  ]);

  const topic = client.streams.get('t');
  const [after] = await Promise.all([1, 2, 3].map((item) => topic.append(item)));
  expect(await Array.fromAsync(topic.items({ after, live: false }), ({ value }) => value)).toEqual([2, 3]);
  expect(await Array.fromAsync(topic.read({ from: 'now', live: false }))).toEqual([]);
  await (await mesh.streams.get('s').open()).write('void');
  const item = reader(client.streams.get('s').items());
  await item();
  await mesh.streams.get('s').pipeFrom(['anew']);
  await failure(item(), 'CONFLICT');
});

it('names the likely mistakes', async () => {
  const { url, token } = await served();
  for (const wrong of ['localhost:8080', 'app.example', []]) expect(() => connect(wrong, { token })).toThrow('address');
  expect(() => connect(url, { token: Promise.resolve(token) as never })).toThrow('await');
  using lost = connect(`${url}/elsewhere`, { token });
  using refused = connect(url, { token: () => `${token}x` });
  using broken = connect(url, { token: () => Promise.reject(new Error('logged out')) });
  using client = connect(url, { token });
  await Promise.all([
    expect(reader(lost.map('m').watch())()).rejects.toThrow('Check the address'),
    failure(refused.call('echo'), 'NOT_PERMITTED'),
    expect(broken.call('echo')).rejects.toThrow('logged out'),
    expect(client.request('map/gte')).rejects.toThrow('no such route'),
    failure(client.request('status'), 'NOT_PERMITTED'),
  ]);
  expect([lost.status, refused.status, client.status]).toEqual(['connecting', 'closed', 'connected']);
});

it('ends every wait, and never repeats a plain call', async () => {
  const { mesh, url, token, cut, gateway } = await served();
  const signals: AbortSignal[] = [];
  await mesh.registry.register(
    'slow',
    (_: unknown, { signal }: { signal: AbortSignal }) =>
      new Promise((resolve) => {
        signals.push(signal);
        signal.addEventListener('abort', () => resolve(null));
      }),
  );
  using client = connect(url, { token });
  const over = new AbortController();
  const aborted = client.call('slow', 1, { signal: over.signal });
  await pollUntil(() => signals.length === 1);
  over.abort(new Error('enough'));
  await expect(aborted).rejects.toThrow('enough');
  await pollUntil(() => signals[0]?.aborted === true);
  const lost = client.call('slow');
  await pollUntil(() => signals.length === 2);
  cut();
  await failure(lost, 'UNKNOWN_OUTCOME');
  expect(signals).toHaveLength(2);
  const loop = Array.fromAsync(client.subscribe('map/watch', { map: 'm' }));
  await gateway.close();
  using hasty = connect(url, { token, offlineMs: 20 });
  await Promise.all([1, 2].map((item) => failure(hasty.streams.get('t').append(item), 'NOT_DELIVERED')));
  const waiting = client.map('m').get('k');
  client.close();
  await failure(waiting, 'STOPPED');
  expect(await loop).toEqual([]);
});

it('renews its token on the open connection, and loses what the new grant lacks', async () => {
  const { mesh, url, sockets } = await served();
  let token = await grant(mesh, { expiresInMs: 5_000 });
  using client = connect(url, { token: () => token });
  const [kept, taken] = [reader(client.map('kept').watch())(), reader(client.map('taken').watch())()];
  await client.call('echo');
  token = await grant(mesh, { maps: [{ name: 'kept', can: ['read', 'write'] }] });
  await failure(taken, 'NOT_PERMITTED');
  await client.map('kept').set('k', 1);
  expect([await kept, sockets.length]).toMatchObject([{ value: 1, skipped: false }, 1]);
});

it.each(['revoked', 'expired'])('is closed when its token is %s', async (reason) => {
  const { mesh, url, gateway } = await served();
  using client = connect(url, { token: await grant(mesh, reason === 'expired' ? { expiresInMs: 500 } : {}) });
  const ended = failure(reader(client.map('m').watch())(), 'NOT_PERMITTED');
  await new Promise(client.onStatus);
  if (reason === 'revoked') await mesh.access.revoke({ subject: 'ada' });
  expect([(await ended).data['reason'], client.status]).toEqual([reason, 'closed']);
  await pollUntil(() => gateway.connections === 0);
});
