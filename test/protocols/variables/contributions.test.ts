import { describe, expect, it } from 'vitest';
import type { NodeId } from '../../../src/base/identity/node-id.ts';
import { HybridClock } from '../../../src/base/runtime/hlc.ts';
import type { Value } from '../../../src/base/value.ts';
import {
  causeAmong,
  judgeContribution,
  type Reading,
  readContributions,
} from '../../../src/protocols/variables/contributions.ts';
import { type Definition, defineVariable } from '../../../src/protocols/variables/definition.ts';
import { writeContribution } from '../../../src/protocols/variables/entries.ts';
import { numbers } from '../../../src/protocols/variables/kinds/number.ts';
import type { NumberOptions } from '../../../src/protocols/variables/variable-options.ts';

const self = 'node-m' as NodeId;
const wallNowMs = 1_000_000;

function definitionOf(options: Partial<NumberOptions> = {}): Definition<number> {
  return defineVariable('x', numbers('float'), { min: 0, max: 1, default: 0.5, ...options }, (error) => {
    throw error;
  });
}

/** What a node reads of these entries. */
function readingOf(definition: Definition<number>, entries: Record<string, Value>, baseline = 0): Reading<number> {
  const hlc = new HybridClock(() => wallNowMs);
  const nodes = Object.keys(entries).filter((node) => node !== self) as NodeId[];
  const others = new Map(
    nodes.sort().map((node) => [node, judgeContribution(definition, hlc, node, entries[node])] as const),
  );
  return readContributions({ others, self, own: undefined, baseline });
}

const definition = definitionOf();
const entryOf = (value: Value, rest: { at?: number; weight?: number; version?: number; digest?: string } = {}): Value =>
  writeContribution({
    value,
    weight: 1,
    performance: undefined,
    at: 5,
    version: 1,
    digest: definition.digest,
    held: undefined,
    ...rest,
  });

describe('contributions', () => {
  it('count when everything about them is right', () => {
    const tooFar = (wallNowMs + 61_000) * 2048;
    const { counted, ignored, premature } = readingOf(
      definition,
      {
        b: entryOf(0.2),
        a: entryOf(0.1),
        big: entryOf(1.1),
        bad: 'nonsense',
        old: entryOf(0.3, { at: 2 }),
        heavy: entryOf(0.3, { weight: 2 }),
        other: entryOf(0.3, { digest: 'another' }),
        newer: entryOf(0.3, { version: 2 }),
        early: entryOf(0.3, { at: tooFar }),
        [self]: entryOf(0.9),
      },
      3,
    );
    expect(counted.map(({ node, value }) => [node, value])).toEqual([
      ['a', 0.1],
      ['b', 0.2],
    ]);
    expect(Object.fromEntries(ignored.map(({ node, reason }) => [node, reason]))).toEqual({
      big: 'out of range',
      bad: 'malformed',
      old: 'made before the agreement',
      heavy: 'weighs more than allowed',
      other: 'defined differently',
      newer: 'of version 2, later than ours',
      early: 'its clock is too far ahead',
    });
    expect(premature).toEqual({ node: 'early', at: tooFar });
  });

  it('of an older version count as far as they can be translated', () => {
    const percent = definitionOf({
      version: 2,
      migrate: (value, from) => {
        if (typeof value !== 'number') throw new Error('no number');
        return from === 1 && value <= 100 ? value / 100 : undefined;
      },
    });
    const { counted, ignored } = readingOf(percent, {
      a: entryOf(50),
      b: entryOf(101),
      c: entryOf('x'),
      d: entryOf(-1),
    });
    expect(counted.map(({ value }) => value)).toEqual([0.5]);
    expect(ignored.map(({ node }) => node)).toEqual(['b', 'c', 'd']);
  });

  it('of this node stand in the order of the nodes, like those of others', () => {
    const others = new Map(['a', 'z'].map((node) => [node as NodeId, { reason: 'malformed' }] as const));
    const own = { reason: 'defined differently' };
    const orderOf = (node: string): string[] => {
      const { ignored } = readContributions({ others, self: node as NodeId, own, baseline: 0 });
      return ignored.map((one) => one.node);
    };
    expect(['0', 'm', 'zz'].map(orderOf)).toEqual([
      ['0', 'a', 'z'],
      ['a', 'm', 'z'],
      ['a', 'z', 'zz'],
    ]);
  });

  it('are changed by the node that was the last to write, or by one that has gone', () => {
    const hlc = new HybridClock(() => wallNowMs);
    const nodes = ['a', 'b', 'early'] as NodeId[];
    const [a, b, early] = nodes as [NodeId, NodeId, NodeId];
    const ats = new Map([
      [a, 7],
      [b, 9],
      [early, (wallNowMs + 61_000) * 2048],
    ]);
    const others = new Map(
      nodes.map((node) => [
        node,
        judgeContribution(definition, hlc, node, entryOf(0.1, { at: ats.get(node) as number })),
      ]),
    );
    expect(causeAmong([a, b, early], others)).toBe(b);
    expect(causeAmong(['gone' as NodeId], others)).toBe('gone');
    expect(causeAmong([early], others)).toBeUndefined();
    expect(causeAmong([], others)).toBeUndefined();
  });
});
