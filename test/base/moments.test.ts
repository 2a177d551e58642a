import { expect, it } from 'vitest';
import { parseMoment, parseRetryAfter } from '../../src/base/moments.ts';

const now = Date.UTC(2030, 0);

it.each([
  ['2 hours ago', now - 7_200_000],
  ['2030-01-01T00:00Z', now],
  ['2030-01-01T02:00:00.123456+0200', now + 123],
  // As `date --rfc-3339=seconds` and Python's `str` print it.
  ['2030-01-01 02:00:00+02:00', now],
  ['2030-02-30T00:00Z', undefined],
  ['2030-01-01T00:00', undefined],
  ['2030-01-01', undefined],
  ['01/02/2030', undefined],
])('the typed time %s is %s', (typed, time) => {
  expect(parseMoment(typed, now)).toBe(time);
});

it.each([
  ['7', 7_000],
  [' 1.5 ', 1_500],
  ['Tue, 01 Jan 2030 00:00:07 GMT', 7_000],
  ['2030-01-01T00:00:07Z', 7_000],
  ['Mon, 01 Jan 2029 00:00:00 GMT', 0],
  ['-5', undefined],
  ['in 5', undefined],
  ['99:99', undefined],
  ['', undefined],
])('a Retry-After of %j asks for %s ms', (header, ms) => {
  expect(parseRetryAfter(header, now)).toBe(ms);
});
