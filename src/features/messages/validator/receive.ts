/** Stores a message as a durable call. That needs no record of the agent, which becomes due and is woken. */

import { encodeValue } from '../../../base/encoding/codec.ts';
import type { NodeId } from '../../../base/identity/node-id.ts';
import type { Value } from '../../../base/value.ts';
import type { RowReader } from '../../../protocols/store/declare.ts';
import { isOfEndedWork, isOfErasedWork } from '../../../work/ended-work.ts';
import { isDeleted } from '../../../work/gone.ts';
import { hostsOfKind, kindAbove } from '../../../work/host-lists.ts';
import { workRules } from '../../../work/rules.ts';
import { cancel } from '../../../work/workflows/journal/deferred-work.ts';
import { end, enqueue, enqueueQuestion } from '../../../work/workflows/journal/owners.ts';
import { forget } from '../../../work/workflows/journal/retention.ts';
import { answersPrefix } from '../../../work/workflows/journal/rows/asked.ts';
import type { Change } from '../../../work/workflows/journal/rows/change.ts';
import { add } from '../../../work/workflows/journal/rows/entries.ts';
import { firstInInbox, joinQueue } from '../../../work/workflows/journal/rows/inboxes.ts';
import { isFromHome, type MessageOf, replyTo } from '../../../work/workflows/journal/rows/message.ts';
import { isOneWay, type Run } from '../../../work/workflows/journal/rows/run.ts';
import { spent } from '../../../work/workflows/journal/rows/tables.ts';
import { createCall, isCancelledAtStart, keepKeys, revive } from '../../../work/workflows/journal/starts.ts';
import { signerOf } from './hooks.ts';
import { postResult } from './post.ts';
import { admitReading, dropsOnArrival } from './readings.ts';
import { watchUnknown } from './unknown-agents.ts';

export interface Arrival {
  /** The node that pays for the rows. */
  readonly node: NodeId;
  /** The name of this group's home. */
  readonly home: string;
}

export function receiveCall(change: Change, message: MessageOf<'call'>, { node, home }: Arrival): void {
  const { rows, runs, date } = change;
  const { id, agent, method, input, subject, trace, sender, reading } = message;
  const isQuestion = sender.round !== undefined;
  const workflow = `${kindAbove(agent)}.${isQuestion ? answersPrefix : ''}${method}`;
  const known = runs.find(id);
  const isRepeat = known !== undefined || sender.round?.closed !== undefined;
  if (isRepeat || rows.has(spent, [id]) || (message.unlessGone && isDeleted(rows, agent))) {
    answerRepeat(change, known, message, { node, home });
    return;
  }
  if (reading !== undefined && dropsOnArrival(change, reading)) return;
  const run = createCall(change, node, {
    id,
    workflow,
    subject,
    agent: [agent, 0, 0],
    namedKeys: true,
    generated: true,
    chain: message.chain && { askedBy: sender.run, ...message.chain },
  });
  const pledge = sender.round?.terms && signerOf(change).pledgeFor(change, message);
  run.sender = pledge === undefined ? sender : { ...sender, pledge };
  run.isBeside = isQuestion;
  if (home !== sender.home) run.home = home;
  add(rows, run, { kind: 'started', at: date, node, name: trace, value: input });
  keepKeys(change, run, message.keys);
  if (message.ended !== undefined || isOfEndedWork(change.context, subject, sender.since))
    cancelOnArrival(change, run, message);
  else if (subject !== undefined && !mayNameSubject(rows, message))
    fail(change, run, node, { notAHostOf: kindAbove(agent) });
  else if (sender.round?.terms !== undefined && pledge === undefined) fail(change, run, node, { wrongTerms: true });
  else if (isCancelledAtStart(change, message)) cancel(change, run, node);
  else if (isQuestion) enqueueQuestion(change, run, agent);
  else if (firstInInbox(rows, run) === undefined) {
    joinQueue(change, run);
    enqueue(change, run, agent, false);
  }
  if (message.unlessGone) watchUnknown(change, run, home);
  if (!isQuestion && run.ended === undefined) revive(change, agent);
  if (reading !== undefined && run.ended === undefined) admitReading(change, run, message);
  else runs.saveOne(run);
}

function cancelOnArrival(change: Change, run: Run, { subject, sender, ended }: MessageOf<'call'>): void {
  const { rows, context, date } = change;
  // Nothing of an erased subject must stay.
  const isKept = context.follows(workRules.debts) && isOneWay(run) && !isOfErasedWork(context, subject, sender.since);
  run.isEndedWithSubject = isKept;
  if (ended !== undefined && ended.delayMs > 0) run.dueDate = date + ended.delayMs;
  add(rows, run, { kind: 'ended', at: date, node: run.starter, name: 'cancelled' });
  end(change, run);
  if (!isKept) forget(change, run);
}

function fail(change: Change, run: Run, node: NodeId, failure: Value): void {
  add(change.rows, run, { kind: 'ended', at: change.date, node, name: 'failed', value: encodeValue(failure) });
  end(change, run);
}

/**
 * Answers a call that must not start a run. It is repeated by a restored caller, or by a sealed round that now wants
 * the answer. `known` is its earlier run, or undefined if the agent was deleted.
 */
function answerRepeat(
  change: Change,
  known: Run | undefined,
  message: MessageOf<'call'>,
  { node, home }: Arrival,
): void {
  const { id, agent, subject, sender } = message;
  const { call } = sender;
  if (call === undefined) return;
  if (known === undefined) {
    // A peer's limits must count the rows of this answer too.
    const result = { ...replyTo(id, sender), state: 'deleted', ...(sender.far && { subject }) } as const;
    change.letters.push({ message: result, route: { from: home, to: sender.home }, node, name: kindAbove(agent) });
  } else if (known.sender?.call !== undefined) {
    known.sender = { ...known.sender, call };
    const closed = sender.round?.closed;
    if (closed === undefined ? known.ended !== undefined : signerOf(change).acceptSet(change, known, closed))
      postResult(change, known);
  }
}

/** A kind that names its hosts accepts a subject only from them, and not from a home, where the sender is unproved. */
function mayNameSubject(rows: RowReader, { id, agent, sender }: MessageOf<'call'>): boolean {
  const hosts = hostsOfKind(rows, kindAbove(agent));
  return hosts === undefined || (!isFromHome(id) && hosts.some((host) => host === sender.node));
}
