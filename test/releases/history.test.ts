/** The checker of the rolling upgrade can fail. */
import { expect, test } from 'vitest';
import { type Fact, type Operation, type Remains, violationsIn } from './history.ts';

const begun = (operation: Operation, at: number, by = 'a'): Fact => ({ type: 'begun', operation, by, at });
const answered = (operation: Operation, value: number | string, from: number): Fact[] => [
  begun(operation, from),
  { type: 'acknowledged', operation, by: 'a', value, from, until: from + 1 },
];
const held = (token: number, from: number, until: number, permits = 1): Fact => ({
  type: 'held',
  what: 'it',
  token,
  from,
  until,
  permits,
});
const nothing: Remains = {
  counter: 0,
  sequence: 0,
  strong: 0,
  sleeper: 0,
  durable: 0,
  task: [],
  run: [],
  topic: [],
  vote: [],
};

test.each<[string, Fact[], Partial<Remains>]>([
  ['counter: 1 was returned twice', [...answered('counter', 1, 0), ...answered('counter', 1, 5)], { counter: 1 }],
  [
    'sequence: a lower number was returned after 2',
    [...answered('sequence', 2, 0), ...answered('sequence', 1, 5)],
    { sequence: 2 },
  ],
  ['strong: 1 is lost, it ends at 0', answered('strong', 1, 0), {}],
  ['counter: it ends at 2 after 1 calls', answered('counter', 1, 0), { counter: 2 }],
  ['task: k is lost', answered('task', 'k', 0), {}],
  ['topic: k is there 2 times', answered('topic', 'k', 0), { topic: ['k', 'k'] }],
  ['barrier: generation 1 opened without b', [...answered('barrier', 1, 0), begun('barrier', 5, 'b')], {}],
  ['barrier: a passed generation 1 again', [...answered('barrier', 1, 0), ...answered('barrier', 1, 5)], {}],
  ['it: tokens 1 and 2 held it at once', [held(1, 0, 0), held(2, 1, 2), held(1, 3, 3)], {}],
  ['it: tokens 1 and 2 and 3 held it at once', [held(1, 0, 9, 2), held(2, 1, 9, 2), held(3, 2, 9, 2)], {}],
  ['it: token 1 came after 2', [held(2, 0, 1), held(1, 2, 3)], {}],
  ['lock: failed with NO_QUORUM: why', [{ type: 'failed', operation: 'lock', code: 'NO_QUORUM', message: 'why' }], {}],
])('%s', (violation, facts, remains) => {
  expect(violationsIn(facts, { ...nothing, ...remains })).toEqual([violation]);
});
