/** The three ways in which a run begins: it is started, it continues another as new, or it repeats another. */

import { digestOfStored, isSameStored } from '../../../base/encoding/same-value.ts';
import type { NodeId } from '../../../base/identity/node-id.ts';
import { peerIn } from '../../../base/links/users.ts';
import type { Value } from '../../../base/value.ts';
import { primitiveRules } from '../../../protocols/coordination/primitives/rules.ts';
import { type Answer, done, mayOpenWork, storeRules } from '../../../protocols/store/declare.ts';
import { isDeleted, newcomers, noteUse, tombstones } from '../../gone.ts';
import { holderToken, recordLeaseMs } from '../../holds.ts';
import { workRules } from '../../rules.ts';
import { dropRun } from './agent-changes.ts';
import {
  type BriefEnd,
  isCleanup,
  type JournalCommand,
  keysNote,
  nodeTopic,
  runTopic,
  type Written,
} from './commands.ts';
import { cancel, cancelChildren } from './deferred-work.ts';
import { type Attends, noteInvitation } from './invitations.ts';
import { assign, end, enqueue, isCovered, isDropped, release, tellOwner } from './owners.ts';
import { refused } from './refusals.ts';
import { refuseReserved, reservedAs } from './reserved.ts';
import { forget, isAwaited, keep, keepFor, mayBeUndone, mayHaveBeenUsed, refusalOfUsedKey } from './retention.ts';
import { isAnswer } from './rows/asked.ts';
import type { Change } from './rows/change.ts';
import { add, entryAt, watchTimeouts } from './rows/entries.ts';
import { firstOpenOf, takeTurn } from './rows/fair-queue.ts';
import type { Asked } from './rows/part.ts';
import { agentOf, hasOwnInbox, isOneWay, isOwed, newRun, payerOf, type Run } from './rows/run.ts';
import { children, part, spent } from './rows/tables.ts';
import { journalRules } from './rules.ts';
import { passMail, putBack } from './signals.ts';

type Start = JournalCommand & { kind: 'journal.start' };

/** An undo is reported to this many originals: that of the rerun, that of the original, and so on. */
const maxSources = 4;

const digestOf = (input: Uint8Array): string => digestOfStored(input).toBase64();

export function create(
  { runs, rows, context, date }: Change,
  given: Pick<Run, 'id' | 'workflow' | 'starter' | 'parent' | 'isGenerated'>,
  startedAt = date,
): Run {
  const { id, workflow, starter, parent } = given;
  const run = newRun({ number: context.nextToken(), id, workflow, starter, parent, startedAt });
  run.isGenerated = given.isGenerated;
  run.isReused = !given.isGenerated && mayHaveBeenUsed(rows, id);
  runs.add(run);
  return run;
}

/** A run that only waits to be deleted with its agent is deleted now, so that its id is free. */
function findKept(change: Change, id: string): Run | undefined {
  const run = change.runs.find(id);
  if (run === undefined || !isDropped(change.rows, run)) return run;
  dropRun(change, run);
  return undefined;
}

const isFollowUp = ({ context }: Change, { subject, hasBegun }: Pick<Start, 'subject' | 'hasBegun'>): boolean =>
  hasBegun === true && context.follows(workRules.debts) && peerIn(subject) !== undefined;

export function start(change: Change, node: NodeId, command: Start): Answer {
  const { rows, date } = change;
  const { id, workflow, input, trace, generated, undoable } = command;
  if (reservedAs(change, workflow) && !command.bulk) return refuseReserved(id);
  if (isCleanup(workflow) && change.context.follows(journalRules.cleanups))
    return refused('INVALID_ARGUMENT', { id, reason: 'cleanup' });
  // The answer to a claim stands for a journal without notes.
  const claimant = command.keys === undefined ? command.claim && node : undefined;
  const [parentId, token] = command.parent ?? [];
  const parent = parentId === undefined ? undefined : findKept(change, parentId);
  const known = findKept(change, id);
  const isSuperseded = known !== undefined && parent !== undefined && supersedes(change, parent, known);
  if (known !== undefined && !isSuperseded) {
    if (known.workflow !== workflow || known.agent !== undefined || !beganWith(change, known, input)) {
      return refused('ALREADY_EXISTS', { id, workflow: known.workflow });
    }
    if (command.keptFor) keepFor(change, known, command.keptFor);
    const isOwn = parent !== undefined && known.parent === parent.number;
    // The child may have been started without `undoable`.
    if (isOwn && undoable && known.ended === undefined) known.isUndoable = true;
    // The answer to the first claim may have been lost.
    if (claimant !== undefined && known.owner === claimant) change.context.emit(nodeTopic(claimant), id);
    return done();
  }
  const used = known === undefined && !generated ? refusalOfUsedKey(rows, id) : undefined;
  if (used !== undefined) return used;
  // The child would outlive a parent that has ended or is being undone.
  const isOrphan = parent?.owner !== node || parent.token !== token || parent.undoing !== undefined;
  if (parentId !== undefined && isOrphan) return refused('STALE_TOKEN', { id: parentId, token: token ?? 0 });
  const held = parentId === undefined ? change.crowdedMail?.refusalOfStart(change, workflow) : undefined;
  if (held !== undefined) return held;
  if (known !== undefined) {
    // The parent asks again until the former child has undone its steps.
    if (known.ended === undefined || known.copiers > 0) return refused('NOT_PERMITTED', { id, reason: 'open' });
    forget(change, known);
  }
  const run = create(change, { id, workflow, starter: node, parent: parent?.number, isGenerated: generated === true });
  run.subject = command.subject;
  noteAsked(change, run, command);
  run.isFollowUp = isFollowUp(change, command);
  if (command.keptFor) keepFor(change, run, command.keptFor);
  if (parent !== undefined) {
    run.isUndoable = undoable === true;
    run.forAgent = agentOf(parent);
    rows.put(children, [parent.number, part.child, run.number], true, payerOf(run));
  }
  add(rows, run, { kind: 'started', at: date, node, name: trace, value: input });
  keepKeys(change, run, command.keys);
  if (endsAtStart(change, run, command)) return done();
  const previous = claimant && change.workers.get(claimant)?.latest;
  assign(change, run, { claimant });
  if (claimant === undefined || run.owner !== claimant) return done();
  return claimed(change, run, previous, date);
}

/** Adds the note of the keys that a run keeps, directly behind its start. */
export function keepKeys({ rows, date }: Change, run: Run, keys: Uint8Array | undefined): void {
  if (keys === undefined) return;
  run.hasNamedKeys = true;
  add(rows, run, { kind: 'began', at: date, node: run.starter, name: keysNote, value: keys });
}

export function noteAsked(change: Change, run: Run, asked: Asked): void {
  for (const one of change.declared.parts) one.onAsked?.(change, run, asked);
}

export const isCancelledAtStart = (change: Change, asked: Asked): boolean =>
  change.declared.parts.some((one) => one.cancelsStart?.(change, asked));

/** Cancels a new run if a part says so, and returns whether it did. */
function endsAtStart(change: Change, run: Run, asked: Asked): boolean {
  if (!isCancelledAtStart(change, asked)) return false;
  cancel(change, run, run.starter);
  return true;
}

function claimed({ declared }: Change, run: Run, previous: number | undefined, at: number): Answer {
  const { version, token, isMarked, number, hasNamedKeys } = run;
  const claim = [version, token, previous, at, isMarked ? number : undefined];
  const standing = declared.standingOf(run);
  if (standing !== undefined) return done([...claim, hasNamedKeys || undefined, standing]);
  return done(hasNamedKeys ? [...claim, true] : claim);
}

/** Queues the call of an action. Only the holder of the agent's record can, so none outlives a deletion. */
export function startCall(
  change: Change,
  node: NodeId,
  command: Start,
  [agent, token]: readonly [string, number, number],
): Answer {
  const { id, workflow, input, subject, attends, takesTurns } = command;
  const { rows, date } = change;
  const known = findKept(change, id);
  if (known !== undefined) {
    // The input of an invitation has the state of its agent, which may have changed since.
    const isSame =
      known.agent === agent && known.workflow === workflow && (known.isBeside || beganWith(change, known, input));
    // The answer to the first claim may have been lost.
    if (known.owner !== undefined) tellOwner(change, known);
    if (isSame && command.keptFor) keepFor(change, known, command.keptFor);
    return isSame ? done() : refused('ALREADY_EXISTS', { id, workflow: known.workflow });
  }
  if (rows.has(spent, [id])) return refused('NOT_FOUND', { id });
  if (holderToken(rows, agent) !== token) return refused('STALE_TOKEN', { id: agent, token });
  const held = refusalOfUsedKey(rows, id) ?? change.crowdedMail?.refusalOfStart(change, workflow, agent);
  if (held !== undefined) return held;
  const run = createCall(change, node, command, mayHaveBegun(change, agent, command) ? command.at : date);
  if (!run.isBeside) revive(change, agent);
  takeTurn(change.context, run, takesTurns && subject);
  add(rows, run, { kind: 'started', at: run.startedAt, node, name: command.trace, value: input });
  if (endsAtStart(change, run, command)) return done();
  enqueue(change, run, agent);
  const attended =
    attends && change.context.forward(Object.assign({}, attends, { agent }), node, { call: [run.number, -1], run: id });
  if (attended?.ok === false) return attended;
  if (attends && change.context.follows(primitiveRules.gone)) {
    noteInvitation(change, run, attends as Attends);
    if (!command.evenIfDeleted && isDeleted(rows, agent)) dropRun(change, run);
  }
  return run.owner === node ? claimed(change, run, run.token, run.startedAt) : done();
}

export function queueCalls(
  change: Change,
  node: NodeId,
  { calls }: JournalCommand & { kind: 'journal.queue' },
): Answer {
  const claims: Value[] = [];
  for (const { start } of calls) {
    const { id, agent, subject, attends } = start;
    if (agent === undefined || (subject ?? attends) !== undefined) return refused('INVALID_ARGUMENT', { id });
    const answer = startCall(change, node, start, agent);
    if (!answer.ok) return answer;
    claims.push(answer.value);
    change.runs.save();
  }
  return done(claims);
}

/** Returns whether code could begin before its call was stored: on the right state, near the right date, and not held. */
const mayHaveBegun = (change: Change, agent: string, { at }: Start): boolean =>
  at !== undefined &&
  Math.abs(change.date - at) <= recordLeaseMs &&
  firstOpenOf(change.rows, agent) === undefined &&
  !isCovered(change, agent);

/** An ordinary call creates a deleted agent anew, and makes a guest stay. A group without tombstones saves the digest. */
export function revive({ rows, context }: Change, agent: string): void {
  if (rows.first(tombstones, []) !== undefined || rows.has(newcomers, [agent])) noteUse(agent, context);
}

export function createCall(change: Change, node: NodeId, command: Omit<Start, 'kind' | 'input'>, at?: number): Run {
  const { id, workflow, subject, keepMs } = command;
  const [agent, , version = 0] = command.agent ?? [];
  const run = create(change, { id, workflow, starter: node, parent: undefined, isGenerated: true }, at);
  giveTo(run, {
    agent,
    version,
    forAgent: undefined,
    subject,
    hasNamedKeys: command.namedKeys === true,
    isBeside: command.attends !== undefined,
    keepMs,
    isKeyless: change.context.follows(storeRules.keysLast) && command.generated === true,
  });
  run.isFollowUp = isFollowUp(change, command);
  noteAsked(change, run, command);
  if (command.keptFor) keepFor(change, run, command.keptFor);
  return run;
}

/**
 * Stores calls that have already ended, with the entries that a start and an end would have left. They are never open,
 * so they need no owner, no place in a queue and no event. After a refusal, the holder starts them in the usual way.
 */
export function recordCalls(
  change: Change,
  node: NodeId,
  { calls }: JournalCommand & { kind: 'journal.record' },
): Answer {
  const { rows, runs, context, date } = change;
  for (const call of calls) {
    const { start } = call;
    const { id, subject, hasBegun } = start;
    if (start.agent === undefined || subject !== calls[0]?.start.subject) return refused('INVALID_ARGUMENT', { id });
    const [agent, hold] = start.agent;
    const isNew = findKept(change, id) === undefined && !rows.has(spent, [id]) && !refusalOfUsedKey(rows, id);
    const isInTurn = holderToken(rows, agent) === hold && mayHaveBegun(change, agent, start);
    const isAllowed = subject === undefined || hasBegun || mayOpenWork(rows, subject);
    if (!isNew || !isInTurn || !isAllowed || isCancelledAtStart(change, start)) return refused('CONFLICT', { id });
    if (change.crowdedMail?.refusalOfStart(change, start.workflow, agent)) return refused('CONFLICT', { id });
    const run = createCall(change, node, start, start.at);
    revive(change, agent);
    run.token = context.nextToken();
    run.release = call.release;
    add(rows, run, { kind: 'started', at: run.startedAt, node, name: start.trace, value: start.input });
    add(rows, run, { kind: 'taken', at: run.startedAt, node });
    addBriefEnd(change, node, run, call, Math.max(date, run.startedAt));
    keep(change, run);
    runs.saveOne(run);
  }
  return done(date);
}

/** Adds the last entries of a call that has used no step, and sends its messages. */
export function addBriefEnd(
  change: Change,
  node: NodeId,
  run: Run,
  { state, value, sends }: BriefEnd,
  at: number,
): void {
  if (state === 'failed') add(change.rows, run, { kind: 'failing', at, node, value });
  add(change.rows, run, { kind: 'ended', at, node, name: state, value });
  if (sends !== undefined && state === 'done') change.mail.sendAtEnd(change, run, sends);
}

/** Gives a run its subject and agent. The keys of a durable call have its number, so its id need not be remembered. */
function giveTo(
  run: Run,
  {
    agent,
    version,
    forAgent,
    subject,
    hasNamedKeys,
    isBeside,
    keepMs,
    isKeyless,
  }: Pick<Run, 'subject' | 'agent' | 'version' | 'forAgent' | 'hasNamedKeys' | 'isBeside' | 'keepMs' | 'isKeyless'>,
): void {
  run.forAgent = forAgent;
  run.subject = subject;
  if (agent === undefined) return;
  run.hasNamedKeys = hasNamedKeys;
  run.isBeside = isBeside;
  run.keepMs = keepMs;
  run.isKeyless = isKeyless;
  Object.assign(run, { agent, version: run.version || version, isGenerated: true, isReused: true, isMarked: true });
}

/**
 * Returns whether `parent` is a rerun, and `child` has failed or was cancelled in an earlier try of the same work. If the
 * rerun took that outcome, no fix could help it.
 */
function supersedes(change: Change, parent: Run, child: Run): boolean {
  const isSpoiled = child.undoing !== undefined || (child.ended ?? 'done') !== 'done';
  if (!isSpoiled || parent.source === undefined || child.parent === undefined) return false;
  if (child.parent === parent.number || isAwaited(change, child)) return false;
  const earlier = withSources(change, child.parent);
  return withSources(change, parent.source).some((number) => earlier.includes(number));
}

/** Returns the number of a run, that of its original, and so on. */
function withSources({ runs }: Change, number: number): readonly number[] {
  const numbers = [number];
  for (let next = runs.get(number)?.source; next !== undefined && numbers.length < maxSources;) {
    numbers.push(next);
    next = runs.get(next)?.source;
  }
  return numbers;
}

function beganWith({ rows }: Change, run: Run, input: Uint8Array): boolean {
  if (run.firstInput !== undefined) return run.firstInput === digestOf(input);
  return isSameStored(entryAt(rows, run, 0).value ?? input, input);
}

/** Gives the id of a run to a fresh one, and drops the former. */
export function continueAsNew(change: Change, former: Run, entry: Written & { kind: 'continued' }): void {
  const { rows, runs, context, date } = change;
  const { parent, isGenerated, isUndoable } = former;
  const node = former.owner as NodeId;
  const first = entryAt(rows, former, 0);
  const run = newRun({ ...former, number: context.nextToken() });
  // A node that takes no large runs would repeat the keys.
  Object.assign(run, { isGenerated, isUndoable, isReused: true, isLarge: true, continued: former.continued + 1 });
  run.firstInput = former.firstInput ?? digestOf(first.value as Uint8Array);
  run.rerunOf = former.rerunOf;
  run.sender = former.sender;
  run.isFollowUp = former.isFollowUp;
  run.home = former.home;
  run.dependent = former.dependent;
  giveTo(run, former);
  for (const one of change.declared.parts) one.onSuccessor?.(change, former, run, 'continued');
  takeTurn(change.context, run);
  runs.add(run);
  putBack(rows, former, entry.unread);
  passMail(former, run);
  if (parent !== undefined && rows.delete(children, [parent, part.child, former.number])) {
    rows.put(children, [parent, part.child, run.number], true, payerOf(run));
  }
  add(rows, run, { kind: 'started', at: date, node, name: first.name, value: entry.value });
  if (former.isPaused) add(rows, run, { kind: 'pause', at: date, node });

  release(change, former);
  // Nobody can read the entry, but the owner learns from the length that it was accepted.
  Object.assign(former, { length: former.length + 1, ended: 'done', isForgotten: true });
  watchTimeouts(change, former);
  change.deferred.add(former);
  assign(change, run);
  if (run.owner !== node) context.emit(nodeTopic(node), run.id);
}

/** Starts a run that reuses outcomes of one that has ended or is stuck. It is assigned once they are copied. */
export function rerun(
  change: Change,
  node: NodeId,
  source: Run,
  { id, as, reused, version = 0, generated, resumes, keys }: JournalCommand & { kind: 'journal.rerun' },
  /** Changes the new run before it is queued. */
  adjust?: (run: Run) => void,
): Answer {
  const { rows, runs, date } = change;
  if (reservedAs(change, source.workflow)) return refuseReserved(id);
  if (isAnswer(source) || source.sender?.isFinal) return refused('NOT_PERMITTED', { id, reason: 'of-round' });
  if (resumes) {
    // Another request has resumed the run already.
    if (source.ended === undefined || source.ended === 'done') return done();
    const isResumable = source.ended === 'failed' && source.rerunAs === undefined && agentOf(source) === undefined;
    if (!isResumable || as !== id) return refused('NOT_PERMITTED', { id, reason: 'ended', state: source.ended });
  }
  const known = resumes ? undefined : findKept(change, as);
  if (known?.rerunOf === id && (known.continued > 0 || known.source === source.number)) return done();
  const hasPassedOnItsDebt = isOneWay(source) && source.ended !== 'done' && source.rerunAs !== undefined;
  if (hasPassedOnItsDebt && change.context.follows(workRules.debts))
    return refused('NOT_PERMITTED', { id, reason: 'was-rerun' });
  if (known !== undefined) return refused('ALREADY_EXISTS', { id: as, workflow: known.workflow });
  const used = resumes ? undefined : refusalOfUsedKey(rows, as);
  if (used !== undefined) return used;
  const isOpen = source.ended === undefined;
  if (isOpen && (source.refusal === undefined || source.undoing !== undefined)) {
    return refused('NOT_PERMITTED', { id, reason: 'open' });
  }
  const parent = source.parent === undefined ? undefined : runs.get(source.parent);
  if (isOpen ? parent !== undefined && parent.ended === undefined : mayBeUndone(change, source)) {
    return refused('NOT_PERMITTED', { id, reason: 'awaited', parent: parent?.id });
  }
  if (isOpen && source.sender?.call !== undefined) {
    return refused('NOT_PERMITTED', { id, reason: 'awaited', parent: source.sender.run });
  }
  if (reused > (source.spoiled ?? reused)) {
    return refused('NOT_PERMITTED', { id, reason: 'spoiled', step: (source.spoiled ?? 0) + 1 });
  }
  const { workflow } = source;
  const run = create(change, { id: as, workflow, starter: node, parent: undefined, isGenerated: generated === true });
  Object.assign(run, { version, source: source.number, rerunOf: id, reused, copying: 1 });
  giveTo(run, source);
  for (const one of change.declared.parts) one.onSuccessor?.(change, source, run, resumes ? 'resumed' : 'rerun');
  // The caller of a message has had its one result, and a rerun is new work of its subject.
  run.sender = source.sender && { ...source.sender, call: undefined, since: undefined };
  if (hasOwnInbox(source)) run.dueDate = source.dueDate;
  adjust?.(run);
  takeTurn(change.context, run);
  add(rows, run, { kind: 'started', at: date, node, value: entryAt(rows, source, 0).value });
  keepKeys(change, run, keys);
  const hasNoRetention = isOwed(source);
  source.rerunAs = as;
  if (hasNoRetention) keep(change, source);
  source.copiers += 1;
  change.deferred.add(run);
  if (isOpen) replace(change, node, source, run);
  if (resumes) {
    // Steps that were undone run again, and must not repeat their keys.
    Object.assign(run, { isGenerated: source.isGenerated, isReused: true, isLarge: true, rerunOf: source.rerunOf });
    run.firstInput = source.firstInput;
    run.home = source.home;
    run.dependent = source.dependent;
    forget(change, source);
  }
  return done();
}

/** Ends a stuck run without undoing its steps, since its rerun builds on them. */
function replace(change: Change, node: NodeId, stuck: Run, run: Run): void {
  passMail(stuck, run);
  run.isLarge ||= stuck.isLarge;
  Object.assign(stuck, { undoing: 'cancelled', undoneBy: node, refusal: undefined });
  add(change.rows, stuck, { kind: 'ended', at: change.date, node, name: 'cancelled' });
  cancelChildren(change, stuck);
  end(change, stuck);
  change.context.emit(runTopic(stuck.id), true);
}

/** Marks an undone call in the runs that its outcome was copied from, so that no further rerun takes it from there. */
export function invalidateSources({ runs }: Change, run: Run, call: number): void {
  let copy: Run | undefined = run;
  for (let depth = 0; depth < maxSources && copy?.source !== undefined && call < copy.reused; depth++) {
    copy = runs.get(copy.source);
    if (copy !== undefined) copy.spoiled = Math.min(call, copy.spoiled ?? call);
  }
}
