/** Strict limits on nodes whose validators answer late, or not at all. */
import { expect, test } from 'vitest';
import { ignoring } from '../../../../src/base/catching.ts';
import { pause, seededRng } from '../../../../src/base/runtime/clock.ts';
import { OrderedQuotas } from '../../../../src/protocols/coordination/primitives/quotas/quotas.ts';
import { QuotasReducer } from '../../../../src/protocols/coordination/primitives/quotas/reducer.ts';
import { TotalsReducer } from '../../../../src/protocols/coordination/primitives/quotas/totals-reducer.ts';
import { Limiters } from '../../../../src/protocols/infrastructure/limiter/limiters.ts';
import type { LimitersTools } from '../../../../src/protocols/infrastructure/tools.ts';
import type { AttemptInfo } from '../../../../src/protocols/messaging/call-policy.ts';
import { LocalEntries } from '../../../../src/protocols/sharing/local-entries.ts';
import { seeds } from '../../../simulation/seeds.ts';
import { ManualClock, rethrow, SharedOrder } from '../../store/local-store.ts';

const hour = 3_600_000;
const slowRate = { id: 'l', requestsPerSecond: 0.02, burst: 1_001, strict: true };
const budget = { id: 'l', total: 1_000, per: 'hour', strict: true } as const;

function world() {
  const clock = new ManualClock();
  const order = new SharedOrder([new QuotasReducer(), new TotalsReducer()], clock);
  const node = () => {
    const store = order.node();
    const line = { beforeMs: 0, afterMs: 0 };
    const { submit } = store.ordering;
    store.ordering.submit = async (command) => {
      const { beforeMs, afterMs } = line;
      if (beforeMs > 0) await pause(clock, beforeMs);
      const answer = await submit(command);
      if (afterMs > 0) await pause(clock, afterMs);
      return answer;
    };
    const limiters = new Limiters({
      ...store,
      entries: new LocalEntries({ self: store.self, zone: 'z', nameOf: String, onError: rethrow }),
      liars: 0,
      registry: { lookup: () => undefined },
      messaging: {} as LimitersTools['messaging'],
      quotas: new OrderedQuotas(store),
      capacityOf: () => undefined,
      onError: ignoring('NO_QUORUM'),
    });
    return { limiters, line, self: store.self };
  };
  /** Lets `ms` pass, and returns `passed`, or why the request was refused. */
  const outcomeOf = async (request: Promise<unknown> | undefined, ms = 6_000): Promise<unknown> => {
    const outcome = Promise.resolve(request).then(
      () => 'passed',
      (error) => error.data?.why ?? error.code,
    );
    await clock.advance(ms);
    return outcome;
  };
  const toNextHour = () => clock.advance(hour - (clock.wallNow() % hour));
  return { clock, order, one: node(), other: node(), outcomeOf, toNextHour };
}

test('a strict rate says when a refused request fits, and keeps the rest for smaller ones', async () => {
  const { one, other, outcomeOf } = world();
  const [here, there] = [one.limiters.rateLimiter(slowRate), other.limiters.rateLimiter(slowRate)];
  expect(await outcomeOf(here.acquire({ tokens: 600 }), 0)).toBe('passed');
  await expect(there.acquire({ tokens: 500 })).rejects.toMatchObject({ data: { retryAfterMs: 5_000_000 } });
  expect(await outcomeOf(there.acquire({ tokens: 400, timeoutMs: 50 }))).toBe('passed');
});

test.each(['times out', 'gets no answer', 'runs later', 'does not return', 'loses its limiter'])(
  'a request that %s costs a strict rate nothing',
  async (fate) => {
    const { order, one, other, outcomeOf, clock } = world();
    const limiter = one.limiters.rateLimiter(slowRate);
    if (fate === 'gets no answer') order.fail(one.self, 'after', 'before', 'before');
    else if (fate === 'runs later') order.fail(one.self, 'later');
    else one.line.afterMs = 100;
    if (fate === 'does not return') expect(limiter.tryAcquire({ tokens: 900 }).allowed).toBe(false);
    else expect(await outcomeOf(limiter.acquire({ tokens: 900, timeoutMs: 50 }), 60)).not.toBe('passed');
    if (fate === 'loses its limiter') limiter[Symbol.dispose]();
    await clock.advance(5_000);
    order.runLate();
    expect(await outcomeOf(other.limiters.rateLimiter(slowRate).acquire({ tokens: 1_000 }))).toBe('passed');
    expect(clock.timers).toBe(0);
  },
);

test('a call that a budget refuses costs a strict rate nothing', async () => {
  const { one, other, outcomeOf } = world();
  const rate = { ...slowRate, requestsPerSecond: 0.001, burst: 3, agent: 'a', whenExceeded: 'wait' } as const;
  one.limiters.rateLimiter(rate);
  one.limiters.rateLimiter({ ...budget, id: 'b', total: 1, per: 'month', agent: 'a', whenExceeded: 'wait' });
  const call = () => outcomeOf(one.limiters.admit({ agent: 'a', method: '', deadlineAt: Infinity } as AttemptInfo));
  expect([await call(), await call(), await call()]).toEqual(['passed', 'total-spent', 'total-spent']);
  expect(await outcomeOf(other.limiters.rateLimiter(rate).acquire())).toBe('passed');
});

test('a strict rate admits requests although every answer outlasts a quota', async () => {
  const { one, outcomeOf } = world();
  one.line.afterMs = 600;
  const limiter = one.limiters.rateLimiter(slowRate);
  for (const tokens of [600, 399]) expect(await outcomeOf(limiter.acquire({ tokens }))).toBe('passed');
});

test.each(seeds(10))(
  'no interval admits more than rate and burst, however late answers are (seed %i)',
  async (seed) => {
    const rng = seededRng(seed);
    const pick = <T>(...items: T[]): T => items[rng.below(items.length)] as T;
    const { one, other, clock } = world();
    const terms = { id: 'l', requestsPerSecond: 100, burst: 200, strict: true };
    const admitted: { at: number; tokens: number }[] = [];
    for (let step = 0; step < 400; step++) {
      const { limiters, line } = pick(one, other);
      if (rng.below(10) === 0) Object.assign(line, { beforeMs: pick(0, 0, 300), afterMs: pick(0, 5, 200, 700) });
      const [limiter, tokens] = [limiters.rateLimiter(terms), pick(1, 5, 40, 120)];
      const admit = () => admitted.push({ at: clock.now(), tokens });
      if (rng.below(4) > 0)
        limiter.acquire({ tokens, timeoutMs: pick(50, 3_000) }).then(admit, ignoring('RATE_LIMITED'));
      else if (limiter.tryAcquire({ tokens }).allowed) admit();
      await clock.advance(pick(0, 10, 100, 100, 1_000));
    }
    expect(admitted.length).toBeGreaterThan(50);
    for (const [from, { at }] of admitted.entries()) {
      let sum = 0;
      for (const later of admitted.slice(from)) {
        sum += later.tokens;
        expect(sum).toBeLessThanOrEqual(terms.burst + (later.at - at) / 10 + 1e-3);
      }
    }
  },
);

test('a lapsed reservation is spent until its node reports less', async () => {
  const { one, other, outcomeOf, clock, toNextHour } = world();
  await toNextHour();
  const [away, here] = [one.limiters.rateLimiter(budget), other.limiters.rateLimiter(budget)];
  const reservation = await Promise.all([away.reserve({ tokens: 900 }), clock.advance(10)]);
  one.line.beforeMs = 100_000;
  reservation[0].settle(100);
  await clock.advance(70_000);
  const refused = here.acquire({ tokens: 900 });
  expect(await outcomeOf(refused)).toBe('total-spent');
  await expect(refused).rejects.toMatchObject({ data: { retryAfterMs: 60_000 } });
  expect(here.status().total).toMatchObject({ spent: 900, reserved: 0 });
  await clock.advance(30_000);
  expect(await outcomeOf(here.acquire({ tokens: 900 }))).toBe('passed');
});

test.each(['a late grant', 'the rest of a reservation'])('%s from the last period admits nothing', async (what) => {
  const { one, other, outcomeOf, clock, toNextHour } = world();
  await toNextHour();
  const [away, here] = [one.limiters.rateLimiter(budget), other.limiters.rateLimiter(budget)];
  await clock.advance(hour - 120_000);
  if (what === 'a late grant') one.line.afterMs = 150_000;
  const first = away.reserve({ tokens: 900, timeoutMs: 1_000 }).catch(ignoring('RATE_LIMITED'));
  await clock.advance(2_000);
  one.line.beforeMs = hour;
  await clock.advance(130_000);
  expect(await outcomeOf(here.acquire({ tokens: 900 }), 10)).toBe('passed');
  (await first)?.settle(0);
  expect(await outcomeOf(away.acquire({ tokens: 900, timeoutMs: 30_000 }), 30_000)).not.toBe('passed');
});

test.each(['is granted late', 'gets no answer'])('an evicted key releases a request that %s', async (fate) => {
  const { order, one, other, outcomeOf, clock, toNextHour } = world();
  await toNextHour();
  const limiter = one.limiters.rateLimiter({ ...budget, maxKeys: 1 });
  if (fate === 'is granted late') one.line.afterMs = 400;
  else order.fail(one.self, 'after', ...Array<'before'>(12).fill('before'));
  expect(await outcomeOf(limiter.acquire({ key: 'ada', tokens: 900, timeoutMs: 50 }), 60)).not.toBe('passed');
  await outcomeOf(limiter.acquire({ key: 'bo' }));
  await clock.advance(120_000);
  expect(await outcomeOf(other.limiters.rateLimiter(budget).acquire({ key: 'ada', tokens: 1_000 }))).toBe('passed');
});
