/** The leases of one node, on a clock that the test moves. */
import { afterEach, beforeEach, expect, it } from 'vitest';
import { LeaseTable } from '../../../src/control/leases/lease-table.ts';
import { createMesh, type Mesh } from '../../../src/index.ts';

let mesh: Mesh;
let table: LeaseTable;
let now: number;
const timers = new Map<() => void, number>();
const clock = {
  after(ms: number, run: () => void) {
    timers.set(run, now + ms);
    return { cancel: () => void timers.delete(run) };
  },
};
function pass(ms: number): void {
  now += ms;
  for (const [run, at] of timers) if (at <= now && timers.delete(run)) run();
}

beforeEach(async () => {
  mesh = await createMesh();
  now = 0;
  table = new LeaseTable(mesh.id, clock, { leases: 3, bytes: 1_000 });
});
afterEach(async () => {
  await mesh.stop();
  expect(timers.size).toBe(0);
});

const terms = { leaseMs: 1_000, signal: new AbortController().signal };
const jobs = () => mesh.coordination.tasks('jobs');
const take = async () => (await table.lease(terms, () => jobs().take()))?.lease.lease as string;
const lock = async (name: string) =>
  (await table.lease(terms, () => mesh.coordination.lock(name)))?.lease.lease as string;
const lost = (reason: string) => ({ code: 'GRANT_LOST', data: { reason } });

it('keeps a lock while it is renewed, and frees it a lease after the last renewal', async () => {
  const lease = await lock('door');
  for (let times = 0; times < 5; times++) {
    pass(999);
    expect(await table.act({ lease, action: 'renew' })).toEqual({ expiresInMs: 1_000 });
  }
  await expect(mesh.coordination.lock('door', { wait: false })).rejects.toMatchObject({ code: 'TIMED_OUT' });
  pass(1_000);
  await mesh.coordination.lock('door');
  await expect(table.act({ lease, action: 'renew' })).rejects.toMatchObject(lost('expired'));
  await expect(table.act({ lease, action: 'release' })).rejects.toMatchObject(lost('expired'));
});

it('promises a lock for no longer than the node has it', async () => {
  const held = await table.lease({ ...terms, leaseMs: 60_000 }, () => mesh.coordination.lock('door'));
  expect(held?.lease.expiresInMs).toBeLessThan(10_000);
});

it('passes the task of a silent client on with its note, and refuses the late result', async () => {
  await jobs().add({ key: 'a', input: 1, attempts: 1 });
  const lease = await take();
  pass(999);
  await table.act({ lease, action: 'progress', value: 'half' });
  pass(999);
  await table.act({ lease, action: 'renew' });
  pass(1_000);
  const next = await jobs().take();
  expect(next).toMatchObject({ note: 'half', failures: 0 });
  await expect(table.act({ lease, action: 'finish', value: 'late' })).rejects.toMatchObject(lost('expired'));
  await next?.finish('in time');
  expect(await jobs().result('a')).toBe('in time');
});

it('fails a task that keeps killing its clients', async () => {
  await jobs().add({ key: 'a', input: 1, maxLosses: 3 });
  for (let losses = 0; losses < 3; losses++) {
    expect(await take()).toBeDefined();
    pass(1_000);
  }
  await expect(jobs().result('a')).rejects.toThrow('lost 3 workers');
});

it.each(['finish', 'fail', 'release'] as const)(
  'answers a repeated %s as the first, and counts it once',
  async (action) => {
    await jobs().add({ key: 'a', input: 1 });
    const lease = await take();
    const act = { lease, action, value: 'first' };
    await Promise.all([table.act(act), table.act(act)]);
    await table.act({ ...act, value: 'second' });
    const expected = { finish: { result: 'first' }, fail: { error: 'first', failures: 1 }, release: { note: 'first' } };
    expect(await jobs().get('a')).toMatchObject(expected[action]);
    await expect(table.act({ lease, action: 'renew' })).rejects.toMatchObject(lost('released'));
  },
);

it('leaves a task with its client if the note to give it back with is too large', async () => {
  await jobs().add({ key: 'a', input: 1 });
  const lease = await take();
  await expect(table.act({ lease, action: 'release', value: 'x'.repeat(5_000) })).rejects.toThrow('A note');
  await table.act({ lease, action: 'finish' });
  expect(await jobs().get('a')).toMatchObject({ state: 'done' });
});

it('says so when the task was cancelled', async () => {
  await jobs().add({ key: 'a', input: 1 });
  const lease = await take();
  await jobs().cancel('a');
  for (const action of ['progress', 'renew', 'finish'] as const)
    await expect(table.act({ lease, action, value: 1 })).rejects.toMatchObject(lost('withdrawn'));
});

it('gives back what arrives after its client has gone, without counting a loss', async () => {
  await jobs().add({ key: 'a', input: 1, maxLosses: 1, backoffMs: 0 });
  const signal = AbortSignal.abort(new Error('gone'));
  await expect(table.lease({ ...terms, signal }, () => jobs().take())).rejects.toThrow('gone');
  expect(await jobs().take()).toMatchObject({ key: 'a', failures: 0 });
});

it('bounds the leases, counting those that wait, and what it remembers', async () => {
  const first = await lock('a');
  await lock('b');
  const waiting = lock('a');
  await expect(lock('c')).rejects.toMatchObject({ code: 'LIMIT_EXCEEDED', data: { limit: 'leases' } });
  await table.act({ lease: first, action: 'release' });
  await waiting;
  await table.act({ lease: first, action: 'release' });
  for (const name of ['c', 'd', 'e']) await table.act({ lease: await lock(name), action: 'release' });
  await expect(table.act({ lease: first, action: 'release' })).rejects.toMatchObject(lost('unknown'));
});

it('bounds the inputs that it holds, also for requests that were waiting', async () => {
  const takes = Promise.allSettled([take(), take()]);
  await jobs().add(['a', 'b'].map((key) => ({ key, input: 'x'.repeat(1_000), backoffMs: 0 })));
  const outcomes = await takes;
  expect(outcomes.filter(({ status }) => status === 'rejected')).toMatchObject([
    { reason: { data: { limit: 'leased-bytes' } } },
  ]);
  for (const one of outcomes) if (one.status === 'fulfilled') await table.act({ lease: one.value, action: 'finish' });
  expect(await take()).toBeDefined();
});
