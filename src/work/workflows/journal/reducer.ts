/**
 * Workflow journals: what each run has done so far, and which node owns it.
 *
 * Nodes periodically announce the workflows that they serve. Each run is assigned to one such node, with a token higher
 * than that of every previous owner. Appending requires this token, so a former owner cannot write. When a node stops
 * announcing, its runs move to other nodes.
 *
 * Invariants:
 * - A run has at most one owner, which serves the run's workflow and version. The first step fixes that version.
 * - Each call has at most one outcome.
 * - A journal is append-only. Only the `ended` entry of a child is replaced, when its parent undoes it.
 * - A run that is being undone, or was undone, has cancelled its children, or a deadline is due that goes on with that.
 * - No command, query or deadline touches more rows because there are more runs, or because a run is longer.
 */

import * as v from 'valibot';
import type { NodeId } from '../../../base/identity/node-id.ts';
import type { Value } from '../../../base/value.ts';
import {
  type Answer,
  corrected,
  done,
  isStoredValue,
  type Payer,
  type QuotaClass,
  type RowCommandContext,
  type RowContext,
  type RowDeadline,
  type RowReader,
  type RowReducer,
  type RunCall,
  storeRules,
} from '../../../protocols/store/declare.ts';
import { workRules } from '../../rules.ts';
import { droppedPrefix, dropRuns, dropSomeRuns, followRecord, spentPrefix } from './agent-changes.ts';
import { approve } from './approvals.ts';
import { advanceLines, attend, dismiss, onTimer } from './attendance.ts';
import {
  alwaysFits,
  commandsWith,
  entryOf,
  type JournalCommand,
  maxToldBytes,
  runTopic,
  silentMs,
  stuckTopic,
  type Written,
} from './commands.ts';
import { cancel, cancelChildren, doDeferredWork } from './deferred-work.ts';
import { answerDoubt, doubtAllLocks } from './doubts.ts';
import { endFollower } from './followers.ts';
import { free, hold, settleHolding } from './holdings.ts';
import { invitations } from './invitations.ts';
import { followNotes } from './noted-waits.ts';
import {
  advance,
  announce,
  assign,
  end,
  firstEntriesOf,
  followHolds,
  handOver,
  isDropped,
  lose,
  notOwnedBy,
  ownedRowOf,
  park,
  release,
  repark,
  saveQueues,
  tellOwner,
  unpark,
} from './owners.ts';
import { previewOf } from './preview.ts';
import { answerTo } from './queries.ts';
import { type JournalQuery, journalQueries } from './query-schemas.ts';
import { refused, tooMany } from './refusals.ts';
import { expire, forget, hasKey, isAwaited, keepKey, unschedule, usedKeyPrefix } from './retention.ts';
import { Change, type Declared, type JournalPart, maxRunsAtOnce } from './rows/change.ts';
import {
  add,
  entryAt,
  isStale,
  makesLarge,
  timeoutPrefix,
  timeoutsOf,
  timeoutTimer,
  watchTimeouts,
} from './rows/entries.ts';
import { firstOpenOf } from './rows/fair-queue.ts';
import { historyOf } from './rows/history.ts';
import { linePrefix, parkedPrefix } from './rows/holds.ts';
import { noteTerms, stepAside } from './rows/inboxes.ts';
import { takesLarge } from './rows/large-runs.ts';
import { findRun, hasStopped, hostedUnder, isOneWay, payerOf, type Run, readRun } from './rows/run.ts';
import { spent, usedKeys } from './rows/tables.ts';
import { events, labelOf } from './rows/waits.ts';
import { journalRules } from './rules.ts';
import { share } from './sharing.ts';
import { answer, answerFromBuffer, buffer, bufferedFrom } from './signals.ts';
import {
  continueAsNew,
  invalidateSources,
  noteAsked,
  queueCalls,
  recordCalls,
  rerun,
  start,
  startCall,
} from './starts.ts';
import { successorOf } from './successors.ts';
import { rest, restingSince } from './worker-leases.ts';

type Command<Verb extends string> = JournalCommand & { kind: `journal.${Verb}` };

/**
 * Unread signals from one node to one run. More are refused with `LIMIT_EXCEEDED`.
 * @limit Workflows
 */
const maxSignals = 1_000; // The limit is for each node, so that a few cannot exhaust it for the others.
/** Entries that notify the watchers of a run. Steps do not, because there are too many. */
const news: ReadonlySet<string> = new Set(['waits', 'failing', 'refused', 'continued', 'ended']);

export class JournalReducer implements RowReducer<JournalCommand, JournalQuery> {
  readonly name = 'journal';
  readonly commands: ReturnType<typeof commandsWith>;
  readonly queries: v.GenericSchema<unknown, JournalQuery>;
  readonly renewal = 'journal.attend';
  protected readonly declared: Declared;
  /** The commands that parts have added, by their kinds. */
  readonly #added = new Map<string, JournalPart['commands']>();
  readonly #addedQueries = new Map<string, JournalPart['queries']>();

  constructor(declared: Declared) {
    const { parts } = declared;
    this.declared = declared;
    this.commands = commandsWith({
      holdings: declared.waits.flatMap((kind) => kind.holdings),
      commands: parts.flatMap(({ commands }) => commands?.schemas ?? []),
      entries: parts.flatMap(({ entry }) => entry?.schema ?? []),
      waitFields: Object.fromEntries(
        parts.flatMap(({ waitField: field }) => (field ? [[field.name, field.schema]] : [])),
      ),
    });
    for (const { commands } of parts) for (const kind in commands?.quotaClasses) this.#added.set(kind, commands);
    const all: v.GenericSchema = v.variant('kind', [
      ...journalQueries.options,
      ...parts.flatMap(({ queries }) => queries?.schemas ?? []),
    ]);
    this.queries = all as v.GenericSchema<unknown, JournalQuery>;
    for (const { queries } of parts) for (const kind of queries?.kinds ?? []) this.#addedQueries.set(kind, queries);
  }

  quotaClassOf(command: JournalCommand): QuotaClass {
    switch (command.kind) {
      case 'journal.start':
        // An operator's run of the reserved workflow may be what frees a full store.
        if (command.bulk && command.subject === undefined) return 'open';
        return command.parent === undefined ? 'new' : 'open';
      case 'journal.record':
      case 'journal.queue':
      case 'journal.rerun':
        return 'new';
      case 'journal.append':
        return command.entries.every(alwaysFits) && !command.followers?.some(({ sends }) => sends) ? 'end' : 'open';
      case 'journal.hold':
        return 'open';
      case 'journal.tell':
        return command.what === 'signal'
          ? 'new'
          : command.what === 'cancel' || command.what === 'undo'
            ? 'end'
            : 'open';
      default:
        // `attend` must always fit too: no run is undone without a node.
        return this.#added.get(command.kind)?.quotaClasses[command.kind] ?? 'end';
    }
  }

  apply(command: JournalCommand, context: RowCommandContext): Answer {
    const added = this.#added.get(command.kind);
    if (added !== undefined) return changing(this.declared, context, (change) => added.apply(change, command, context));
    const isEncoded = valuesIn(command).every((value) => value === undefined || isStoredValue(value));
    if (!isEncoded) return refused('INVALID_ARGUMENT', { reason: 'not-encoded' });
    if (this.quotaClassOf(command) === 'new') context.limitTo(subjectBehind(command, context.rows));
    return changing(this.declared, context, (change) => perform(change, context.client, command));
  }

  query(query: JournalQuery, rows: RowReader): Answer {
    const added = this.#addedQueries.get(query.kind);
    return added ? done(added.answer(rows, query as never, this.declared)) : answerTo(query, rows, this.declared);
  }

  runsOf(subject: string, before: number, rows: RowReader): Iterable<readonly [number, Run | undefined]> {
    return historyOf(rows, 'subject', subject, before);
  }

  onAnswer([number, call]: RunCall, value: Value, context: RowContext): void {
    changing(this.declared, context, (change) => {
      const run = change.runs.get(number);
      if (run === undefined || run.ended !== undefined) return;
      if (call >= 0) {
        if (!answerDoubt(change, run, call, value) && settleHolding(change, run, call, value)) announce(change, run);
      } else if (run.isBeside && run.undoing === undefined) {
        change.rows.delete(invitations, [run.number]);
        cancel(change, run, run.starter);
      }
    });
  }

  recovered(context: RowContext): void {
    if (context.follows(storeRules.reclaims)) changing(this.declared, context, doubtAllLocks);
    for (const one of this.declared.parts) one.onRestored?.(context);
  }

  lost(node: NodeId, epoch: number, context: RowContext): void {
    changing(this.declared, context, (change) => {
      if ((change.workers.get(node)?.epoch ?? Number.POSITIVE_INFINITY) <= epoch) dismiss(change, node, 'lost');
    });
  }

  redate(deadline: RowDeadline, context: RowContext): void {
    const { key } = deadline;
    const isPrefix = (one: string): boolean => String(key).startsWith(one);
    if (this.declared.parts.some(({ datedTimers }) => datedTimers?.some(isPrefix))) {
      context.unschedule(deadline);
      this.expire(deadline, context);
    }
    const prefix = [parkedPrefix, timeoutPrefix].find(isPrefix);
    if (prefix === undefined) return;
    changing(this.declared, context, (change) => {
      const run = change.runs.get(Number(String(key).slice(prefix.length)));
      if (run !== undefined) (prefix === parkedPrefix ? repark : watchTimeouts)(change, run);
    });
  }

  payerOfKey({ key }: RowDeadline, { rows }: RowContext): Payer | undefined {
    const run = typeof key === 'number' ? readRun(rows, key) : undefined;
    return run && hasKey(run) ? payerOf(run) : undefined;
  }

  keepKey({ key, at }: RowDeadline, context: RowContext): void {
    keepKey(context, readRun(context.rows, key as number) as Run, at);
  }

  /** The key of a deadline is a number for a run, and otherwise text that begins with its purpose. */
  expire({ key, kind }: RowDeadline, context: RowContext): void {
    changing(this.declared, context, (change) => {
      if (typeof key === 'string') return onNamedTimer(change, key);
      const run = change.runs.get(key);
      if (run === undefined) return;
      if (kind === 'timer') change.deferred.add(run);
      else expire(change, run);
    });
  }
}

function onNamedTimer(change: Change, key: string): void {
  const prefix = key.slice(0, key.indexOf(' ') + 1);
  const subject = key.slice(prefix.length);
  const added = change.declared.parts.find(({ timers }) => timers?.[prefix])?.timers?.[prefix];
  if (added !== undefined) added(change, subject);
  else if (key.startsWith(droppedPrefix)) dropSomeRuns(change, subject);
  else if (key.startsWith(spentPrefix)) change.rows.delete(spent, [subject]);
  else if (key.startsWith(usedKeyPrefix)) change.rows.delete(usedKeys, [subject]);
  else if (key.startsWith(linePrefix)) change.lines.add(subject);
  else if (key.startsWith(parkedPrefix)) unpark(change, change.runs.get(Number(subject)));
  else if (key.startsWith(timeoutPrefix)) {
    const run = change.runs.get(Number(subject));
    if (run !== undefined) timeOut(change, run);
  } else onTimer(change, key);
}

export function changing<T>(declared: Declared, context: RowContext, act: (change: Change) => T): T {
  const change = new Change(declared, context);
  const result = act(change);
  followUp(change);
  for (const agent of change.agents) advance(change, agent);
  if (change.lines.size > 0) advanceLines(change);
  change.save();
  return result;
}

function followUp(change: Change): void {
  doDeferredWork(change);
  if (change.letters.length > 0) change.mail.deliver(change);
}

function subjectBehind(command: JournalCommand, rows: RowReader): string | undefined {
  if (command.kind === 'journal.rerun') return findRun(rows, command.id)?.subject;
  if (command.kind === 'journal.record') return command.calls.find(({ start }) => !start.hasBegun)?.start.subject;
  return 'subject' in command && !('hasBegun' in command && command.hasBegun) ? command.subject : undefined;
}

function valuesIn(command: JournalCommand): readonly (Uint8Array | undefined)[] {
  if (command.kind === 'journal.start') return [command.input];
  if (command.kind === 'journal.record') return command.calls.flatMap(({ start, value }) => [start.input, value]);
  if (command.kind === 'journal.tell') return [command.value];
  if (command.kind === 'journal.queue') return command.calls.map(({ start }) => start.input);
  if (command.kind !== 'journal.append') return [];
  return [...command.entries, ...(command.followers ?? [])].map(({ value }) => value);
}

function perform(change: Change, node: NodeId, command: JournalCommand): Answer {
  switch (command.kind) {
    case 'journal.start':
      return command.agent ? startCall(change, node, command, command.agent) : start(change, node, command);
    case 'journal.record':
      return recordCalls(change, node, command);
    case 'journal.queue':
      return queueCalls(change, node, command);
    case 'journal.attend':
      return attend(change, node, command);
    case 'journal.share':
      return done(share(change.rows, node, command));
    case 'journal.rest':
      return rest(change, node, command.session);
    case 'journal.dismiss':
      if (restingSince(change.rows, command.node) !== undefined) dismiss(change, command.node, 'lost');
      return done();
    case 'journal.leave':
      dismiss(change, node, 'left');
      return done();
    case 'journal.follow':
      followRecord(change, command.agent, command.how);
      return done();
    case 'journal.drop':
      dropRuns(change, command.agent, command.hasExpired === true);
      return done();
    default:
      return performOnRun(change, node, command);
  }
}

function performOnRun(
  change: Change,
  node: NodeId,
  command: Command<'append' | 'hold' | 'delete' | 'rerun' | 'tell' | 'withdraw'>,
): Answer {
  const { id } = command;
  const endsCall = command.kind === 'journal.append' && command.claim && change.context.follows(storeRules.packedIndex);
  const run = change.runs.find(id, endsCall ? hostedUnder(change.rows, node, command.token) : undefined);
  if (run === undefined || isDropped(change.rows, run)) return refused('NOT_FOUND', { id });
  if (command.kind === 'journal.append') return append(change, node, run, command);
  if (command.kind === 'journal.hold')
    return notOwnedBy(change, node, run, command) ?? hold(change, node, run, command);
  if (command.kind === 'journal.delete') return remove(change, run);
  if (command.kind === 'journal.withdraw') return withdraw(change, node, run);
  if (command.kind === 'journal.rerun') return rerun(change, node, run, command);
  const { what } = command;
  if (what === 'undo') return undo(change, node, run);
  const isSignal = what === 'signal' || what === 'approve';
  const open = run.ended === undefined ? run : isSignal && successorOf(change, run);
  if (!open) return refused('NOT_PERMITTED', { id, reason: 'ended', state: run.ended });
  return isSignal ? signal(change, node, open, command) : applyControl(change, node, open, what, command);
}

function append(change: Change, node: NodeId, run: Run, command: Command<'append'>): Answer {
  const { id, token, entries, commits, claim, preview, followers } = command;
  const { rows, context, date } = change;
  const refusal = notOwnedBy(change, node, run, { token });
  if ((commits || followers) && (refusal !== undefined || run.undoing !== undefined))
    return refused('CONFLICT', { id });
  if (refusal !== undefined) return refusal;
  const held = change.crowdedMail?.refusalOfEntries(change, run, entries);
  if (held !== undefined) return held;
  if (command.terms !== undefined && run.sender !== undefined) noteTerms(rows, run, command.terms);
  // The owner must read of a hold before the outcome that leads to its next step.
  if (entries.at(-1)?.kind !== 'ended') followHolds(change, run);
  run.release = command.release;
  const from = run.length;
  for (const entry of entries) {
    if (run.token !== token || run.owner !== node) break;
    // The entry before may have cleared the limits.
    if (command.limits !== undefined) noteAsked(change, run, command);
    const added = change.declared.parts.find((one) => one.entry?.kind === entry.kind)?.entry;
    if (added === undefined) appendOne(change, node, run, entry);
    else if (!hasStopped(run)) added.apply(change, run, entry);
    if ('frees' in entry && entry.frees !== undefined) free(change, run, entry.frees);
  }
  if (hasStopped(run)) followHolds(change, run);
  if (entries.some((entry) => 'timeoutMs' in entry)) watchTimeouts(change, run);
  followUp(change); // Those who watch this run should find its children cancelled.
  if (entries.some(({ kind }) => news.has(kind))) context.emit(runTopic(id), true);
  for (const follower of followers ?? []) {
    if (!endFollower(change, node, run, follower, command)) return refused('CONFLICT', { id });
    followUp(change);
  }
  if (!claim || run.agent === undefined || run.ended === undefined) return done([from, run.length, date]);
  const next = claimNext(change, run.agent);
  if (preview === undefined || !Array.isArray(next)) return done([from, run.length, date, next]);
  return done([from, run.length, date, next, previewOf(change, run.agent, preview)]);
}

/** Gives an agent's next call to its holder without an event. Returns a `NextCall`, or undefined if none can begin. */
function claimNext(change: Change, agent: string): Value {
  const { rows, runs, context } = change;
  saveQueues(change);
  const number = firstOpenOf(rows, agent);
  if (number === undefined) return 'none';
  const next = runs.get(number) as Run;
  if (next.owner !== undefined) return undefined;
  advance(change, agent, next);
  if (next.owner === undefined) return undefined;
  context.emit(runTopic(next.id), true);
  return ownedRowOf(change.declared, next, firstEntriesOf(rows, next, maxToldBytes));
}

function appendOne(change: Change, node: NodeId, run: Run, entry: Written): void {
  const { parts } = change.declared;
  const field = entry.kind === 'waits' ? waitFieldIn(parts, entry) : undefined;
  // Nothing would end what a part begins for a run that is being undone.
  if (isStale(change.rows, run, entry) || (field !== undefined && hasStopped(run))) return;
  if ('stepsAside' in entry && entry.stepsAside) stepAside(change.rows, run);
  if ('sends' in entry && entry.sends !== undefined) change.mail.sendAtEnd(change, run, entry.sends);
  if ('message' in entry && entry.message)
    change.mail.sendNow(change, run, entryOf(entry, change.date, node), entry.message);
  else if (field?.value !== undefined) field.begin(change, run, entryOf(entry, change.date, node), field.value);
  else if (entry.kind === 'refused') refuse(change, node, run, entry);
  else if (entry.kind === 'left') leave(change, run, entry);
  else if (entry.kind === 'continued') continueAsNew(change, run, entry);
  else add(change.rows, run, entryOf(entry, change.date, node));
  if (change.context.follows(workRules.awaitedAgents) && entry.kind !== 'ofPart')
    followNotes(change.rows, change.declared.waits, run, entry);
  // An owner's own time must not keep others from moving a silent run.
  if ('at' in entry) run.lastAt = change.date;
  if (entry.kind === 'waits') answerFromBuffer(change, run, entry.name);
  else if (entry.kind === 'failed') free(change, run, entry.call);
  else if (entry.kind === 'failing') cancelChildren(change, run);
  else if (entry.kind === 'ended') end(change, run);
  else if (entry.kind === 'undone' || entry.kind === 'notUndone') invalidateSources(change, run, entry.call);
  for (const one of parts) one.onAppended?.(change, run, entry);
}

/** Returns the field of a wait that a part has declared, with its value. */
function waitFieldIn(parts: readonly JournalPart[], wait: Readonly<Record<string, unknown>>) {
  const field = parts.find(({ waitField }) => waitField !== undefined && waitField.name in wait)?.waitField;
  return field && { ...field, value: wait[field.name] };
}

function leave(change: Change, run: Run, { to, parks }: Written & { kind: 'left' }): void {
  const mayPark =
    run.agent !== undefined || (change.context.follows(journalRules.backlogs) && run.undoing === undefined);
  if (parks !== undefined && mayPark) park(change, run, parks);
  if (run.parkedUntil === undefined) handOver(change, run, 'left', to);
  else lose(change, run, 'left');
}

function refuse(change: Change, node: NodeId, run: Run, entry: Written & { kind: 'refused' }): void {
  const holds = entry.holds === true;
  // The owner had not heard of the cancellation yet. Undoing needs neither room nor code that fits, so it goes on.
  const goesOn = (holds || change.context.follows(journalRules.undoingGoesOn)) && run.undoing !== undefined;
  if (!goesOn) add(change.rows, run, { kind: 'refused', at: change.date, node, value: entry.value });
  release(change, run);
  if (holds) run.holder = node;
  if (goesOn) assign(change, run);
  else if (change.context.follows(journalRules.patches)) change.context.emit(stuckTopic, true);
}

function signal(change: Change, node: NodeId, run: Run, { id, what, name, value, subject }: Command<'tell'>): Answer {
  const { rows, workers } = change;
  timeOut(change, run); // The run's deadline may be late, and an overdue wait must not take the signal.
  const sent = { name: labelOf(events, `${name}`), node, value, subject };
  if (what === 'approve') {
    const approved = approve(change, run, { name: `${name}`, node, value });
    if (!approved.ok) return approved;
  } else if (!answer(change, run, sent)) {
    if (bufferedFrom(rows, run, node) >= maxSignals) return tooMany('events-per-run', maxSignals, { id });
    buffer(rows, run, sent);
  }
  const worker = run.agent === undefined ? run.owner : undefined;
  if (makesLarge(value) && worker !== undefined && !takesLarge(workers.get(worker))) handOver(change, run);
  return announce(change, run);
}

/** Fails a portion of the overdue waits, so that no late answer counts, even while the run has no owner. */
function timeOut(change: Change, run: Run): void {
  const { rows, context, time, date } = change;
  if (run.timeoutAt === undefined || run.timeoutAt > time) return;
  context.unschedule(timeoutTimer(run, run.timeoutAt));
  run.timeoutAt = undefined;
  const { length } = run;
  for (const { at, index } of timeoutsOf(change, run, maxRunsAtOnce)) {
    if (at > date) continue;
    const { node, call, name } = entryAt(rows, run, index);
    if (change.declared.parts.some((one) => one.onTimeout?.(change, run, call as number))) continue;
    add(rows, run, { kind: 'failed', at: date, node, call, name });
    free(change, run, call as number);
  }
  watchTimeouts(change, run);
  if (run.length === length) return;
  tellOwner(change, run);
  context.emit(runTopic(run.id), true);
}

function applyControl(
  change: Change,
  node: NodeId,
  run: Run,
  what: 'cancel' | 'pause' | 'resume',
  { takes, withSubject }: Command<'tell'>,
): Answer {
  const { rows, context, date } = change;
  const { undoing, isPaused, refusal } = run;
  const isSo = { cancel: undoing !== undefined, pause: isPaused, resume: !isPaused && refusal === undefined };
  if (isSo[what]) {
    const holds = what === 'resume' ? change.declared.holds : [];
    const [held] = holds.flatMap((hold) => hold.refusalOfResume?.(change, run) ?? []);
    if (held !== undefined) return held;
    // A repeated request suggests that the owner is not acting on the first one.
    if (what !== 'pause' && date - corrected(run.lastAt, context) >= silentMs) handOver(change, run);
    return done();
  }
  if (what === 'cancel') {
    if (run.copying !== undefined) return refused('NOT_PERMITTED', { id: run.id, reason: 'copying' });
    run.isEndedWithSubject = withSubject === true && isOneWay(run);
    cancel(change, run, node);
    return done();
  }
  add(rows, run, { kind: what, at: date, node });
  for (const one of change.declared.parts) one.onControl?.(change, run, what);
  if (run.owner === undefined) assign(change, run, takes && { to: node });
  return announce(change, run);
}

function withdraw(change: Change, node: NodeId, run: Run): Answer {
  // A message is part of work that has committed, so a mere revocation must not lose it.
  if (run.sender !== undefined) return done(false);
  const isQueued = run.token === 0 && run.continued === 0 && (run.source ?? run.ended ?? run.undoing) === undefined;
  if (isQueued) cancel(change, run, node);
  return done(isQueued);
}

/** Cancels a child for its parent, even if it has ended. */
function undo(change: Change, node: NodeId, run: Run): Answer {
  if (run.undoing !== undefined) return done();
  if (!run.isUndoable) return refused('INVALID_ARGUMENT', { id: run.id, reason: 'not-undoable' });
  if (run.ended !== undefined) {
    unschedule(change, run);
    Object.assign(run, { ended: undefined, isOverdue: false, length: run.length - 1 });
  }
  cancel(change, run, node);
  return done();
}

function remove(change: Change, run: Run): Answer {
  const { id } = run;
  if (run.ended === undefined) return refused('NOT_PERMITTED', { id, reason: 'open' });
  if (run.copiers > 0) return refused('NOT_PERMITTED', { id, reason: 'copying' });
  if (isAwaited(change, run)) {
    return refused('NOT_PERMITTED', { id, reason: 'awaited', parent: change.runs.get(run.parent as number)?.id });
  }
  forget(change, run);
  return done();
}
