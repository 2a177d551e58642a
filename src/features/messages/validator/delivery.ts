/** Delivers the letters of a change: to a run of this group at once, or else to a channel. */

import { encodeValue } from '../../../base/encoding/codec.ts';
import { isSameStored } from '../../../base/encoding/same-value.ts';
import type { NodeId } from '../../../base/identity/node-id.ts';
import { runTopic, type WholeEntry } from '../../../work/workflows/journal/commands.ts';
import { cancel, doDeferredWork, newBudget } from '../../../work/workflows/journal/deferred-work.ts';
import { isDropped, tellEntry } from '../../../work/workflows/journal/owners.ts';
import type { Change } from '../../../work/workflows/journal/rows/change.ts';
import { add, entryAt, watchTimeouts } from '../../../work/workflows/journal/rows/entries.ts';
import type { Message, MessageOf } from '../../../work/workflows/journal/rows/message.ts';
import { calls, type Letter, part } from '../../../work/workflows/journal/rows/tables.ts';
import { journalRules } from '../../../work/workflows/journal/rules.ts';
import { accepted } from '../channels/commands.ts';
import { stateOf } from '../channels/queries.ts';
import { parcelsInSlot } from '../channels/reading-rows.ts';
import { mustBeHeld, stopAwaiting } from '../channels/rows.ts';
import { messageRules } from '../channels/rules.ts';
import { receiveInquiry, waive } from './dependents.ts';
import { hooksOf } from './hooks.ts';
import { forgetCallee } from './post.ts';
import { saysUnbegun } from './recalls.ts';
import { type Arrival, receiveCall } from './receive.ts';
import { deliverOfTopic, needsNoChannel, receiveOfTopic } from './subscribing.ts';

/** Delivers the letters, and those that they cause. Follow-up work beyond one budget is left to deadlines. */
export function deliverLetters(change: Change): void {
  const budget = newBudget();
  while (change.letters.length > 0) {
    for (const letter of change.letters.splice(0)) deliver(change, letter);
    doDeferredWork(change, budget);
  }
}

function deliver(change: Change, { message, route, node, name }: Letter): void {
  if ('topic' in message) {
    deliverOfTopic(change, message, route, node);
    return;
  }
  const { from: home, to, delayMs } = route;
  // Only messages to agents must stay in order with calls. All others take the lane of results.
  const isResult = !('agent' in message);
  const receiver = receiverOf(message);
  // Only the channels can replace a reading that waits for its delay.
  const needsChannels =
    delayMs !== undefined || ('reading' in message && parcelsInSlot(change.rows, message).length > 0);
  if (to === home && !needsChannels && (isResult || !mustBeHeld(change.context, receiver))) {
    receive(change, message, { node, home });
    return;
  }
  const command = {
    kind: 'channels.post',
    lane: isResult ? 'results' : 'calls',
    receiver,
    to: to === home ? undefined : to,
    delayMs,
    message,
    ...(message.kind === 'call' && change.context.follows(journalRules.fairBacklogs) && { action: name }),
    ...('subject' in message && { subject: message.subject }),
    ...(message.kind === 'call' && { awaited: message.sender.call && message.id }),
    ...(message.kind === 'call' &&
      change.context.follows(messageRules.delayIndex) && { sender: senderOf(change, message) }),
  };
  if (!change.context.forward(command, node).ok) throw new Error('The channels have refused a message.');
  // The receiver may hold back the lane of calls until this very call has ended, so a copy takes the other lane. The
  // original stays, because the copy does nothing if it overtakes its call.
  if (message.kind === 'cancel' && isBehindOthers(change, command.to)) {
    const copy = { ...command, lane: 'results' };
    accepted(change.context.forward(copy, node));
  }
}

const isBehindOthers = ({ rows, context }: Change, to: string | undefined): boolean =>
  context.follows(journalRules.fairBacklogs) && to !== undefined && (stateOf(rows, [to, 'calls'])?.backlog ?? 0) > 1;

/** A workflow that an agent has started sends for that agent. */
const senderOf = ({ runs }: Change, { sender }: MessageOf<'call'>): string | undefined =>
  sender.agent ?? runs.find(sender.run)?.forAgent;

function receiverOf(message: Message): string {
  if ('agent' in message) return message.agent;
  if (message.kind === 'inquiry') return message.dependent.run;
  return message.kind === 'result' ? message.caller : message.id;
}

export function receive(change: Change, message: Message, arrival: Arrival): void {
  if (message.kind === 'call') receiveCall(change, message, arrival);
  else if (message.kind === 'result') receiveResult(change, message, arrival.node);
  else if (message.kind === 'cancel') receiveCancel(change, message, arrival.node);
  else if (message.kind === 'inquiry') receiveInquiry(change, message, arrival.node);
  else if (message.kind === 'waiver') waive(change, message);
  else if (!needsNoChannel(change.rows, message)) receiveOfTopic(change, message, arrival);
}

function receiveCancel(change: Change, { id }: MessageOf<'cancel'>, node: NodeId): void {
  const run = change.runs.find(id);
  if (run?.sender?.call === undefined || isDropped(change.rows, run)) return;
  if ((run.ended ?? run.undoing) === undefined) cancel(change, run, node);
}

/** Ends the wait of a caller. One that is being undone takes the result too, because its undos wait for that. */
function receiveResult(change: Change, result: MessageOf<'result'>, node: NodeId): void {
  const { rows, context, date: at } = change;
  const { id } = result;
  const [number, call] = result.call;
  if (hooksOf(change).some((one) => one.onResult?.(change, result))) return;
  stopAwaiting(rows, id);
  const run = change.runs.get(number);
  const wait = rows.get(calls, [number, part.call, call]);
  if (run === undefined || run.ended !== undefined || wait === undefined || wait === true) return;
  const [index, name] = wait;
  // After a restore, another run may have the caller's number.
  const called = entryAt(rows, run, index).value;
  if (called === undefined || !isSameStored(called, encodeValue(id))) return;
  const isRecalled = forgetCallee(change, run, call)?.recall === 'sent';
  const entry = { ...outcomeOf(result, isRecalled), at, node, call, name };
  add(rows, run, entry);
  watchTimeouts(change, run);
  tellEntry(change, run, entry);
  context.emit(runTopic(run.id), true);
}

/** `tries` marks an outcome as the callee's. A wait that has timed out has none, and nor has a recall that came too late. */
function outcomeOf(result: MessageOf<'result'>, isRecalled: boolean): Pick<WholeEntry, 'kind' | 'value' | 'tries'> {
  const { id: callee, state, value } = result;
  if (state === 'done' || state === 'failed') return { kind: state, value, tries: 1 };
  if (state !== 'cancelled' || !isRecalled) return { kind: 'failed', value: encodeValue({ callee, state }), tries: 1 };
  if (!saysUnbegun(result)) return { kind: 'failed' };
  return { kind: 'failed', value: encodeValue({ callee, state, isUnbegun: true }), tries: 1 };
}
