import { expect, test } from 'vitest';
import { symptoms } from '../../../src/node/health/health.ts';

function findings(awaited: unknown) {
  const coordination = { epoch: 0, validators: ['a'], present: ['a'], quorum: 1, waitingMs: 0, awaited };
  const facts = { state: 'running', mode: 'cluster', coordination, failing: [], nameOf: (id: string) => `host-${id}` };
  return [...symptoms(facts as never, 0, () => undefined)];
}

test('one validator without candidates is no finding', () => {
  expect(findings(undefined)).toEqual([]);
});

test('health names the only copy, why each candidate waits, and the most pressing remedy', () => {
  const [finding, ...more] = findings([
    { id: 'b', reason: 'outpaced' },
    { id: 'c', reason: 'failed', failure: 'The disk is full.' },
  ]);
  expect(finding).toMatchObject({
    check: 'promotion',
    level: 'warn',
    found:
      'the only copy of the agreed state is on one validator, host-a: host-b copies it more slowly than it changes; host-c cannot copy it (The disk is full.)',
    advice: expect.stringContaining('Follow the advice'),
  });
  expect([finding?.unready, more]).toEqual([undefined, []]);
});
