/**
 * Lets bans, exports and erasures reach the messages of a subject that the channels hold: those that are delayed, on
 * their way, or kept in case of a restore.
 */

import * as v from 'valibot';
import {
  type Answer,
  done,
  endOfDelay,
  name,
  nextThing,
  type RowCommandContext,
  type RowReader,
  type RowReducer,
  refused,
  since,
} from '../../../protocols/store/declare.ts';
import { isOfEndedWork, isOfErasedWork } from '../../../work/ended-work.ts';
import { commands, queries } from '../../../work/endings/commands.ts';
import type { EndingsReducer, Pass } from '../../../work/endings/reducer.ts';
import { hostsOfKind, kindAbove } from '../../../work/host-lists.ts';
import { workRules } from '../../../work/rules.ts';
import type { Message } from '../../../work/workflows/journal/rows/message.ts';
import { findRun } from '../../../work/workflows/journal/rows/run.ts';
import { eraseMessage, parcels, stopAwaiting } from '../channels/rows.ts';

/** `id` is the name of one of the subject's shares of the sort `message`. */
const ofMessage = {
  of: name,
  id: v.pipe(
    v.string(),
    v.regex(/^\d{1,16}$/),
    v.check((id) => Number.isSafeInteger(Number(id))),
  ),
};
const allCommands = v.variant('kind', [
  ...commands.options,
  v.strictObject({ kind: v.literal('endings.erase'), ...ofMessage }),
  v.strictObject({ kind: since(10, v.literal('endings.cancel')), ...ofMessage }),
]);
const allQueries = v.variant('kind', [
  ...queries.options,
  v.strictObject({ kind: v.literal('endings.message'), ...ofMessage }),
]);
type Command = v.InferOutput<typeof allCommands>;
type Query = v.InferOutput<typeof allQueries>;

/** The reducer `endings`, with the requests about messages added. */
export const withMessages = (endings: EndingsReducer): RowReducer<Command, Query> => ({
  name: endings.name,
  commands: since(9, allCommands),
  queries: since(9, allQueries),
  quotaClassOf: () => endings.quotaClassOf(),
  apply(command, context) {
    if (command.kind === 'endings.erase') return erase(context, command.of, command.id);
    if (command.kind === 'endings.cancel') return cancelMessage(context, command.of, command.id);
    return endings.apply(command, context);
  },
  query(query, rows) {
    if (query.kind !== 'endings.message') return endings.query(query, rows);
    return done(contentOf(rows, messageOf(rows, query.of, query.id)));
  },
  expire: (deadline, context) => endings.expire(deadline, context),
});

/** Ends the messages that nobody waits for. A call for which a run waits is cancelled with that run. */
export const endingMessages: Pass = {
  next: (rows, subject, after) => nextThing(rows, subject, 'message', after),
  commandsFor(context, [id], _, subject) {
    const message = messageOf(context.rows, subject, id);
    if (message?.kind !== 'call' || message.sender.call !== undefined) return [];
    if (!isOfEndedWork(context, subject, message.sender.since)) return [];
    const staysOwed = context.follows(workRules.debts) && !isOfErasedWork(context, subject, message.sender.since);
    return [{ kind: staysOwed ? 'endings.cancel' : 'endings.erase', of: subject, id }];
  },
};

/** Returns the message that a share of the sort `message` names, if it is this subject's. */
function messageOf(rows: RowReader, subject: string, id: string): Message | undefined {
  const parcel = rows.get(parcels, [Number(id)]);
  return parcel?.subject === subject ? (parcel.message as Message) : undefined;
}

/** Returns what an export shows of a message: the run that it starts or answers, or its topic, and its value. */
function contentOf(rows: RowReader, message: Message | undefined) {
  if (message?.kind === 'item') return { name: message.topic, value: message.input };
  if (message?.kind === 'inquiry' || message?.kind === 'waiver') return { name: message.id, value: undefined };
  if (message?.kind === 'call') return { name: message.id, value: message.input };
  if (message?.kind !== 'result') return undefined;
  // An answer in a round may be secret until the round ends, and this home cannot tell whether it has.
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

function erase(context: RowCommandContext, subject: string, id: string): Answer {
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
function cancelMessage(context: RowCommandContext, subject: string, id: string): Answer {
  const { rows, date, client, forward } = context;
  const message = messageOf(rows, subject, id);
  if (message?.kind !== 'call' || message.ended !== undefined) return done();
  const parcel = Number(id);
  const delay = rows.get(parcels, [parcel])?.delay;
  const delayMs = delay === undefined ? 0 : Math.max(0, Math.floor(endOfDelay(...delay, context) - date));
  const command = { kind: 'channels.amend', parcel, message: { ...message, ended: { delayMs } } };
  return refusalOfHosts(context, message) ?? forward(command, client);
}
