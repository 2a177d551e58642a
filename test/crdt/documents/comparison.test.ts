import { describe, expect, it } from 'vitest';
import * as Y from 'yjs';
import { seededRng } from '../../../src/base/runtime/clock.ts';
import {
  byName,
  differences,
  type Item,
  itemsAfter,
  joinSummaries,
  type Range,
  type Summary,
  summarize,
  tagOf,
} from '../../../src/crdt/documents/comparison.ts';
import { digestOf } from '../../../src/crdt/documents/digest.ts';
import { covers, intersection, isWithin, type Names } from '../../../src/crdt/documents/names.ts';
import { seeds } from '../../simulation/seeds.ts';
import { contentOf, edit, newDoc, pick, rootsOf } from './edits.ts';

const itemsOf = (versions: Iterable<readonly [string, number]>): Item[] =>
  Array.from(versions, ([name, version]): Item => [name, tagOf(name, version)]).sort(byName);
const answerOf = (items: readonly Item[], mostRead?: number) => (ranges: readonly Range[]) =>
  summarize(ranges, (after) => itemsAfter(items, after), mostRead);

async function compare(own: Item[], answer: (ranges: readonly Range[]) => Summary[], mostSummed?: number) {
  let bytes = 0;
  const ask = async (ranges: readonly Range[]) => {
    const summaries = answer(ranges);
    bytes += JSON.stringify([ranges, summaries]).length;
    return summaries;
  };
  return { names: (await Array.fromAsync(differences(own, ask, mostSummed))).sort(), bytes };
}

describe('a comparison', () => {
  it.each(seeds(20))('finds each difference once, also across several stores (seed %i)', async (seed) => {
    const rng = seededRng(seed);
    for (let round = 0; round < 12; round++) {
      const [ours, theirs] = [new Map<string, number>(), new Map<string, number>()];
      const [lackHere, lackThere, differ] = [0, 1, 2].map(() => pick(rng, [0, 0, 0.01, 0.3, 1])) as number[];
      for (let left = pick(rng, [0, 1, 30, 900]); left > 0; left--) {
        const name = `${pick(rng, ['a', 'é', '😀', '\uffff'])}/${rng.below(5_000)}`;
        if (rng.float() >= lackHere!) ours.set(name, 1);
        if (rng.float() >= lackThere!) theirs.set(name, rng.float() < differ! ? 2 : 1);
      }
      const stores = Map.groupBy(itemsOf(theirs), () => rng.below(1 + (round % 3)));
      const answers = [[], ...stores.values()].map((items) => answerOf(items, pick(rng, [40, 5_000])));
      const answer = (ranges: readonly Range[]) => answers.map((one) => one(ranges)).reduce(joinSummaries);
      const expected = [...new Set([...ours.keys(), ...theirs.keys()])].filter(
        (one) => ours.get(one) !== theirs.get(one),
      );
      expect((await compare(itemsOf(ours), answer, pick(rng, [7, 100, undefined]))).names).toEqual(expected.sort());
    }
  });

  it('costs what differs, and next to nothing if nothing does', async () => {
    const all = (count: number, changed = 0) =>
      itemsOf(Array.from({ length: count }, (_, at) => [`orders/${at}`, at % 997 === 0 && at / 997 < changed ? 2 : 1]));
    expect((await compare(all(20_000), answerOf(all(20_000)))).bytes).toBeLessThan(50);
    const { names, bytes } = await compare(all(20_000), answerOf(all(20_000, 10)));
    expect(names).toHaveLength(10);
    expect(bytes).toBeLessThan(25_000);
  });

  it.each<[string, Summary[]]>([
    ['nothing', []],
    ['too many', [null, null]],
    ['a sum for a listing', [7]],
    ['a listing that does not advance', [{ items: [], isCut: true }]],
    ['names out of order', [{ items: itemsOf([['b', 1]]).concat(itemsOf([['a', 1]])), isCut: false }]],
  ])('ends if the other side answers with %s', async (_, summaries) => {
    await expect(compare([], () => summaries)).rejects.toMatchObject({ code: 'WRONG_VERSION' });
  });
});

it.each(seeds(10))(
  'two copies have one digest exactly if neither has a change that the other lacks (seed %i)',
  (seed) => {
    const rng = seededRng(seed);
    const docs = [1, 2, 3].map(newDoc);
    for (const doc of docs) rootsOf(doc);
    const give = (from: Y.Doc, to: Y.Doc) => Y.applyUpdate(to, Y.encodeStateAsUpdate(from, Y.encodeStateVector(to)));
    let equal = 0;
    for (let step = 0; step < 200; step++) {
      const [one, other] = [pick(rng, docs), pick(rng, docs)];
      if (rng.below(3) === 0) edit(one, rng);
      else give(one, other);
      const isSame = Y.equalSnapshots(Y.snapshot(one), Y.snapshot(other));
      expect(digestOf('plan', one) === digestOf('plan', other)).toBe(isSame);
      if (!isSame || one === other) continue;
      equal += 1;
      expect(contentOf(one)).toEqual(contentOf(other));
    }
    expect(equal).toBeGreaterThan(5);
  },
);

it('a digest shows a deletion, which the state vector does not', () => {
  const doc = newDoc(1);
  doc.getText().insert(0, 'abc');
  const [vector, before] = [Y.encodeStateVector(doc), digestOf('plan', doc)];
  doc.getText().delete(1, 1);
  expect(Y.encodeStateVector(doc)).toEqual(vector);
  expect(digestOf('plan', doc)).not.toBe(before);
});

it.each(seeds(10))('an intersection has the names of both lists, each once (seed %i)', (seed) => {
  const rng = seededRng(seed);
  const words = ['', 'a', 'ab', 'abc', 'ac', 'b', 'bb'];
  const some = (): Names[] =>
    Array.from({ length: rng.below(4) }, () => ({ start: pick(rng, words), isExact: rng.below(2) === 0 }));
  for (let round = 0; round < 200; round++) {
    const [one, other] = [some(), some()];
    const both = intersection(one, other);
    for (const name of [...words, 'abcd']) {
      const isIn = (all: Names[]) => all.filter((names) => covers(names, name)).length;
      expect(isIn(both)).toBe(Number(isIn(one) > 0 && isIn(other) > 0));
    }
    expect(both.every((names) => other.some((outer) => isWithin(names, outer)))).toBe(true);
  }
});
