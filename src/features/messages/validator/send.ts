/**
 * Turns what the owner of a run has written into calls of agents.
 *
 * The messages of an action leave with its end. If they do not fit into that command, the owner *stages* them first. The
 * end then only names their number, and deadlines *release* them in portions.
 */

import { stampOf } from '../../../base/access/owned-ids.ts';
import { encodeValue } from '../../../base/encoding/codec.ts';
import type { WholeEntry } from '../../../work/workflows/journal/commands.ts';
import { isDropped } from '../../../work/workflows/journal/owners.ts';
import { type Change, letterOf } from '../../../work/workflows/journal/rows/change.ts';
import { add, entryAt } from '../../../work/workflows/journal/rows/entries.ts';
import {
  type Committed,
  type MessageOf,
  maxReleased,
  messageIdOf,
  type Outgoing,
  type Sends,
  stampIn,
  withStamp,
} from '../../../work/workflows/journal/rows/message.ts';
import { dated } from '../../../work/workflows/journal/rows/reading.ts';
import { isPacked, payerOf, payerWith, type Run } from '../../../work/workflows/journal/rows/run.ts';
import { type Letter, spent } from '../../../work/workflows/journal/rows/tables.ts';
import { journalRules } from '../../../work/workflows/journal/rules.ts';
import { chainOfMessage } from '../../chains/validator/chains.ts';
import { messageRules } from '../channels/rules.ts';
import type { Staging } from './commands.ts';
import { post, releasePrefix, releaseStaged, releases, staged } from './post.ts';
import { recallTimer } from './recalls.ts';
import { calleeCount, callees, hasStaged, sentAtEnd } from './rows.ts';

/**
 * Derives the id of a message, which must be the same whenever the run sends it, even if the format has moved since.
 *
 * A message that arrives again after a restore gets a new run number and date. So its run uses neither, and passes on
 * the stamp in its own id. It does so only if this home gave that stamp, which shows that the home had stamps by then.
 */
function idOf({ context }: Change, run: Run, { agent, method, route: { from } }: Outgoing, place: string): string {
  const isMessage = run.sender !== undefined && run.rerunOf === undefined;
  const id = messageIdOf(agent, method, [from, run.id, isMessage ? run.continued : run.number, place], from);
  if (!isPacked(context, run)) return id;
  if (!isMessage) return withStamp(id, stampOf(run.startedAt));
  const stamp = run.sender?.home === from ? stampIn(run.id) : undefined;
  return stamp === undefined ? id : withStamp(id, stamp);
}

/** Builds a run's message. `place` makes its id unique within the run. `call` is set if the run awaits the result. */
export function callOf(change: Change, run: Run, outgoing: Outgoing, place: string, call?: number): MessageOf<'call'> {
  const { agent, method, input, route, unlessGone, isFinal, trace = entryAt(change.rows, run, 0).name } = outgoing;
  const id = idOf(change, run, outgoing, place);
  const waiting = call === undefined ? undefined : ([run.number, call] as const);
  const since = run.sender?.since ?? Math.floor(run.startedAt);
  const ofSubject = run.subject !== undefined && { node: run.owner ?? run.starter, since };
  const sender = {
    home: route.from,
    run: run.id,
    agent: run.agent,
    call: waiting,
    ...ofSubject,
    ...(isFinal && { isFinal }),
  };
  return {
    kind: 'call',
    id,
    agent,
    method,
    input,
    subject: run.subject,
    trace,
    sender,
    ...(unlessGone && { unlessGone }),
    ...(outgoing.keys && { keys: outgoing.keys }),
    ...(outgoing.reading && call === undefined && { reading: dated(outgoing.reading, change.context) }),
    ...(change.context.follows(journalRules.chains) && { chain: chainOfMessage(run, route.delayMs) }),
  };
}

/** Appends the wait of `flow.call`, or the outcome of `flow.send`. The entry's value is the id of the called run. */
export function sendNow(change: Change, run: Run, entry: WholeEntry, outgoing: Outgoing): void {
  const { agent, route, recallMs } = outgoing;
  const call = entry.kind === 'waits' ? entry.call : undefined;
  const message = callOf(change, run, outgoing, `call ${entry.call}`, call);
  add(change.rows, run, { ...entry, value: encodeValue(message.id) });
  post(change, run, message, route);
  if (call === undefined) return;
  const due = recallMs === undefined ? undefined : { recall: change.time + recallMs };
  change.rows.put(callees, [run.number, call], { id: message.id, agent, route, ...due }, payerOf(run));
  if (due !== undefined) change.context.schedule(recallTimer(run, call, due.recall), payerOf(run));
  calleeCount.set(run, calleeCount.of(run) + 1);
}

/** The status of a run lists at most this many of the messages that it sent with its end. */
const maxSentShown = 16;

const idsShown = (letters: IteratorObject<Pick<Letter, 'message'>>): string[] =>
  [...letters.take(maxSentShown)].flatMap(({ message }) => ('id' in message ? message.id : []));

function endingWith(change: Change, run: Run, one: Committed, index: number): Letter['message'] {
  return 'topic' in one
    ? { ...one, agent: run.agent as string, run: run.id }
    : callOf(change, run, one, `end ${index}`);
}

export function sendAtEnd(change: Change, run: Run, sends: Sends): void {
  if (run.agent === undefined) return;
  if (typeof sends !== 'number') {
    const letters = sends.map((one, index) => ({
      message: endingWith(change, run, one, index),
      route: one.route,
    }));
    sentAtEnd.set(run, idsShown(letters.values()));
    for (const { message, route } of letters) post(change, run, message, route);
  } else if (hasStaged.of(run)) {
    const letters = change.rows.range(staged, [run.number]).take(sends);
    sentAtEnd.set(run, idsShown(letters.map(([, letter]) => letter)));
    releaseStaged(change, run, sends);
  }
}

/** Stores messages for the end of an action. A new owner of the run stages them again, and overwrites these. */
export function stage(change: Change, run: Run, { from, messages }: Staging): void {
  if (run.agent === undefined) return;
  for (const [at, one] of messages.entries()) {
    const letter = letterOf(run, endingWith(change, run, one, from + at), one.route);
    change.rows.put(staged, [run.number, from + at], letter, payerWith(run));
  }
  hasStaged.set(run, true);
}

/** Posts a portion of the staged messages of an agent, the oldest first. */
export function releaseSome(change: Change, agent: string): void {
  const { rows, context, time, letters } = change;
  let left = maxReleased;
  for (const [release, [batch, count]] of rows.range(releases, [agent])) {
    for (const [key, letter] of rows.range(staged, [batch])) {
      if (left === 0) {
        const payer = { node: letter.node, name: letter.name };
        context.schedule({ at: time, key: releasePrefix + agent, kind: 'timer' }, payer);
        return;
      }
      left -= 1;
      rows.delete(staged, key);
      if (key[1] < count && !isToDeletedSelf(change, letter)) letters.push(letter);
    }
    rows.delete(releases, release);
  }
}

/** Returns whether an agent has sent this letter to itself, and was deleted since. */
function isToDeletedSelf({ rows, runs, context }: Change, { message }: Letter): boolean {
  if (!context.follows(messageRules.delayIndex) || message.kind !== 'call' || message.agent !== message.sender.agent)
    return false;
  const run = runs.find(message.sender.run);
  return run === undefined ? rows.has(spent, [message.sender.run]) : isDropped(rows, run);
}
