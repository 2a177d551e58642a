/** Groups, limits and pauses in the reducer, where sizes or long times matter. */
import { expect, it } from 'vitest';
import type { TaskRecord } from '../../../../../src/protocols/coordination/primitives/tasks/commands.ts';
import { day, encode, type Fields, idOf, nothing, Replica } from './replica.ts';

const limit = (replica: Replica, limits: Fields, group?: string) => replica.tell('ada', 'limit', { limits, group });
const keysIn = (replica: Replica, state: string): string[] => replica.list('q', state).map(({ key }) => key);

it('limits apply to a backlog and to running tasks that have no group, in their order', () => {
  const replica = new Replica();
  replica.addMany(450, 't');
  const first = replica.take('bob') as TaskRecord;
  limit(replica, { concurrency: 1 });
  expect(replica.take('cy', 1, { waitMs: 60_000 })).toBeUndefined();
  replica.pass();
  expect(replica.groups()).toMatchObject([{ group: '', ready: 449, running: 1, heldBack: 'concurrency' }]);
  replica.held('bob', 'finish', first, { result: encode(1) });
  expect(keysIn(replica, 'running')).toEqual(['t1']);
});

it('a lower limit holds at once, and a higher one reaches every group', () => {
  const replica = new Replica();
  limit(replica, { concurrency: 2 });
  replica.addMany(500, 't', (n) => ({ group: `g${(n * 7) % 250}` }));
  for (let id = 0; id < 250; id++) replica.take('bob', id);
  limit(replica, { concurrency: 1 });
  expect(replica.take('cy')).toBeUndefined();
  replica.pass();
  for (let id = 0; id < 250; id++) replica.take('cy', id, { waitMs: 60_000 });
  expect(replica.counts()).toEqual({ ready: 250, running: 250 });
  limit(replica, {});
  replica.pass();
  expect(replica.counts()).toEqual({ running: 500 });
});

it('a take writes no more when many groups are at their limit, and idle groups leave nothing', () => {
  const cost = (groups: number): number => {
    const replica = new Replica();
    limit(replica, { requestsPerSecond: 0.001 });
    replica.addMany(2 * groups, 't', (n) => ({ group: `g${n % groups}` }));
    for (let n = 0; n < groups; n++) replica.finishNext();
    replica.add('ada', 'free', { group: 'free' });
    const task = replica.take('bob') as TaskRecord;
    const { work } = replica.machine;
    expect(task.key).toBe('free');
    for (const { key } of replica.list()) replica.tell('ada', 'cancel', { key });
    replica.pass(2 * day);
    expect(replica.groups()).toEqual([]);
    limit(replica, {});
    expect(replica.remains()).toEqual(nothing);
    return work;
  };
  expect(cost(200)).toBe(cost(5));
});

it('a token of the rate wakes a waiting worker when it is due', () => {
  const replica = new Replica();
  limit(replica, { requestsPerSecond: 0.1 }, 'g');
  replica.addMany(2, 't', () => ({ group: 'g' }));
  replica.finishNext();
  replica.take('bob', 1, { waitMs: 60_000 });
  replica.pass(9_999);
  expect(keysIn(replica, 'running')).toEqual([]);
  replica.pass(1);
  expect(keysIn(replica, 'running')).toEqual(['t1']);
});

it('paused and held-back tasks are not abandoned, and the 30 days begin again at a resume', () => {
  const replica = new Replica();
  replica.add('ada', 'plain');
  replica.add('ada', 'grouped', { group: 'g' });
  replica.pass(29 * day);
  replica.tell('ada', 'pause', { paused: true });
  replica.pass(100 * day);
  replica.tell('ada', 'pause', { paused: false });
  replica.pass(29 * day);
  expect(replica.counts()).toEqual({ ready: 2 });
  replica.pass(day);
  expect([keysIn(replica, 'failed'), keysIn(replica, 'ready')]).toEqual([['plain'], ['grouped']]);
});

it.each([
  ['its lease would have ended', (replica: Replica) => replica.pass(20_000)],
  ['its process is lost', (replica: Replica) => replica.apply('val', { kind: 'lost', node: 'bob', epoch: 1 })],
  ['it leaves', (replica: Replica) => replica.tell('bob', 'leave', { id: idOf(1) })],
])('the worker of a cancelled task counts until %s', (_, happen) => {
  const replica = new Replica();
  limit(replica, { concurrency: 1 });
  replica.addMany(2, 't');
  replica.take('bob');
  replica.tell('ada', 'cancel', { key: 't0' });
  expect(replica.take('cy', 1, { waitMs: 60_000 })).toBeUndefined();
  happen(replica);
  expect(keysIn(replica, 'running')).toEqual(['t1']);
});

it('a worker whose lease expired goes on only if its group has room, but may report its result', () => {
  const replica = new Replica();
  limit(replica, { concurrency: 2 });
  replica.add('ada', 'slow');
  const slow = replica.take('bob', 1, { leaseMs: 1_000 }) as TaskRecord;
  replica.pass(1_000);
  replica.addMany(2, 'urgent', () => ({ priority: 1 }));
  for (const id of [1, 2]) replica.take('cy', id);
  expect(replica.held('bob', 'renew', slow)[0]).toBe('GRANT_LOST');
  expect(replica.held('bob', 'finish', slow, { result: encode(1) })).toEqual([undefined]);
  expect(replica.counts()).toEqual({ running: 2, done: 1 });
});

it('a task that asks without a worker holds up its group only if that runs in order', () => {
  for (const [concurrency, next] of [
    [1, undefined],
    [2, 't1'],
  ] as const) {
    const replica = new Replica();
    limit(replica, { concurrency });
    replica.addMany(2, 't');
    const task = replica.take('bob') as TaskRecord;
    replica.held('bob', 'ask', task, { question: 'Go?' });
    replica.held('bob', 'giveBack', task);
    expect(replica.take('cy')?.key).toBe(next);
  }
});

it('a task that is given back waits for a second at most', () => {
  const replica = new Replica();
  replica.add('ada', 'a', { backoffMs: 600_000 });
  replica.held('bob', 'giveBack', replica.take('bob') as TaskRecord);
  replica.pass(1_000);
  expect(replica.counts()).toEqual({ ready: 1 });
});
