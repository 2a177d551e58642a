/** The messages of a subject that the channels hold: delayed, on their way, or kept in case of a restore. */

import { eraseMessage, parcels, stopAwaiting } from '../../features/messages/channels/rows.ts';
import {
  type Answer,
  done,
  endOfDelay,
  type RowCommandContext,
  type RowReader,
  refused,
} from '../../protocols/store/declare.ts';
import { hostsOfKind, kindAbove } from '../host-rules.ts';
import type { Message } from '../workflows/journal/rows/message.ts';
import { findRun } from '../workflows/journal/rows/run.ts';

/** Returns the message that a share of the sort `message` names, if it is this subject's. */
export function messageOf(rows: RowReader, subject: string, id: string): Message | undefined {
  const parcel = rows.get(parcels, [Number(id)]);
  return parcel?.subject === subject ? (parcel.message as Message) : undefined;
}

/** Returns what an export shows of a message: the run that it starts or answers, or its topic, and its value. */
export function contentOf(rows: RowReader, message: Message | undefined) {
  if (message?.kind === 'item') return { name: message.topic, value: message.input };
  if (message?.kind === 'inquiry' || message?.kind === 'waiver') return { name: message.id, value: undefined };
  if (message?.kind === 'call') return { name: message.id, value: message.input };
  if (message?.kind !== 'result') return undefined;
  // This home does not know whether the round of an answer has ended.
  const isSealed = findRun(rows, message.id)?.sender?.round !== undefined;
  return { name: message.id, value: isSealed ? undefined : message.value };
}

function endsOf(message: Message): readonly string[] {
  if (message.kind === 'call') return [message.sender.agent ?? message.sender.run, message.agent];
  if (message.kind === 'result') return [message.id, message.caller];
  return message.kind === 'item' ? [message.topic, message.agent] : [];
}

/** Only its hosts may end the messages from and to a kind that names them. */
function refusalOfHosts({ rows, client }: RowCommandContext, message: Message): Answer | undefined {
  const kind = endsOf(message)
    .map(kindAbove)
    .find((one) => hostsOfKind(rows, one)?.includes(client) === false);
  return kind === undefined ? undefined : refused('NOT_PERMITTED', { reason: 'not-a-host', kind });
}

export function erase(context: RowCommandContext, subject: string, id: string): Answer {
  const { rows } = context;
  const message = messageOf(rows, subject, id);
  if (message === undefined) return done();
  const refusal = refusalOfHosts(context, message);
  if (refusal !== undefined) return refusal;
  if (message.kind === 'call') stopAwaiting(rows, message.id);
  eraseMessage(rows, id);
  return done();
}

/**
 * Marks a message as ended, and lets it leave at once. Only its receiver knows whether it has arrived before, so only
 * there can it be listed as owed.
 */
export function cancelMessage(context: RowCommandContext, subject: string, id: string): Answer {
  const { rows, date, client, forward } = context;
  const message = messageOf(rows, subject, id);
  if (message?.kind !== 'call' || message.ended !== undefined) return done();
  const parcel = Number(id);
  const delay = rows.get(parcels, [parcel])?.delay;
  const delayMs = delay === undefined ? 0 : Math.max(0, Math.floor(endOfDelay(...delay, context) - date));
  const command = { kind: 'channels.amend', parcel, message: { ...message, ended: { delayMs } } };
  return refusalOfHosts(context, message) ?? forward(command, client);
}
