/** Checks what a site answers to a selection. It may lie about itself, but cannot speak for another home. Pure. */
import * as v from 'valibot';
import { numberFrom, wholeFrom } from '../../../../base/checks/arguments.ts';
import { encodeValue } from '../../../../base/encoding/codec.ts';
import { QuorateError } from '../../../../base/errors.ts';
import type { Sort } from '../../../../base/selection/conditions.ts';
import { thrownIn } from '../../../../base/thrown.ts';
import type { Value } from '../../../../base/value.ts';
import type { Homes } from '../../../../work/homes/homes.ts';
import type { Progress } from '../../../bulk/node/order.ts';
import type { SelectionCount, SelectionPage } from '../../../selections/api/selection.ts';
import { maxValuesBytes } from '../../../selections/node/tally.ts';
import { maxUnreadable } from '../../../selections/node/unreadable.ts';
import { listOf } from '../../wire/shapes.ts';
import { searchedFields, statusReply } from '../calls/requests.ts';
import { oneLine } from './failures.ts';
import { fullPageBytes } from './requests.ts';

export interface Speaker {
  readonly site: string;
  /** Whether an item may be at that site. */
  has(id: string): boolean;
}

export function speakerOf(homes: Pick<Homes, 'linkOf'>, site: string, sort: Sort): Speaker {
  if (sort === 'tasks') return { site, has: (id) => id.startsWith(`zone/${site}/`) };
  // A delayed message is named after its receiver, which may be anywhere.
  return { site, has: (id) => sort === 'schedules' || homes.linkOf(id) === site };
}

export interface Item {
  readonly id: string;
  readonly startedAt?: number;
}

const name = v.pipe(v.string(), v.maxLength(1_024));
const maybeText = v.optional(v.string());
const line = v.pipe(v.string(), v.transform(oneLine));
/** The sum over all sites stays exact. */
const amount = wholeFrom(0, 1e10);
const time = numberFrom(0, 8.64e15);
const values = v.record(
  v.string(),
  v.custom<Value>(() => true),
);

const cursor = v.optional(v.pipe(v.string(), v.maxLength(4_096)));
const failure = v.optional(v.pipe(v.unknown(), v.transform(thrownIn)));
const ofAll = { ...v.entriesFromList(['id', 'home'], name), fields: v.optional(values) };
const unreadable = v.optional(
  v.object({ count: amount, items: listOf(v.object({ id: name, error: line }), maxUnreadable) }),
);

const items = {
  workflows: v.object({
    ...statusReply.entries,
    ...v.entriesFromList(['agent', 'kind', 'action', 'subject', 'error', 'release', 'keptFor', 'reason'], maybeText),
    ...v.entriesFromList(['parent', 'rerunOf', 'rerunAs', 'caller', 'askedBy', 'topic'], maybeText),
    ...v.entriesFromList(['open', 'owed', 'rerun', 'child'], v.boolean()),
    ...ofAll,
    origin: name,
    approval: maybeText,
    askedAt: v.optional(time),
    ...v.entriesFromList(['startedAt', 'changedAt'], time),
    endedAt: v.optional(time),
    depth: amount,
    delay: v.optional(
      v.object({ kind: name, message: maybeText, run: maybeText, until: v.optional(time), needsRepair: v.boolean() }),
    ),
    isOwed: v.optional(v.literal(true)),
    failure,
    sent: v.optional(v.array(name)),
  }),
  agents: v.object({
    ...searchedFields,
    ...ofAll,
    node: statusReply.entries.node,
    key: maybeText,
    savedAt: v.optional(time),
  }),
  tasks: v.object({
    ...ofAll,
    ...v.entriesFromList(['queue', 'key', 'state'], name),
    ...v.entriesFromList(['group', 'subject', 'error', 'question', 'questionId'], maybeText),
    ...v.entriesFromList(['addedAt', 'changedAt'], time),
    askedAt: v.optional(time),
    open: v.boolean(),
    priority: v.number(),
    failures: amount,
    failure,
  }),
  schedules: v.object({
    ...ofAll,
    ...v.entriesFromList(['type', 'state'], name),
    ...v.entriesFromList(['name', 'agent', 'kind', 'action', 'from', 'cron'], maybeText),
    ...v.entriesFromList(['everyMs', 'delayMs'], v.optional(v.pipe(v.number(), v.finite()))),
    nextAt: v.optional(numberFrom(0, Number.MAX_SAFE_INTEGER)),
    changedAt: time,
  }),
};

function malformed(fault: string): never {
  throw new QuorateError('WRONG_VERSION', `Its answer ${fault}. Check what runs there.`, { reason: 'malformed' });
}

function parsed<T>(schema: v.GenericSchema<unknown, T>, sent: unknown): T {
  const result = v.safeParse(schema, sent, { abortEarly: true });
  return result.success ? result.output : malformed('cannot be read');
}

type Naming = { readonly [Field in 'id' | 'agent' | 'queue' | 'home']?: unknown };

function checkNames({ site, has }: Speaker, { id, agent, queue, home = site }: Naming): void {
  const isOwn = (given: unknown): boolean =>
    given === undefined || given === null || (typeof given === 'string' && has(given));
  if (home !== site || ![id, agent, queue].every(isOwn)) malformed('names what the hub knows to be elsewhere');
}

export function pageFrom(speaker: Speaker, sent: unknown, of: keyof typeof items, limit: number): SelectionPage<Item> {
  const item: v.GenericSchema<unknown, Item & { readonly fields?: Naming | undefined }> = items[of];
  const page = parsed(v.object({ items: listOf(item, limit), next: cursor, unreadable }), sent);
  for (const one of page.unreadable?.items ?? []) checkNames(speaker, one);
  for (const one of page.items) {
    checkNames(speaker, one);
    checkNames(speaker, one.fields ?? {});
  }
  const isFull = page.items.length === limit || (page.items.length > 0 && encodeValue(sent).length >= fullPageBytes);
  if (page.next !== undefined && !isFull) malformed('ends early');
  return { items: page.items, next: page.next, unreadable: page.unreadable };
}

export function countFrom(speaker: Speaker, sent: unknown, by: readonly string[], limit: number): SelectionCount {
  const group = v.object({ values, count: amount, example: name, latestAt: v.optional(time) });
  const groups = listOf(group, by.length === 0 ? 0 : limit);
  const counted = parsed(v.object({ total: amount, groups, others: amount, isExact: v.boolean(), unreadable }), sent);
  for (const one of counted.unreadable?.items ?? []) checkNames(speaker, one);
  for (const one of counted.groups) {
    checkNames(speaker, { id: one.example });
    checkNames(speaker, one.values);
    if (encodeValue(by.map((field) => one.values[field] ?? null)).length > maxValuesBytes) malformed('is too large');
  }
  if (counted.groups.reduce((sum, { count }) => sum + count, 0) > counted.total) malformed('does not add up');
  return counted as SelectionCount;
}

const outcome = v.picklist(['done', 'skipped', 'failed']);
const turnSchema = v.object({
  after: cursor,
  groups: listOf(v.object({ outcome, reason: line, count: amount, examples: listOf(line, 100) }), 100),
  notes: listOf(line, 1_000),
  absent: v.array(name),
  perSecond: numberFrom(0.1, 10_000),
});

export function turnFrom({ site, has }: Speaker, sent: unknown): Omit<Progress, 'total'> {
  const turn = parsed(turnSchema, sent);
  // The item of a pause may be a kind, and the report should say at which site.
  const placed = (example: string): string => (example.includes('/') ? example : `${example}/${site}`);
  const groups = turn.groups.map((group) => ({ ...group, examples: group.examples.map(placed).filter(has) }));
  return { ...turn, after: turn.after, groups };
}
