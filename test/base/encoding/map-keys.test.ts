import { describe, expect, it } from 'vitest';
import { collide } from '../../../src/base/encoding/map-keys.ts';
import { collidingKeys, type NumberKind } from '../../colliding-keys.ts';

const kinds: NumberKind[] = ['integer', 'fraction', 'bigint'];

function fastest(keys: readonly unknown[]): number {
  const times = Array.from({ length: 5 }, () => {
    const begin = performance.now();
    const map = new Map(keys.map((key) => [key, 1]));
    return performance.now() - begin + map.size * 0;
  });
  return Math.min(...times);
}

describe('keys of maps', () => {
  it.each(kinds)('that collide are found: %s', (kind) => {
    expect(collide(collidingKeys(kind, 10_000))).toBe(true);
    // Among many honest ones too, and however early they come.
    const honest = Array.from({ length: 5_000 }, (_, n) => `k${n}`);
    expect(collide([...collidingKeys(kind, 5_000), ...honest])).toBe(true);
    expect(collide([...honest, ...collidingKeys(kind, 5_000)])).toBe(true);
    expect(collide(collidingKeys(kind, 63))).toBe(false);
  });

  const patterns: Record<string, (n: number) => unknown> = {
    'numbers in a row': (n) => n,
    'every thousandth': (n) => n * 1_000,
    'multiples of 2^16': (n) => n * 2 ** 16,
    'multiples of 2^40': (n) => (n + 1) * 2 ** 40,
    'negative ones': (n) => -n - 1,
    halves: (n) => n + 0.5,
    tenths: (n) => n / 10,
    'milliseconds since 1970': (n) => 1_700_000_000_000 + n,
    'hours since 1970': (n) => 1_700_000_000_000 + n * 3_600_000,
    'degrees of latitude': (n) => -90 + n * 0.0018,
    addresses: (n) => 10 * 2 ** 24 + n * 256,
    'big integers': (n) => BigInt(n) * 10n ** 18n,
    texts: (n) => `key ${n}`,
    'texts of numbers': (n) => String(n * 1_000),
  };
  it.each(Object.entries(patterns))('that are ordinary are not taken for such: %s', (_name, key) => {
    for (const count of [64, 65, 1_000, 30_000]) {
      expect(collide(Array.from({ length: count }, (_, n) => key(n)))).toBe(false);
    }
  });

  it.each(kinds)('lie in this engine where the check thinks: %s', (kind) => {
    // Hundreds of times slower where they do. Should an engine come that seeds these hashes too, the check may go.
    const ordinary = fastest(Array.from({ length: 4_000 }, (_, n) => (kind === 'bigint' ? BigInt(n) : n + 0.5)));
    expect(fastest(collidingKeys(kind, 4_000)) / ordinary).toBeGreaterThan(5);
  });
});
