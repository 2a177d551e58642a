/** Compares a range of keys at the hub and at a site, by a fingerprint of each entry. It needs no history. */
import { createHash } from 'node:crypto';
import type * as v from 'valibot';
import { entries } from '../../../../protocols/coordination/primitives/atoms/map-reducer.ts';
import type { RowReader } from '../../../../protocols/store/declare.ts';
import { Page } from './page.ts';
import { type Change, type differencePage, type fingerprintsPage, maxCompared, type QueryOf } from './requests.ts';

function* fingerprinted(
  rows: RowReader,
  { name, after, until }: Omit<QueryOf<'fingerprints'>, 'kind'>,
): Generator<{ readonly key: string; readonly value: Uint8Array; readonly fingerprint: number }> {
  for (const [[, key], [value]] of rows.range(entries, [name], after === undefined ? {} : { after: [name, after] })) {
    if (until !== undefined && key > until) return;
    const digest = createHash('sha256')
      .update(`${Buffer.byteLength(key)} ${key}`)
      .update(value)
      .digest();
    yield { key, value, fingerprint: digest.readUIntBE(0, 6) };
  }
}

export function fingerprintsOf(
  rows: RowReader,
  query: QueryOf<'fingerprints'>,
): v.InferOutput<typeof fingerprintsPage> {
  const page = new Page(maxCompared);
  const keys: string[] = [];
  const fingerprints: number[] = [];
  for (const { key, fingerprint } of fingerprinted(rows, query)) {
    if (!page.admits(key)) return { keys, fingerprints, next: page.last };
    keys.push(key);
    fingerprints.push(fingerprint);
  }
  return { keys, fingerprints };
}

/** Returns the entries whose fingerprints the site lacks, and those of its fingerprints that match none up to `next`. */
export function differenceOf(rows: RowReader, query: QueryOf<'difference'>): v.InferOutput<typeof differencePage> {
  const page = new Page();
  const unmatched = new Set(query.fingerprints);
  const changes: [...Change][] = [];
  for (const { key, value, fingerprint } of fingerprinted(rows, query)) {
    if (unmatched.delete(fingerprint)) continue;
    if (!page.admits(key, value)) return { changes, unmatched: [...unmatched], next: page.last };
    changes.push([key, value]);
  }
  return { changes, unmatched: [...unmatched] };
}
