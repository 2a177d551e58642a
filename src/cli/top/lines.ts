/** Lays out text for a terminal of limited width. */

import { stripVTControlCharacters } from 'node:util';
import type { Tone } from '../../control/overview/words.ts';
import { paint } from '../../control/text.ts';

const signs: Readonly<Record<Tone, string>> = {
  good: paint.green('●'),
  doubtful: paint.yellow('○'),
  bad: paint.red('◆'),
  quiet: paint.dim('·'),
};

export const signOf = (tone: Tone): string => signs[tone];

const widthOf = (text: string): number => stripVTControlCharacters(text).length;

/** Truncates text that has no colour codes. */
function cut(text: string, width: number): string {
  return text.length <= width ? text : `${text.slice(0, Math.max(0, width - 1))}…`;
}

/** Wraps text that has no colour codes, at word boundaries. */
export function wrap(text: string, width: number): string[] {
  const lines: string[] = [];
  let line = '';
  for (const word of text.split(/\s+/)) {
    if (line !== '' && line.length + 1 + word.length > width) {
      lines.push(line);
      line = '';
    }
    line = cut(line === '' ? word : `${line} ${word}`, width);
  }
  return line === '' ? lines : [...lines, line];
}

export interface Row {
  readonly tone?: Tone;
  readonly name: string;
  readonly about?: string;
  /** Aligned to the right. */
  readonly end?: string;
}

/** Formats a row. `name` has priority, and `about` gets the remaining width. */
export function row({ tone, name, about = '', end = '' }: Row, width: number): string {
  const sign = tone === undefined ? '' : `${signOf(tone)} `;
  const room = width - (tone === undefined ? 0 : 2) - (end === '' ? 0 : end.length + 2);
  const first = cut(name, room);
  const left = room - first.length - 2;
  const second = about === '' || left < 8 ? '' : `  ${cut(about, left)}`;
  const gap = ' '.repeat(Math.max(0, room - first.length - second.length));
  return `${sign}${first}${paint.dim(second)}${end === '' ? '' : `${gap}  ${paint.dim(end)}`}`;
}

export function beside(left: readonly string[], right: readonly string[], width: number, gap: string): string[] {
  return Array.from({ length: Math.max(left.length, right.length) }, (_, at) => {
    const [one = '', other = ''] = [left[at], right[at]];
    return `${one}${' '.repeat(Math.max(0, width - widthOf(one)))}${gap}${other}`.trimEnd();
  });
}
