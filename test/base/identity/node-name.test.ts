import { expect, it } from 'vitest';
import { createIdentity } from '../../../src/base/identity/identity.ts';
import { defaultNodeName } from '../../../src/base/identity/node-name.ts';

const [one, two] = [1, 2].map((seed) => createIdentity(new Uint8Array(32).fill(seed)).id) as [never, never];
const label = /^[\w.-]{1,64}$/;

it('is the short name of the host and a number that stays with the key', () => {
  expect(defaultNodeName(one, undefined, 'laptop.example.org')).toMatch(/^laptop-\d{4}$/);
  expect(defaultNodeName(one, undefined, 'laptop')).toBe(defaultNodeName(one, '/srv/data', 'laptop.local'));
  expect(defaultNodeName(one, undefined, 'laptop')).not.toBe(defaultNodeName(two, undefined, 'laptop'));
});

it('has the number of the data directory, if that ends in one', () => {
  expect(defaultNodeName(one, '/state/prod/node-3', 'laptop')).toBe('laptop-3');
  expect(defaultNodeName(one, '/state/prod/node-12/', 'laptop')).toBe('laptop-12');
  expect(defaultNodeName(one, '/state/prod/zones/till/node-1', 'laptop')).toBe('laptop-till-1');
  expect(defaultNodeName(one, '/state/prod/zones/laptop/node-1', 'laptop')).toBe('laptop-1');
  expect(defaultNodeName(one, `/state/prod/zones/${'z'.repeat(64)}/node-1`, 'laptop')).toMatch(label);
});

it.each(['', '.', 'Büro Süd', 'h'.repeat(253), '日本'])(
  'is a name of the kind that others accept on the host %j',
  (host) => {
    expect(defaultNodeName(one, undefined, host)).toMatch(label);
  },
);
