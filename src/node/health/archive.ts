/** How validators tell all members about their archive, and what health makes of it. */

import * as v from 'valibot';
import type { NodeId } from '../../base/identity/node-id.ts';
import { duration } from '../../base/reporting/figures.ts';
import { type Finding, fail, unready, warn } from '../../base/reporting/finding.ts';
import { printable } from '../../base/reporting/printable.ts';
import { type Clock, every } from '../../base/runtime/clock.ts';
import { entryKeys } from '../../protocols/sharing/entry-keys.ts';
import type { ArchiveStatus } from '../../protocols/store/archive/archive.ts';
import { findingOfRole } from '../../protocols/store/archive/role.ts';
import type { GroupEntries } from '../../protocols/store/group/announcements.ts';
import type { ArchiveHealth, OrderingStatus } from '../../protocols/store/status.ts';

const entryKey = entryKeys.archive;
const lookMs = 1_000;
const behindMs = 15_000;
const farBehindMs = 300_000;
/** A failure is announced when it has lasted this many looks, and its text is renewed after that many. */
const [sureLooks, renewLooks] = [3, 60];
const maxText = 1_024;

const text = v.pipe(v.string(), v.maxLength(maxText));
/** The location, the failure, the time of the oldest change that is overdue, and a role that is not `current`. */
const entrySchema = v.object({
  l: text,
  f: v.optional(text),
  s: v.optional(v.pipe(v.number(), v.safeInteger())),
  r: v.optional(v.picklist(['former', 'copy', 'other'])),
});
type Entry = v.InferOutput<typeof entrySchema>;

export interface ArchiveWatchParts {
  readonly self: NodeId;
  /** From this node's option. */
  readonly url: string | undefined;
  readonly clock: Clock;
  readonly entries: Pick<GroupEntries, 'set' | 'delete' | 'of'>;
  /** Undefined unless a validator here archives. */
  readonly own: () => ArchiveStatus | undefined;
  readonly present: () => readonly NodeId[];
  /** Whether this node also works without these validators. */
  readonly isOptional: boolean;
}

export interface ArchiveWatch {
  /** Announces a change at once. */
  look(): void;
  status(): Pick<OrderingStatus, 'archive'>;
  stop(): void;
}

/** Each change of a feed is itself archived, so an entry changes only with the archive's condition. */
export function watchArchive(parts: ArchiveWatchParts): ArchiveWatch {
  const { url, clock, entries, own } = parts;
  const location = url?.replace(/(?<=.)\/+$/, '').slice(0, maxText);
  let said: Entry | undefined;
  let failedLooks = 0;
  const look = (): void => {
    const status = own();
    if (status === undefined || location === undefined) {
      if (said !== undefined) entries.delete(entryKey);
      said = undefined;
      return;
    }
    failedLooks = status.failure === undefined ? 0 : failedLooks + 1;
    const f = failedLooks === 0 || failedLooks % renewLooks === sureLooks ? status.failure?.slice(0, maxText) : said?.f;
    const s = overdueSince(status.lagMs, clock.wallNow(), said?.s);
    const r = status.role === 'current' ? undefined : status.role;
    if (said !== undefined && said.f === f && said.s === s && said.r === r) return;
    const entry = { l: location, ...(f !== undefined && { f }), ...(s !== undefined && { s }), ...(r && { r }) };
    entries.set(entryKey, entry);
    said = entry;
  };
  const stop = location === undefined ? undefined : every(clock, lookMs, look);
  return { look, status: () => statusOf(parts, location), stop: () => stop?.() };
}

function overdueSince(lagMs: number, now: number, said: number | undefined): number | undefined {
  if (lagMs <= (said === undefined ? behindMs : behindMs / 2)) return undefined;
  const since = Math.round(now - lagMs);
  return said !== undefined && Math.abs(since - said) < behindMs ? said : since;
}

function statusOf(parts: ArchiveWatchParts, wanted: string | undefined): Pick<OrderingStatus, 'archive'> {
  const { self, clock, isOptional } = parts;
  const [own, entries] = [parts.own(), parts.entries.of(entryKey)];
  if (wanted === undefined && entries.size === 0) return {};
  const present = parts.present();
  let role = own?.role;
  const validators = present.map((id): ArchiveHealth['validators'][number] => {
    if (id === self && own !== undefined) {
      return { id, location: wanted, failure: own.failure, lagMs: own.lagMs > behindMs ? own.lagMs : undefined };
    }
    const parsed = v.safeParse(entrySchema, entries.get(id));
    if (!parsed.success) return { id };
    const { l, f, s, r } = parsed.output;
    role ??= r;
    // The clocks may differ, but the validator knows that it is behind.
    return { id, location: l, failure: f, lagMs: s === undefined ? s : Math.max(behindMs, clock.wallNow() - s) };
  });
  const best = leastBehind(validators);
  const location = wanted ?? best?.location;
  if (location === undefined || (isOptional && validators.length === 0)) return {};
  const { lagMs, failure } = own ?? best ?? {};
  const { earliest, writer, isWaiting } = own ?? {};
  return { archive: { location, lagMs, failure, earliest, role, writer, isWaiting, validators } };
}

/** Any validator can write for all, so the archive is as current as the best of them finds it. */
function leastBehind(validators: ArchiveHealth['validators']): ArchiveHealth['validators'][number] | undefined {
  return validators
    .filter(({ location }) => location !== undefined)
    .sort((a, b) => (a.lagMs ?? 0) - (b.lagMs ?? 0) || Number(Boolean(a.failure)) - Number(Boolean(b.failure)))[0];
}

const sameForAll = 'Give the same archive (--archive) to every node that may be a validator, and restart them in turn.';
const slow = 'The mesh goes on, and the archive catches up by itself. Check the store, and the network to it.';

/** Yields at most one finding about the group's role, and one about its backup. Pure. */
export function* ofArchive(
  { archive, group = '' }: OrderingStatus,
  nameOf: (node: string) => string,
): Generator<Finding> {
  if (archive === undefined) return;
  const { role = 'current', location, isWaiting, failure } = archive;
  if (role !== 'current')
    yield { ...findingOfRole(role, printable(location), group), ...(isWaiting === true && { unready: true }) };
  else if (isWaiting === true) {
    const found = `nothing is confirmed, because this node cannot renew its lease or write its changes in ${location}`;
    yield unready('lease', printable(found), printable(failure ?? 'It goes on as soon as the store answers.'));
  }
  yield* ofBackup(archive, nameOf);
}

function* ofBackup(archive: ArchiveHealth, nameOf: (node: string) => string): Generator<Finding> {
  const { location, validators } = archive;
  const named = (some: typeof validators): string =>
    some
      .map(({ id }) => nameOf(id))
      .sort()
      .join(', ');
  const best = leastBehind(validators);
  if (best === undefined) {
    const found = `nothing is backed up to ${location}`;
    yield validators.length === 0
      ? warn('archive', `${found}: no validator is running`, `Start the validators. ${sameForAll}`)
      : fail('archive', `${found}: no validator has an archive (${named(validators)})`, sameForAll);
    return;
  }
  const problems: (readonly [found: string, advice: string])[] = [];
  const failing = validators.filter(({ failure }) => failure !== undefined);
  const late = validators.filter(({ lagMs, failure }) => lagMs !== undefined && failure === undefined);
  const advice = failing[0]?.failure ?? slow;
  if (best.lagMs !== undefined)
    problems.push([`the backup in ${best.location} is ${duration(best.lagMs)} behind`, advice]);
  else if (late.length > 0) problems.push([`the backup is behind as seen by ${named(late)}`, advice]);
  if (failing.length > 0) problems.push([`${named(failing)} cannot use the archive`, advice]);
  const places = Map.groupBy(validators, (one) => one.location);
  if (places.size > 1) {
    const each = [...places].map(([place, some]) => `${place ?? 'none'} (${named(some)})`).sort();
    problems.push([`the validators have different archives: ${each.join(', ')}`, sameForAll]);
  } else if (!places.has(location)) {
    problems.push([`this node was given the archive ${location}, but the validators use ${best.location}`, sameForAll]);
  }
  if (problems.length === 0) return;
  yield ((best.lagMs ?? 0) > farBehindMs ? fail : warn)(
    'archive',
    printable(problems.map(([found]) => found).join('; ')),
    printable([...new Set(problems.map(([, step]) => step))].join(' ')),
  );
}
