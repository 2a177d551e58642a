import { expect, test } from 'vitest';
import { ofHalted } from '../../../src/base/reporting/halted.ts';

test.for([
  ['mail', 'mail'],
  ['Büro post', "'Büro post'"],
  ["it's $(id)", "'it'\\''s $(id)'"],
  ['--all', 'NAME'],
  ['two\nlines', 'NAME'],
])('the advice for the queue %j can be pasted into a shell', ([name = '', word]) => {
  const [finding] = ofHalted([{ sort: 'queue', name, count: 1, ageMs: 120_000, example: '1' }]);
  expect(finding?.advice?.split('quorate tasks pause ')[1]).toBe(word);
});
