import { expect, test, vi } from 'vitest';
import { createMesh } from '../../../src/index.ts';
import { calendarOf } from '../../../src/work/schedules/calendar.ts';
import { storedForm } from '../../../src/work/schedules/definition.ts';

/** A Monday. */
const now = Date.parse('2031-03-03T00:00Z');
const set = (timing: object) => storedForm('It', { cron: '0 9 * * *', ...timing, queue: 'jobs' }, now);
const refusalOf = (timing: object): Promise<string> =>
  set(timing).then(
    () => expect.unreachable('It was accepted.'),
    (error) => (error.code === 'INVALID_ARGUMENT' ? error.message : Promise.reject(error)),
  );

async function ticksOf(timing: object): Promise<string> {
  const calendar = await calendarOf((await set(timing)).definition.timing, now);
  const first = calendar.after(now) as number;
  return [first, calendar.after(first) as number].map((at) => new Date(at).toISOString().slice(5, 16)).join(' ');
}

test.each([
  ['0 12 * * ? *', '03-03T12:00 03-04T12:00'],
  ['0 8 1 * ? *', '04-01T08:00 05-01T08:00'],
  ['cron(0 8 ? * 3-6 *)', '03-04T08:00 03-05T08:00'],
  ['15 10 ? * 6L 2031-2032', '03-28T10:15 04-25T10:15'],
  ['0/20 9 ? * 1#2 *', '03-09T09:00 03-09T09:20'],
  ['0 5/30 * * * ?', '03-03T00:05 03-03T00:35'],
  ['0/15 * * * *', '03-03T00:15 03-03T00:30'],
  ['0 23-1 * * *', '03-03T01:00 03-03T23:00'],
  ['0 9 * * SAT-MON', '03-03T09:00 03-08T09:00'],
  ['CRON_TZ=Asia/Tokyo 0 12 * * *', '03-03T03:00 03-04T03:00'],
  ['0 3 * * 0 /usr/bin/backup --all', '03-09T03:00 03-16T03:00'],
])("'%s' is refused with a spelling that means the same", async (expression, ticks) => {
  const [, cron, timeZone] =
    /Write cron: '([^']*)'(?:, timeZone: '([^']*)')?/.exec(await refusalOf({ cron: expression })) ?? [];
  expect(await ticksOf({ cron, timeZone })).toBe(ticks);
});

test.each([
  ['0 9 * * 1-5', '03-03T09:00 03-04T09:00'],
  ['0 9 * * 6-7', '03-08T09:00 03-09T09:00'],
  ['0 9 * * SAT-SUN', '03-08T09:00 03-09T09:00'],
  ['0 9 ? * 2', '03-04T09:00 03-11T09:00'],
  ['0 0 9 * * 2', '03-04T09:00 03-11T09:00'],
  ['0 0 9 ? * 0', '03-09T09:00 03-16T09:00'],
  ['0 0 9 ? * FRI#3', '03-21T09:00 04-18T09:00'],
  ['0 0 9 LW MAR-APR ?', '03-31T09:00 04-30T09:00'],
  ['@midnight', '03-04T00:00 03-05T00:00'],
])("'%s' means what it means elsewhere", async (cron, ticks) => {
  expect(await ticksOf({ cron })).toBe(ticks);
});

test.each([
  [{ cron: 'rate(5 minutes)' }, 'everyMs: 300000'],
  [{ cron: '@every 1h30m' }, 'everyMs: 5400000'],
  [{ timeZone: 'BST' }, "'Europe/London'"],
  [{ timeZone: 'UTC+2' }, "'+02:00'"],
])('%o is refused with advice', async (timing, advice) => {
  expect(await refusalOf(timing)).toContain(advice);
});

test.each([
  [{ cron: '0 0 12 ? * 2' }, '03-04T12:00 03-11T12:00', "'0 0 12 ? * MON' for Quartz, or else cron: '0 0 12 ? * TUE'"],
  [{ cron: '0 0 12 ? * 7,1 *' }, '03-03T12:00 03-09T12:00', "'0 0 12 ? * SAT,SUN *' for Quartz"],
  [{ cron: '0 0 12 ? * 1-7' }, '03-03T12:00 03-04T12:00', "'0 0 12 ? * *'"],
  [{ timeZone: 'IST' }, '03-03T03:30 03-04T03:30', "here means 'Asia/"],
  [{ timeZone: 'CST' }, '03-03T15:00 03-04T15:00', "here means 'America/Chicago'"],
  [{ timeZone: 'est' }, '03-03T14:00 03-04T14:00', "write 'America/New_York'"],
])('%o works, with one warning', async (timing, ticks, advice) => {
  const warn = vi.fn();
  await using mesh = await createMesh({ logger: { debug() {}, info() {}, warn, error: warn } });
  for (const name of ['a', 'b']) await mesh.schedules.set(name, { cron: '0 9 * * *', ...timing, queue: 'jobs' });
  expect(warn.mock.calls.map(([text]) => text)).toEqual([expect.stringContaining(advice)]);
  expect(await ticksOf(timing)).toBe(ticks);
});

test('a limit takes an ambiguous zone with a warning too', async () => {
  const warn = vi.fn();
  await using mesh = await createMesh({ logger: { debug() {}, info() {}, warn, error: warn } });
  mesh.infrastructure.rateLimiter({ id: 'model', total: 10, timeZone: 'CST' });
  expect(warn.mock.calls.map(([text]) => text)).toEqual([expect.stringContaining("'America/Chicago'")]);
});
