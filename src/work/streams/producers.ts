/**
 * Each process that writes is an idempotent producer, as in Kafka: it numbers its commands, so a resent one runs once.
 * Its streams are interrupted when its lease ends, which its session and each of its commands renew.
 */
import type { NodeId } from '../../base/identity/node-id.ts';
import { type Answer, done, type RowCommandContext, type RowContext, table } from '../../protocols/store/declare.ts';
import { type NumberedCommand, type Outcome, refused, writerLeaseMs } from './commands.ts';
import { save } from './retention.ts';
import { type Changes, type Head, heads, held } from './store.ts';

interface Producer {
  /** The end of its lease. */
  until: number;
  /** The time of its deadline. It lags behind `until`, which spares most commands two writes. */
  dueAt: number;
  highest: number;
  /** The commands that may come again, or for the first time. */
  awaited: number[];
}
type Process = [node: NodeId, epoch: number];

const producers = table<Process, Producer>('streams.session');
const receipts = table<[...Process, number: number], Outcome[]>('streams.receipt');

/** How long a silent producer is remembered: far longer than a command is resent. */
export const producerKeepMs = 3_600_000;
/** The most streams that one deadline interrupts. Their names must fit into one event. */
const maxInterrupted = 50;
const maxLostEpochs = 16;

const producerPrefix = 'p';
const keyOf = ([node, epoch]: Process): string => `${producerPrefix}${epoch} ${node}`;
const payerOf = ([node]: Process) => ({ node, name: '' });

function put(context: RowContext, process: Process, producer: Producer, dueAt: number): void {
  if (dueAt !== producer.dueAt) {
    const key = keyOf(process);
    context.unschedule({ at: producer.dueAt, key, kind: 'timer' });
    context.schedule({ at: dueAt, key, kind: 'timer' }, payerOf(process));
  }
  context.rows.put(producers, process, { ...producer, dueAt }, payerOf(process));
}

/** Answers with the outcomes of `run`, which it calls only if the command has not run and is still awaited. */
export function once(context: RowCommandContext, command: NumberedCommand, run: () => Outcome[]): Answer {
  const { rows, client, time } = context;
  const { epoch, number } = command;
  const process: Process = [client, epoch];
  const producer = rows.get(producers, process) ?? {
    until: 0,
    dueAt: Number.MAX_SAFE_INTEGER,
    highest: 0,
    awaited: [],
  };
  if (number > producer.highest) {
    const awaited = [...command.awaited.filter((one) => one < number), number];
    for (const one of producer.awaited) if (!awaited.includes(one)) rows.delete(receipts, [...process, one]);
    Object.assign(producer, { highest: number, awaited });
  } else {
    if (!producer.awaited.includes(number)) return refused('CONFLICT', { reason: 'given-up' });
    const receipt = rows.get(receipts, [...process, number]);
    if (receipt !== undefined) return done(receipt);
  }
  producer.until = time + writerLeaseMs;
  put(context, process, producer, Math.min(producer.dueAt, producer.until));
  const outcomes = run();
  rows.put(receipts, [...process, number], outcomes, payerOf(process));
  return done(outcomes);
}

export function endLeases(context: RowContext, node: NodeId, epoch: number): void {
  const { rows, time } = context;
  const ended = rows.range(producers, [node], { from: [node, epoch], reverse: true }).take(maxLostEpochs);
  for (const [process, producer] of ended) {
    if (producer.until > time) put(context, process, { ...producer, until: time }, time);
  }
}

export function onProducerDue(changes: Changes, key: string): void {
  const { context } = changes;
  const { rows, time } = context;
  const space = key.indexOf(' ');
  const process: Process = [key.slice(space + 1) as NodeId, Number(key.slice(producerPrefix.length, space))];
  const found = rows.get(producers, process);
  if (found === undefined) return;
  const producer = { ...found, dueAt: -1 };
  if (producer.until > time) {
    put(context, process, producer, producer.until);
    return;
  }
  for (const [[, , name]] of rows.range(held, process).take(maxInterrupted)) {
    const head = rows.get(heads, [name]) as Head;
    changes.mark(name, head, ['interrupted', undefined]);
    save(context, name, head);
  }
  const forgottenAt = producer.until + producerKeepMs;
  if (rows.first(held, process) !== undefined) put(context, process, producer, time);
  else if (forgottenAt > time) put(context, process, producer, forgottenAt);
  else {
    for (const number of producer.awaited) rows.delete(receipts, [...process, number]);
    rows.delete(producers, process);
  }
}
