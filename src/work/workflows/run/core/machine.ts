/**
 * A run on the node that owns it, as a state machine: `step(state, input) → outputs`.
 *
 * The code always runs from its start, and its calls are numbered. A call whose outcome is in the journal receives that
 * outcome. Any other call is performed, and its outcome is appended. The code receives outcomes one at a time, in the
 * journal's order, and reacts to each before the next. So every replay makes the same calls under the same numbers.
 *
 * Invariants:
 * - The code has no effect until it has made every recorded call. If a name or a question differs, it never has one.
 * - A call begins at most once, and never if the journal has its outcome. It receives at most one outcome.
 * - The outcomes that the code has seen are those of the journal, followed by no more results than its `Lead` allows.
 * - A run is ended, undone and given back at most once each. No step begins after it has failed.
 *
 * No clock, randomness, promise or I/O. `state` is changed in place; equal states and inputs give equal outputs.
 */

import { isSameStored } from '../../../../base/encoding/same-value.ts';
import { maxValueBytes } from '../../../../protocols/store/declare.ts';
import { failureIn, type StuckReason } from '../../failures.ts';
import { type Entry, isNote, isPatchNote, maxCalls, type Written } from '../../journal/commands.ts';
import type { PatchConflict } from '../../patches.ts';
import { beginningIn, inputStep } from './beginning.ts';
import { type CallTerms, isOutcome } from './calls.ts';
import { CrashCount, lossNote } from './crashes.ts';
import type { CallInput, Delivery, Input, Output, PatchInput } from './messages.ts';
import { Patches } from './patches.ts';
import {
  gates,
  isFrozen,
  isHalted,
  isLevel,
  isOneAhead,
  maxUnstored,
  type Outcome,
  type RunState,
  type Transition,
  transitions,
  wasLostHere,
} from './state.ts';

/** Values up to this size stay in memory after the code has received them. They are smaller than their entry. */
const maxKeptBytes = 128;
const maxThrownLength = 300;
/** Steps and code may go on for a moment after the execution is over. Only these of their inputs still count. */
const lateInputs: ReadonlySet<Input['type']> = new Set(['performed', 'patch', 'recall']);

/** Handles one input. The driver carries out the outputs in order, and then looks at the `gates` at which work waits. */
export function step<Call extends CallTerms>(state: RunState<Call>, input: Input<Call>): Output<Call>[] {
  const out: Output<Call>[] = [];
  if (state.phase === 'over' && !lateInputs.has(input.type)) return out;
  if (input.type === 'entry') onEntry(state, out, input.entry);
  else if (input.type === 'loaded') onLoaded(state, out, input.isAssigned);
  else if (input.type === 'kept') state.calls.kept = input.keys;
  else if (input.type === 'assigned') onAssigned(state, out, input.mark);
  else if (input.type === 'needsAssignment') onNeedsAssignment(state, out);
  else if (input.type === 'poisoned') onPoisoned(state, out, input.value);
  else if (input.type === 'call') onCall(state, out, input);
  else if (input.type === 'patch') onPatch(state, out, input);
  else if (input.type === 'premise') state.premise = input.note;
  else if (input.type === 'beginning') onBeginning(state);
  else if (input.type === 'recall') onRecall(state, out, input.call);
  else if (input.type === 'write') write(state, out, input.entry);
  else if (input.type === 'piggyback') onPiggyback(state, input.entry);
  else if (input.type === 'noted') state.dueNotes -= 1;
  else if (input.type === 'performed') onPerformed(state, out, input.outcome, input.date);
  else if (input.type === 'effect') onEffect(state);
  else if (input.type === 'receive' && input.what === 'early') deliverEarly(state, out);
  else if (input.type === 'receive') deliverEntry(state, out, input.value);
  else if (input.type === 'rested') onRested(state, out);
  else if (input.type === 'stalled') refuseUnclaimed(state, out);
  else if (input.type === 'closed') onClosed(state, out, input.end);
  else if (input.type === 'refuse') refuse(state, out, input.why);
  else if (input.type === 'drain') drain(state, out);
  else if (input.type === 'leave') leave(state, out, input.entries);
  else if (move(state, out, 'stop')) out.push({ type: 'stopped', reason: input.reason });
  return out;
}

/** Makes a transition if the phase has it, and returns whether it has. Nothing else changes the phase. */
function move(state: RunState, out: Output[], transition: Transition): boolean {
  const next = transitions[state.phase][transition];
  if (next === undefined) return false;
  state.phase = next;
  const held = state.heldWrites ?? [];
  state.heldWrites = undefined;
  for (const entry of held) write(state, out, entry);
  return true;
}

function write(state: RunState, out: Output[], entry: Written): void {
  const clearance = gates.write(state);
  if (clearance === 'go') append(state, out, entry);
  else if (clearance === 'wait') {
    state.heldWrites ??= [];
    state.heldWrites.push(entry);
  }
}

function append(state: RunState, out: Output[], entry: Written): void {
  const { piggybacked, end } = state;
  // A step may have read the date, and then no call needs to follow.
  const beginning = isOutcome(entry) ? takeBeginningNote(state) : undefined;
  if (beginning !== undefined) out.push({ type: 'append', entry: beginning });
  if (piggybacked !== undefined) {
    const taken = [...(entry === end ? piggybacked.end.splice(0) : []), ...piggybacked.next.splice(0)];
    for (const one of taken) out.push({ type: 'append', entry: one });
  }
  out.push({ type: 'append', entry });
}

/**
 * If the journal has a later call, an earlier owner has stored the entry with that, unless the code has changed since.
 * So it is repeated once, with the end, and not in every replay.
 */
function onPiggyback(state: RunState, entry: Written): void {
  state.piggybacked ??= { next: [], end: [] };
  state.piggybacked[state.calls.ahead.size > 0 ? 'end' : 'next'].push(entry);
}

// The journal

const longBytesOf = ({ value }: Entry): number =>
  typeof value === 'object' && value.length > maxKeptBytes ? value.length : 0;

/** Applies what an entry means at once, however far the delivery to the code has come. */
function onEntry(state: RunState, out: Output[], entry: Entry): void {
  const { kind, call, name } = entry;
  const index = state.entries.length;
  if (kind === 'lost' || (kind === 'began' && call === undefined && name === lossNote)) {
    state.crashes ??= new CrashCount(state.entries);
    state.lastLoss = index;
  }
  state.entries.push(entry);
  state.heldBytes += longBytesOf(entry);
  state.calls.onEntry(entry, index);
  state.crashes?.onEntry(entry);
  if (state.phase === 'loading') learnHistory(state, entry);
  if (kind === 'done' && call === state.unstored[0]) {
    state.unstored.shift();
    state.caughtUpAt = index + 1;
  }
  if (kind === 'pause' || kind === 'resume' || kind === 'cancel') state.isPaused = kind === 'pause';
  if (kind === 'cancel' || kind === 'failing') fail(state, out, index);
  if (kind === 'ended' || kind === 'continued') {
    move(state, out, 'stop');
    out.push({ type: 'ended' });
  } else if (state.now > 0) out.push({ type: 'deliver' });
}

/** Notes what the replay has to retrace. */
function learnHistory(state: RunState, entry: Entry): void {
  const { call } = entry;
  if (call !== undefined) {
    state.replayLength = state.entries.length;
    state.highestCall = Math.max(state.highestCall, call);
  } else if (isPatchNote(entry)) patchesOf(state).learn(entry, state.highestCall);
}

// Beginning

function onLoaded(state: RunState, out: Output[], isAssigned: boolean): void {
  const { terms, calls, patches, crashes } = state;
  const first = state.entries[0] as Entry;
  if (!isHalted(state)) refuseOver(state, out, patches?.conflictWithList());
  if (!move(state, out, isAssigned ? 'begin' : 'try')) return;
  state.isAssigned = isAssigned;
  state.now = first.at;
  state.resumedAt = calls.heardAt(0, first);
  // What a lost owner did ahead of its journal may have ended its process, so this owner stores those results first.
  if (terms.lead === 'one' && crashes !== undefined) state.cautious = Infinity;
  else if (crashes !== undefined && crashes.count > 0) state.cautious = maxUnstored + 1;
  if (isHalted(state)) move(state, out, 'fail');
  endReplayIfDue(state, out);
  out.push({ type: 'runCode' });
}

function onAssigned(state: RunState, out: Output[], mark: number | undefined): void {
  if (!move(state, out, 'assign')) return;
  state.isAssigned = true;
  state.calls.mark = mark;
  out.push({ type: 'deliver' });
}

function onNeedsAssignment(state: RunState, out: Output[]): void {
  state.needsAssignment = true;
  if (state.phase === 'tentative' && move(state, out, 'stop')) out.push({ type: 'stopped' });
}

/** Returns the end of code that has used nothing of its run, and so could share a command with its start. */
export function plainEndOf(state: RunState): Written | undefined {
  const { end, calls, terms, cautious, needsAssignment } = state;
  const isPlain = terms.lead === 'one' && cautious === 0 && calls.made === 0 && !needsAssignment && !isFrozen(state);
  return isPlain && end !== 'pending' && end?.kind !== 'continued' ? end : undefined;
}

function endReplayIfDue(state: RunState, out: Output[]): void {
  if (state.delivered >= state.replayLength && !state.terms.isDry) move(state, out, 'retrace');
}

// The calls of the code

function onCall(state: RunState, out: Output[], input: CallInput<CallTerms>): void {
  const { calls, patches } = state;
  const { name, call, vacant } = input;
  const number = vacant ?? calls.made;
  if (isFrozen(state) || state.end !== undefined) return;
  if (number >= maxCalls) {
    out.push({ type: 'overflow' });
    return;
  }
  const recorded = calls.ahead.get(number);
  const hasFailed = isHalted(state);
  // Code that lacks a patch could repeat an effect, and its undos could misread later results.
  refuseOver(state, out, patches?.conflictBefore(number));
  // A step that had only begun has nothing to undo, so it does not keep the others from being undone.
  if (recorded !== undefined && recorded.name !== name && !(recorded.stage === 'begun' && hasFailed))
    refuse(state, out, { call: number + 1, was: recorded.name, is: name });
  if (isFrozen(state)) return;
  calls.open.set(vacant ?? calls.take(name), call);
  if (recorded !== undefined) out.push({ type: 'deliver' });
  const isNoteDue =
    recorded === undefined && !hasFailed && (writeNotes(state, out, number) || input.isNoteDue === true);
  if (isNoteDue) state.dueNotes += 1;
  const begins = recorded?.stage !== 'settled' && (!hasFailed || call.isChild === true || input.hasBegun === true);
  out.push({ type: 'open', number, name, call, isNoteDue, begins });
}

/**
 * Writes the premise, the beginning and the patches that wait for a call, and returns whether there were any. That call
 * is then noted too, so that no later execution takes another path to it.
 */
function writeNotes(state: RunState, out: Output[], call: number): boolean {
  const notes = state.patches?.takeNotes(call) ?? [];
  const beginning = takeBeginningNote(state);
  if (beginning !== undefined) notes.unshift(beginning);
  if (state.premise !== undefined) notes.unshift(state.premise());
  state.premise = undefined;
  for (const note of notes) write(state, out, note);
  return notes.length > 0;
}

function onBeginning(state: RunState): void {
  state.beginning ??= beginningIn(state.entries, state.admittedAt);
  // A first sleep counts from the date that the code has seen, and not from that of an owner that never began.
  const isFirst = state.calls.made === (state.admittedAt > 0 ? 1 : 0);
  if (isFirst) state.resumedAt = Math.max(state.resumedAt, state.beginning.at);
}

function takeBeginningNote({ beginning }: RunState): Written | undefined {
  const note = beginning?.note;
  if (beginning !== undefined) beginning.note = undefined;
  return note;
}

function patchesOf(state: RunState): Patches {
  state.patches ??= new Patches(state.terms.patches);
  return state.patches;
}

function onPatch(state: RunState, out: Output[], { name, isRetired, isTaken }: PatchInput): void {
  const patches = patchesOf(state);
  const hasLaterCalls = state.calls.ahead.size > 0;
  refuseOver(state, out, patches.conflictOver(name, isRetired, hasLaterCalls));
  // A lost owner may have begun a step of the old path unrecorded. Before one of the new path, it stores the patch.
  patches.answer(name, (hasLaterCalls || wasLostHere(state)) && !isRetired && !isTaken);
}

/** A recalled call without an outcome leaves its number vacant. */
function onRecall({ calls, patches }: RunState, out: Output[], call: CallTerms): void {
  patches?.skip(calls.made);
  const recorded = calls.ahead.get(calls.made);
  const number = calls.take(recorded?.name ?? '');
  if (recorded?.stage === 'settled') calls.open.set(number, call);
  out.push({ type: 'deliver' });
}

// The lead of the code over the journal

function onPerformed(state: RunState, out: Output[], outcome: Outcome, date: number | undefined): void {
  // An outcome that builds on unstored results must not outlive them: another owner may store different ones.
  if (state.unstored.length === 0) out.push({ type: 'keep', outcome });
  if (state.phase === 'over') return;
  if (date !== undefined && mayLead(state, outcome)) {
    state.early = { ...outcome, at: date };
    state.unstored.push(outcome.call);
    state.isReacting = true;
    out.push({ type: 'deliver' });
    append(state, out, state.early);
  } else append(state, out, outcome);
  if (date !== undefined && state.cautious > 0) state.cautious -= 1;
}

/** With another call open, the journal could put that call's outcome first. A large result would need an upload. */
function mayLead({ phase, terms, calls, cautious, unstored }: RunState, { kind, call, value }: Outcome): boolean {
  if (phase !== 'running' || terms.lead === 'none' || cautious > 0 || unstored.length >= maxUnstored) return false;
  return kind === 'done' && (value?.length ?? 0) <= maxValueBytes && calls.isOnly(call);
}

/** A lead of one result is only for code that has no effects between its steps. */
function onEffect(state: RunState): void {
  if (state.terms.lead === 'one') state.cautious = Infinity;
}

/** Returns whether the end waits for the last result. It would otherwise overtake what the code has not awaited. */
const holdsBack = (state: RunState, end: Written): boolean =>
  isOneAhead(state) && (state.cautious > 0 || end.kind !== 'ended' || state.calls.open.size > 0);

// Delivery

/** Returns what the code can receive now, if anything. */
export function nextDelivery(state: RunState): Delivery | undefined {
  if (state.phase === 'over') return undefined;
  if (state.early !== undefined) return 'early';
  const entry = state.entries[state.delivered];
  if (entry === undefined || isUnclaimed(state, entry)) return undefined;
  if (state.delivered === state.failure) return 'value';
  if (isFrozen(state) || isRestRisky(state)) return 'entry';
  if (readerOfNote(state, entry) !== undefined) return 'value';
  return isOutcome(entry) || questionToCheck(state, entry) !== undefined ? 'value' : 'entry';
}

/** Returns whether an entry waits for a call that the code has not made. */
const isUnclaimed = (state: RunState, entry: Entry): boolean =>
  (entry.call ?? -1) >= state.calls.made && !isFrozen(state) && !(isNote(entry) && isHalted(state));

/** Returns whether the code has named all its undos, and may end its process if it receives the remaining outcomes. */
const isRestRisky = ({ phase, crashes, calls }: RunState): boolean =>
  phase === 'unwinding' && crashes?.isOnCode === true && calls.ahead.size === 0;

/** Returns what the code asks, if this entry has the question that an earlier owner may have asked in its place. */
const questionToCheck = ({ phase, calls }: RunState, { kind, call = -1 }: Entry): Uint8Array | undefined =>
  kind === 'waits' && (phase === 'replaying' || phase === 'unwinding') ? calls.open.get(call)?.question : undefined;

/** Returns the call that acts on this entry, if that is the note of a wait which the journal has not ended. */
function readerOfNote({ calls }: RunState, { kind, call = -1 }: Entry): CallTerms | undefined {
  const waiting = kind === 'began' && calls.waitingSince(call) !== undefined ? calls.open.get(call) : undefined;
  return waiting?.onNote && waiting;
}

/** The entry of this result later finds no open call. */
function deliverEarly(state: RunState, out: Output[]): void {
  const { early } = state;
  state.early = undefined;
  if (early === undefined || isFrozen(state) || isHalted(state)) return;
  state.resumedAt = early.at;
  settle(state, out, early, -1, early.value);
}

function deliverEntry(state: RunState, out: Output[], value: Uint8Array | undefined): void {
  const index = state.delivered++;
  const entry = state.entries[index] as Entry;
  const { call = -1, name: was = '' } = entry;
  const bytes = longBytesOf(entry);
  if (bytes > 0) state.entries[index] = { ...entry, value: bytes };
  state.heldBytes -= bytes;
  if (index === state.failure || isRestRisky(state)) move(state, out, 'undo');
  if (index === state.failure) undo(state, out, value);
  const question = questionToCheck(state, entry);
  if (question !== undefined && value !== undefined && !isSameStored(value, question))
    refuse(state, out, { call: call + 1, was, is: was, asksOther: true });
  const reader = readerOfNote(state, entry);
  if (reader !== undefined && !isFrozen(state)) out.push({ type: 'note', number: call, call: reader, value });
  if (isOutcome(entry) && !isFrozen(state) && state.calls.open.has(call)) {
    state.lastOutcome = index;
    state.resumedAt = state.calls.heardAt(index, entry);
    settle(state, out, entry, index, value);
  }
  endReplayIfDue(state, out);
}

function settle(state: RunState, out: Output[], outcome: Omit<Entry, 'node'>, index: number, value?: Uint8Array): void {
  const { kind, at, name = '', call: number = -1 } = outcome;
  const call = state.calls.open.get(number) as CallTerms;
  state.calls.open.delete(number);
  state.now = at;
  if (name === inputStep) state.admittedAt = at;
  out.push({ type: 'settle', number, name, call, isDone: kind === 'done', value, index });
}

// Ending, getting stuck and leaving

function onClosed(state: RunState, out: Output[], end: Written | 'pending'): void {
  state.end = end;
  if (end !== 'pending') out.push({ type: 'deliver' });
}

/** The end counts only when the code has received the whole journal, which shows that it has skipped no call. */
function onRested(state: RunState, out: Output[]): void {
  const { end, terms, calls } = state;
  state.isReacting = false;
  if (isFrozen(state) || end === 'pending') return;
  if (end === undefined) {
    if (terms.isDry && isLevel(state) && calls.open.size > 0) out.push({ type: 'verdict', verdict: {} });
  } else if (!isLevel(state)) refuseUnclaimed(state, out);
  else if (terms.isDry) out.push({ type: 'verdict', verdict: { end } });
  else if (!holdsBack(state, end) && move(state, out, 'end')) write(state, out, end);
}

function refuseUnclaimed(state: RunState, out: Output[]): void {
  const { end, entries, delivered } = state;
  const next = entries[delivered];
  if (next === undefined || !isUnclaimed(state, next)) return;
  const hasThrown = end !== 'pending' && end?.kind === 'failing';
  const threw = hasThrown && { threw: failureIn(end.value).message.slice(0, maxThrownLength) };
  refuse(state, out, { call: (next.call ?? 0) + 1, was: next.name ?? '', ...threw });
}

function refuseOver(state: RunState, out: Output[], conflict: PatchConflict | undefined): void {
  if (conflict === undefined) return;
  const { made, nextRecorded } = state.calls;
  refuse(state, out, { call: made + 1, was: nextRecorded?.name ?? '', conflict, patch: conflict.name });
}

function refuse(state: RunState, out: Output[], found: StuckReason): void {
  if (!move(state, out, 'refuse')) return;
  const patch = found.cause === undefined ? state.patches?.unknownBefore(found.call - 1) : undefined;
  const why = patch === undefined ? found : { patch, ...found };
  if (state.phase === 'over') out.push({ type: 'stopped' });
  else if (state.phase === 'stuck' || state.terms.isDry) out.push({ type: 'stuck', why });
  else out.push({ type: 'deliver' });
}

function drain(state: RunState, out: Output[]): void {
  if (state.stay !== 'staying') return;
  state.stay = 'draining';
  out.push({ type: 'drain' });
}

function leave(state: RunState, out: Output[], entries: readonly Written[]): void {
  if (state.stay === 'leaving') return;
  drain(state, out);
  state.stay = 'leaving';
  for (const entry of entries) out.push({ type: 'append', entry });
}

// Undoing

function fail(state: RunState, out: Output[], index: number): void {
  if (state.failure !== undefined) return;
  state.failure = index;
  // A run that has failed needs no code to match.
  if (state.terms.isDry) out.push({ type: 'verdict', verdict: {} });
  move(state, out, 'fail');
  out.push({ type: 'halt' });
}

function onPoisoned(state: RunState, out: Output[], value: Uint8Array | undefined): void {
  if (move(state, out, 'undo')) undo(state, out, value);
}

function undo({ entries, failure = -1, terms }: RunState, out: Output[], value: Uint8Array | undefined): void {
  const name = entries[failure]?.kind === 'cancel' ? 'cancelled' : 'failed';
  if (!terms.isDry) out.push({ type: 'undo', end: { kind: 'ended', name, value } });
}

interface StepToUndo {
  readonly call: number;
  readonly name: string;
  /** False if the code has not made this call, so that nobody knows whether it has an undo. */
  readonly isReached: boolean;
  /** The index of the step's entry, or else its result. */
  readonly result: number | Uint8Array | undefined;
}

/** Returns the calls that are done and not undone, the latest first. `unwritten` are the outcomes that found no room. */
export function stepsToUndo({ entries, calls }: RunState, unwritten: readonly Written[]): StepToUndo[] {
  const steps = new Map<number, StepToUndo>();
  const waits = new Set<number>();
  const all: (Pick<Entry, 'call' | 'name'> & { readonly kind: string })[] = [...entries, ...unwritten];
  for (const [index, { kind, call = -1, name = '' }] of all.entries()) {
    const result = index < entries.length ? index : unwritten[index - entries.length]?.value;
    if (kind === 'waits') waits.add(call);
    else if (kind === 'done') steps.set(call, { call, name, isReached: call < calls.made || waits.has(call), result });
  }
  for (const { kind, call = -1 } of entries) if (kind === 'undone' || kind === 'notUndone') steps.delete(call);
  return [...steps.values()].reverse();
}
