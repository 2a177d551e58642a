import { expect, it } from 'vitest';
import { type Fact, lossesIn } from './history.ts';

const rise = (type: 'write' | 'read', value: number, began: number, ended = began + 1): Fact => ({
  type,
  series: 'x',
  value,
  began,
  ended,
});
const work = (step: number, at: number): Fact => ({ type: 'work', job: 'j', step, at });
const accepted: Fact = { type: 'accepted', job: 'j', at: 0 };

it('accepts concurrent operations in any order, and a step that runs again before its result is stored', () => {
  const numbers = [rise('write', 2, 0, 5), rise('write', 1, 1, 9), rise('read', 1, 4), rise('read', 2, 10)];
  const job = [accepted, work(0, 1), work(0, 2), work(1, 3), { type: 'audit', done: ['j'] } as const];
  expect(lossesIn([...numbers, ...job])).toEqual([]);
});

it.each<[string, Fact[]]>([
  ['1 was acknowledged twice', [rise('write', 1, 0, 5), rise('write', 1, 1, 6)]],
  ['a write gave 1 after 98', [rise('write', 98, 0), rise('write', 1, 5)]],
  ['a read gave 149 after 151', [rise('write', 151, 0), rise('read', 149, 5)]],
  ['two holds overlapped', [0, 3].map((began) => ({ type: 'hold', began, ended: began + 4 }))],
  ['accepted, and not done', [accepted, { type: 'audit', done: [] }]],
  ['finished work ran again', [work(0, 1), work(1, 2), work(0, 3)]],
  ['finished work ran again', [work(0, 1), { type: 'finished', job: 'j', at: 2 }, work(0, 3)]],
])('finds that %s', (loss, facts) => {
  expect(lossesIn(facts)).toEqual([expect.stringContaining(loss)]);
});
