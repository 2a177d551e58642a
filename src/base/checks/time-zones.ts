/** Checks the name of a time zone. */
import * as v from 'valibot';
import { attempt } from '../catching.ts';
import type { Warn } from '../reporting/warn-once.ts';

/** Returns this machine's name for a zone, so that aliases are equal. Undefined if it does not know the zone. */
export function knownZone(timeZone: string): string | undefined {
  return attempt(() => new Intl.DateTimeFormat('en-US', { timeZone }).resolvedOptions().timeZone, RangeError);
}

/** Abbreviations that `Intl` accepts for one zone, although people use them for others, or expect summer time. */
const ambiguous: ReadonlyMap<string, readonly string[]> = new Map([
  ['ACT', ['Australia/Darwin', 'Australia/Canberra', 'America/Rio_Branco']],
  ['ART', ['America/Argentina/Buenos_Aires', 'Africa/Cairo']],
  ['AST', ['America/Halifax', 'Asia/Riyadh', 'America/Anchorage']],
  ['BST', ['Europe/London', 'Asia/Dhaka']],
  ['CST', ['America/Chicago', 'Asia/Shanghai']],
  ['ECT', ['America/Guayaquil', 'Europe/Paris']],
  ['EST', ['America/New_York', 'America/Panama']],
  ['IST', ['Asia/Kolkata', 'Europe/Dublin', 'Asia/Jerusalem']],
  ['MST', ['America/Denver', 'America/Phoenix']],
  ['NST', ['America/St_Johns', 'Pacific/Auckland']],
  ['SST', ['Pacific/Pago_Pago', 'Asia/Singapore', 'Pacific/Guadalcanal']],
]);

/** `Intl` reads these as a zone that hardly anybody means by them, such as `BST` as that of Bangladesh. */
const misread: ReadonlySet<string> = new Set(['ART', 'AST', 'BST', 'NST', 'SST']);

/** Says how an ambiguous abbreviation is read, and what to write instead. Returns undefined for any other name. */
function ambiguityOf(name: string): string | undefined {
  const meanings = ambiguous.get(name.toUpperCase())?.map((one) => `'${one}'`);
  return meanings && `'${name}' is ambiguous, and here means '${knownZone(name)}': write ${meanings.join(' or ')}`;
}

export function warnOfZone(name: string | undefined, warn: Warn | undefined): void {
  const ambiguity = name && ambiguityOf(name);
  if (ambiguity) warn?.(`The time zone ${ambiguity}.`);
}

/** Asking `Intl` costs more than all the rest of setting a schedule. */
const accepted = new Set<string>();
const advice = "must be a time zone such as 'Europe/Berlin', or an offset such as '+02:00'";

function problemOf(name: string): string | undefined {
  if (accepted.has(name)) return undefined;
  if (misread.has(name.toUpperCase())) return ambiguityOf(name);
  if (knownZone(name) === undefined) return advice;
  if (accepted.size < 1_000) accepted.add(name);
  return undefined;
}

export const timeZoneName = v.pipe(
  v.string(advice),
  v.check(
    (name) => problemOf(name) === undefined,
    ({ input }) => problemOf(input) ?? advice,
  ),
);
