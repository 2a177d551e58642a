/** By default, any string matches a bare regular expression in `toMatchObject`, so such a check cannot fail. */
import { expect, it } from 'vitest';
import { refusedBy } from './lint-plugins.ts';

const refused = [
  'expect(a).toMatchObject({ reason: /full/ });',
  'expect(a).toMatchObject({ reason: new RegExp(word) });',
  'expect(a).toMatchObject([{ b: expect.any(String), data: { lines: [/full/] } }]);',
  'await expect(p).rejects.toMatchObject({ code: isLate ? /TIMED/ : "STOPPED" });',
  'await expect.poll(() => a).toMatchObject({ reason: /full/ });',
];
const accepted = [
  'expect(a).toMatchObject({ reason: expect.stringMatching(/full/) });',
  'expect(a).toMatchObject({ reason: text.replace(/full/, "") });',
  'expect(run({ only: /full/ })).toMatchObject({ ok: true });',
  'expect(a).toMatch(/full/);',
];

it('the slow tier refuses each bare regular expression in toMatchObject, and nothing else', () => {
  expect(refusedBy('slow', 'matchers', 'test', [...refused, ...accepted])).toEqual(refused);
});

it('one that comes from a variable fails its test', () => {
  const reason = /full/;
  expect(() => expect({ reason: 'empty' }).toMatchObject({ reason })).toThrow('to match object');
});
