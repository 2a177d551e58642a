/** Conformance suite for `Variables`. */
import assert from 'node:assert/strict';
import type { NodeId } from '../base/identity/node-id.ts';
import type { NumberOptions } from '../protocols/variables/variable-options.ts';
import type { Variable, VariableChange, Variables } from '../protocols/variables/variables.ts';
import { eventually, failure, type MeshSubject, suite, wrongFields } from './suite.ts';

export interface VariablesNode {
  readonly id: NodeId;
  readonly variables: Variables;
}

/** All nodes must be in one zone. */
export type VariablesSubject = MeshSubject<VariablesNode>;

/** One variable, as defined on each node. */
export type Defined<T> = readonly [Variable<T>, ...Variable<T>[]];

export const define = <T>({ nodes }: VariablesSubject, make: (variables: Variables) => Variable<T>): Defined<T> =>
  nodes.map(({ variables }) => make(variables)) as unknown as Defined<T>;

export const allShow = <T>(all: readonly Variable<T>[], value: T): Promise<void> =>
  eventually(`all show ${String(value)}`, () => all.every((variable) => Object.is(variable.value, value)));

const temperature = { min: 0, max: 2, default: 0.7 } as const;

const floats = (subject: VariablesSubject, options: Partial<NumberOptions> = {}): Defined<number> =>
  define(subject, (variables) => variables.float('temperature', { ...temperature, ...options }));

export const variablesConformance = suite<VariablesSubject>({
  'a variable has its default value while there are no contributions': async (subject) => {
    const all = floats(subject);
    const [first] = all;
    assert.deepEqual([first.value, first.version, first.explain().source], [0.7, 0, 'default']);
    const write = await first.set(1.5);
    assert.deepEqual([write.value, first.value, first.version], [1.5, 1.5, write.version]);
    assert.ok(write.version > 0);
    await allShow(all, 1.5);
    assert.equal(all.at(-1)?.explain().source, 'contributions');
    first.withdraw();
    assert.equal(first.value, 0.7);
    await allShow(all, 0.7);
  },

  'numbers are clamped, rejected or wrapped, and rounded to the step': async ({ nodes: [{ variables }] }) => {
    const clamped = variables.float('clamped', { ...temperature, step: 0.1 });
    const strict = variables.integer('strict', { min: 1, max: 5, default: 3, outOfRange: 'reject' });
    const hour = variables.integer('hour', { min: 0, max: 23, default: 0, outOfRange: 'wrap' });
    const angle = variables.float('angle', { min: 0, max: 360, default: 0, outOfRange: 'wrap' });
    for (const [variable, given, becomes] of [
      [clamped, 9, 2],
      [clamped, -9, 0],
      [clamped, 0.72, 0.7],
      [hour, 25, 1],
      [hour, -1, 23],
      [angle, -90, 270],
    ] as const) {
      assert.equal((await variable.set(given)).value, becomes);
    }
    await failure('OUT_OF_RANGE', () => strict.set(6), { min: 1, max: 5 });
    await failure('OUT_OF_RANGE', () => strict.set(2.5));
    assert.equal(strict.value, 3);
    await failure('INVALID_ARGUMENT', () => clamped.set(Number.NaN));
  },

  'the mean is weighted by both weight and performance': async (subject) => {
    const all = floats(subject);
    const [first, second] = all;
    await first.set(0.5, { weight: 0.5 });
    first.report(0.8);
    const [own = assert.fail(), ...more] = first.contributions();
    assert.deepEqual([own.value, own.weight, own.performance, more.length], [0.5, 0.5, 0.8, 0]);
    if (second === undefined) return;
    await second.set(1.5);
    second.report(0.4);
    // (0.5 × 0.4 + 1.5 × 0.4) / 0.8: the first node has half the weight and twice the performance.
    await allShow(all, 1);
    const { counted, rule } = second.explain();
    assert.equal(rule, 'weightedAverageByPerformance');
    assert.deepEqual([counted.length, counted[0]?.share, counted[1]?.share], [2, 0.5, 0.5]);
  },

  'a report without a contribution contributes the current value': async ({ nodes: [{ variables }] }) => {
    const variable = variables.float('temperature', temperature);
    variable.report(0.9);
    const [own] = variable.contributions();
    assert.deepEqual([own?.value, own?.performance], [0.7, 0.9]);
    await variable.set(1);
    assert.equal(variable.contributions()[0]?.performance, undefined);
    await failure('INVALID_ARGUMENT', () => variable.report(1.1));
    await failure('INVALID_ARGUMENT', () => variable.set(1, { weight: 2 }));
    await failure('INVALID_ARGUMENT', () => variable.set(1, { ifVersion: 1 }));
  },

  'the rules max, min, median and lastWriter give the expected values': async (subject) => {
    const rules = { max: 1.5, min: 0.25, median: 0.875, lastWriter: 1.5 } as const;
    for (const [resolve, expected] of Object.entries(rules) as [keyof typeof rules, number][]) {
      const all = define(subject, (variables) => variables.float(`by ${resolve}`, { ...temperature, resolve }));
      const [first, second] = all;
      await first.set(0.25);
      await allShow(all, 0.25);
      await second?.set(1.5);
      await allShow(all, second === undefined ? 0.25 : expected);
    }
  },

  'a custom rule receives all contributions, ordered by node': async (subject) => {
    const spread = {
      name: 'spread',
      resolve: (all: readonly { readonly value: number; readonly node: NodeId }[]): number => {
        const ids = all.map(({ node }) => node);
        assert.deepEqual(ids, [...ids].sort());
        const values = all.map(({ value }) => value);
        return Math.max(...values) - Math.min(...values);
      },
    };
    const all = floats(subject, { resolve: spread });
    await Promise.all(all.map((variable, index) => variable.set(index === 0 ? 0.25 : 1)));
    await allShow(all, all.length === 1 ? 0 : 0.75);
  },

  'choices and booleans follow the majority, and an unknown choice is rejected': async (subject) => {
    const choices = ['small', 'large'] as const;
    const models = define(subject, (variables) => variables.choice('model', { choices, default: 'small' }));
    const flags = define(subject, (variables) => variables.boolean('enabled'));
    await Promise.all(models.map((model) => model.set('large')));
    await Promise.all(flags.map((flag) => flag.set(true)));
    await allShow(models, 'large');
    await allShow(flags, true);
    await failure('OUT_OF_RANGE', () => models[0].set('huge' as never), { choices });
  },

  'a choice switches only as its threshold and cooldown allow': async ({ nodes: [{ variables }] }) => {
    const terms = { choices: ['a', 'b'], default: 'a', threshold: 0.5, cooldownMs: 0 } as const;
    const choice = variables.choice('model', terms);
    await choice.set('b');
    assert.equal(choice.value, 'b');
    await choice.set('a');
    assert.equal(choice.value, 'a');
    const slow = variables.choice('slow', { ...terms, cooldownMs: 86_400_000 });
    await slow.set('b');
    await slow.set('a');
    assert.equal(slow.value, 'b');
  },

  'changes are yielded in order and kept in the history': async (subject) => {
    const all = floats(subject);
    const [first] = all;
    const last = all.at(-1) as Variable<number>;
    const changes = last.watch()[Symbol.asyncIterator]();
    for (const value of [0.1, 0.2, 0.2, 0.3]) await first.set(value);
    await allShow(all, 0.3);
    const seen: VariableChange<number>[] = [];
    while (seen.at(-1)?.value !== 0.3) seen.push((await changes.next()).value);
    assert.deepEqual(last.history(), seen);
    assert.deepEqual(last.history(1), seen.slice(-1));
    for (const [index, { previous, cause, version }] of seen.entries()) {
      assert.equal(previous, seen[index - 1]?.value ?? 0.7);
      assert.equal(cause, subject.nodes[0].id);
      assert.ok(version > (seen[index - 1]?.version ?? 0));
    }
    const aborter = new AbortController();
    const aborted = last.watch({ signal: aborter.signal })[Symbol.asyncIterator]().next();
    aborter.abort();
    assert.equal((await aborted).done, true);
    await changes.return?.();
    const waiting = last.watch()[Symbol.asyncIterator]().next();
    await subject.stop();
    assert.equal((await waiting).done, true);
  },

  'an equal definition returns the same variable, and a conflict lists the differences': async (subject) => {
    const [{ variables }] = subject.nodes;
    const variable = variables.float('temperature', { ...temperature, description: 'of sampling' });
    assert.equal(variables.float('temperature', temperature), variable);
    assert.equal(variables.get('temperature'), variable);
    const other = { ...temperature, max: 3 };
    const difference = [{ field: 'max', here: '3', there: '2' }];
    await failure('DEFINITION_CONFLICT', () => variables.float('temperature', other), { difference });
    await failure('DEFINITION_CONFLICT', () => variables.boolean('temperature'));
    variable[Symbol.dispose]();
    assert.equal(variables.get('temperature'), undefined);
    await failure('STOPPED', () => variable.set(1));
    assert.equal(variables.float('temperature', other).value, 0.7);
  },

  'an error names every invalid field of a definition': async ({ nodes: [{ variables }] }) => {
    const wrong = { min: 2, max: 1, default: 5, version: 0, maxWeight: -1, scope: 'world', resolve: 'magic' };
    const error = await failure('INVALID_ARGUMENT', () => variables.float('', wrong as never));
    assert.deepEqual(wrongFields(error), ['max', 'maxWeight', 'name', 'resolve', 'scope', 'version']);
    await failure('INVALID_ARGUMENT', () => variables.float('hot', { ...temperature, default: 3 }));
    await failure('INVALID_ARGUMENT', () => variables.choice('none', { choices: [], default: '' as never }));
    assert.deepEqual(variables.status(), []);
  },

  'a node-scoped variable is not shared': async (subject) => {
    const all = floats(subject, { scope: 'node' });
    for (const [index, variable] of all.entries()) await variable.set(index / 10);
    for (const [index, variable] of all.entries()) {
      assert.deepEqual([variable.value, variable.contributions().length], [index / 10, 1]);
    }
  },

  'status describes each variable': async ({ nodes: [{ variables }] }) => {
    const { version } = await variables.float('temperature', temperature).set(1);
    assert.deepEqual(variables.status(), [
      {
        name: 'temperature',
        kind: 'float',
        scope: 'cluster',
        sync: 'eventual',
        rule: 'weightedAverageByPerformance',
        definedVersion: 1,
        value: 1,
        version,
        contributions: 1,
        ignored: 0,
        skewMs: 0,
        conflict: undefined,
        affected: 0,
        untold: 0,
      },
    ]);
  },
});
