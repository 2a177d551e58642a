/**
 * Durable documents in rows. To the validators, a document is a list of values that they do not read.
 *
 * Invariants:
 * - An update builds only on those before it, because its writer names a position that is still in the list.
 * - A deletion raises the name's generation, and nothing of a lower generation enters.
 * - Positions and generations come from the time, so that none is used again after a backup was restored.
 */

import { isNamedAfter } from '../../../base/access/owned-ids.ts';
import { valueBytes } from '../../../base/encoding/value-reference.ts';
import type { NodeId } from '../../../base/identity/node-id.ts';
import {
  type Answer,
  done,
  type Payer,
  type QuotaClass,
  type RowCommandContext,
  type RowContext,
  type RowDeadline,
  type RowReader,
  type RowReducer,
  shareOf,
  since,
} from '../../../protocols/store/declare.ts';
import { mayExpire, resetIdleTime } from '../../../work/expiring-kinds.ts';
import { payerOf } from '../../../work/streams/store.ts';
import { agentRules } from '../states/rules.ts';
import { deletionMs, exists, pageOfSaves, type StoredSave, savesOf } from '../states/saves.ts';
import { compareHeads, deletionsAfter, lastNoticeOf, noteChange } from './changes.ts';
import {
  type CommandOf,
  type DocumentCommand,
  type DocumentQuery,
  deletionsTopic,
  documentCommands,
  documentQueries,
} from './commands.ts';
import {
  deletedOwners,
  deletedPrefixes,
  disownedAt,
  exemptions,
  floors,
  generationOf,
  type Head,
  heads,
  isAgent,
  namesIn,
  nextNumber,
  ownersOf,
  tombstoneOf,
  tombstones,
  updates,
} from './store.ts';

/** About what a row takes beside its update. */
const rowBytes = 64;
/** A page ends with the update that reaches this size. */
const updatesPageBytes = 64 << 10;
/** The most documents that one command deletes, and the rows that go with each at once. */
const maxDisowned = 25;
/** The most agents that one command marks as deleted. */
const maxMarked = 100;
/** The most rows that one deadline removes. */
const maxSweptUpdates = 500;

const nobody = { node: '' as NodeId, name: '' };

export class DocumentsReducer implements RowReducer<DocumentCommand, DocumentQuery> {
  readonly name = 'documents';
  readonly commands = since(7, documentCommands);
  readonly queries = since(7, documentQueries);

  quotaClassOf({ kind }: DocumentCommand): QuotaClass {
    if (kind === 'documents.append') return 'new';
    return kind === 'documents.compact' || kind === 'documents.exempt' ? 'open' : 'end';
  }

  apply(command: DocumentCommand, context: RowCommandContext): Answer {
    if (command.kind === 'documents.append') return append(command, context);
    if (command.kind === 'documents.compact') return compact(command, context);
    if (command.kind === 'documents.mark') return markAgents(command, context);
    if (command.kind === 'documents.exempt') return exempt(command, context);
    context.emit(deletionsTopic, command.name);
    return command.kind === 'documents.delete' ? done(erase(command.name, context)) : disown(command, context);
  }

  query(query: DocumentQuery, rows: RowReader): Answer {
    if (query.kind === 'documents.read') return read(rows, query.name, query.after);
    if (query.kind === 'documents.owned') return done(pageOfOwned(rows, query.name, query.after));
    if (query.kind === 'documents.compare') return done(compareHeads(rows, query));
    if (query.kind === 'documents.deletions') return done(deletionsAfter(rows, query.after));
    if (query.kind === 'documents.notices') return done(lastNoticeOf(rows));
    return done(query.names.map((name) => standingOf(rows, name)));
  }

  expire({ key }: RowDeadline, context: RowContext): void {
    if (typeof key === 'number') sweep(key, context.rows.get(floors, [key]) ?? 0, maxSweptUpdates, context);
    else context.rows.delete(deletedPrefixes, [key]);
  }
}

function pageOfOwned(rows: RowReader, agent: string, after: string | undefined) {
  const below = [...namesIn(rows, `${agent}/`, after).take(maxDisowned)];
  const all = after === undefined && rows.has(heads, [agent]) ? [agent, ...below] : below;
  return { names: all.filter((one) => ownersOf(rows, one).some((id) => id === agent)), next: below[maxDisowned - 1] };
}

function standingOf(rows: RowReader, name: string) {
  const head = rows.get(heads, [name]);
  const isDurable =
    head !== undefined || ownersOf(rows, name).some((id) => isAgent(rows, id)) || disownedAt(rows, name) > 0;
  return {
    generation: generationOf(rows, name, head),
    last: head?.last ?? 0,
    isDurable,
    ...(rows.has(exemptions, tombstoneOf(name)) && { isExempt: true }),
  };
}

const isListed = (rows: RowReader, head: Head | undefined, position: number): boolean =>
  head !== undefined && position >= head.first && rows.has(updates, [head.key, position]);

function read(rows: RowReader, name: string, wanted: number): Answer {
  const head = rows.get(heads, [name]);
  const after = isListed(rows, head, wanted) ? wanted : 0;
  const page = { generation: generationOf(rows, name, head), after, through: after, last: head?.last ?? 0 };
  const found: Uint8Array[] = [];
  let bytes = 0;
  const rest = head && rows.range(updates, [head.key], { from: [head.key, Math.max(head.first, after + 1)] });
  for (const [[, position], [update]] of rest ?? []) {
    found.push(update);
    page.through = position;
    bytes += rowBytes + valueBytes(update);
    if (bytes >= updatesPageBytes) break;
  }
  return done({ ...page, updates: found });
}

function append({ name, generation, after, update, subject }: CommandOf<'append'>, context: RowCommandContext): Answer {
  const { rows, client } = context;
  const known = rows.get(heads, [name]);
  // A higher generation is that of a deletion which a restored backup lacks.
  if (generation < generationOf(rows, name, known)) return done();
  if (after > 0 && !isListed(rows, known, after)) return done();
  const { author, ...head } = known ?? {
    author: subject,
    key: context.nextToken(),
    first: 0,
    last: 0,
    total: 0,
    bytes: 0,
    ...(context.follows(agentRules.realOwners) && { mayBeExempt: true as const }),
  };
  const more = rowBytes + valueBytes(update);
  const position = nextNumber(head.last, context);
  const total = head.total + more;
  const bytes = head.bytes + more;
  rows.put(updates, [head.key, position], [update, total], payerFor(client, name, subject));
  // A snapshot hides who has written it. So the head stays with a visitor, to show that the document is shared.
  const former = rows.subjectOf(heads, [name]);
  const payer = payerFor(
    client,
    name,
    former === undefined || isNamedAfter(name, former) ? (subject ?? former) : former,
  );
  const sole = author !== undefined && author === subject && { author };
  rows.put(heads, [name], { ...head, ...sole, generation, last: position, total, bytes }, payer);
  if (mayExpire(name, context)) for (const owner of ownersOf(rows, name)) resetIdleTime(owner, context);
  noteChange(name, position, context);
  return done({ previous: head.last, position, bytes });
}

const payerFor = (node: NodeId, name: string, subject: string | undefined): Payer =>
  payerOf(node, name, shareOf(subject, 'document', name));

/** Replaces the updates up to a position with one that has the same effect. */
function compact({ name, generation, after, update }: CommandOf<'compact'>, context: RowCommandContext): Answer {
  const { rows, client } = context;
  const head = rows.get(heads, [name]);
  const total = head && rows.get(updates, [head.key, after])?.[1];
  if (head?.generation !== generation || total === undefined || after <= head.first) return done();
  const bytes = rowBytes + valueBytes(update) + head.total - total;
  rows.put(updates, [head.key, after], [update, total], payerFor(client, name, head.author));
  rows.put(heads, [name], { ...head, first: after, bytes }, payerFor(client, name, rows.subjectOf(heads, [name])));
  sweep(head.key, after, maxSweptUpdates, context);
  return done();
}

/** A document that was deleted, or whose head lacks `mayBeExempt`, stays as it is. */
function exempt({ names }: CommandOf<'exempt'>, { rows, client }: RowCommandContext): Answer {
  for (const name of names) {
    const head = rows.get(heads, [name]);
    const isSettled = head !== undefined && (head.generation > 0 || !head.mayBeExempt);
    if (!isSettled && !rows.has(tombstones, tombstoneOf(name)))
      rows.put(exemptions, tombstoneOf(name), true, payerOf(client, name));
  }
  return done();
}

/** Whether a deletion by `prefix`, which begins with `KIND/`, removes the agent that has these saves. */
const isOfKind = (saves: readonly StoredSave[], prefix: string): boolean =>
  saves.some((save) => exists(save) && prefix.startsWith(`${save.kind}/`));

/** Returns whether the validators had the document. */
function erase(name: string, context: RowContext): boolean {
  const { rows } = context;
  const head = rows.get(heads, [name]);
  rows.put(tombstones, tombstoneOf(name), nextNumber(generationOf(rows, name, head), context), nobody);
  if (head !== undefined) sweep(head.key, head.last + 1, maxDisowned, context);
  rows.delete(exemptions, tombstoneOf(name));
  noteChange(name, 0, context);
  return rows.delete(heads, [name]);
}

/** Deletes some documents of one agent, or of all whose ids have a prefix. */
function disown({ name, scope, after }: CommandOf<'disown'>, context: RowContext): Answer {
  const { rows, follows } = context;
  const takesAll = scope === 'prefix' && !follows(agentRules.realOwners);
  const isDeleted = (id: string): boolean =>
    scope === 'agent' ? id === name : id.startsWith(name) && isOfKind(savesOf(rows, id), name);
  const found = [...namesIn(rows, scope === 'agent' ? `${name}/` : name, after).take(maxDisowned)];
  const own = scope === 'agent' && rows.has(heads, [name]) ? [name] : [];
  const doomed = [...found, ...own].filter((one) => takesAll || ownersOf(rows, one).some(isDeleted));
  for (const one of doomed) erase(one, context);
  if (scope === 'agent') markAgent(name, context);
  if (takesAll) markPrefix(name, context);
  return done({ deleted: doomed.length, next: found[maxDisowned - 1] });
}

function markAgent(id: string, context: RowContext): void {
  const { rows } = context;
  const key = tombstoneOf(id);
  rows.put(deletedOwners, key, nextNumber(rows.get(deletedOwners, key) ?? 0, context), nobody);
}

function markAgents({ name, after }: CommandOf<'mark'>, context: RowContext): Answer {
  const page = pageOfSaves(context.rows, name, after, maxMarked);
  for (const [id, saves] of page.found) {
    if (context.follows(agentRules.realOwners) ? isOfKind(saves, name) : saves.some(exists)) markAgent(id, context);
  }
  return done({ deleted: 0, next: page.next });
}

function markPrefix(key: string, context: RowContext): void {
  const { rows } = context;
  const endOf = (at: number): RowDeadline => ({ at: Math.floor(at / 1_000) + deletionMs, key, kind: 'spare' });
  const former = rows.get(deletedPrefixes, [key]);
  const generation = nextNumber(former ?? 0, context);
  if (former !== undefined) context.unschedule(endOf(former));
  rows.put(deletedPrefixes, [key], generation, nobody);
  context.schedule(endOf(generation), nobody);
}

/** Removes up to `count` updates below `floor`. The others follow at a deadline. */
function sweep(key: number, floor: number, count: number, { rows, schedule, time }: RowContext): void {
  let left = count;
  for (const [found] of rows.range(updates, [key]).take(count)) {
    if (found[1] >= floor) break;
    left -= Number(rows.delete(updates, found));
  }
  if (left > 0) rows.delete(floors, [key]);
  else {
    rows.put(floors, [key], floor, nobody);
    schedule({ at: time, key, kind: 'retention' }, nobody);
  }
}
