import { describe, expect, expectTypeOf, it } from 'vitest';
import { refuseUnknown } from '../../../src/base/checks/arguments.ts';
import { didYouMean } from '../../../src/base/checks/known-names.ts';
import type { Criteria } from '../../../src/index.ts';

const known = { timeoutMs: true, leaseMs: true, signal: true } as const;

describe('misspelt names', () => {
  it.each([
    ['timeout', 'timeoutMs'],
    ['timeoutMS', 'timeoutMs'],
    ['tiemoutMs', 'timeoutMs'],
    ['lease_ms', 'leaseMs'],
    ['singal', 'signal'],
  ])('%s was meant to be %s', (typed, meant) => {
    expect(didYouMean(typed, Object.keys(known))).toBe(` (Did you mean '${meant}'?)`);
  });

  it.each(['', 'ms', 'colour', 'x'.repeat(100_000)])('nothing is near %.10s', (typed) => {
    expect(didYouMean(typed, Object.keys(known))).toBe('');
  });

  it('an unknown option is refused with all there are, and with the one that was meant', () => {
    expect(() => refuseUnknown('lock', { timeoutMs: 1, leaseMS: 5 } as object, known)).toThrow(
      "lock has no option 'leaseMS' (Did you mean 'leaseMs'?). It has timeoutMs, leaseMs, signal.",
    );
    expect(() => refuseUnknown('lock', { constructor: 1 }, known)).toThrow("no option 'constructor'");
    expect(() => refuseUnknown('lock', 5_000 as never, known)).toThrow('timeoutMs, leaseMs, signal; not 5000');
    expect(() => refuseUnknown('lock', null as never, known)).toThrow('not null');
    refuseUnknown('lock', undefined, known);
    refuseUnknown('lock', { timeoutMs: 1 }, known);
    refuseUnknown('lock', new AbortController(), known);
  });

  it('criteria that are misspelt do not compile', () => {
    expectTypeOf<{ capabilities: string; 'capacity.cpu': { gte: number } }>().toExtend<Criteria>();
    // @ts-expect-error: no such field
    const misspelt: Criteria = { capabilites: 'x' };
    // @ts-expect-error: no such field
    const tuple: Criteria = [['capabilites', 'x', 'contains']];
    expect([misspelt, tuple]).toHaveLength(2);
  });
});
