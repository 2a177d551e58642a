/** How long ended tasks stay, and what goes on when the store is full. */
import { describe, expect, it } from 'vitest';
import type { TaskRecord } from '../../../../../src/protocols/coordination/primitives/tasks/commands.ts';
import { day, encode, type Fields, minute, nothing, Replica } from './replica.ts';

const text = encode('x'.repeat(4_000));

/** Returns a queue with one task in each of the ended states. */
function ended(keep?: Fields, quotaBytes = 2 ** 30, keys = ['done', 'failed', 'cancelled']): Replica {
  const replica = new Replica({ quotaBytes });
  for (const key of keys) replica.add('ada', key);
  if (keep !== undefined) replica.tell('ada', 'add', { tasks: [], keep });
  replica.finishNext();
  replica.failNext();
  replica.tell('ada', 'cancel', { key: keys[2] as string });
  return replica;
}

/** Adds tasks until one is refused, and returns the refusal. */
function fill(replica: Replica, client = 'ada'): unknown {
  for (let n = 0; ; n++) {
    const told = replica.add(client, `${client}${n}`, { input: encode('x'.repeat(500)) });
    if (told.length > 1) return told;
  }
}

it.each([
  [undefined, day, 30 * day],
  [{ doneMs: 1_000 }, 1_000, 30 * day],
  [{ doneMs: 50 * day, failedMs: 400 * day }, 50 * day, 400 * day],
])('with the retention %j, tasks stay for %i ms, and failed ones for %i ms', (keep, doneMs, failedMs) => {
  const replica = ended(keep);
  replica.pass(doneMs - 1);
  expect(replica.counts()).toEqual({ done: 1, failed: 1, cancelled: 1 });
  replica.pass(1);
  expect(replica.counts()).toEqual({ failed: 1 });
  replica.pass(failedMs - doneMs - 1);
  expect(replica.counts()).toEqual({ failed: 1 });
  replica.pass(1);
  expect(replica.remains()).toEqual(nothing);
});

it('keeps tasks for ever, until a shorter retention is set', () => {
  const replica = ended({ doneMs: Number.POSITIVE_INFINITY, failedMs: Number.POSITIVE_INFINITY });
  replica.pass(10_000 * day);
  expect(replica.counts()).toEqual({ done: 1, failed: 1, cancelled: 1 });
  replica.take('bob', 1, { keep: { doneMs: day } });
  replica.pass();
  expect(replica.counts()).toEqual({ failed: 1 });
});

it.each(['before', 'after'])('keeps a result for a task that was added %s it, until that task is done', (when) => {
  const replica = new Replica();
  replica.add('ada', 'a');
  if (when === 'after') replica.finishNext(text);
  replica.add('ada', 'b', { after: ['a'] });
  if (when === 'before') replica.finishNext(text);
  replica.failNext();
  replica.pass(20 * day);
  expect(replica.tell('ada', 'delete', { key: 'a' })).toEqual([false]);
  expect(replica.tell('ada', 'deleteEnded', { state: 'done' })).toEqual([{ deleted: 0, left: 0 }]);
  replica.tell('ada', 'retry', { key: 'b' });
  expect(replica.list('q', 'done')).toMatchObject([{ key: 'a', result: new Uint8Array(text) }]);
  replica.finishNext();
  replica.pass();
  expect(replica.list()).toMatchObject([{ key: 'b' }]);
});

it('deletes only tasks that have ended, and frees their keys', () => {
  const replica = ended();
  replica.add('ada', 'open');
  const deleted = ['done', 'failed', 'cancelled', 'open', 'unknown'].map((key) =>
    replica.tell('eve', 'delete', { key }),
  );
  expect(deleted.flat()).toEqual([true, true, true, false, false]);
  expect(replica.add('ada', 'done', { input: text })).toEqual([1]);
  expect(replica.counts()).toEqual({ ready: 2 });
});

describe('when space is short', () => {
  /** Keys as the library makes them, which begin with the date. */
  const generated = [0, 1, 2].map((n) => (1_000_000 * 1_024 + n).toString(16).padStart(14, '0').padEnd(32, '0'));

  it('default retentions end after a minute, and are counted', () => {
    const replica = ended(undefined, 100_000, generated);
    fill(replica);
    replica.pass(minute - 1);
    expect(replica.counts()).toMatchObject({ done: 1, failed: 1, cancelled: 1 });
    replica.pass(1);
    expect(Object.keys(replica.counts())).toEqual(['ready']);
    expect(replica.usage().forgotten).toBe(3);
  });

  it('a task with a chosen key stays for its whole time', () => {
    const replica = ended(undefined, 100_000);
    fill(replica);
    replica.pass(day - 1);
    expect(replica.counts()).toMatchObject({ done: 1, failed: 1, cancelled: 1 });
    replica.pass(1);
    expect(replica.get('done')).toBeUndefined();
  });

  it('chosen retentions hold, and so do the results that open tasks need', () => {
    const replica = ended({ failedMs: day }, 100_000, generated);
    replica.add('ada', 'next', { after: generated.slice(0, 1) });
    fill(replica);
    replica.pass(60 * minute);
    expect(generated.map((key) => replica.get(key)?.state)).toEqual(['done', 'failed', undefined]);
  });

  it('new tasks are refused, and open ones go on', () => {
    const replica = new Replica({ quotaBytes: 100_000 });
    expect(fill(replica)).toMatchObject(['LIMIT_EXCEEDED', { what: 'storage' }]);
    const task = replica.take('bob') as TaskRecord;
    expect(replica.held('bob', 'renew', task, { note: text })).toEqual([undefined]);
    expect(replica.held('bob', 'finish', task, { result: encode('x'.repeat(30_000)) })).toEqual([undefined]);
  });

  it('even beyond the reserve, tasks can be taken, renewed, ended and deleted', () => {
    const replica = new Replica({ quotaBytes: 100_000 });
    fill(replica);
    while (replica.finishNext(text).length === 1);
    replica.apply('val', { kind: 'storage.quota', bytes: 10_000 });
    const task = replica.take('bob', 2, { agent: 'agent' }) as TaskRecord;
    expect(replica.held('bob', 'finish', task, { result: text })).toMatchObject(['LIMIT_EXCEEDED', {}]);
    expect(replica.held('bob', 'renew', task)).toEqual([undefined]);
    expect(replica.held('bob', 'fail', task, { error: 'no room', retry: false })).toEqual([undefined]);
    expect(replica.finishNext()).toEqual([undefined]);
    for (const { key } of replica.list('q', 'ready')) expect(replica.tell('ada', 'cancel', { key })).toEqual([true]);
    for (const { key } of replica.list()) expect(replica.tell('ada', 'delete', { key })).toEqual([true]);
    expect(replica.counts()).toEqual({});
  });
});
