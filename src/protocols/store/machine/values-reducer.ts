/**
 * Reservations of large values. Validators store only what a node has reserved, so the quota refuses before anything is
 * written. A reservation ends when its node uses the value, releases it, or lets it expire.
 */
import * as v from 'valibot';
import { encodeReference, maxLargeValueBytes, type ValueReference } from '../../../base/encoding/value-reference.ts';
import type { NodeId } from '../../../base/identity/node-id.ts';
import { type Answer, done } from './context.ts';
import type { QuotaClass, RowCommandContext, RowContext, RowDeadline, RowReducer } from './row-reducer.ts';
import { type MachineValues, reservingReducer } from './row-store.ts';
import { type RowReader, table } from './rows.ts';
import { name, whole } from './shapes.ts';
import { beyondLimits, limitedUseOf, shareOf } from './shares.ts';
import { since } from './since.ts';

/** How long a reservation lasts, in milliseconds. Reserving again renews it. */
export const reservationMs = 600_000;

const value = { hash: v.pipe(v.string(), v.regex(/^[\da-f]{64}$/)), bytes: whole(1, maxLargeValueBytes) };
const commands = v.variant('kind', [
  v.strictObject({
    kind: v.literal('values.reserve'),
    ...value,
    need: v.picklist(['new', 'open']),
    subject: since(8, v.optional(name)),
    /** The value is the input of a run or a task of that subject. */
    isInput: since(8, v.optional(v.literal(true))),
  }),
  v.strictObject({ kind: v.literal('values.release'), ...value }),
]);
/** Answers for each value whether it is reserved or used. */
const queries = v.strictObject({
  kind: v.literal('values.known'),
  values: v.pipe(v.array(v.strictObject(value)), v.maxLength(256)),
});
type Command = v.InferOutput<typeof commands>;
type Query = v.InferOutput<typeof queries>;

/** By the key of its deadline. */
const reservations = table<[key: string], readonly [until: number, reference: Uint8Array]>('values.reservation');
const keyOf = (node: NodeId, { hash, bytes }: ValueReference): string => `${node} ${hash} ${bytes}`;

export class ValuesReducer implements RowReducer<Command, Query> {
  readonly name = reservingReducer;
  readonly commands = commands;
  readonly queries = queries;
  readonly #values: MachineValues;

  constructor(values: MachineValues) {
    this.#values = values;
  }

  quotaClassOf(command: Command): QuotaClass {
    return command.kind === 'values.reserve' ? command.need : 'end';
  }

  apply(command: Command, context: RowCommandContext): Answer {
    const { client: node, time } = context;
    this.release(node, command, context);
    if (command.kind === 'values.release') return done();
    const refusal = this.#beyondLimits(command, context.rows);
    if (refusal !== undefined) return refusal;
    const [key, at] = [keyOf(node, command), time + reservationMs];
    const payer = { node, name: 'uploads', share: shareOf(command.subject, 'upload', '') };
    context.rows.put(reservations, [key], [at, encodeReference(command)], payer);
    context.schedule({ at, key, kind: 'timer' }, payer);
    return done();
  }

  /** A known value takes no more room, and may belong to the repeat of a command that was accepted. */
  #beyondLimits(command: Command & { kind: 'values.reserve' }, rows: RowReader): Answer | undefined {
    const { subject, isInput = false } = command;
    if (subject === undefined || this.#values.stateOf(command) !== undefined) return undefined;
    const before = limitedUseOf(rows, subject);
    const [bytes, openWork, answerBytes] = before;
    return beyondLimits(rows, subject, before, [bytes + command.bytes, openWork + Number(isInput), answerBytes]);
  }

  query({ values }: Query): Answer {
    return done(values.map((one) => this.#values.stateOf(one) !== undefined));
  }

  expire({ key }: RowDeadline, { rows }: RowContext): void {
    rows.delete(reservations, [String(key)]);
  }

  release(node: NodeId, value: ValueReference, { rows, unschedule }: RowContext): void {
    const key = keyOf(node, value);
    const [at] = rows.get(reservations, [key]) ?? [];
    if (at === undefined) return;
    rows.delete(reservations, [key]);
    unschedule({ at, key, kind: 'timer' });
  }
}
