/** Conformance suite for agreed values of `Variables`. The nodes must have coordination. */
import assert from 'node:assert/strict';
import type { Variable } from '../protocols/variables/variables.ts';
import { failure, longTimeout, numbers, suite } from './suite.ts';
import { allShow, type Defined, define, type VariablesSubject } from './variables.ts';

const terms = { min: 0, max: 100, default: 10 } as const;

const quotas = (subject: VariablesSubject, sync: 'eventual' | 'strong'): Defined<number> =>
  define(subject, (variables) => variables.integer('quota', { ...terms, sync }));

export const agreedVariablesConformance = suite<VariablesSubject>({
  'a strong variable has one value, changed by compare-and-set': async (subject) => {
    const all = quotas(subject, 'strong');
    const [first] = all;
    const last = all.at(-1) as Variable<number>;
    assert.deepEqual([first.value, first.version, first.agreed], [10, 0, undefined]);
    const { version, value } = await first.set(20, { ifVersion: 0, ...longTimeout });
    assert.deepEqual([value, first.value, first.version], [20, 20, version]);
    assert.deepEqual(first.agreed, { value: 20, version });
    await allShow(all, 20);
    assert.equal(last.version, version);
    await failure('CONFLICT', last.set(30, { ifVersion: 0, ...longTimeout }), { actual: version });
    await last.set(30, { ifVersion: version, ...longTimeout });
    await allShow(all, 30);
    assert.equal(first.explain().source, 'agreed');
  },

  'exactly one of several concurrent compare-and-set writes succeeds': async (subject) => {
    const all = quotas(subject, 'strong');
    const outcomes = await Promise.allSettled(
      numbers(4).map((value) => all[value % all.length]?.set(value, { ifVersion: 0, ...longTimeout })),
    );
    const winners = numbers(4).filter((value) => outcomes[value]?.status === 'fulfilled');
    assert.equal(winners.length, 1);
    await allShow(all, winners[0] as number);
  },

  'a strong variable rejects weights, reports and node scope': async (subject) => {
    const [first] = quotas(subject, 'strong');
    await failure('INVALID_ARGUMENT', () => first.set(1, { weight: 1 }));
    await failure('INVALID_ARGUMENT', () => first.report(1));
    const [{ variables }] = subject.nodes;
    await failure('INVALID_ARGUMENT', () => variables.integer('here', { ...terms, sync: 'strong', scope: 'node' }));
  },

  'an agreed value applies until a node contributes again': async (subject) => {
    const all = quotas(subject, 'eventual');
    const [first] = all;
    const last = all.at(-1) as Variable<number>;
    await first.set(40);
    await allShow(all, 40);
    const { version } = await last.coordinate({ ...longTimeout, value: 60 });
    await allShow(all, 60);
    for (const { agreed } of all) assert.deepEqual(agreed, { value: 60, version });
    assert.equal(first.explain().source, 'agreed');
    assert.deepEqual(first.contributions(), []);
    await failure('CONFLICT', last.coordinate({ ...longTimeout, value: 1, ifVersion: 0 }));
    await first.set(80);
    await allShow(all, 80);
    assert.equal(first.explain().source, 'contributions');
    first.withdraw();
    await allShow(all, 60);
  },

  'coordinate defaults to the current value, and rejects values out of range': async (subject) => {
    const [first] = quotas(subject, 'eventual');
    await first.set(40);
    await first.coordinate(longTimeout);
    assert.equal(first.agreed?.value, 40);
    await failure('INVALID_ARGUMENT', first.coordinate({ consistency: 'eventual' } as never));
    const [{ variables }] = subject.nodes;
    const strict = variables.integer('strict', { ...terms, outOfRange: 'reject' });
    await failure('OUT_OF_RANGE', strict.coordinate({ value: 101 }));
  },
});
