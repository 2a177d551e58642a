/** The messages of a subject that the channels hold: delayed, on their way, or kept in case of a restore. */
import { type Answer, done, type RowCommandContext, type RowReader, refused } from '../../protocols/store/declare.ts';
import { eraseMessage, parcels, stopAwaiting } from '../channels/rows.ts';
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

/** Only its hosts may erase the messages from and to a kind that names them. */
export function erase({ rows, client }: RowCommandContext, subject: string, id: string): Answer {
  const message = messageOf(rows, subject, id);
  if (message === undefined) return done();
  const kind = endsOf(message)
    .map(kindAbove)
    .find((one) => hostsOfKind(rows, one)?.includes(client) === false);
  if (kind !== undefined) return refused('NOT_PERMITTED', { reason: 'not-a-host', kind });
  if (message.kind === 'call') stopAwaiting(rows, message.id);
  eraseMessage(rows, id);
  return done();
}
