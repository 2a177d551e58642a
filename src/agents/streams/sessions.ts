/**
 * A session for each process that writes. It makes a resent command run once, and is the lease of all the streams that
 * the process has open.
 */
import type { NodeId } from '../../base/identity/node-id.ts';
import { type Answer, done } from '../../protocols/coordination/machine/context.ts';
import type { RowCommandContext, RowContext } from '../../protocols/coordination/machine/row-reducer.ts';
import { table } from '../../protocols/coordination/machine/rows.ts';
import { type NumberedCommand, type Outcome, refused, writerLeaseMs } from './commands.ts';
import { save } from './retention.ts';
import { type Changes, type Head, heads, held } from './store.ts';

interface Session {
  /** The end of its lease. */
  until: number;
  /** The time of its deadline. It lags behind `until`, which spares most commands two writes. */
  dueAt: number;
  highest: number;
  /** The commands that may come again, or for the first time. */
  awaited: number[];
}
type Process = [node: NodeId, epoch: number];

const sessions = table<Process, Session>('streams.session');
const receipts = table<[...Process, number: number], Outcome[]>('streams.receipt');

/** How long a silent session is remembered: far longer than a command is resent. */
export const sessionKeepMs = 3_600_000;
/** The most streams that one deadline interrupts. Their names must fit into one event. */
const maxInterrupted = 50;
const maxLostEpochs = 16;

const sessionPrefix = 'p';
const keyOf = ([node, epoch]: Process): string => `${sessionPrefix}${epoch} ${node}`;
const payerOf = ([node]: Process) => ({ node, name: '' });

function put(context: RowContext, process: Process, session: Session, dueAt: number): void {
  if (dueAt !== session.dueAt) {
    const key = keyOf(process);
    context.unschedule({ at: session.dueAt, key, kind: 'timer' });
    context.schedule({ at: dueAt, key, kind: 'timer' }, payerOf(process));
  }
  context.rows.put(sessions, process, { ...session, dueAt }, payerOf(process));
}

/** Answers with the outcomes of `run`, which it calls only if the command has not run and is still awaited. */
export function once(context: RowCommandContext, command: NumberedCommand, run: () => Outcome[]): Answer {
  const { rows, client, time } = context;
  const { epoch, number } = command;
  const process: Process = [client, epoch];
  const session = rows.get(sessions, process) ?? { until: 0, dueAt: Number.MAX_SAFE_INTEGER, highest: 0, awaited: [] };
  if (number > session.highest) {
    const awaited = [...command.awaited.filter((one) => one < number), number];
    for (const one of session.awaited) if (!awaited.includes(one)) rows.delete(receipts, [...process, one]);
    Object.assign(session, { highest: number, awaited });
  } else {
    if (!session.awaited.includes(number)) return refused('CONFLICT', { reason: 'given-up' });
    const receipt = rows.get(receipts, [...process, number]);
    if (receipt !== undefined) return done(receipt);
  }
  session.until = time + writerLeaseMs;
  put(context, process, session, Math.min(session.dueAt, session.until));
  const outcomes = run();
  rows.put(receipts, [...process, number], outcomes, payerOf(process));
  return done(outcomes);
}

export function endLeases(context: RowContext, node: NodeId, epoch: number): void {
  const { rows, time } = context;
  const ended = rows.range(sessions, [node], { from: [node, epoch], reverse: true }).take(maxLostEpochs);
  for (const [process, session] of ended) {
    if (session.until > time) put(context, process, { ...session, until: time }, time);
  }
}

export function onSessionDue(changes: Changes, key: string): void {
  const { context } = changes;
  const { rows, time } = context;
  const space = key.indexOf(' ');
  const process: Process = [key.slice(space + 1) as NodeId, Number(key.slice(sessionPrefix.length, space))];
  const found = rows.get(sessions, process);
  if (found === undefined) return;
  const session = { ...found, dueAt: -1 };
  if (session.until > time) {
    put(context, process, session, session.until);
    return;
  }
  for (const [[, , name]] of rows.range(held, process).take(maxInterrupted)) {
    const head = rows.get(heads, [name]) as Head;
    changes.mark(name, head, ['interrupted', undefined]);
    save(context, name, head);
  }
  const forgottenAt = session.until + sessionKeepMs;
  if (rows.first(held, process) !== undefined) put(context, process, session, time);
  else if (forgottenAt > time) put(context, process, session, forgottenAt);
  else {
    for (const number of session.awaited) rows.delete(receipts, [...process, number]);
    rows.delete(sessions, process);
  }
}
