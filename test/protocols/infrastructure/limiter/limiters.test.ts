import { describe, expect, test } from 'vitest';
import { QuorateError } from '../../../../src/base/errors.ts';
import type { NodeId } from '../../../../src/base/identity/node-id.ts';
import { seededRng } from '../../../../src/base/runtime/clock.ts';
import type { AgentRecord } from '../../../../src/crdt/registry/record.ts';
import type { Quotas } from '../../../../src/protocols/coordination/primitives/quotas/quotas.ts';
import { OrderedQuotas } from '../../../../src/protocols/coordination/primitives/quotas/quotas.ts';
import { QuotasReducer } from '../../../../src/protocols/coordination/primitives/quotas/reducer.ts';
import { TotalsReducer } from '../../../../src/protocols/coordination/primitives/quotas/totals-reducer.ts';
import type { RateLimiterOptions } from '../../../../src/protocols/infrastructure/limiter/limiter.ts';
import { Limiters } from '../../../../src/protocols/infrastructure/limiter/limiters.ts';
import { quotaSizing } from '../../../../src/protocols/infrastructure/limiter/quota-sizing.ts';
import type { LimitersTools } from '../../../../src/protocols/infrastructure/tools.ts';
import type { AttemptInfo } from '../../../../src/protocols/messaging/call-policy.ts';
import { LocalEntries } from '../../../../src/protocols/sharing/local-entries.ts';
import { ManualClock, rethrow, SharedOrder, settle, withRows } from '../../store/local-store.ts';

function local(more: Partial<LimitersTools> = {}, clock = new ManualClock()) {
  const entries = new LocalEntries({ self: 'me' as NodeId, zone: 'z', nameOf: String, onError: rethrow });
  const limiters = new Limiters({
    entries,
    clock,
    rng: seededRng(1),
    liars: 0,
    registry: { lookup: () => undefined },
    messaging: { call: () => Promise.reject(new Error('no calls')) } as unknown as LimitersTools['messaging'],
    quotas: undefined,
    capacityOf: () => undefined,
    onError: rethrow,
    ...more,
  });
  return { clock, entries, limiters };
}

const attempt = (agent: string, more: Partial<AttemptInfo> = {}): AttemptInfo => ({
  agent,
  method: '',
  deadlineAt: Infinity,
  signal: undefined,
  ...more,
});

const limit = (more: Partial<RateLimiterOptions> = {}): RateLimiterOptions => ({
  id: 'l',
  requestsPerSecond: 100,
  burst: 100,
  ...more,
});

describe('alone', () => {
  test('of 200 at once 100 pass, keys are independent, and a second later it is so again', async () => {
    const { limiters, clock } = local();
    const limiter = limiters.rateLimiter(limit());
    const passed = (key?: string) =>
      Array.from({ length: 200 }, () => limiter.tryAcquire({ key })).filter(({ allowed }) => allowed).length;
    expect([passed(), passed(), passed('a'), passed('b'), passed('a')]).toEqual([100, 0, 100, 100, 0]);
    await clock.advance(1_000);
    expect([passed(), passed('a')]).toEqual([100, 100]);
  });

  test('nothing runs when nothing is asked for, and idle keys are not kept', async () => {
    const { limiters, clock, entries } = local();
    const limiter = limiters.rateLimiter(limit({ burst: 10 }));
    for (const key of ['a', 'b']) limiter.tryAcquire({ key });
    expect(limiter.status().keys).toBe(2);
    await clock.advance(5_000);
    expect(limiter.status().keys).toBe(0);
    expect([...entries.keys()]).toEqual(['limit/l', 'terms/l']);
    expect(clock.timers).toBe(0);
  });

  test('of too many keys the one unused for longest is forgotten', () => {
    const { limiters } = local();
    const limiter = limiters.rateLimiter(limit({ burst: 1, requestsPerSecond: 0.001, maxKeys: 3, scope: 'node' }));
    const take = (key: string) => limiter.tryAcquire({ key }).allowed;
    expect(['a', 'b', 'c', 'a', 'd'].map(take)).toEqual([true, true, true, false, true]);
    expect(limiter.status().keys).toBe(3);
    expect([take('a'), take('b')]).toEqual([false, true]);
  });

  test('who waits passes in order, and nobody overtakes', async () => {
    const { limiters, clock } = local();
    const limiter = limiters.rateLimiter(limit({ burst: 2, requestsPerSecond: 10 }));
    await limiter.acquire({ tokens: 2 });
    const passed: string[] = [];
    for (const [name, tokens] of [
      ['a', 1],
      ['b', 2],
      ['c', 1],
    ] as const) {
      void limiter.acquire({ tokens }).then(() => passed.push(name));
    }
    await clock.advance(99);
    expect(passed).toEqual([]);
    await clock.advance(2);
    expect(passed).toEqual(['a']);
    // One token has come, and is for the one that wants two.
    await clock.advance(100);
    expect(limiter.tryAcquire()).toMatchObject({ allowed: false });
    await clock.advance(101);
    expect(passed).toEqual(['a', 'b']);
    await clock.advance(101);
    expect(passed).toEqual(['a', 'b', 'c']);
    expect(limiter.status()).toMatchObject({ admitted: 6, refused: 1, waiting: 0 });
  });

  test('one that gives up makes way for the next', async () => {
    const { limiters, clock } = local();
    const limiter = limiters.rateLimiter(limit({ burst: 10, requestsPerSecond: 1 }));
    await limiter.acquire({ tokens: 10 });
    await clock.advance(2_000);
    const abort = new AbortController();
    const large = limiter.acquire({ tokens: 10, timeoutMs: 60_000, signal: abort.signal });
    const small = limiter.acquire({ timeoutMs: 60_000 });
    abort.abort(new Error('enough'));
    await expect(large).rejects.toThrow('enough');
    await small;
  });

  test('waiting is bounded in time and in number', async () => {
    const { limiters, clock } = local();
    const limiter = limiters.rateLimiter(limit({ burst: 1, requestsPerSecond: 1, maxQueue: 1 }));
    await limiter.acquire();
    await expect(limiter.acquire({ timeoutMs: 900 })).rejects.toMatchObject({
      code: 'RATE_LIMITED',
      data: { limit: 'l', retryAfterMs: 1_000 },
    });
    const waits = limiter.acquire({ timeoutMs: 1_000 });
    await expect(limiter.acquire()).rejects.toMatchObject({ code: 'RATE_LIMITED', data: { retryAfterMs: 2_000 } });
    await clock.advance(1_000);
    await waits;
    await expect(limiter.acquire({ timeoutMs: -1 })).rejects.toMatchObject({ code: 'INVALID_ARGUMENT' });
  });
});

test('after a pause those who waited pass in order, at the rate', async () => {
  const { limiters, clock } = local();
  const limiter = limiters.rateLimiter(limit({ burst: 1, requestsPerSecond: 10 }));
  const passed: number[] = [];
  limiter.pause(2_000);
  for (const _ of [1, 2, 3]) void limiter.acquire().then(() => passed.push(clock.now()));
  const from = clock.now();
  await clock.advance(1_990);
  expect(passed).toEqual([]);
  limiter.pause(1_000);
  expect(limiter.status().pausedMs).toBe(1_000);
  await clock.advance(3_000);
  expect(passed.map((at) => Math.round((at - from) / 100))).toEqual([30, 31, 32]);
});

test.each([
  ['120', 120_000],
  [' 0.5 ', 500],
  ['1.2.3', 0],
  ['soon', 0],
  [(now: number) => new Date(now + 3_000).toUTCString(), 3_000],
  [(now: number) => new Date(now - 3_000).toUTCString(), 0],
  [(now: number) => new Date(now + 3_000), 3_000],
  ['9999999', 86_400_000],
  [Number.POSITIVE_INFINITY, 86_400_000],
])('a server that says %s is heeded', (said, expected) => {
  const { limiters, clock } = local();
  const limiter = limiters.rateLimiter(limit({}));
  limiter.pause(typeof said === 'function' ? said(clock.wallNow()) : said);
  expect(limiter.status().pausedMs).toBe(expected);
});

describe('calls', () => {
  const record = (id: string, capabilities: string[]) => ({ id, capabilities }) as unknown as AgentRecord;

  test('pass the limits that apply to their agent and method', () => {
    const lookup = (id: string) => record(id, id === 'model' ? ['llm'] : []);
    const { limiters } = local({ registry: { lookup } });
    limiters.rateLimiter(limit({ id: 'by-id', burst: 2, requestsPerSecond: 0.001, agent: 'a', method: 'ask' }));
    limiters.rateLimiter(limit({ id: 'llm', burst: 1, requestsPerSecond: 0.001, agent: { capabilities: 'llm' } }));
    const data = expect.objectContaining({ reason: 'rate-limited', retryAfterMs: expect.any(Number) });
    const refused = { code: 'REJECTED', data };
    for (let call = 0; call < 2; call++) expect(limiters.admit(attempt('a', { method: 'ask' }))).toBeUndefined();
    expect(() => limiters.admit(attempt('a', { method: 'ask' }))).toThrow(expect.objectContaining(refused));
    expect(limiters.admit(attempt('a', { method: 'other' }))).toBeUndefined();
    expect(limiters.admit(attempt('model'))).toBeUndefined();
    expect(() => limiters.admit(attempt('model'))).toThrow(expect.objectContaining(refused));
    expect(limiters.admit(attempt('b'))).toBeUndefined();
  });

  test('the count of admitted tokens never falls, because it is exported as a counter', async () => {
    const { limiters } = local();
    const slow = { requestsPerSecond: 0.001, agent: 'a' };
    const wide = limiters.rateLimiter(limit({ ...slow, id: 'wide', burst: 10 }));
    limiters.rateLimiter(limit({ ...slow, id: 'narrow', burst: 1, whenExceeded: 'wait' }));
    const counts: number[] = [];
    const look = (): void => void counts.push(wide.status().admitted);
    await limiters.admit(attempt('a'));
    look();
    const refused = limiters.admit(attempt('a'));
    look();
    await expect(refused).rejects.toMatchObject({ code: 'REJECTED' });
    look();
    const reservation = await wide.reserve({ tokens: 5 });
    look();
    reservation.settle(2);
    look();
    expect(counts).toEqual([1, 1, 1, 1, 3]);
  });

  test('refused by one limit, they use up nothing of another', () => {
    const { limiters } = local();
    const wide = limiters.rateLimiter(limit({ id: 'wide', burst: 10, requestsPerSecond: 0.001, agent: 'a' }));
    limiters.rateLimiter(limit({ id: 'narrow', burst: 1, requestsPerSecond: 0.001, agent: 'a' }));
    expect(limiters.admit(attempt('a'))).toBeUndefined();
    for (let call = 0; call < 5; call++) expect(() => limiters.admit(attempt('a'))).toThrow();
    expect(wide.status().admitted).toBe(1);
    expect(wide.tryAcquire({ tokens: 9 }).allowed).toBe(true);
  });

  test('are limited by key, and wait until their deadline at most', async () => {
    const { limiters, clock } = local();
    const options = limit({
      burst: 1,
      requestsPerSecond: 1,
      agent: 'a',
      whenExceeded: 'wait',
      key: ({ method }) => method,
    });
    limiters.rateLimiter(options);
    await limiters.admit(attempt('a', { method: 'x' }));
    await limiters.admit(attempt('a', { method: 'y' }));
    const deadlineAt = clock.now() + 500;
    await expect(limiters.admit(attempt('a', { method: 'x', deadlineAt }))).rejects.toMatchObject({
      code: 'REJECTED',
      data: { reason: 'rate-limited', retryAfterMs: 1_000 },
    });
    const waits = limiters.admit(attempt('a', { method: 'x' }));
    await clock.advance(1_000);
    await waits;
  });

  test('a function that names no key is told by a code, and its call is not sent', () => {
    const thrown = new Error('no tenant');
    const fails = (key: () => string): unknown => {
      const { limiters } = local();
      limiters.rateLimiter(limit({ agent: 'a', key }));
      try {
        return limiters.admit(attempt('a'));
      } catch (error) {
        return error;
      }
    };
    const fault = (): never => {
      throw thrown;
    };
    expect(fails(fault)).toMatchObject({ code: 'INVALID_ARGUMENT', data: { limit: 'l' }, cause: thrown });
    expect(fails(() => 5 as unknown as string)).toMatchObject({ code: 'INVALID_ARGUMENT', data: { limit: 'l' } });
  });
});

test('what comes later with other options is refused; after disposal anything goes', () => {
  const { limiters } = local();
  const one = limiters.rateLimiter(limit());
  expect(limiters.rateLimiter(limit())).toBe(one);
  expect(() => limiters.rateLimiter(limit({ burst: 5 }))).toThrow(expect.objectContaining({ code: 'ALREADY_EXISTS' }));
  one[Symbol.dispose]();
  expect(limiters.rateLimiter(limit({ burst: 5 })).status().share).toBe(100);
  limiters.stop();
  expect(() => limiters.rateLimiter(limit())).toThrow(expect.objectContaining({ code: 'STOPPED' }));
});

test('every wrong option is named', () => {
  const { limiters } = local();
  const wrong = { id: 5, requestsPerSecond: 0, scope: 'world', agent: [['x']], surprise: 1, key: 'k' };
  expect(() => limiters.rateLimiter(wrong as unknown as RateLimiterOptions)).toThrow(
    expect.objectContaining({
      code: 'INVALID_ARGUMENT',
      data: {
        fields: expect.objectContaining(
          Object.fromEntries(Object.keys(wrong).map((field) => [field, expect.any(String)])),
        ),
      },
    }),
  );
});

describe('strict', () => {
  const options = limit({ strict: true, requestsPerSecond: 100, burst: 40 });

  test('without coordination nothing passes', async () => {
    const { limiters } = local();
    const limiter = limiters.rateLimiter(options);
    expect(limiter.tryAcquire().allowed).toBe(false);
    await expect(limiter.acquire()).rejects.toMatchObject({ code: 'NO_VALIDATORS' });
  });

  test('several nodes pass no more than the limit in any second, and nearly all of it', async () => {
    const order = new SharedOrder([new QuotasReducer()]);
    const nodes = Array.from({ length: 4 }, () => local({ quotas: new OrderedQuotas(order.node()) }, order.clock));
    const strict = nodes.map(({ limiters }) => limiters.rateLimiter(options));
    const passed: number[] = [];
    for (let ms = 0; ms < 6_000; ms += 5) {
      for (const limiter of strict) if (limiter.tryAcquire().allowed) passed.push(ms);
      await order.clock.advance(5);
    }
    for (const [at, from] of passed.entries()) {
      const within = passed.slice(at).filter((ms) => ms < from + 1_000).length;
      expect(within).toBeLessThanOrEqual(140);
    }
    expect(passed.length).toBeGreaterThan(0.8 * 600);
    for (const limiter of strict) expect(limiter.status().admitted).toBeGreaterThan(60);
  });

  test('who waits is served from the quotas, and told when there is no quorum', async () => {
    const order = new SharedOrder([new QuotasReducer()]);
    const store = order.node();
    const reported: unknown[] = [];
    const { limiters } = local(
      { quotas: new OrderedQuotas(store), onError: (error) => reported.push(error) },
      order.clock,
    );
    const limiter = limiters.rateLimiter(options);
    const all = Promise.all(Array.from({ length: 50 }, () => limiter.acquire()));
    await order.clock.advance(1_000);
    await all;
    expect(limiter.status().admitted).toBe(50);
    await order.clock.advance(3_000);
    order.fail(store.self, 'before');
    await expect(limiter.acquire()).rejects.toMatchObject({ code: 'NO_QUORUM' });
    expect(reported).toHaveLength(1);
    await order.clock.advance(1_000);
    await limiter.acquire();
  });

  test('validators that do not answer are named as the reason; what was asked of them in vain is not the caller’s doubt', async () => {
    const clock = new ManualClock();
    const reported: unknown[] = [];
    const quotas: Quotas = {
      nextNumber: () => 1,
      draw: (_request, { timeoutMs = 0 } = {}) =>
        new Promise((_resolve, reject) => {
          const silent = new QuorateError('UNKNOWN_OUTCOME', 'sent', { silent: ['v'] });
          clock.after(timeoutMs, () => reject(silent));
        }),
      report: () => Promise.reject(new Error('no totals')),
    };
    const { limiters } = local({ quotas, onError: (error) => reported.push(error) }, clock);
    const limiter = limiters.rateLimiter(options);
    const short = expect(limiter.acquire({ timeoutMs: 500 })).rejects.toMatchObject({
      code: 'RATE_LIMITED',
      message: expect.stringContaining('the validators that grant its quotas do not answer'),
    });
    const long = expect(limiter.acquire()).rejects.toMatchObject({ code: 'NO_QUORUM', data: { silent: ['v'] } });
    await clock.advance(5_000);
    await Promise.all([short, long]);
    const again = expect(limiter.acquire({ timeoutMs: 20_000 })).rejects.toMatchObject({ code: 'NO_QUORUM' });
    await clock.advance(20_000);
    await again;
    expect(reported).toMatchObject([{ code: 'NO_QUORUM' }]);
    limiters.stop();
  });

  test('what the validators hold is had at once, however slowly it comes', async () => {
    const order = new SharedOrder([new QuotasReducer()]);
    const { limiters } = local({ quotas: new OrderedQuotas(order.node()) }, order.clock);
    const limiter = limiters.rateLimiter(limit({ strict: true, requestsPerSecond: 0.01, burst: 10 }));
    const waits = Array.from({ length: 9 }, () => limiter.acquire({ timeoutMs: 100 }));
    await order.clock.advance(100);
    await Promise.all(waits);
    const refused = expect(limiter.acquire({ timeoutMs: 300 })).rejects.toMatchObject({ code: 'RATE_LIMITED' });
    await order.clock.advance(301);
    await refused;
  });

  test('what was used beyond the estimate is paid from the next quotas; what comes back is not used again', async () => {
    const order = new SharedOrder([new QuotasReducer()]);
    const { limiters, clock } = local({ quotas: new OrderedQuotas(order.node()) }, order.clock);
    const limiter = limiters.rateLimiter(options);
    const [cheap, dear] = [limiter.reserve({ tokens: 10 }), limiter.reserve({ tokens: 10 })];
    await clock.advance(10);
    (await cheap).settle(0);
    (await dear).settle(210);
    expect(limiter.status().admitted).toBe(210);
    const from = clock.now();
    const next = limiter.acquire().then(() => clock.now() - from);
    await clock.advance(5_000);
    // 200 are owed, and at most 30 are there already.
    expect(await next).toBeGreaterThan(1_600);
  });

  test('a quota that was not used in time is lost, and an idle limit asks for none', async () => {
    const order = new SharedOrder([new QuotasReducer()]);
    const { limiters, clock } = local({ quotas: new OrderedQuotas(order.node()) }, order.clock);
    const limiter = limiters.rateLimiter(options);
    expect(limiter.tryAcquire({ tokens: 5 }).allowed).toBe(false);
    await settle();
    expect(limiter.status().share).toBe(5);
    await clock.advance(quotaSizing({ rate: 100, burst: 40 }).lifetimeMs + 5_000);
    expect(limiter.status().share).toBe(0);
    expect(clock.timers).toBe(0);
  });
});

describe('a total', () => {
  const budget = (more: Partial<RateLimiterOptions> = {}): RateLimiterOptions => ({ id: 'l', total: 1_000, ...more });

  function twoNodes() {
    const order = new SharedOrder(withRows(new TotalsReducer()));
    const [one, two] = [order.node(), order.node()];
    const on = (store: typeof one) => local({ quotas: new OrderedQuotas(store) }, order.clock).limiters;
    return { order, one, limiters: [on(one), on(two)] as const };
  }

  test('must go with the other options', () => {
    const { limiters } = local();
    const wrong = (options: object) => expect(() => limiters.rateLimiter({ id: 'l', ...options }));
    const fields = (names: object) => expect.objectContaining({ code: 'INVALID_ARGUMENT', data: { fields: names } });
    wrong({}).toThrow(fields({ requestsPerSecond: 'is required unless total is set' }));
    wrong({ total: 5, scope: 'node' }).toThrow(fields({ scope: expect.stringContaining('total') }));
    wrong({ total: 5, per: 'week' }).toThrow(fields({ per: expect.any(String) }));
  });

  test('lets requests pass that come seldom, of each key', async () => {
    const { order, limiters } = twoNodes();
    const limiter = limiters[0].rateLimiter(budget({ per: 'month' }));
    const allowed: boolean[] = [];
    for (let request = 0; request < 5; request++) {
      allowed.push(limiter.tryAcquire({ key: 'ada' }).allowed);
      await order.clock.advance(4_000);
    }
    expect(allowed).toEqual([false, true, true, true, true]);
  });

  test('keeps to the deadlines of those who wait, and refuses those who do not once it has asked', async () => {
    const { order, one, limiters } = twoNodes();
    const [limiter, other] = limiters.map((each) => each.rateLimiter(budget({ strict: true })));
    const all = other?.reserve({ tokens: 1_000 });
    await order.clock.advance(10);
    await all;
    const from = order.clock.now();
    const refusedAfter = async (options: object): Promise<number> => {
      await expect(limiter?.acquire(options)).rejects.toMatchObject({ code: 'RATE_LIMITED' });
      return order.clock.now() - from;
    };
    const refused = Promise.all([refusedAfter({ wait: false }), refusedAfter({ timeoutMs: 100 })]);
    await order.clock.advance(2_000);
    expect(await refused).toEqual([0, 100]);
    order.fail(one.self, ...Array<'before'>(1_000).fill('before'));
    const [began, unanswered] = [order.clock.now(), limiter?.acquire({ wait: false, timeoutMs: 300 })];
    const after = expect(unanswered).rejects.toMatchObject({ message: expect.stringContaining('do not answer') });
    await order.clock.advance(300);
    await after;
    expect(order.clock.now() - began).toBe(300);
  });

  test('says why it was too late and when to come again, also when its timer is late', async () => {
    const { order, limiters } = twoNodes();
    const [limiter, other] = limiters.map((each) => each.rateLimiter(budget({ strict: true })));
    const all = other?.reserve({ tokens: 1_000 });
    await order.clock.advance(10);
    await all;
    const late = expect(limiter?.acquire({ timeoutMs: 100 })).rejects.toMatchObject({
      message: expect.stringContaining('nothing was left for it within 100 ms'),
      data: { retryAfterMs: 500 },
    });
    await order.clock.advance(50);
    order.clock.sleep(50.3);
    await order.clock.advance(0);
    await late;
  });

  test('that validators do not keep for a moment is used a twentieth further, and then says why', async () => {
    const { order, one, limiters } = twoNodes();
    const limiter = limiters[0].rateLimiter(budget());
    await order.clock.advance(10);
    order.fail(one.self, ...Array<'before'>(1_000).fill('before'));
    for (let call = 0; call < 5; call++) await limiter.acquire({ tokens: 10 });
    const refused = expect(limiter.acquire({ tokens: 10 })).rejects.toMatchObject({
      code: 'RATE_LIMITED',
      message: expect.stringContaining('the validators that count its total do not answer'),
    });
    await order.clock.advance(5_000);
    await refused;
    order.heal(one.self);
    await order.clock.advance(2_000);
    expect(limiter.status().total).toMatchObject({ spent: 50, reserved: 0 });
  });

  test('has room for a large request that does not wait when it comes again, and not for ever', async () => {
    const { order, limiters } = twoNodes();
    const [limiter, other] = limiters.map((each) => each.rateLimiter(budget()));
    await order.clock.advance(10);
    const first = limiter?.tryAcquire({ tokens: 700 });
    if (first === undefined || first.allowed) throw new Error('It was allowed.');
    await order.clock.advance(first.retryAfterMs);
    expect(limiter?.tryAcquire({ tokens: 700 }).allowed).toBe(true);
    expect(limiter?.tryAcquire({ tokens: 200 }).allowed).toBe(false);
    const rest = other?.acquire({ tokens: 300, timeoutMs: 10_000 });
    await order.clock.advance(5_000);
    await rest;
    expect(other?.status().total).toMatchObject({ spent: 1_000, reserved: 0 });
  });

  test('that the validators refuse to keep is reported once', async () => {
    const clock = new ManualClock();
    const reported: unknown[] = [];
    const full = new QuorateError('LIMIT_EXCEEDED', 'full', {});
    let reports = 0;
    const quotas: Quotas = {
      nextNumber: () => 1,
      draw: () => Promise.reject(new Error('no quotas')),
      report: async () => {
        reports += 1;
        if (reports === 10) return { granted: 0, spent: 1, reserved: 0, lapsed: 0, endsAt: Infinity };
        throw full;
      },
    };
    const { limiters } = local({ quotas, onError: (error) => reported.push(error) }, clock);
    const limiter = limiters.rateLimiter(budget());
    limiter.tryAcquire();
    const refused = expect(limiter.acquire()).rejects.toBe(full);
    await clock.advance(10_000);
    await refused;
    expect(reported).toEqual([full]);
  });

  test('refuses those that wait as soon as all is spent, though their patience is longer', async () => {
    const order = new SharedOrder(withRows(new TotalsReducer()));
    const [one, other] = [0, 1].map(() => local({ quotas: new OrderedQuotas(order.node()) }, order.clock).limiters);
    const [first, second] = [one, other].map((limiters) => limiters?.rateLimiter(budget({ strict: true })));
    const reserving = first?.reserve({ tokens: 1_000 });
    await order.clock.advance(500);
    const reserved = await reserving;
    const waits = [1, 2, 3].map(() => second?.acquire({ timeoutMs: 60_000 }));
    const refused = waits.map((wait) => expect(wait).rejects.toMatchObject({ code: 'RATE_LIMITED' }));
    await order.clock.advance(500);
    reserved?.settle(1_000);
    await order.clock.advance(1_000);
    await Promise.all(refused);
  });

  test('says that it is used up, and when the next period begins', async () => {
    const { order, limiters } = twoNodes();
    const limiter = limiters[0].rateLimiter(budget({ per: 'hour' }));
    const reserving = limiter.reserve({ tokens: 1_000 });
    await order.clock.advance(500);
    (await reserving).settle(1_000);
    await order.clock.advance(1_000);
    await expect(limiter.acquire()).rejects.toMatchObject({
      message: expect.stringMatching(/: its total of this hour is used up.* again in \d+ min( \d+ s)?\.$/),
      data: { limit: 'l', why: 'total-spent' },
    });
  });

  test('counts what was not settled as estimated when its limiter is disposed of, and has no timers then', async () => {
    const { order, limiters } = twoNodes();
    const [limiter, other] = limiters.map((each) => each.rateLimiter(budget({ strict: true })));
    const reserved = limiter?.reserve({ tokens: 600 });
    await order.clock.advance(10);
    await reserved;
    limiters[0].stop();
    const refused = expect(other?.acquire({ tokens: 401 })).rejects.toMatchObject({ code: 'RATE_LIMITED' });
    await order.clock.advance(10_000);
    await refused;
    expect(other?.status().total).toMatchObject({ spent: 600, reserved: 0 });
    limiters[1].stop();
    await order.clock.advance(100);
    expect(order.clock.timers).toBe(0);
  });

  test('stops asking for evicted keys while the validators are away', async () => {
    const { order, one, limiters } = twoNodes();
    const limiter = limiters[0].rateLimiter(budget({ maxKeys: 2 }));
    order.fail(one.self, ...Array<'before'>(5_000).fill('before'));
    for (let key = 0; key < 100; key++) {
      limiter.tryAcquire({ key: String(key) });
      await order.clock.advance(10);
    }
    await order.clock.advance(5_000);
    expect(order.clock.timers).toBe(3);
  });

  test('is one for each key, and is kept while a call of the key runs', async () => {
    const { order, limiters } = twoNodes();
    const limiter = limiters[0].rateLimiter(budget({ strict: true, maxKeys: 1 }));
    const both = Promise.all(['a', 'b'].map((key) => limiter.reserve({ key, tokens: 900 })));
    await order.clock.advance(10);
    for (const reserved of await both) reserved.settle(950);
    const later = Promise.allSettled(['a', 'b', 'c'].map((key) => limiter.acquire({ key, tokens: 51 })));
    await order.clock.advance(10_000);
    expect((await later).map(({ status }) => status)).toEqual(['rejected', 'rejected', 'fulfilled']);
  });
});
