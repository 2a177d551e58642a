import { describe, expect, test } from 'vitest';
import { isQuorateError } from '../../../../../src/base/errors.ts';
import type { Value } from '../../../../../src/base/value.ts';
import type { Barrier, BarrierOptions } from '../../../../../src/protocols/coordination/primitives/barrier/barrier.ts';
import { commandSchema, querySchema } from '../../../../../src/protocols/coordination/primitives/barrier/commands.ts';
import { OrderedBarriers } from '../../../../../src/protocols/coordination/primitives/barrier/ordered-barriers.ts';
import { BarrierReducer } from '../../../../../src/protocols/coordination/primitives/barrier/reducer.ts';
import { isKnownIn } from '../../../../../src/protocols/store/machine/since.ts';
import { type Store, unwrap } from '../../../../../src/protocols/store/store.ts';
import { localNode, ManualClock, SharedOrder, settle } from '../../../store/local-store.ts';
import { identityOf, verify } from './table.ts';

interface Person {
  readonly store: Store;
  readonly barriers: OrderedBarriers;
  readonly barrier: Barrier;
}

async function meet(
  options: Omit<BarrierOptions, 'id'>,
  people = 2,
  agents?: Map<string, { node: Store['self']; zone: string }>,
): Promise<{ order: SharedOrder; clock: ManualClock; all: Person[] }> {
  const clock = new ManualClock();
  const order = new SharedOrder([new BarrierReducer(verify)], clock);
  const all: Person[] = [];
  for (let n = 0; n < people; n++) {
    const plain = order.node(identityOf(n));
    const store = agents === undefined ? plain : { ...plain, locate: (agent: string) => agents.get(agent) };
    const barriers = new OrderedBarriers(store);
    all.push({ store, barriers, barrier: await barriers.barrier({ id: 'b', ...options }) });
  }
  return { order, clock, all };
}

/** The result, or the error, so that nothing goes unhandled while time is moved. */
const caught = (promise: Promise<unknown>): Promise<{ value?: unknown; error?: unknown }> =>
  promise.then(
    (value) => ({ value }),
    (error: unknown) => ({ error }),
  );

const error = (code: string, data: Record<string, unknown> = {}) => ({
  error: expect.objectContaining({ code, data: expect.objectContaining(data) }),
});

describe('arriving', () => {
  test('everybody gets the same, generation after generation', async () => {
    const { all } = await meet({ participants: 3 }, 3);
    let token = 0;
    for (let generation = 1; generation <= 3; generation++) {
      const passages = await Promise.all(all.map(({ barrier }) => barrier.arrive()));
      for (const passage of passages) expect(passage).toEqual(passages[0]);
      expect(passages[0]).toMatchObject({ generation, arrived: 3, missing: [], missingUnnamed: 0 });
      expect(passages[0]?.token).toBeGreaterThan(token);
      token = passages[0]?.token ?? 0;
    }
    // One command per arrival and generation, and one to open.
    expect(all.map(({ barriers }) => barriers.counters.toGroup)).toEqual([4, 4, 4]);
  });

  test('in one process, each participant by its own name', async () => {
    const { store } = localNode([new BarrierReducer(verify)]);
    const barriers = new OrderedBarriers(store);
    const barrier = await barriers.barrier({ id: 'b', participants: ['a', 'b'] });
    await expect(barrier.arrive()).rejects.toMatchObject({ code: 'INVALID_ARGUMENT' });
    const a = barrier.arrive({ as: 'a' });
    await expect(barrier.arrive({ as: 'a' })).rejects.toMatchObject({ code: 'INVALID_ARGUMENT' });
    const sent = barriers.counters.toGroup;
    await expect(barrier.arrive({ as: 'c' })).rejects.toMatchObject({
      code: 'NOT_PERMITTED',
      message: expect.stringContaining('it is not a participant'),
    });
    // Who was refused has nothing to take back.
    expect(barriers.counters.toGroup).toBe(sent + 1);
    expect(await barrier.status()).toMatchObject({ generation: 1, expected: 2, arrived: ['a'], missing: ['b'] });
    expect(await barrier.arrive({ as: 'b' })).toEqual(await a);
    expect(await barrier.status()).toMatchObject({
      generation: 2,
      arrivedCount: 0,
      last: { generation: 1, opened: true },
    });
  });

  test('a named participant arrives where it lives, without saying its name', async () => {
    const agents = new Map([
      ['a', { node: identityOf(0).id, zone: 'z' }],
      ['b', { node: identityOf(1).id, zone: 'z' }],
    ]);
    const { all } = await meet({ participants: ['a', 'b'] }, 2, agents);
    const [first, second] = all as [Person, Person];
    await expect(first.barrier.arrive({ as: 'b' })).rejects.toMatchObject({ code: 'NOT_PERMITTED' });
    const both = await Promise.all([first.barrier.arrive(), second.barrier.arrive()]);
    expect(both[0]).toEqual(both[1]);
  });

  test('other terms are refused, with both shown', async () => {
    const { all } = await meet({ participants: 2, onLost: 'break' });
    const again = all[0]?.barriers.barrier({ id: 'b', participants: 3 });
    await expect(again).rejects.toMatchObject({
      code: 'ALREADY_EXISTS',
      message: expect.stringMatching(/"count":2.*"count":3/),
    });
    for (const options of [
      {},
      { participants: [] },
      { participants: 0 },
      { participants: ['a', 'a'] },
      { participants: 2, perZone: { a: 1 } },
      { participants: 2, minimum: 1 },
      { participants: 2, onLost: 'proceed' as const, minimum: 3 },
      { participants: 2, leaseMs: 1 },
    ]) {
      await expect(all[0]?.barriers.barrier({ id: 'c', ...options })).rejects.toMatchObject({
        code: 'INVALID_ARGUMENT',
      });
    }
    await expect(all[0]?.barriers.barrier({ id: '', participants: 2 })).rejects.toMatchObject({
      code: 'INVALID_ARGUMENT',
    });
  });

  test('an old handle finds the generation of today, and a forgotten barrier again', async () => {
    const { clock, order, all } = await meet({ participants: 1 }, 2);
    const [first, second] = all as [Person, Person];
    for (let generation = 1; generation < 10; generation++) await first.barrier.arrive();
    expect(await second.barrier.arrive()).toMatchObject({ generation: 10 });
    await clock.advance(3_600_001);
    order.tick();
    expect(await second.barrier.arrive()).toMatchObject({ generation: 1 });
    expect(await first.barrier.status()).toMatchObject({ generation: 2 });
    expect(await first.barrier.arrive()).toMatchObject({ generation: 2 });
  });
});

describe('giving up', () => {
  test('who times out is withdrawn, and the others need it again', async () => {
    const { clock, all } = await meet({ participants: 2 });
    const [first, second] = all as [Person, Person];
    const waiting = caught(first.barrier.arrive({ timeoutMs: 1_000 }));
    await clock.advance(1_000);
    expect(await waiting).toEqual(error('TIMED_OUT', { afterMs: 1_000, withdrawn: true }));
    expect(await second.barrier.status()).toMatchObject({ arrivedCount: 0 });
    const both = [second.barrier.arrive(), first.barrier.arrive()];
    expect(await both[0]).toEqual(await both[1]);
    expect(clock.timers).toBe(0);
  });

  test('who aborts is gone at once, and can come again', async () => {
    const { all } = await meet({ participants: 2 });
    const [first, second] = all as [Person, Person];
    const reason = new Error('enough');
    const abort = new AbortController();
    const waiting = caught(first.barrier.arrive({ signal: abort.signal }));
    await settle();
    abort.abort(reason);
    expect(await waiting).toEqual({ error: reason });
    const again = first.barrier.arrive();
    await settle();
    expect(await second.barrier.status()).toMatchObject({ arrivedCount: 1 });
    expect(await second.barrier.arrive()).toEqual(await again);
    const gone = AbortSignal.abort(reason);
    expect(await caught(first.barrier.arrive({ signal: gone }))).toEqual({ error: reason });
    expect(await first.barrier.status()).toMatchObject({ arrivedCount: 0 });
  });

  test('if it opened meanwhile, that counts', async () => {
    const { order, clock, all } = await meet({ participants: 2 });
    const [first, second] = all as [Person, Person];
    const waiting = caught(first.barrier.arrive({ timeoutMs: 1_000 }));
    await settle();
    order.deafen(first.store.self);
    const passage = await second.barrier.arrive();
    await clock.advance(1_000);
    expect(await waiting).toEqual({ value: passage });
  });

  test('a generation that ended without the participant does not count', async () => {
    const { order, clock, all } = await meet({ participants: 1 });
    const [first, second] = all as [Person, Person];
    await second.barrier.arrive();
    order.fail(first.store.self, 'later');
    const waiting = caught(first.barrier.arrive({ timeoutMs: 20 }));
    await clock.advance(20);
    expect(await waiting).toEqual(error('TIMED_OUT', { withdrawn: true }));
  });

  test('a withdrawal that nobody confirms is said to be so, and a late arrival does not count', async () => {
    const { order, clock, all } = await meet({ participants: 2 });
    const [first, second] = all as [Person, Person];
    order.fail(first.store.self, 'later');
    const waiting = caught(first.barrier.arrive({ timeoutMs: 20 }));
    await clock.advance(20);
    expect(await waiting).toEqual(error('TIMED_OUT', { withdrawn: true }));
    order.runLate();
    expect(await second.barrier.status()).toMatchObject({ arrivedCount: 0 });
    const unsure = caught(first.barrier.arrive({ timeoutMs: 20 }));
    await settle();
    order.fail(first.store.self, 'before');
    await clock.advance(20);
    expect(await unsure).toEqual(error('TIMED_OUT', { withdrawn: false }));
  });
});

describe('when replies and events are lost', () => {
  test('a reply that is lost: the same try again, counted once', async () => {
    const { order, clock, all } = await meet({ participants: 2 });
    const [first, second] = all as [Person, Person];
    order.fail(first.store.self, 'after');
    const waiting = first.barrier.arrive();
    await clock.advance(100);
    expect(await second.barrier.status()).toMatchObject({ arrivedCount: 1 });
    order.fail(second.store.self, 'after');
    const last = second.barrier.arrive();
    await clock.advance(100);
    expect(await waiting).toEqual(await last);
    expect(await second.barrier.status()).toMatchObject({ generation: 2, arrivedCount: 0 });
  });

  test('an opening that is heard before the own arrival counts is not taken for the next one', async () => {
    const { order, clock, all } = await meet({ participants: 2 }, 3);
    const [first, second, third] = all as [Person, Person, Person];
    order.fail(first.store.self, 'later');
    const late = first.barrier.arrive();
    await settle();
    await Promise.all([second.barrier.arrive(), third.barrier.arrive()]);
    await clock.advance(200);
    expect(await second.barrier.status()).toMatchObject({ generation: 2, arrivedCount: 1 });
    expect(await second.barrier.arrive()).toMatchObject({ generation: 2 });
    expect(await late).toMatchObject({ generation: 2, arrived: 2 });
  });

  test('no quorum: it has not run, and says so', async () => {
    const { order, all } = await meet({ participants: 2 });
    const [first] = all as [Person];
    order.fail(first.store.self, 'before');
    await expect(first.barrier.arrive()).rejects.toMatchObject({ code: 'NO_QUORUM' });
  });

  test('an event that is lost is found with the next renewal, and after a gap at once', async () => {
    const { order, clock, all } = await meet({ participants: 2, leaseMs: 3_000 });
    const [first, second] = all as [Person, Person];
    for (const gap of [true, false]) {
      const waiting = first.barrier.arrive();
      await settle();
      order.deafen(first.store.self);
      const passage = await second.barrier.arrive();
      order.undeafen(first.store.self, { gap });
      if (!gap) await clock.advance(1_000);
      expect(await waiting).toEqual(passage);
    }
  });

  test('who waits for longer than its lease keeps its place', async () => {
    const { clock, order, all } = await meet({ participants: 2, onLost: 'break', leaseMs: 3_000 });
    const [first, second] = all as [Person, Person];
    const waiting = first.barrier.arrive({ timeoutMs: 60_000 });
    await clock.advance(30_000);
    order.tick();
    const passage = await second.barrier.arrive();
    expect(await waiting).toEqual(passage);
  });
});

describe('losses', () => {
  test('everybody hears that it is broken, alike', async () => {
    const { order, clock, all } = await meet({ participants: 3, deadlineMs: 2_000 }, 3);
    const waiting = all.slice(0, 2).map(({ barrier }) => caught(barrier.arrive()));
    await clock.advance(2_000);
    order.tick();
    const expected = error('BARRIER_BROKEN', {
      name: 'b',
      generation: 1,
      reason: 'deadline',
      arrived: 2,
      missingUnnamed: 1,
    });
    for (const each of waiting) expect(await each).toEqual(expected);
    const next = await Promise.all(all.map(({ barrier }) => barrier.arrive()));
    expect(next.map(({ generation }) => generation)).toEqual([2, 2, 2]);
  });

  test('a process that stood still past its lease comes again by itself', async () => {
    const { order, clock, all } = await meet({ participants: 2, leaseMs: 3_000 });
    const [first, second] = all as [Person, Person];
    const waiting = first.barrier.arrive({ timeoutMs: 60_000 });
    await settle();
    clock.sleep(5_000);
    order.tick();
    expect(await second.barrier.status()).toMatchObject({ arrivedCount: 0 });
    await clock.advance(0);
    expect(await second.barrier.arrive()).toEqual(await waiting);
  });

  test('two that wait and see an agent vanish from the registry go on without it; one alone does not', async () => {
    const agents = new Map(['a', 'b', 'c'].map((agent, n) => [agent, { node: identityOf(n).id, zone: 'z' }] as const));
    const { clock, all } = await meet({ participants: ['a', 'b', 'c'], onLost: 'proceed', leaseMs: 3_000 }, 3, agents);
    const [first, second] = all as [Person, Person];
    const one = first.barrier.arrive({ timeoutMs: 60_000 });
    await settle();
    agents.delete('c');
    await clock.advance(10_000);
    expect(await first.barrier.status()).toMatchObject({ arrived: ['a'], lost: [] });
    const two = second.barrier.arrive({ timeoutMs: 60_000 });
    await clock.advance(2_000);
    expect(await one).toMatchObject({ arrived: 2, missing: ['c'] });
    expect(await two).toEqual(await one);
  });

  test('who knows better can say so; only of those who are named', async () => {
    const { all } = await meet({ participants: ['a', 'b', 'c'], onLost: 'break' }, 3);
    const [first, second] = all as [Person, Person];
    const waiting = caught(first.barrier.arrive({ as: 'a' }));
    await settle();
    await first.barrier.reportLost('c');
    await second.barrier.reportLost('c');
    expect(await waiting).toEqual(error('BARRIER_BROKEN', { reason: 'lost', missing: ['b', 'c'] }));
    const stranger = await caught(first.barrier.reportLost('stranger'));
    expect(isQuorateError(stranger.error, 'INVALID_ARGUMENT')).toBe(true);
  });
});

test('a participant whose mesh stops is told at once, and is lost when its lease expires', async () => {
  const { all, clock } = await meet({ participants: 3, onLost: 'break', leaseMs: 3_000 });
  const [first, second] = all as [Person, Person];
  const stopping = caught(first.barrier.arrive());
  const staying = caught(second.barrier.arrive());
  await settle();
  first.barriers.stop();
  expect(await stopping).toEqual(error('STOPPED'));
  await clock.advance(5_000);
  expect(await staying).toEqual(error('BARRIER_BROKEN', { reason: 'lost' }));
});

describe('a person', () => {
  const as = 'subject:ada';

  test('stays arrived without a node or a lease, and counts once from any node', async () => {
    const { all, clock } = await meet({ participants: [{ subject: 'ada' }, 'b'], onLost: 'break' });
    const [first, second] = all as [Person, Person];
    const waiting = caught(first.barrier.arrive({ as, timeoutMs: 100 }));
    await settle();
    await clock.advance(60_000);
    expect(await waiting).toEqual(error('TIMED_OUT', { withdrawn: false, generation: 1 }));
    first.barriers.stop();

    const joined = await second.barriers.barrier({ id: 'b', create: false });
    const again = joined.arrive({ as, generation: 1 });
    const passage = await joined.arrive({ as: 'b' });
    expect([await again, await joined.arrive({ as, generation: 1 })]).toEqual([passage, passage]);
    expect(await joined.status()).toMatchObject({ generation: 2, arrived: [] });
    expect(await caught(joined.arrive({ as, generation: 3 }))).toEqual(error('INVALID_ARGUMENT'));
  });

  test('is the only one who may arrive so, and only if named', async () => {
    const { all } = await meet({ participants: [{ subject: 'ada' }, 'b'] });
    const [{ barrier, barriers, store }] = all as [Person];
    expect(await caught(barrier.arrive({ as: 'subject:eve' }))).toEqual(error('NOT_PERMITTED'));
    expect(await caught(barrier.arrive({ as: 'b', generation: 1 }))).toEqual(error('INVALID_ARGUMENT'));
    const terms = { kind: 'barrier.terms', id: 'b' };
    const { at } = unwrap(await store.client.query(terms)) as { at: Value };
    const entering = { kind: 'barrier.enter', at, as: 'b' };
    expect(await store.client.submit(entering)).toMatchObject({ code: 'NOT_PERMITTED' });
    expect([isKnownIn(7, querySchema, terms), isKnownIn(7, commandSchema, entering)]).toEqual([false, false]);
    expect(await caught(barriers.barrier({ id: 'other', create: false }))).toEqual(error('NOT_FOUND'));
    expect(await caught(barriers.barrier({ id: 'b', create: false, minimum: 1 }))).toEqual(error('INVALID_ARGUMENT'));
  });
});
