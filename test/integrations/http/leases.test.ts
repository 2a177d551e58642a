/** Tasks, locks and claims over HTTP. `api.ask` checks each exchange against the OpenAPI document. */
import { afterEach, beforeEach, expect, it } from 'vitest';
import { createMesh, type Mesh } from '../../../src/index.ts';
import { apiOf } from './api.ts';

let mesh: Mesh;
let api: Awaited<ReturnType<typeof apiOf>>;
beforeEach(async () => {
  mesh = await createMesh();
  api = await apiOf(mesh);
});
afterEach(() => mesh.stop());

const jobs = () => mesh.coordination.tasks('jobs');
const leaseMs = 60_000;
const take = async (fields = {}) => (await api.ask('tasks/take', { queue: 'jobs', leaseMs, ...fields })).body;
const lost = (reason: string) => ({ status: 409, body: { code: 'GRANT_LOST', data: { reason } } });

it('waits for a task, and lets its holder note, give back, fail and finish', async () => {
  expect(await api.ask('tasks/take', { queue: 'jobs', timeoutMs: 20 })).toMatchObject({ status: 204 });
  const waiting = take();
  await api.ask('tasks/add', { queue: 'jobs', key: 'a', input: { page: 1 }, group: 'g', attempts: 2, backoffMs: 0 });
  const first = await waiting;
  expect(first).toMatchObject({ key: 'a', input: { page: 1 }, group: 'g', failures: 0, expiresInMs: leaseMs });
  expect((await api.ask('tasks/progress', { lease: first.lease, note: 1 })).body).toEqual({ expiresInMs: leaseMs });
  await api.ask('leases/release', { lease: first.lease, note: 2 });

  const second = await take();
  expect(second).toMatchObject({ note: 2, failures: 0 });
  expect(second.token).toBeGreaterThan(first.token);
  await api.ask('tasks/fail', { lease: second.lease, error: 'The server is busy.'.repeat(1_000) });

  const third = await take();
  expect(third.failures).toBe(1);
  expect(await api.ask('tasks/finish', { lease: second.lease, result: 'late' })).toMatchObject(lost('released'));
  const finish = { lease: third.lease, result: { $bytes: 'AQI=' } };
  for (const _ of [1, 2]) expect(await api.ask('tasks/finish', finish)).toMatchObject({ status: 204 });
  expect(await jobs().result('a')).toEqual(Uint8Array.of(1, 2));
});

it('fails a task for good, and retries it on request', async () => {
  await jobs().add({ key: 'a', input: 1 });
  await api.ask('tasks/fail', { lease: (await take()).lease, error: 'No such page.', retry: false });
  expect(await jobs().get('a')).toMatchObject({ state: 'failed', error: 'No such page.' });
  expect(await api.ask('tasks/retry', { queue: 'jobs', key: 'a' })).toMatchObject({ status: 204 });
  expect(await take()).toMatchObject({ key: 'a', failures: 0 });
});

it('hands on a task whose answer never reached a client', async () => {
  await jobs().add({ key: 'a', input: 1, attempts: 1 });
  const { lease } = await take({ leaseMs: 100 });
  expect(await take()).toMatchObject({ key: 'a', failures: 0 });
  expect(await api.ask('tasks/finish', { lease })).toMatchObject(lost('expired'));
});

it('does nothing for a client that knows all but the secret part of a lease', async () => {
  await jobs().add({ key: 'a', input: 1 });
  const guessed = (await take()).lease.replace(/\.[^.]+\./, '.guess.');
  for (const route of ['leases/renew', 'leases/release', 'tasks/finish'])
    expect(await api.ask(route, { lease: guessed })).toMatchObject(lost('unknown'));
  expect(await api.ask('leases/renew', { lease: 'a' })).toMatchObject({ status: 400 });
  expect(await jobs().get('a')).toMatchObject({ state: 'running' });
});

it.each([
  ['lock/acquire', { name: 'door' }, 'lock/list', [{ name: 'door' }]],
  ['claims/acquire', { paths: ['src/auth'], purpose: 'login' }, 'claims', [{ paths: ['src/auth'], purpose: 'login' }]],
])('%s holds until the release, or the end of the lease', async (route, fields, listing, listed) => {
  const { lease, token } = (await api.ask(route, { ...fields, leaseMs })).body;
  expect(await api.ask(route, { ...fields, wait: false })).toMatchObject({ status: 409, body: { data: { token } } });
  expect((await api.ask(listing, {})).body).toMatchObject(listed);
  expect((await api.ask('leases/renew', { lease })).body).toEqual({ expiresInMs: leaseMs });
  expect(await api.ask('tasks/progress', { lease, note: 1 })).toMatchObject({ status: 400 });
  for (const _ of [1, 2]) expect(await api.ask('leases/release', { lease })).toMatchObject({ status: 204 });

  const short = (await api.ask(route, { ...fields, leaseMs: 100, wait: false })).body;
  expect((await api.ask(route, fields)).body.token).toBeGreaterThan(short.token);
  expect(await api.ask('leases/renew', { lease: short.lease })).toMatchObject(lost('expired'));
});

it.each(['zone', 'home'])('keeps the leases of the %s apart, and needs no scope to end them', async (scope) => {
  const ofZone = { name: 'door', scope };
  const { lease, token } = (await api.ask('lock/acquire', { ...ofZone, leaseMs })).body;
  expect((await api.ask('lock/show', ofZone)).body).toMatchObject({ holders: [{ token }] });
  expect(await api.ask('lock/show', { name: 'door' })).toMatchObject({ status: 204 });
  await api.ask('leases/release', { lease });
  expect(await api.ask('lock/show', ofZone)).toMatchObject({ status: 204 });
});

it('lists and answers the question of a task', async () => {
  await jobs().add({ key: 'a', input: 1 });
  const answer = (await jobs().take())?.askHuman('Deploy?');
  for await (const { state } of jobs().watch()) if (state === 'asking') break;
  const [{ id }] = (await api.ask('tasks/questions', {})).body;
  await api.ask('tasks/answer', { queue: 'jobs', key: 'a', question: id, answer: 'yes' });
  expect(await answer).toBe('yes');
});
