/** The root's rows about homes, and where they say that a name lives. */
import { type RowReader, type Table, table } from '../../protocols/store/declare.ts';
import { validHoldOf } from '../../work/holds.ts';
import { type HomeRule, isCutShort, rootName, unitOf } from '../../work/homes/names.ts';
import { kindAbove } from '../../work/host-rules.ts';
import { alarmsOf, alarmsUnder } from '../../work/schedules/alarm-names.ts';
import { schedules } from '../../work/schedules/store.ts';
import { heads as streams } from '../../work/streams/store.ts';
import { numbers as runs } from '../../work/workflows/journal/tables.ts';
import { heads as documents } from '../documents/store.ts';
import { countOf, firstIdFrom, savesOf } from '../states/saves.ts';
import { hashOfUnit, type Listing } from './commands.ts';

export const homeRules = table<[kind: string], HomeRule>('homes.rule');
export const listings = table<[home: string], Omit<Listing, 'name' | 'owesAfter'>>('homes.listing');
export const pins = table<[hash: string], readonly [home: string, grant: number]>('homes.pin');

/** The pins of a forgotten home are void. */
export function pinOf(rows: RowReader, hash: string): readonly [home: string, grant: number] | undefined {
  const pin = rows.get(pins, [hash]);
  return pin && rows.get(listings, [pin[0]])?.isForgotten === true ? undefined : pin;
}

export const hasNameWith = (rows: RowReader, names: Table<[name: string], unknown>, prefix: string): boolean =>
  rows.first(names, [], { from: [prefix] })?.[0][0].startsWith(prefix) === true;

const belongings = [runs, streams, documents];

const hasBelongingsWith = (rows: RowReader, prefix: string): boolean =>
  belongings.some((names) => hasNameWith(rows, names, prefix)) || hasNameWith(rows, schedules, alarmsUnder(prefix));

/** Returns whether this group keeps anything whose name begins with `KIND/`. */
export const hasKind = (rows: RowReader, kind: string): boolean =>
  countOf(rows, kind) > 0 || hasBelongingsWith(rows, `${kind}/`);

/** Returns whether this group keeps anything in the unit of a name. */
export function hasUnit(rows: RowReader, name: string): boolean {
  const unit = unitOf(name);
  const below = isCutShort(unit) ? unit : `${unit}/`;
  return (
    savesOf(rows, unit).length > 0 ||
    validHoldOf(rows, unit) !== undefined ||
    belongings.some((names) => rows.has(names, [unit])) ||
    hasNameWith(rows, schedules, alarmsOf(unit)) ||
    firstIdFrom(rows, below)?.startsWith(below) === true ||
    hasBelongingsWith(rows, below)
  );
}

/** Returns whether a rule says that the root must not create anything under this name. */
export function isElsewhere(rows: RowReader, name: string): boolean {
  const rule = rows.get(homeRules, [kindAbove(name)]);
  if (rule !== 'spread') return rule === 'zone';
  const pin = pinOf(rows, hashOfUnit(name));
  return pin === undefined ? !hasUnit(rows, name) : pin[0] !== rootName;
}
