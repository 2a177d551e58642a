/** Rates and the slowest calls, in a time that the test makes. */
import { expect, it } from 'vitest';
import { CallLog } from '../../../src/control/overview/call-log.ts';

const call = (agent: string, durationMs: number, error?: unknown) => ({ agent, method: '', durationMs, error });

it('has the rates of the last ten seconds, which stand still in between', () => {
  const log = new CallLog(0);
  for (let number = 0; number < 20; number++) log.add(call('ada', 5 + number), 1_000);
  log.add(call('bob', 10, new Error('no')), 1_000);
  const agents = [
    { agent: 'ada', perSecond: 2, failed: 0, ms: 15 },
    { agent: 'bob', perSecond: 0.1, failed: 1, ms: 10 },
  ];
  expect(log.read(10_000).agents).toEqual(agents);
  log.add(call('ada', 1), 11_000);
  expect(log.read(12_000).agents).toEqual(agents);
  expect(log.read(20_000).agents).toEqual([{ agent: 'ada', perSecond: 0.1, failed: 0, ms: 1 }]);
  expect(log.read(30_000).agents).toEqual([]);
});

it('keeps the ten slowest for ten minutes', () => {
  const log = new CallLog(0);
  for (let ms = 1; ms <= 50; ms++) log.add(call('ada', ms), ms === 50 ? 1 : 1_000);
  expect(log.read(2_000).slowest.map(({ ms }) => ms)).toEqual([50, 49, 48, 47, 46, 45, 44, 43, 42, 41]);
  expect(log.read(600_500).slowest.map(({ ms }) => ms)).toEqual([49, 48, 47, 46, 45, 44, 43, 42, 41]);
});
