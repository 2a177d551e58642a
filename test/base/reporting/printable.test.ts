import { expect, it } from 'vitest';
import { printable, printableLines } from '../../../src/base/reporting/printable.ts';

it('shows what would steer a terminal, and leaves all other text as it is', () => {
  expect(printable('a\u001b[2J\n\u009b\u202eb\u2028')).toBe('a\\u{1b}[2J\\u{a}\\u{9b}\\u{202e}b\\u{2028}');
  expect(printable('Zürich, 東京, 🙂')).toBe('Zürich, 東京, 🙂');
});

it('keeps lines and tabs where a text may have them', () => {
  expect(printableLines('one\r\n\ttwo\u0007\r')).toBe('one\n\ttwo\\u{7}\\u{d}');
});
