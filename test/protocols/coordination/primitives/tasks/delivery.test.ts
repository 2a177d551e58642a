/** Tasks and results that come with an event, when that event is lost or late, or its worker is gone. */

import { expect, it, vi } from 'vitest';
import { OrderedTasks } from '../../../../../src/protocols/coordination/primitives/tasks/ordered-tasks.ts';
import { TasksReducer } from '../../../../../src/protocols/coordination/primitives/tasks/reducer.ts';
import type { Task } from '../../../../../src/protocols/coordination/primitives/tasks/tasks.ts';
import { unwrap } from '../../../../../src/protocols/store/client/answers.ts';
import { SharedOrder, settle } from '../../../store/local-store.ts';
import { encode, type Fields, idOf, Replica } from './replica.ts';

/** Bob waits, and never sends anything again. */
function assigned(adder: string, { epoch = 1, leaseMs = 10_000, ...task }: Fields = {}): Replica {
  const replica = new Replica();
  replica.tell('bob', 'exchange', { id: idOf(1), fits: [], leaseMs, epoch: 1, ended: [], count: 1, waitMs: 60_000 });
  const usual = { key: 'a', input: encode(1), priority: 0, after: [], notBefore: 0, attempts: 1, backoffMs: 0 };
  replica.tell(adder, 'add', { epoch, tasks: [{ ...usual, ...task }] });
  return replica;
}

it.each<[string, string, Fields]>([
  ['another node adds it', 'ada', {}],
  ['a later process of its node adds it', 'bob', { epoch: 2 }],
  ['its losses are limited', 'bob', { maxLosses: 1 }],
  ['its input is too long for an event', 'bob', { input: encode('x'.repeat(3_000)) }],
])('a dead worker costs a task two seconds and no loss if %s', (_, adder, fields) => {
  const replica = assigned(adder, fields);
  expect(replica.get('a')?.holder?.knows).toBe(false);
  replica.pass(2_000);
  expect(replica.get('a')).toMatchObject({ state: 'ready', losses: 0, failures: 0 });
});

it('a delivered task has its whole lease and counts its loss; the next worker confirms it, and fences the first', () => {
  const replica = assigned('bob');
  const { token } = replica.get('a') ?? {};
  replica.tell('cy', 'exchange', {
    id: idOf(2),
    fits: [],
    leaseMs: 500,
    epoch: 1,
    ended: [],
    count: 1,
    waitMs: 60_000,
  });
  replica.pass(9_999);
  expect(replica.get('a')?.holder).toMatchObject({ node: 'bob', knows: true });
  replica.pass(1);
  expect(replica.get('a')).toMatchObject({ losses: 1, failures: 0, holder: { node: 'cy', knows: false } });
  expect(replica.tell('bob', 'finish', { key: 'a', token, result: encode(1) })[0]).toBe('GRANT_LOST');
});

/** A node whose events wait for `deliver`. */
function rig() {
  const shared = new SharedOrder([new TasksReducer()]);
  const node = shared.node();
  const events: (() => void)[] = [];
  const { subscribe } = node.ordering;
  vi.spyOn(node.ordering, 'subscribe').mockImplementation((topic, subscriber) =>
    subscribe(topic, (payload) => void events.push(() => subscriber(payload))),
  );
  const tasks = new OrderedTasks(node);
  const queue = tasks.tasks('q');
  const begun: Task[] = [];
  return {
    ...{ shared, node, tasks, queue, begun },
    record: async () => unwrap(await node.client.query({ kind: 'tasks.get', queue: 'q', key: 'a' })),
    other: new OrderedTasks(shared.node()).tasks('q'),
    async deliver(): Promise<void> {
      for (const event of events.splice(0)) event();
      await settle();
    },
    async work(): Promise<void> {
      void queue.work((task) => new Promise(() => begun.push(task)), { leaseMs: 4_000 });
      await settle();
    },
  };
}

it('a worker that missed the event gets the same task after the gap', async () => {
  const { shared, node, queue, record, begun, work, deliver } = rig();
  await work();
  shared.deafen(node.self);
  await queue.add({ key: 'a', input: 1 });
  shared.undeafen(node.self, { gap: true });
  await deliver();
  expect(begun.map(({ key }) => key)).toEqual(['a']);
  expect(await record()).toMatchObject({ state: 'running', losses: 0, failures: 0 });
});

it('a worker does not begin on an event that comes after another has the task', async () => {
  const { shared, queue, other, begun, work, deliver } = rig();
  await work();
  await queue.add({ key: 'a', input: 1 });
  await shared.clock.advance(4_000);
  expect((await other.take())?.key).toBe('a');
  await deliver();
  expect(begun).toEqual([]);
});

it('a worker that is cut off stops before the lease of a delivered task ends, though the event was late', async () => {
  const { shared, node, queue, begun, work, deliver } = rig();
  await work();
  await shared.clock.advance(1_000);
  await queue.add({ key: 'a', input: 1 });
  shared.fail(node.self, ...Array<'before'>(100).fill('before'));
  await shared.clock.advance(800);
  await deliver();
  await shared.clock.advance(2_600);
  expect(begun[0]?.signal.aborted).toBe(false);
  await shared.clock.advance(200);
  expect(begun[0]?.signal.aborted).toBe(true);
});

it('a worker that stops while its task is on the way frees it without a loss', async () => {
  const { tasks, queue, record, begun, work, deliver } = rig();
  await work();
  await queue.add({ key: 'a', input: 1 });
  await tasks.stop();
  await deliver();
  expect([begun, await record()]).toMatchObject([[], { state: 'ready', losses: 0, failures: 0 }]);
});

it('the late event of an earlier task with the same key is no result', async () => {
  const { queue, other, deliver } = rig();
  await other.add([
    { key: 'a', input: 1 },
    { key: 'b', input: 1, delayMs: 60_000 },
  ]);
  void queue.result('b'); // Keeps the topic subscribed.
  await (await other.take())?.finish('old');
  await other.add({ key: 'a', input: 2, replace: true });
  const result = queue.result('a');
  await settle();
  await deliver();
  await (await other.take())?.finish('new');
  await deliver();
  expect(await result).toBe('new');
});
