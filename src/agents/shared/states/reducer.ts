/**
 * The saved states of agents that the validators keep, until the application deletes them.
 *
 * Intuition: the saves of eventual agents arrive late and twice, because they are accepted without a quorum. So their
 * lineages order them, not their arrival. A save replaces those that it includes. Saves that conflict are all kept, for
 * the agent's next host. A deletion is a save without a state.
 *
 * A strong agent *takes* its record, and gets all saves with a token. Until it lets go, only saves with that token
 * enter. So each of them replaces all that was there.
 *
 * Invariant: no save of an agent includes another one that is kept.
 */

import { isNamedAfter } from '../../../base/access/owned-ids.ts';
import { decodeInert, encodeValue } from '../../../base/encoding/codec.ts';
import type { NodeId } from '../../../base/identity/node-id.ts';
import { msToStamp } from '../../../base/runtime/hlc.ts';
import { isPlainObject } from '../../../crdt/registry/record.ts';
import {
  type Answer,
  done,
  type QuotaClass,
  type RowCommandContext,
  type RowContext,
  type RowDeadline,
  type RowReader,
  type RowReducer,
  refused,
  shareOf,
} from '../../../protocols/store/declare.ts';
import { isSuspect } from '../../../protocols/store/store.ts';
import { deleteAnswers, sweepAnswers } from '../../../work/endings/answers.ts';
import { resetIdleTime } from '../../../work/expiring-kinds.ts';
import {
  expireTombstone,
  isDeletedAfter,
  isGuest,
  isOfKnownKind,
  newcomers,
  noteUse,
  putTombstone,
} from '../../../work/gone.ts';
import {
  asHolder,
  attempts,
  compareIncarnations,
  crashesOf,
  endIncarnation,
  enter,
  forgetOrphan,
  hasRuns,
  type Incarnation,
  incarnationOf,
  isDue,
  isWithdrawn,
  keepFor,
  lease,
  letGo,
  nextHolderOf,
  nextWithRuns,
  onTimer,
  pageOfOrphans,
  putHold,
  recordLeaseMs,
  reservations,
  validHoldOf,
  withdraw,
  withdrawnFrom,
} from '../../../work/holds.ts';
import { kindAbove } from '../../../work/host-lists.ts';
import { firstOpenOf } from '../../../work/workflows/journal/rows/fair-queue.ts';
import { findRun, hostedUnder, readRun } from '../../../work/workflows/journal/rows/run.ts';
import type { AgentRows } from './agent-rows.ts';
import { needsCleanup, setOnDelete, startCleanup } from './cleanup-rows.ts';
import {
  type Command,
  type CommandOf,
  commands,
  type IndexCommand,
  type OrderedSave,
  type Query,
  queries,
  sizeOf,
} from './commands.ts';
import { keyedMarks, kindMark } from './id-filter.ts';
import { latestSaves } from './latest-saves.ts';
import { deleteLists, editLists, listsOf, pageOfItems, sweepLists } from './list-rows.ts';
import { list } from './listing-rows.ts';
import { chains, demandFold, isFoldTimer, onFoldTimer, pageOfChains } from './patch-rows.ts';
import { addPatch, fold, partsOfSave } from './patched-saves.ts';
import { type BacklogFields, backlogOf, describeKind, relist } from './relisting.ts';
import { replace } from './replacing.ts';
import { agentRules } from './rules.ts';
import {
  addToFilter,
  countOf,
  deletionMs,
  exists,
  filterOf,
  forgetDeletion,
  hasSaves,
  type IsOfLink,
  inputs,
  pageOfSaves,
  payerAfter,
  published,
  putSave,
  removeOnlySave,
  type StoredSave,
  savesOf,
  subjectOfBase,
} from './saves.ts';
import { pageOfCandidates, pageOfKinds } from './search-rows.ts';
import { readVersioned } from './stored-form.ts';
import { fencedAfter, fencedAt, hasSeen, includes, inRank, isFenced, isSameSave } from './version-vector.ts';

/** The most conflicting saves of one agent. They fit into one answer. */
export const maxConflicts = 3;
/** The most ids in a page of a list, or in one deletion. With their kinds and holders, they fit into one answer. */
const pageIds = 100;

export class StatesReducer implements RowReducer<Command | IndexCommand, Query> {
  readonly name = 'states';
  readonly commands = commands;
  readonly queries = queries;
  readonly renewal = 'states.attend';
  readonly #agentRows: readonly AgentRows[];
  readonly #isOfLink: IsOfLink;
  readonly #backlogFields: BacklogFields[] = [];

  constructor(agentRows: readonly AgentRows[] = [], isOfLink: IsOfLink = () => false) {
    this.#agentRows = agentRows;
    this.#isOfLink = isOfLink;
  }

  /** For the `extend` of a service. */
  addToBacklog(fields: BacklogFields): this {
    this.#backlogFields.push(fields);
    return this;
  }

  quotaClassOf(command: Command | IndexCommand): QuotaClass {
    if (command.kind === 'states.take') return command.mode === 'create' ? 'new' : 'open';
    if (command.kind === 'states.write' && command.ends?.kind === 'journal.record') return 'new';
    if (['states.keep', 'states.describe', 'states.relist', 'states.fold'].includes(command.kind)) return 'open';
    if (command.kind === 'states.write') return command.need;
    return 'save' in command && command.save.state !== undefined ? command.need : 'end';
  }

  apply(command: Command | IndexCommand, context: RowCommandContext): Answer {
    switch (command.kind) {
      case 'states.save':
        return file(command, this.#agentRows, context);
      case 'states.write':
        return write(command, this.#isOfLink, context);
      case 'states.fold':
        return fold(command, context);
      case 'states.demand':
        demandFold(command.id, context);
        return done();
      case 'states.trial':
        return noteTrial(command, context);
      case 'states.keep':
        return keep(command, context);
      case 'states.replace':
        return replace(command, context);
      case 'states.delete':
        return done(erase(command.id, savesOf(context.rows, command.id), this.#agentRows, context, command.hasExpired));
      case 'states.clear':
        return clear(command, this.#agentRows, context);
      case 'states.describe':
        return describeKind(command, context);
      case 'states.relist':
        return relist(command, context);
      case 'states.close': {
        const session = incarnationOf(context.rows, context.client);
        if (session && compareIncarnations(session.turn, command.turn) === 0) endIncarnation(session, true, context);
        return done();
      }
      default:
        return asIncarnation(command, this.#agentRows, context);
    }
  }

  query(query: Query, rows: RowReader): Answer {
    switch (query.kind) {
      case 'states.get':
      case 'states.peek':
        return read(query, rows);
      case 'states.latest':
        return done(latestSaves(rows, query));
      case 'states.parts':
        return partsOfSave(rows, query.id, query.savedAt);
      case 'states.chains':
        return done(pageOfChains(rows, query.after, pageIds));
      case 'states.filter':
        return done(filterOf(rows, query.version));
      case 'states.record':
        return done(recordOf(rows, query.id, savesOf(rows, query.id)));
      case 'states.lists':
        return done(listsOf(rows, query.id));
      case 'states.items': {
        const { id, token, list, start, end } = query;
        if (token !== 0 && validHoldOf(rows, id)?.token !== token) return refused('STALE_TOKEN', { id, token });
        return done(pageOfItems(rows, id, list, start, end));
      }
      case 'states.deleted':
        // An agent that is awake again may take part by hand.
        return done(
          query.ids.filter((id) => isDeletedAfter(rows, id, query.after) && validHoldOf(rows, id) === undefined),
        );
      case 'states.guests':
        return done(query.ids.filter((id) => isGuest(rows, id)));
      case 'states.count':
        return done(countOf(rows, query.of));
      case 'states.orphans':
        return done(pageOfOrphans(rows, query.of, query.after));
      case 'states.kinds':
        return done(pageOfKinds(rows, query.after));
      case 'states.find':
        return done(pageOfCandidates(rows, query));
      case 'states.backlog':
        return done(backlogOf(rows, query.of, this.#backlogFields));
      default:
        return page(query, rows);
    }
  }

  expire(deadline: RowDeadline, context: RowContext): void {
    if (isFoldTimer(deadline)) onFoldTimer(deadline, context);
    else if (deadline.kind === 'timer') onTimer(deadline, context);
    else if (deadline.kind === 'spare') expireTombstone(deadline, context);
    else {
      forgetDeletion(deadline, context);
      sweepLists(deadline.key as string, context);
      sweepAnswers(deadline.key as string, context);
    }
  }

  lost(node: NodeId, epoch: number, context: RowContext): void {
    const session = incarnationOf(context.rows, node);
    if (session !== undefined && session.turn[0] <= epoch) endIncarnation(session, false, context);
  }

  isBlank(rows: RowReader): boolean {
    return !hasSaves(rows);
  }
}

function read({ kind, id, readsPatches }: Query & { kind: 'states.get' | 'states.peek' }, rows: RowReader): Answer {
  const saves = published(savesOf(rows, id));
  // Every reader takes this code for trouble that passes.
  if (!readsPatches && saves.some((save) => save.isPatched)) return refused('NO_QUORUM', { id, reason: 'not-folded' });
  return done(kind === 'states.get' ? saves : { saves, lists: listsOf(rows, id), input: rows.get(inputs, [id]) });
}

/** Stores a save without a token. */
function file({ id, save }: CommandOf<'save'>, agentRows: readonly AgentRows[], context: RowCommandContext): Answer {
  const before = savesOf(context.rows, id);
  if (before.some((other) => (isSameSave(other, save) ? isFenced(other) : replaces(other, save, context))))
    return done();
  const stay = before.filter((other) => !replaces(save, other, context));
  if (stay.length >= maxConflicts || validHoldOf(context.rows, id) !== undefined) return refused('CONFLICT', { id });
  if (save.state === undefined) {
    putSave(id, { ...save, until: context.time + deletionMs }, { before, stay }, context);
    if (!stay.some(exists)) deleteBelongings(id, agentRows, context);
    return done();
  }
  putSave(id, save, { before, stay }, context);
  list(save.kind, id, undefined, context);
  resetIdleTime(id, context);
  noteUse(id, context);
  addToFilter([id, kindMark(save.kind)], { node: context.client, name: save.kind }, context);
  return done();
}

/** An id has one kind at a time. But a fenced save gives way only to a state that knew of it. */
function replaces(a: OrderedSave, b: OrderedSave, { follows }: RowCommandContext): boolean {
  if (a.kind !== b.kind) return a.savedAt > b.savedAt && fencedAt(a) >= fencedAt(b);
  return follows(agentRules.deletionMarks) ? includes(a, b) : hasSeen(a, b);
}

/** Stores a fenced save. */
function write(command: CommandOf<'write'>, isOfLink: IsOfLink, context: RowCommandContext): Answer {
  const { id, token, save, lists, listing, ends, subject } = command;
  const { rows, client } = context;
  const hold = validHoldOf(rows, id);
  if (hold?.token !== token || hold.node !== client) {
    const isDeleted = isWithdrawn(rows, incarnationOf(rows, client)?.number ?? 0, id);
    return refused('STALE_TOKEN', { id, token, isDeleted });
  }
  const { kind } = hold;
  const chain = 'patch' in save ? rows.get(chains, [id]) : undefined;
  // The chain knows the last save, which spares a patch the row of its base.
  const before = chain === undefined ? savesOf(rows, id) : [];
  const lastAt = chain?.savedAt ?? Math.max(0, ...before.filter((other) => other.kind === kind).map(fencedAt));
  // This command is a duplicate, or a later save has overtaken it.
  if (lastAt >= save.savedAt) return done();
  const writer = { subjects: writersOf(command, context), isOfLink };
  // In an agent that users share, one save may have the changes of several.
  if (subject !== undefined && isNamedAfter(id, subject)) context.limitTo(subject);
  const payer = { node: client, name: kind, share: shareOf(writer.subjects.at(-1), 'agent', id) };
  if (lists && !editLists(id, lists, payer, context)) return refused('INVALID_ARGUMENT', { id });
  if ('state' in save) {
    const isFirst = before.every(({ state }) => state === undefined);
    const charged = payerAfter(rows, id, isFirst ? writer.subjects[0] : subjectOfBase(rows, id), writer);
    putSave(id, { ...save, kind }, { before, subject: charged }, context);
  } else if (!addPatch(id, kind, save, writer, context)) return refused('REJECTED', { id });
  list(kind, id, listing, context);
  if ('state' in save && !before.some((other) => other.kind === kind && isFenced(other) && other.state !== undefined)) {
    noteUse(id, context);
    const isKeyed = hold.crashes !== undefined && id.startsWith(`${kind}/`);
    addToFilter([kindMark(kind), ...(isKeyed ? keyedMarks(kind) : [id])], { node: client, name: kind }, context);
  }
  return ends === undefined ? done() : context.forward(ends, client);
}

/** Returns the subjects whose calls have made the changes, in their order. If the write edits lists, all are the same. */
function writersOf(
  { ends, subject }: CommandOf<'write'>,
  { rows, client }: RowCommandContext,
): readonly (string | undefined)[] {
  if (ends?.kind === 'journal.record') return [ends.calls[0]?.start.subject];
  if (typeof ends?.['id'] !== 'string') return [subject];
  const later = (ends.followers ?? []).filter(({ commits }) => commits).map(({ number }) => readRun(rows, number));
  const likely = hostedUnder(rows, client, ends['token']);
  const first = ends['commits'] || later.length === 0 ? [findRun(rows, ends['id'], likely)] : [];
  return [...first, ...later].map((run) => run?.subject);
}

function noteTrial({ id, token, has }: CommandOf<'trial'>, context: RowCommandContext): Answer {
  const hold = validHoldOf(context.rows, id);
  if (hold?.token !== token || hold.node !== context.client || hold.crashes === undefined) return done();
  const crashes = has === 'passed' ? 0 : hold.crashes;
  putHold(id, { ...hold, crashes, since: context.time, isWaiting: false }, context);
  return done();
}

/** Lets the agent's current durable call follow its record. That is never refused. */
function moveRun(agent: string, how: 'lost' | 'left', context: RowCommandContext): void {
  const command = { kind: 'journal.follow', agent, how };
  if (isDue(context.rows, agent)) context.forward(command, context.client);
}

function deleteBelongings(
  agent: string,
  agentRows: readonly AgentRows[],
  context: RowCommandContext,
  hasExpired = false,
): void {
  const sent = new Set<string>();
  for (const { exist, droppedBy: kind } of [{ exist: hasRuns, droppedBy: 'journal.drop' }, ...agentRows]) {
    if (kind === undefined || sent.has(kind) || !exist(context.rows, agent)) continue;
    sent.add(kind);
    const command = { kind, agent, ...(hasExpired && kind === 'journal.drop' && { hasExpired }) };
    context.forward(command, context.client);
  }
  deleteLists(agent, asHolder(context.client), context);
  deleteAnswers(agent, hasExpired, context);
}

function asIncarnation(
  command: CommandOf<'attend' | 'take' | 'release'>,
  agentRows: readonly AgentRows[],
  context: RowCommandContext,
): Answer {
  const { rows } = context;
  const session = enter(command.turn, context);
  if (session === undefined) return refused('IDENTITY_IN_USE');
  if (command.kind === 'states.take') return take(command, session, context);
  const { number } = session;
  if (command.kind === 'states.attend') {
    lease(session, context);
    return done({ session: number, withdrawn: withdrawnFrom(rows, number) });
  }
  release(command, session, agentRows, context);
  for (const [id, attempt] of command.others ?? []) release({ ...command, id, attempt }, session, agentRows, context);
  return done(number);
}

function release(
  { id, attempt, isUnfinished, isDoubtful, next }: CommandOf<'release'>,
  session: Incarnation,
  agentRows: readonly AgentRows[],
  context: RowCommandContext,
): void {
  const { rows } = context;
  const { number } = session;
  const [last, isKept] = rows.get(attempts, [number, id]) ?? [0, false];
  if (last > attempt) return;
  const hold = validHoldOf(rows, id);
  letGo(session, id, isUnfinished, context);
  if (hold?.incarnation === number) moveRun(id, 'left', context);
  if (hold?.incarnation === number && next !== undefined) keepFor(next, id, hold, context);
  const fallsAsleep = hold?.incarnation === number && hold.crashes !== undefined && !isUnfinished;
  if (fallsAsleep && context.follows(agentRules.dropsBlank)) dropIfBlank(id, agentRows, context);
  if (isDoubtful || isKept) rows.put(attempts, [number, id], [attempt, true], asHolder(session.node));
  else rows.delete(attempts, [number, id]);
}

function take(command: CommandOf<'take'>, { node, number: session }: Incarnation, context: RowCommandContext): Answer {
  const { id, of: kind, mode, attempt, maxLosses } = command;
  const { rows } = context;
  let hold = validHoldOf(rows, id);
  if (hold !== undefined && hold.incarnation !== session) return refused('CONFLICT', { id, node: hold.node });
  const next = nextHolderOf(id, context) ?? node;
  if (next !== node) return refused('CONFLICT', { id, node: next });
  const [last, isKept] = rows.get(attempts, [session, id]) ?? [0, false];
  // The holder has given this attempt up, or the record was deleted.
  if (attempt < last || (attempt === last && hold === undefined)) return refused('NOT_FOUND', { id });
  // `UNKNOWN_OUTCOME` is the code after which every host sends its take again.
  if (hold === undefined && rows.has(reservations, [id])) return refused('UNKNOWN_OUTCOME', { id });
  const before = savesOf(rows, id);
  if (!command.readsPatches && before.some((save) => save.isPatched)) {
    demandFold(id, context);
    context.commit();
    return refused('UNKNOWN_OUTCOME', { id, reason: 'not-folded' });
  }
  let started: Answer | undefined;
  if (hold === undefined || attempt > last) {
    const crashes = crashesOf(kind, id, context);
    const refusal = mode === 'supervised' ? undefined : admit(command, before, crashes !== undefined, context);
    if (refusal !== undefined) return refusal;
    const counted = mode === 'supervised' ? undefined : (crashes ?? 0);
    const token = command.token ?? context.nextToken();
    const isWaiting = maxLosses !== undefined && isSuspect(counted ?? 0, maxLosses);
    hold = { kind, node, incarnation: session, token, crashes: counted, since: context.time, isWaiting };
    putHold(id, hold, context);
    if (command.onDelete) setOnDelete(kind, true, context);
    if (crashes !== undefined) forgetOrphan(kind, id, context);
    rows.put(attempts, [session, id], [attempt, isKept], { node, name: kind });
    moveRun(id, 'lost', context);
    // An orphan may be given up for its crashes, and its callers then hear that nothing has run.
    if (crashes === undefined) started = startFirstCall(command, token, before, context);
  }
  if (started?.ok === false) return started;
  const lists = listsOf(rows, id);
  const more = {
    ...(lists.length > 0 && { lists }),
    ...(isDue(rows, id) && { isDue: true }),
    ...(before.some((save) => save.hasExpired) && { hasExpired: true }),
    ...(started && { started: { claimed: started.value } }),
  };
  const saves = published(before.filter((save) => save.kind === kind));
  return done({ session, token: hold.token, losses: hold.crashes ?? 0, input: rows.get(inputs, [id]), saves, ...more });
}

/** Stores the call of a take, unless its agent might fail to wake. Returns the answer to its start. */
function startFirstCall(
  { id, mode, call }: CommandOf<'take'>,
  token: number,
  before: readonly StoredSave[],
  context: RowCommandContext,
): Answer | undefined {
  if (call?.start.agent === undefined || mode !== 'create') return undefined;
  const [agent, , version] = call.start.agent;
  // No token fences a late copy, whose run may have ended and been forgotten since.
  const isFresh = Math.abs(context.date - call.sentAt) <= recordLeaseMs;
  if (agent !== id || !isFresh || stateVersionOf(before) !== version) return undefined;
  const start = { ...call.start, agent: [id, token, version] };
  return context.forward(start, context.client);
}

/** Returns the version of an agent's state, if that is one plain object which needs no download. */
function stateVersionOf([only, conflicting]: readonly StoredSave[]): number | undefined {
  if (conflicting !== undefined) return undefined;
  if (only?.state === undefined) return 1;
  const decoded = decodeInert(only.state);
  const { version, state } = readVersioned(decoded.ok ? decoded.value : undefined);
  return isPlainObject(state) ? version : undefined;
}

/** Creates the record if that is wanted. Returns a refusal if it may not be taken. */
function admit(
  { id, of: kind, mode, input, listing, call }: Omit<CommandOf<'take'>, 'kind' | 'turn' | 'attempt'>,
  before: readonly StoredSave[],
  isOrphan: boolean,
  context: RowCommandContext,
): Answer | undefined {
  const existing = before.filter(exists);
  if (mode === 'orphan' && !isOrphan) return refused('NOT_FOUND', { id });
  if (existing.some((save) => save.kind === kind)) return undefined;
  if (existing[0] !== undefined) return refused('ALREADY_REGISTERED', { id, kind: existing[0].kind });
  // An agent that only a supervisor has run has no record, and may still have a call that can go on.
  const isNeeded = mode === 'orphan' && context.follows(agentRules.dueRecords) && isDue(context.rows, id);
  if (mode !== 'create' && !isNeeded) return refused('NOT_FOUND', { id });
  // A deletion becomes the empty state of the new agent, so that late saves of the deleted one stay out.
  const [deletion] = inRank(before.filter((save) => save.kind === kind));
  const stay = before.filter((save) => save !== deletion && save.kind === kind);
  putSave(id, { kind, savedAt: 0, ...deletion, until: undefined }, { before, stay }, context);
  list(kind, id, listing, context);
  if (input !== undefined) context.rows.put(inputs, [id], input, { node: context.client, name: kind });
  else if (context.follows(agentRules.tombstones) && call === undefined && firstOpenOf(context.rows, id) === undefined)
    context.rows.put(newcomers, [id], isNeeded, { node: context.client, name: kind });
  return undefined;
}

/** An empty input keeps a record from being dropped. The agent may have fallen asleep, and lost its record, already. */
function keep({ id, of }: CommandOf<'keep'>, context: RowCommandContext): Answer {
  const { rows, client: node } = context;
  const before = savesOf(rows, id);
  const refusal = admit({ id, of, mode: 'create' }, before, false, context);
  const isBlank = !rows.has(inputs, [id]) && before.every(({ state }) => state === undefined);
  if (refusal === undefined && isBlank) rows.put(inputs, [id], encodeValue(undefined), { node, name: of });
  noteUse(id, context);
  return refusal ?? done();
}

/** Undoes `admit` for an agent that has kept nothing, so that a mere read of a mistyped key stores nothing. */
function dropIfBlank(id: string, agentRows: readonly AgentRows[], context: RowCommandContext): void {
  const { rows, time } = context;
  const before = savesOf(rows, id);
  const [only, other] = before;
  if (only === undefined || other !== undefined || only.state !== undefined || needsCleanup(rows, id, only)) return;
  // The runs of a newcomer are only answers.
  const isNewcomer = rows.has(newcomers, [id]);
  if (rows.has(inputs, [id]) || (isNewcomer ? isDue(rows, id) : hasRuns(rows, id))) return;
  if (agentRows.some(({ exist }) => exist(rows, id))) {
    if (isNewcomer && !isGuest(rows, id)) noteUse(id, context);
    return;
  }
  if (isNewcomer) rows.delete(newcomers, [id]);
  if (only.savedAt === 0) removeOnlySave(id, only, context);
  else putSave(id, { ...only, until: time + deletionMs }, { before }, context);
}

/** Returns whether the agent existed, or was held. */
function erase(
  id: string,
  before: readonly StoredSave[],
  agentRows: readonly AgentRows[],
  context: RowCommandContext,
  hasExpired = false,
): boolean {
  const wasHeld = withdraw(id, context);
  deleteBelongings(id, agentRows, context, hasExpired);
  const [existing] = inRank(before.filter(exists));
  if (existing !== undefined && needsCleanup(context.rows, id, existing)) startCleanup(id, existing, context);
  if (context.rows.has(newcomers, [id])) context.rows.delete(newcomers, [id]);
  if (context.follows(agentRules.tombstones) && isOfKnownKind(context.rows, id)) {
    if (!hasExpired) putTombstone(id, context);
    // An agent without a record may have been due.
    forgetOrphan(kindAbove(id), id, context);
  }
  if (existing === undefined) return wasHeld;
  const deletion = { ...fencedAfter(before, msToStamp(context.date)), until: context.time + deletionMs };
  putSave(id, { ...deletion, kind: existing.kind, ...(hasExpired && { hasExpired }) }, { before }, context);
  return true;
}

function clear(
  { of, prefix, after }: CommandOf<'clear'>,
  agentRows: readonly AgentRows[],
  context: RowCommandContext,
): Answer {
  const { found, next } = pageOfSaves(context.rows, prefix, after, pageIds);
  const meant = [...found].filter(([, kept]) => kept.some((save) => exists(save) && save.kind === of));
  for (const [id, kept] of meant) erase(id, kept, agentRows, context);
  const mayHaveGuests = context.follows(agentRules.tombstones) && prefix.startsWith(`${of}/`);
  const stoppedAt = mayHaveGuests ? eraseGuests(prefix, after, next, agentRows, context) : undefined;
  return done({ deleted: meant.length, next: stoppedAt ?? next });
}

/** A sleeping guest has runs, but no record. Returns the id after which to go on, if that comes before `last`. */
function eraseGuests(
  prefix: string,
  after: string | undefined,
  last: string | undefined,
  agentRows: readonly AgentRows[],
  context: RowCommandContext,
) {
  let id = after;
  for (let count = 0; count < pageIds; count++) {
    id = nextWithRuns(context.rows, prefix, id);
    if (!id?.startsWith(prefix) || (last !== undefined && id > last)) return undefined;
    if (!savesOf(context.rows, id).some(exists)) erase(id, [], agentRows, context);
  }
  return id;
}

/** Describes an agent that exists. Its size is that of its conflicting saves together. */
function recordOf(rows: RowReader, id: string, kept: readonly StoredSave[]) {
  const [first] = inRank(kept.filter(exists));
  if (first === undefined) return undefined;
  const bytes = kept.reduce((sum, save) => sum + sizeOf(save), 0);
  return [id, first.kind, bytes, bytes === 0 ? 0 : first.savedAt, validHoldOf(rows, id)?.node] as const;
}

function page(query: Query & { kind: 'states.page' | 'states.records' }, rows: RowReader): Answer {
  const { found, next } = pageOfSaves(rows, query.prefix, query.after, pageIds);
  const more = next === undefined ? {} : { next };
  const ofKind = (save: StoredSave): boolean => query.kind === 'states.page' || save.kind === query.of;
  const listed = [...found].filter(([id]) => !isGuest(rows, id));
  const records = listed.map(([id, kept]) => recordOf(rows, id, kept.filter(ofKind))).filter((one) => !!one);
  if (query.kind === 'states.records') return done({ records, ...more });
  return done({ saves: records.flatMap(([id, kind, bytes]) => (bytes > 0 ? [[id, kind, bytes]] : [])), ...more });
}
