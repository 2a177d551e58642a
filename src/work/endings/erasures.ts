/** When each user was erased, so that no import brings back older data. These rows stay for ever, and have no names. */
import { hash } from 'node:crypto';
import { spellingsOf } from '../../base/access/owned-ids.ts';
import { type RowCommandContext, type RowReader, table } from '../../protocols/store/declare.ts';

/** A subject may contain slashes. Its number of segments tells a search which parts of a name to hash. */
const erasures = table<[segments: number, digest: string], number>('endings.erasure');

const keyOf = (segments: readonly string[]): [number, string] => [
  segments.length,
  hash('sha256', segments.join('/'), 'base64url').slice(0, 22),
];

export function noteErasure(subject: string, { rows, date, client }: RowCommandContext): void {
  for (const spelled of spellingsOf(subject)) {
    const key = keyOf(spelled.split('/'));
    rows.put(erasures, key, Math.max(date, rows.get(erasures, key) ?? 0), { node: client, name: 'endings' });
  }
}

export const isErasedSince = (rows: RowReader, subject: string, date: number): boolean =>
  (rows.get(erasures, keyOf(subject.split('/'))) ?? Number.NEGATIVE_INFINITY) >= date;

/** Like `isNamedAfter`, for all subjects that were erased at this date or later. */
export function isNamedAfterErased(rows: RowReader, name: string, date: number): boolean {
  const segments = name.split('/');
  const longerThan = (length: number): number =>
    rows.first(erasures, [], { after: [length] })?.[0][0] ?? Number.POSITIVE_INFINITY;
  for (let length = longerThan(0); length <= segments.length; length = longerThan(length)) {
    for (let end = length; end <= segments.length; end++)
      if (isErasedSince(rows, segments.slice(end - length, end).join('/'), date)) return true;
  }
  return false;
}
