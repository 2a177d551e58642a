/** What one member can do to the tasks of others, and what it cannot. */
import { describe, expect, it } from 'vitest';
import {
  keepOpenMs,
  maxFits,
  type TaskRecord,
} from '../../../../../src/protocols/coordination/primitives/tasks/commands.ts';
import { day, encode, Replica as Queue } from './replica.ts';

const [one, two, text] = [encode(1), encode(2), encode('x'.repeat(4_000))];

describe('a member that means harm', () => {
  it('pays for what it writes into the tasks of others', () => {
    const queue = new Queue();
    queue.addMany(60, 't');
    const chargeOf = (node: string): number => queue.usage().byNode.find(([other]) => other === node)?.[1] ?? 0;
    const before = chargeOf('ada');
    for (let n = 0; n < 60; n++) {
      const task = queue.take('eve', n) as TaskRecord;
      queue.held('eve', 'renew', task, { note: text });
      queue.held('eve', 'fail', task, { error: 'x'.repeat(1_000), retry: false });
    }
    expect(chargeOf('eve')).toBeGreaterThan(60 * 5_000);
    // A task itself grows by the names of the writers.
    expect(chargeOf('ada')).toBeLessThan(before + 60 * 50);
  });

  it('starves no other tasks by tasks that fail again and again', () => {
    const queue = new Queue();
    for (let n = 0; n < 40; n++) queue.add('eve', `e${n}`, { for: encode({ zone: `${n}` }) });
    queue.add('ada', 'late', { for: encode({ zone: 'z' }) });
    queue.add('ada', 'urgent', { for: encode({ zone: 'y' }), priority: 1 });
    const done: string[] = [];
    for (let turn = 0; turn < 42; turn++) {
      const task = queue.take('bob', turn, { fits: queue.criteria().slice(0, maxFits) }) as TaskRecord;
      done.push(task.key);
      queue.held('bob', 'fail', task, { error: '', retry: true });
      if (task.key === 'urgent') queue.tell('bob', 'cancel', { key: 'urgent' });
    }
    expect(done[0]).toBe('urgent');
    expect(done).toContain('late');
  });

  it('cannot pass its input for that of another task', () => {
    const queue = new Queue();
    queue.add('eve', 'invoice-8', { input: two });
    expect(queue.add('ada', 'invoice-8')).toEqual(['ALREADY_EXISTS', { key: 'invoice-8' }]);
    expect(queue.add('ada', 'invoice-8', { input: two })).toEqual([0]);
  });

  it('cannot take the worker of another node out of line', () => {
    const queue = new Queue();
    queue.take('bob', 7, { waitMs: 30_000 });
    queue.add('eve', 'bait', { for: two });
    expect(queue.take('eve', 7, { fits: [two] })?.key).toBe('bait');
    queue.add('ada', 'a');
    expect(queue.get('a')?.holder?.node).toBe('bob');
  });

  it('cannot report that the process of another node has ended', () => {
    const queue = new Queue();
    queue.add('ada', 'a');
    queue.take('bob', 1, { epoch: 2 });
    const lost = (by: string, epoch: number) => queue.apply(by, { kind: 'lost', node: 'bob', epoch });
    expect(lost('eve', 2)).toEqual(['NOT_PERMITTED', {}]);
    lost('val', 1);
    expect(queue.get('a')?.holder?.node).toBe('bob');
    lost('val', 2);
    expect(queue.get('a')?.state).toBe('ready');
  });
});

it('gives up what nobody has touched for a month, and forgets it a month later', () => {
  const queue = new Queue();
  queue.add('ada', 'a');
  queue.time += keepOpenMs;
  queue.add('ada', 'b');
  expect(queue.get('a')).toMatchObject({ state: 'failed', error: { code: 'abandoned' } });
  queue.time += keepOpenMs;
  queue.add('ada', 'c');
  expect(queue.get('a')).toBeUndefined();
});

it('tells of a task that waits for many only when it waits for none', () => {
  const queue = new Queue();
  for (const key of ['a', 'b']) queue.add('ada', key);
  for (let n = 0; n < 50; n++) queue.add('ada', `f${n}`, { after: ['a', 'b'] });
  const [a, b] = [queue.take('bob', 1), queue.take('bob', 2)] as [TaskRecord, TaskRecord];
  queue.machine.takeEvents();
  queue.held('bob', 'finish', a, { result: one });
  expect(queue.machine.takeEvents()).toHaveLength(1);
  expect(queue.get('f0')).toMatchObject({ state: 'waiting', after: ['b'] });
  queue.held('bob', 'finish', b, { result: one });
  expect(queue.machine.takeEvents()).toHaveLength(51);
});

describe('tasks that wait for one that fails', () => {
  function failed(): Queue {
    const queue = new Queue();
    queue.add('ada', 'a', { attempts: 1 });
    queue.add('ada', 'x', { priority: -1 });
    queue.add('ada', 'b', { after: ['a', 'x'] });
    queue.add('ada', 'c', { after: ['b'] });
    queue.held('bob', 'fail', queue.take('bob') as TaskRecord, { error: 'no', retry: true });
    queue.add('ada', 'late', { after: ['a'] });
    return queue;
  }
  const all = (queue: Queue): unknown[] => ['a', 'b', 'c', 'late'].map((key) => queue.get(key)?.state);

  it('fail with it and name it, and come back when it is retried', () => {
    const queue = failed();
    expect(all(queue)).toEqual(['failed', 'failed', 'failed', 'failed']);
    expect(queue.get('late')?.error).toEqual({ code: 'dependency-failed', key: 'a' });
    expect(queue.get('c')?.error).toEqual({ code: 'dependency-failed', key: 'b' });
    expect(queue.tell('ada', 'retry', { key: 'b' })).toEqual([false]);
    queue.held('bob', 'finish', queue.take('bob') as TaskRecord, { result: one }); // x
    expect(queue.tell('ada', 'retry', { key: 'a' })).toEqual([true]);
    expect(all(queue)).toEqual(['ready', 'waiting', 'waiting', 'waiting']);
    expect(queue.get('b')?.error).toBeUndefined();
    for (const key of ['a', 'b', 'c', 'late']) {
      const task = queue.take('bob') as TaskRecord;
      expect(task.key).toBe(key);
      queue.held('bob', 'finish', task, { result: one });
    }
  });

  it('are cancelled with it, and say why', () => {
    const queue = failed();
    queue.tell('ada', 'cancel', { key: 'a' });
    expect(all(queue)).toEqual(['cancelled', 'cancelled', 'cancelled', 'cancelled']);
    expect(queue.get('c')?.error).toEqual({ code: 'dependency-cancelled', key: 'a' });
  });

  it('are told without recursion', () => {
    const queue = new Queue();
    queue.add('ada', 't0', { attempts: 1 });
    queue.addMany(5_000, 't', (n) => (n === 0 ? {} : { after: [`t${n - 1}`] }));
    queue.held('bob', 'fail', queue.take('bob') as TaskRecord, { error: 'no', retry: true });
    queue.pass();
    expect(queue.get('t4999')?.state).toBe('failed');
  });
});

it('a task that is given back while it asks a human is still asked about, and goes on with the answer', () => {
  const queue = new Queue();
  queue.add('ada', 'a', { backoffMs: 3_600_000 });
  const task = queue.take('bob') as TaskRecord;
  queue.held('bob', 'ask', task, { question: 'Which one?' });
  queue.held('bob', 'giveBack', task);
  expect(queue.get('a')?.state).toBe('asking');
  expect(queue.tell('eve', 'answer', { key: 'a', answer: one })).toEqual([true]);
  expect(queue.take('bob')?.key).toBe('a');
});

describe('a worker that was silent for longer than its lease', () => {
  function silent(): { queue: Queue; task: TaskRecord } {
    const queue = new Queue();
    queue.add('ada', 'a');
    const task = queue.take('bob') as TaskRecord;
    queue.take('bob', 2, { waitMs: 60_000 });
    queue.time += 20_000;
    queue.tell('ada', 'cancel', { key: 'none' });
    return { queue, task };
  }

  it('has the task again if nobody has taken it, and nothing was lost', () => {
    const { queue, task } = silent();
    expect(queue.get('a')).toMatchObject({ state: 'ready', losses: 1 });
    expect(queue.held('bob', 'renew', task)).toEqual([undefined]);
    expect(queue.get('a')).toMatchObject({ state: 'running', losses: 0, token: task.token, holder: { node: 'bob' } });
    expect(queue.take('eve')).toBeUndefined();
    queue.time += 20_000;
    expect(queue.held('bob', 'finish', task, { result: two })).toEqual([undefined]);
    expect(queue.get('a')).toMatchObject({ state: 'done', losses: 0 });
  });

  it.each(['cancel', 'take'])('has lost it after: %s', (verb) => {
    const { queue, task } = silent();
    if (verb === 'take') queue.take('eve');
    else queue.tell('ada', verb, { key: 'a' });
    expect(queue.held('bob', 'finish', task, { result: two })).toMatchObject(['GRANT_LOST', {}]);
  });

  it('is no other node', () => {
    const { queue, task } = silent();
    expect(queue.held('eve', 'finish', task, { result: two })).toMatchObject(['GRANT_LOST', {}]);
    expect(queue.get('a')?.state).toBe('ready');
  });
});

describe('what a node repeats until it has an answer', () => {
  it('is done once, also when the task has been forgotten, and the validators have started again', () => {
    const queue = new Queue();
    const order = (sent: readonly [number, number], client = 'till') => {
      const task = {
        key: `order-${sent}`,
        input: one,
        priority: 0,
        after: [],
        notBefore: 0,
        attempts: 1,
        backoffMs: 0,
      };
      return queue.tell(client, 'add', { tasks: [task], sent });
    };
    order([5, 1]);
    queue.held('bob', 'finish', queue.take('bob') as TaskRecord, { result: one });
    queue.time += 2 * day;
    queue.add('bob', 'later');
    expect(queue.get('order-5,1')).toBeUndefined();
    const { machine } = queue;
    machine.restore(machine.snapshot());
    expect(order([5, 1])).toEqual([undefined]);
    expect(order([4, 9])).toEqual(['CONFLICT', { reason: 'overtaken' }]);
    expect(queue.get('order-5,1')).toBeUndefined();
    expect(queue.get('order-4,9')).toBeUndefined();
    order([5, 1], 'other');
    order([5, 2]);
    expect([queue.get('order-5,1')?.addedBy, queue.get('order-5,2')?.addedBy]).toEqual(['other', 'till']);
  });

  it('was not done when it was refused', () => {
    const queue = new Queue();
    const finish = (token: number) => queue.tell('till', 'finish', { key: 'a', token, result: one, sent: [1, 1] });
    expect(finish(1)).toMatchObject(['GRANT_LOST', {}]);
    expect(finish(1)).toMatchObject(['GRANT_LOST', {}]);
    queue.add('bob', 'a');
    const { token } = queue.take('till') as TaskRecord;
    expect([finish(token), finish(token)]).toEqual([[undefined], [undefined]]);
    expect(queue.get('a')?.state).toBe('done');
  });
});

it('a task that names a dependency twice is ready when that dependency is done', () => {
  const queue = new Queue();
  queue.add('ada', 'a');
  queue.add('ada', 'b', { after: ['a', 'a'] });
  queue.held('ada', 'finish', queue.take('ada') as TaskRecord, { result: one });
  expect(queue.get('b')).toMatchObject({ state: 'ready', after: [] });
});
