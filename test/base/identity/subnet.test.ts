import { expect, it } from 'vitest';
import { subnetOf } from '../../../src/base/identity/subnet.ts';

it.each([
  ['192.0.2.1', '192.0.2.1'],
  ['::ffff:192.0.2.1', '192.0.2.1'],
  ['2001:db8:1:2:3:4:5:6', '2001:db8:1:2'],
  ['2001:db8::1', '2001:db8:0:0'],
])('the connections of %s are counted for %s', (address, expected) => {
  expect(subnetOf(address)).toBe(expected);
});
