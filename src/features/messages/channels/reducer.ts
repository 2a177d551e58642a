/**
 * A *channel* carries messages from one group to another, once and in order. The sender numbers them in rows, and the
 * receiver has a *cursor*, which never expires. The receiver only compares and sets that cursor. All conclusions from
 * a cursor that is not the expected one are the sender's (`history.ts`).
 *
 * Invariants:
 * - A batch is taken only if it begins at the cursor, and in the transaction that moves the cursor to its end.
 * - A message leaves its sender only after it was acknowledged, given back to the journal, withdrawn or erased.
 * - While a message to a unit is held back, no later call to that unit passes it.
 * - The messages of one sender get their numbers in the order in which they were appended.
 * - `channels.post` never calls the journal, which is in the middle of a change.
 */

import {
  type Answer,
  done,
  type Fill,
  type QuotaClass,
  type RowCommandContext,
  type RowContext,
  type RowDeadline,
  type RowReader,
  type RowReducer,
  type Rows,
  since,
} from '../../../protocols/store/declare.ts';
import { adopt } from './adoption.ts';
import { type Dropping, dropOwn, dropSome } from './by-agent.ts';
import {
  type ChannelCommand,
  type ChannelQuery,
  type CommandOf,
  channelsTopic,
  commands,
  type Envelope,
  queries,
  refused,
} from './commands.ts';
import { discardSent } from './discard-sent.ts';
import { admit, hasRoomForCopy, isEarlyCancel, withCallers } from './from-link.ts';
import { open } from './head.ts';
import { beginning, isSameMark } from './history.ts';
import { failCallsBefore, type Gap } from './losses.ts';
import { noteArrival, type Sweep, sweepOvertakers } from './overtakers.ts';
import { amend, checkDelay, discard, handOver, post, route } from './posting.ts';
import { answerTo, stateOf } from './queries.ts';
import type { Expiry } from './reading-rows.ts';
import { checkExpiry, noteCrossing } from './readings.ts';
import { cursors, heads, losses, mustBeHeld, ofGroup } from './rows.ts';
import { discardDelayed } from './selecting.ts';
import {
  abandon,
  acknowledge,
  appendRefused,
  beginEpochs,
  type Kept,
  numberForCouriers,
  replace,
  skip,
  trim,
} from './sending.ts';
import { returnOverdue } from './unknown-kinds.ts';

export class ChannelsReducer implements RowReducer<ChannelCommand, ChannelQuery> {
  readonly name = 'channels';
  readonly commands = since(9, commands);
  readonly queries = since(9, queries);

  quotaClassOf(command: ChannelCommand): QuotaClass {
    if (command.kind === 'channels.route' || command.kind === 'channels.adopt') return 'open';
    if (command.kind !== 'channels.deliver') return 'end';
    const [, lane] = command.source;
    return lane === 'calls' && command.envelopes.length > 0 ? 'new' : 'open';
  }

  apply(command: ChannelCommand, context: RowCommandContext): Answer {
    switch (command.kind) {
      case 'channels.post':
        post(context, command);
        return done();
      case 'channels.amend':
        amend(context, command);
        return done();
      case 'channels.dropOwn':
        dropOwn(context, command.agent);
        return done();
      case 'channels.deliver':
        return deliver(command, context);
      case 'channels.adopt':
        return done(adopt(context, command));
      case 'channels.discard':
        return done(discard(context, command));
      case 'channels.discardSent':
        return discardSent(context, command);
      case 'channels.discardDelayed':
        return discardDelayed(context, command);
      case 'channels.skip':
        return done(skip(context, command));
      case 'channels.dismiss':
        return done(dismiss(context.rows, command.to));
      case 'channels.retry':
        context.emit(channelsTopic, command.channel);
        return done(appendRefused(context, command.channel));
      default:
        // These commands state what another group has said, which the reducer cannot check.
        if (!context.validators.includes(context.client))
          return refused('NOT_PERMITTED', { reason: 'not-a-validator' });
        if (command.kind === 'channels.return') return done(returnOverdue(context, command));
        return command.kind === 'channels.route' ? route(context, command) : advance(command, context);
    }
  }

  query(query: ChannelQuery, rows: RowReader, fill: Fill): Answer {
    return done(answerTo(query, rows, fill));
  }

  expire({ key }: RowDeadline, context: RowContext): void {
    if (typeof key === 'number') checkDelay(context, key);
    else {
      const job = JSON.parse(key) as Kept | Gap | Sweep | Expiry | Dropping;
      if ('digest' in job) trim(context, job);
      else if ('until' in job) failCallsBefore(context, job);
      else if ('overtakersOf' in job) sweepOvertakers(context, job);
      else if ('expiryOf' in job) checkExpiry(context, job.expiryOf);
      else dropSome(context, job.dropsOf);
    }
  }

  redate(deadline: RowDeadline, context: RowContext): void {
    context.unschedule(deadline);
    this.expire(deadline, context);
  }

  recovered(context: RowContext): void {
    beginEpochs(context);
  }
}

function deliver(command: CommandOf<'deliver'>, context: RowCommandContext): Answer {
  const { source, to, after, end, gapUntil, link } = command;
  const { rows } = context;
  const cursor = rows.get(cursors, source) ?? beginning;
  if (!isSameMark(cursor, after)) return done(cursor);
  const refusal = link && admit(context, command, link);
  if (refusal !== undefined) return refusal;
  rows.put(cursors, source, end, ofGroup);
  // Open the reverse channel. Its probes remind the sender of this group, even if a restore has erased this channel.
  const [from, lane] = source;
  open(context, [from, lane]);

  const local: Envelope[] = [];
  for (const [index, envelope] of command.envelopes.entries()) {
    if (!noteArrival(rows, source, end, envelope)) continue;
    const isCopy = isEarlyCancel(context, lane, envelope);
    const isForAgent = lane === 'calls' || isCopy;
    const isHeld = isForAgent && (link?.unsettled.includes(index) || mustBeHeld(context, envelope.receiver));
    if (!isHeld) local.push(envelope);
    else if (!isCopy || hasRoomForCopy(context, link)) post(context, { ...envelope, lane: 'calls' });
  }
  sweepOvertakers(context, { overtakersOf: source, isAbandoned: false });
  const answer = handOver(context, to, link === undefined ? local : withCallers(rows, local, [from, link.main]));
  if (gapUntil !== undefined) failCallsBefore(context, { from: to, to: link?.main ?? from, until: gapUntil });
  return answer.ok ? done(end) : answer;
}

function advance(command: CommandOf<'acknowledge' | 'number' | 'replace' | 'abandon'>, context: RowContext): Answer {
  const { channel, version } = command;
  const head = context.rows.get(heads, channel);
  if (head?.version !== version) return done();
  let filledBytes: number | undefined;
  if (command.kind === 'channels.acknowledge') filledBytes = acknowledge(context, head, command);
  else if (command.kind === 'channels.number') numberForCouriers(context, head, command);
  else if (command.kind === 'channels.replace') replace(context, head, command);
  else abandon(context, head, command);
  const state = stateOf(context.rows, channel);
  if (filledBytes === undefined) return done(state);
  noteCrossing(context, state?.queue?.large ?? []);
  return done({ ...state, filledBytes, date: context.date });
}

function dismiss(rows: Rows, to: string): boolean {
  const found = rows.range(losses, [to]).toArray();
  for (const [key] of found) rows.delete(losses, key);
  return found.length > 0;
}
