/** What the root vouches for: which group keeps a name. It links a home's certificates to the id of the mesh. */
import { type Answer, done, type RowContext, type RowReader, table } from '../../../protocols/store/declare.ts';
import { zoneIn } from '../../../work/homes/names.ts';
import type { Keeper } from '../../../work/homes/proof.ts';
import { kindAbove } from '../../../work/host-rules.ts';
import { type CommandOf, hashOfUnit, refused } from '../policy/home-commands.ts';
import { homeRules, listings, ofMesh, pinOf } from './rows.ts';

/** The present group of each home that was restored. */
const successors = table<[origin: string], string>('homes.successor');

/** Returns undefined for a name in the root, or in a home that is not listed. */
export function keeperOf(name: string, rows: RowReader): Keeper | undefined {
  const kind = kindAbove(name);
  const home = rows.get(homeRules, [kind]) === 'zone' ? zoneIn(name) : pinOf(rows, kind, hashOfUnit(name))?.[0];
  if (home === undefined) return undefined;
  const origin = listedOrigin(home, rows);
  return origin === undefined ? undefined : { home, origin, group: rows.get(successors, [origin]) ?? origin };
}

/** The lost validators cannot sign for their successors, so this takes a member's word, as an enrolment does. */
export function noteSuccessor({ home, origin, group }: CommandOf<'continue'>, { rows }: RowContext): Answer {
  if (listedOrigin(home, rows) !== origin) return refused('CONFLICT', { reason: 'other-group' });
  rows.put(successors, [origin], group, ofMesh);
  return done();
}

function listedOrigin(home: string, rows: RowReader): string | undefined {
  const listing = rows.get(listings, [home]);
  return listing?.isForgotten ? undefined : listing?.origin;
}
