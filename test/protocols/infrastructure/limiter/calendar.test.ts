import * as fc from 'fast-check';
import { expect, test } from 'vitest';
import type { NodeId } from '../../../../src/base/identity/node-id.ts';
import { seededRng } from '../../../../src/base/runtime/clock.ts';
import { usedOf } from '../../../../src/control/text.ts';
import { OrderedQuotas } from '../../../../src/protocols/coordination/primitives/quotas/quotas.ts';
import { longestMs, periods } from '../../../../src/protocols/coordination/primitives/quotas/totals.ts';
import { calendarOf } from '../../../../src/protocols/infrastructure/limiter/calendar.ts';
import { differenceOf } from '../../../../src/protocols/infrastructure/limiter/limit-entries.ts';
import { limiterConfig } from '../../../../src/protocols/infrastructure/limiter/limiter-options.ts';
import { Limiters } from '../../../../src/protocols/infrastructure/limiter/limiters.ts';
import type { LimitersTools } from '../../../../src/protocols/infrastructure/tools.ts';
import { LocalEntries } from '../../../../src/protocols/sharing/local-entries.ts';
import { ManualClock, rethrow, SharedOrder } from '../../store/local-store.ts';
import { allReducers } from '../../store/machine/everything.ts';

const hour = 3_600_000;

test.each([
  ['day', 'Europe/Berlin', '2026-03-28T23:00Z', 23],
  ['day', 'Europe/Berlin', '2026-10-24T22:00Z', 25],
  // This day has no midnight, and that one has two.
  ['day', 'America/Havana', '2026-03-08T05:00Z', 23],
  ['day', 'America/Havana', '2026-11-01T04:00Z', 25],
  ['day', 'Australia/Lord_Howe', '2026-10-03T13:30Z', 23.5],
  ['hour', 'Asia/Kolkata', '2026-01-01T00:30Z', 1],
  ['hour', 'Europe/Berlin', '2026-10-25T00:00Z', 1],
  // These clocks change at a quarter to three, and by half an hour.
  ['hour', 'Pacific/Chatham', '2026-09-26T13:15Z', 0.75],
  ['hour', 'Pacific/Chatham', '2026-09-26T14:00Z', 0.25],
  ['hour', 'Australia/Lord_Howe', '2026-04-04T15:00Z', 0.5],
  ['day', 'PST', '2026-01-01T08:00Z', 24],
  ['day', '+05:30', '2026-01-01T18:30Z', 24],
  ['month', 'America/Los_Angeles', '2026-03-01T08:00Z', 31 * 24 - 1],
] as const)('the %s of %s from %s has %d hours', (per, zone, from, hours) => {
  const [start, end] = [Date.parse(from), Date.parse(from) + hours * hour];
  for (const time of [start, (start + end) / 2, end - 1]) expect(calendarOf(per, zone)(time)).toEqual([start, end]);
});

test('the periods of every zone follow each other without a gap, and validators take them', async () => {
  const times = fc.integer({ min: Date.UTC(2024, 0), max: Date.UTC(2040, 0) });
  const zones = fc.constantFrom(...Intl.supportedValuesOf('timeZone'));
  await fc.assert(
    fc.property(fc.constantFrom(...periods), zones, times, (per, zone, time) => {
      const calendar = calendarOf(per, zone);
      const [start, end] = calendar(time);
      expect(start <= time && time < end && end - start <= longestMs[per]).toBe(true);
      expect([calendar(end)[0], calendar(start - 1)[1]]).toEqual([end, start]);
    }),
    { seed: 1, numRuns: 100 },
  );
});

function groupAt(time: string): SharedOrder {
  const clock = new ManualClock();
  clock.jumpWall(Date.parse(time) - clock.wallNow());
  return new SharedOrder(allReducers(), clock);
}

const limitersOf = (order: SharedOrder, entries: LocalEntries) =>
  new Limiters({
    ...{ entries, clock: order.clock, rng: seededRng(1), liars: 0, quotas: new OrderedQuotas(order.node()) },
    ...{ registry: { lookup: () => undefined }, capacityOf: () => undefined, onError: rethrow },
    messaging: {} as LimitersTools['messaging'],
  });

test.each([
  [true, '2026-03-28T23:00Z', [23, 24]],
  [false, '2026-10-23T22:00Z', [24, 25, 24]],
])('a daily budget (strict: %s) from %s is renewed after %j hours', async (strict, from, days) => {
  const order = groupAt(from);
  const { clock } = order;
  const entries = new LocalEntries({ self: 'me' as NodeId, zone: 'z', nameOf: String, onError: rethrow });
  const limiter = limitersOf(order, entries).rateLimiter({ id: 'l', total: 100, timeZone: 'Europe/Berlin', strict });
  const spend = async () => {
    const outcome = limiter.acquire({ tokens: 100, wait: false }).catch((error) => error.data.retryAfterMs);
    await clock.advance(1_000);
    return outcome;
  };
  for (const hours of days) {
    expect([await spend(), await spend()]).toEqual([undefined, hours * hour - 1_000]);
    await clock.advance(hours * hour - 3_000);
    expect(await spend()).toBe(1_000);
  }
  // A node that only looks begins the next period in the same zone.
  const shown = limitersOf(order, entries).shared();
  await clock.advance(0);
  expect(usedOf((await shown)[0]?.total)).toBe('0 of 100 this day in Europe/Berlin');
  expect([await spend(), await spend()]).toEqual([undefined, 24 * hour - 1_000]);
});

test.each([-30, 30])('a node whose clock is off by %d hours begins the right period, and counts once', async (off) => {
  const order = groupAt('2026-06-01T12:00Z');
  const clock = new ManualClock();
  clock.jumpWall(order.clock.wallNow() + off * hour - clock.wallNow());
  const report = { limit: 'l', per: 'day', total: 9, spent: 2, reserved: 0, wants: [] } as const;
  const quotas = new OrderedQuotas({ ...order.node(), clock });
  const state = await quotas.report({ ...report, calendar: calendarOf('day', 'Asia/Tokyo') });
  expect(state).toMatchObject({ spent: 2, endsAt: Date.parse('2026-06-01T15:00Z') });
  const endless = quotas.report({ ...report, limit: 'm', calendar: (time) => [time, time + 49 * hour] });
  await expect(endless).rejects.toMatchObject({ data: { reason: 'other-period' } });
});

test('zones are a conflict, unless they are names of one zone', () => {
  const config = (timeZone: string) => ({ id: 'l', strict: false, timeZone });
  expect(differenceOf(config('Asia/Kolkata'), config('Asia/Calcutta'))).toBe('');
  expect(differenceOf(config('Asia/Tokyo'), config('Mars'))).toBe('timeZone is Asia/Tokyo here and Mars there');
  expect(limiterConfig({ id: 'l', total: 1, timeZone: 'Etc/UTC' })).toEqual(limiterConfig({ id: 'l', total: 1 }));
});

test('a zone without a calendar is refused', () => {
  expect(() => limiterConfig({ id: 'l', total: 1, timeZone: 'SystemV/EST5EDT' })).toThrow('must be a time zone');
});
