import * as fc from 'fast-check';
import { expect, it } from 'vitest';
import { ignoring } from '../../../../src/base/catching.ts';
import { encodeReference } from '../../../../src/base/encoding/value-reference.ts';
import { QuorateError } from '../../../../src/base/errors.ts';
import { covers, intersection, type Pattern } from '../../../../src/features/links/mirrors/patterns.ts';
import type { Links } from '../../../../src/features/links/wire/links.ts';
import { runs, size } from '../../../simulation/seeds.ts';
import { Pair } from './rig.ts';

it('a copy equals its map after any changes, absences, restores and interruptions', async () => {
  const kinds = ['set', 'set', 'delete', 'clear', 'months', 'backUp', 'restore', 'sync', 'race', 'interrupt'] as const;
  const steps = fc.array(fc.tuple(fc.constantFrom(...kinds), fc.nat(199), fc.nat(80)), { maxLength: 25, size: 'max' });
  // Long keys make many pages of few entries.
  const keyOf = (number: number): string => (number === 0 ? '' : String(number % 200).padEnd(250, '€'));
  const property = fc.property(steps, async (all) => {
    const pair = new Pair();
    const backups = [pair.hub.machine.snapshot()];
    for (const [kind, from, count] of [...all, ['sync', 0, 0] as const]) {
      const keys = Array.from({ length: count }, (_, offset) => keyOf(from + offset));
      let left = count % 8;
      pair.meanwhile = () => {
        if (kind === 'interrupt' && left-- === 0) throw new QuorateError('NOT_DELIVERED', 'The link is down.');
        if (kind !== 'race') return;
        pair.set(keyOf(from + 37 * left++), left);
        pair.delete(keyOf(from + 53 * left));
      };
      if (kind === 'set') for (const key of keys) pair.set(key, from % 3);
      else if (kind === 'delete') for (const key of keys) pair.delete(key);
      else if (kind === 'clear') for (const [key] of pair.original) pair.delete(key);
      else if (kind === 'months') pair.pass(from + count);
      else if (kind === 'backUp') backups.push(pair.hub.machine.snapshot());
      else if (kind === 'restore') pair.restore(backups[from % backups.length] as Uint8Array);
      else await pair.sync().catch(ignoring('NOT_DELIVERED'));
      if (kind === 'sync') expect(pair.copy).toEqual(pair.original);
    }
  });
  await fc.assert(property, { numRuns: runs(200) });
});

it('only changes travel, also after months, beyond the tombstones, and after a restore', async () => {
  const pair = new Pair();
  const count = size(10_000, 100_000);
  for (let sku = 0; sku < count; sku++) pair.set(`sku-${sku}`, { cents: sku, name: `Article ${sku}` });
  const whole = await pair.sync();
  expect(await pair.sync()).toBe(0);
  const backup = pair.hub.machine.snapshot();

  for (let cents = 0; cents < 100; cents++) pair.set('sku-7', { cents });
  pair.delete('sku-8');
  pair.pass(150);
  expect(await pair.sync()).toBeLessThan(150);

  pair.delete('sku-5000');
  pair.pass(400);
  expect(await pair.sync()).toBeLessThan(whole / 50);
  expect(pair.copy).toEqual(pair.original);

  pair.restore(backup);
  expect(await pair.sync()).toBeLessThan(whole / 30);
  expect(pair.copy).toEqual(pair.original);
  expect(pair.copy).toHaveLength(count);
});

it("the log forgets the key of a user's deleted entry, and an absent site still loses the entry", async () => {
  const pair = new Pair();
  pair.set('tea', 3);
  pair.set('ada', 1, 'ada');
  await pair.sync();
  pair.delete('ada');
  pair.pass(1);
  expect(pair.hub.ask({ kind: 'map.changes', name: 'prices', cursor: 0 })).toMatchObject({ changes: [] });
  await pair.sync();
  expect(pair.copy).toEqual([['tea', 3]]);
});

const reference = encodeReference({ hash: 'ab'.repeat(32), bytes: 40_000 });

it.each([
  ['a reference in place of a value', { changes: [['a', reference]], value: reference }],
  ['a range that does not advance', { changes: [], next: 'a' }],
])('a site refuses %s', async (message, reply) => {
  const pair = new Pair();
  pair.set('a', 1);
  const links = { ask: async () => ({ unmatched: [], ...reply }) };
  await expect(pair.sync(links as Pick<Links, 'ask'>)).rejects.toThrow(message);
  expect(pair.copy).toEqual([]);
});

it('the intersection of rules covers exactly the names that both lists cover', async () => {
  const name = fc.string({ unit: fc.constantFrom('a', 'b'), maxLength: 3 });
  const rules = fc.array(fc.tuple(fc.constantFrom('maps', 'variables'), name, fc.boolean()), { maxLength: 4 });
  const property = fc.property(rules, rules, name, (some, others, wanted) => {
    const has = (all: readonly Pattern[]): boolean => all.some((rule) => covers(rule, 'maps', wanted));
    expect(has(intersection(some, others))).toBe(has(some) && has(others));
  });
  await fc.assert(property, { numRuns: 1_000 });
});
