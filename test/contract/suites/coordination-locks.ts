/** Conformance suite for locks, semaphores and elections. */

import assert from 'node:assert/strict';
import { setTimeout as sleep } from 'node:timers/promises';
import { ignoring } from '../../../src/base/catching.ts';
import { QuorateError } from '../../../src/base/errors.ts';
import type { NodeId } from '../../../src/base/identity/node-id.ts';
import {
  type Cases,
  eventually,
  failure,
  longTimeout,
  type MeshSubject,
  nodeAt,
  numbers,
  suiteWith,
  type Three,
  three,
  wrongFields,
} from '../../../src/conformance/suite.ts';
import type { Grants, Leader } from '../../../src/protocols/coordination/primitives/locks/locks.ts';

export interface GrantNode {
  readonly id: NodeId;
  readonly coordination: Grants;
}
type Subject = MeshSubject<GrantNode>;

const inspect = ({ coordination }: GrantNode, name: string): ReturnType<Grants['inspect']> =>
  coordination.inspect(name, longTimeout);

/** Resolves when `count` requests are waiting. */
const inLine = (node: GrantNode, name: string, count: number): Promise<void> =>
  eventually(`${count} wait for ${name}`, async () => ((await inspect(node, name))?.waiting ?? 0) === count);

const lockCases: Cases<Three<GrantNode>, Subject> = {
  'a lock is granted in request order, with increasing tokens': async ([one, two, other]) => {
    const first = await one.coordination.lock('door', longTimeout);
    assert.deepEqual([first.held, first.name], [true, 'door']);
    const second = two.coordination.lock('door', longTimeout);
    await inLine(one, 'door', 1);
    const third = other.coordination.lock('door', longTimeout);
    await inLine(one, 'door', 2);
    await first.release();
    assert.equal(first.held, false);
    const heldSecond = await second;
    assert.ok(heldSecond.token > first.token);
    await heldSecond.release();
    assert.ok((await third).token > heldSecond.token);
  },

  'a waiter that timed out is skipped, and the next one gets the lock': async ([one, two, other]) => {
    const held = await one.coordination.lock('door', longTimeout);
    const next = inLine(one, 'door', 1).then(() => other.coordination.lock('door', longTimeout));
    const late = two.coordination.lock('door', { timeoutMs: 1_000 });
    await failure('TIMED_OUT', late, { name: 'door', holder: one.id });
    await held.release();
    assert.equal((await next).held, true);
    assert.equal((await inspect(one, 'door'))?.waiting, 0);
  },

  'a waiter whose signal aborts leaves the queue': async ([one, two]) => {
    await one.coordination.lock('door', longTimeout);
    const stop = new AbortController();
    const waiting = two.coordination.lock('door', { ...longTimeout, signal: stop.signal });
    await inLine(one, 'door', 1);
    stop.abort(new Error('enough'));
    await assert.rejects(waiting, /enough/);
    await inLine(one, 'door', 0);
  },

  'with wait: false, the error immediately names the holder': async ([one, two]) => {
    await one.coordination.lock('door', longTimeout);
    await failure('TIMED_OUT', two.coordination.lock('door', { wait: false, ...longTimeout }), { holder: one.id });
  },

  'a lock is renewed for as long as its holder is alive': async ([one, two]) => {
    const leaseMs = 2_000;
    const held = await one.coordination.lock('door', { leaseMs, ...longTimeout });
    const leaseEnd = async () => (await inspect(two, 'door'))?.holders[0]?.leaseEndsAt ?? 0;
    const first = await leaseEnd();
    while ((await leaseEnd()) < first + leaseMs) {
      assert.ok(held.held, 'the lock was lost');
      await sleep(50);
    }
    await failure('TIMED_OUT', two.coordination.lock('door', { wait: false, ...longTimeout }));
  },

  'a released lock reports that it is lost, and releasing it again has no effect': async ([one, two]) => {
    const held = await one.coordination.lock('door', longTimeout);
    held.assertHeld();
    await Promise.all([held.release(), held.release()]);
    const { aborted, reason } = held.signal;
    assert.ok(aborted && reason instanceof QuorateError && reason.code === 'GRANT_LOST');
    assert.throws(() => held.assertHeld(), reason);
    const next = await two.coordination.lock('door', longTimeout);
    await held.release();
    assert.equal(next.held, true);
    assert.equal((await inspect(one, 'door'))?.holders[0]?.token, next.token);
  },

  'a lock is released at the end of its block': async ([one, two]) => {
    {
      await using lock = await one.coordination.lock('door', longTimeout);
      assert.equal(lock.held, true);
    }
    assert.equal((await two.coordination.lock('door', { wait: false, ...longTimeout })).held, true);
  },

  'under contention, every caller holds the lock once and exclusively': async (_, subject) => {
    let inside = 0;
    const tokens: number[] = [];
    const visit = async ({ coordination }: GrantNode): Promise<void> => {
      await using lock = await coordination.lock('door', longTimeout);
      inside += 1;
      assert.equal(inside, 1);
      assert.ok(lock.token > (tokens.at(-1) ?? 0));
      tokens.push(lock.token);
      await new Promise((resolve) => setImmediate(resolve));
      inside -= 1;
    };
    await Promise.all(numbers(30).map((index) => visit(nodeAt(subject, index % 3))));
    assert.equal(tokens.length, 30);
  },

  'held lists all locks by name, across several pages': async ([one, two]) => {
    const names = numbers(60).map((number) => `held/${String(number).padStart(2, '0')}`);
    await Promise.all(names.map((name) => one.coordination.lock(name, longTimeout)));
    const waiting = new AbortController();
    const waits = two.coordination
      .lock('held/59', { ...longTimeout, signal: waiting.signal })
      .catch(ignoring((error) => error === waiting.signal.reason));
    await inLine(one, 'held/59', 1);
    const all = (await two.coordination.held(longTimeout)).filter(({ name }) => name.startsWith('held/'));
    assert.deepEqual(
      all.map(({ name }) => name),
      names,
    );
    assert.deepEqual([all[0]?.holders[0]?.node, all[0]?.waiting, all.at(-1)?.waiting], [one.id, 0, 1]);
    assert.equal((await two.coordination.held({ limit: 2, ...longTimeout })).length, 2);
    waiting.abort();
    await waits;
  },

  'errors name the invalid arguments, and nothing changes': async ([node]) => {
    const error = await failure('INVALID_ARGUMENT', node.coordination.lock('', { leaseMs: 1, timeoutMs: -1 }));
    assert.deepEqual(wrongFields(error), ['leaseMs', 'name', 'timeoutMs']);
    await failure('INVALID_ARGUMENT', node.coordination.semaphore('gpu', { permits: 2, count: 3 }));
    assert.equal(await inspect(node, 'gpu'), undefined);
  },
};

const semaphoreCases: Cases<Three<GrantNode>, Subject> = {
  'a semaphore grants at most its permits, and small requests do not overtake': async ([one, two, other]) => {
    const terms = { permits: 3, ...longTimeout };
    const large = await one.coordination.semaphore('gpu', { ...terms, count: 2 });
    const small = await two.coordination.semaphore('gpu', terms);
    const waiting = other.coordination.semaphore('gpu', { ...terms, count: 2 });
    await inLine(one, 'gpu', 1);
    await small.release();
    await failure('TIMED_OUT', two.coordination.semaphore('gpu', { ...terms, wait: false }));
    const { sort, permits, free, waiters } = (await inspect(two, 'gpu')) ?? assert.fail('nobody has it');
    assert.deepEqual([sort, permits, free], ['semaphore', 3, 1]);
    assert.deepEqual([waiters.length, waiters[0]?.node, waiters[0]?.count], [1, other.id, 2]);
    await large.release();
    assert.equal((await waiting).count, 2);
  },

  'conflicting permit counts are rejected, and the error reports both': async ([one, two]) => {
    await one.coordination.semaphore('gpu', { permits: 3, ...longTimeout });
    const other = two.coordination.semaphore('gpu', { permits: 4, ...longTimeout });
    await failure('ALREADY_EXISTS', other, { permits: 3, asked: 4 });
    await failure('ALREADY_EXISTS', two.coordination.lock('gpu', longTimeout));
  },
};

const electionCases: Cases<Three<GrantNode>, Subject> = {
  'all nodes see the same leader, and a new one after it resigns': async ([one, two, other]) => {
    const leader = () => other.coordination.election('scheduler').leader(longTimeout);
    assert.equal(await leader(), undefined);
    const first = await one.coordination.election('scheduler').campaign({ value: { at: 'one' }, ...longTimeout });
    assert.deepEqual(await leader(), { node: one.id, token: first.token, value: { at: 'one' } });
    assert.deepEqual(first.value, { at: 'one' });
    const second = two.coordination.election('scheduler').campaign({ value: 'two' });
    await inLine(one, 'scheduler', 1);
    await first.release();
    const { token } = await second;
    assert.ok(token > first.token);
    assert.deepEqual(await leader(), { node: two.id, token, value: 'two' });
  },

  'an election can be watched': async ([one, two]) => {
    const stop = new AbortController();
    const terms = two.coordination.election('scheduler').watch({ signal: stop.signal })[Symbol.asyncIterator]();
    const next = async (): Promise<Leader | undefined> => (await terms.next()).value as Leader | undefined;
    assert.equal(await next(), undefined);
    const leadership = await one.coordination.election('scheduler').campaign({ value: 1, ...longTimeout });
    assert.deepEqual(await next(), { node: one.id, token: leadership.token, value: 1 });
    await leadership.release();
    assert.equal(await next(), undefined);
    const end = terms.next();
    stop.abort();
    assert.equal((await end).done, true);
  },

  'an oversized leader value is rejected': async ([{ coordination }]) => {
    const campaign = coordination.election('scheduler').campaign({ value: 'x'.repeat(3_000), ...longTimeout });
    await failure('PAYLOAD_TOO_LARGE', campaign);
  },
};

export const grantConformance = suiteWith(three<GrantNode>, { ...lockCases, ...semaphoreCases, ...electionCases });
