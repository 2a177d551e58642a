/** Edits like those of a person who types: runs of letters, backspaces, jumps, and now and then a paste or a cut. */
import { seededRng } from '../../src/base/runtime/clock.ts';

/** Either inserts `insert` at the index, or removes `remove` characters from there. */
export interface Edit {
  readonly index: number;
  readonly insert: string;
  readonly remove: number;
}

export function generateEdits(count: number, seed: number): Edit[] {
  const { below } = seededRng(seed);
  const letter = (): string => 'eeettaaooiinnsshrdlcumwfgypb     '[below(33)] as string;
  const edits: Edit[] = [];
  let [cursor, length] = [0, 0];

  function insert(text: string): void {
    edits.push({ index: cursor, insert: text, remove: 0 });
    cursor += text.length;
    length += text.length;
  }
  function backspace(most: number): void {
    const remove = Math.min(most, cursor);
    if (remove === 0) return;
    cursor -= remove;
    length -= remove;
    edits.push({ index: cursor, insert: '', remove });
  }

  while (edits.length < count) {
    const choice = below(100);
    if (choice < 55) for (let left = 1 + below(30); left > 0; left--) insert(letter());
    else if (choice < 80) for (let left = 1 + below(8); left > 0; left--) backspace(1);
    else if (choice < 93) cursor = Math.max(0, Math.min(length, cursor - 100 + below(200)));
    else if (choice < 98) cursor = below(length + 1);
    else if (choice < 99) insert(Array.from({ length: 20 + below(500) }, letter).join(''));
    else backspace(20 + below(200));
  }
  return edits.slice(0, count);
}

/** The text that the edits must give, computed without Yjs. */
export function textAfter(edits: readonly Edit[]): string {
  const bytes = Buffer.alloc(edits.reduce((sum, { insert }) => sum + insert.length, 0));
  let length = 0;
  for (const { index, insert, remove } of edits) {
    bytes.copyWithin(index + insert.length, index + remove, length);
    bytes.write(insert, index, 'latin1');
    length += insert.length - remove;
  }
  return bytes.toString('latin1', 0, length);
}
