/** Sequences and counters: named numbers that always stay within the safe integers. */
import * as v from 'valibot';
import { byKey } from '../../../../base/collections/sorted.ts';
import type { Value } from '../../../../base/value.ts';
import { type Answer, type Context, done } from '../../machine/context.ts';
import { maxThings } from '../../machine/limits.ts';
import type { Reducer } from '../../machine/reducer.ts';
import { integer, name, whole } from '../../machine/shapes.ts';
import { refused, tooMany } from './refusals.ts';

/** The most numbers that one call can reserve. */
export const maxReserved = 2 ** 32;

const next = v.strictObject({
  kind: v.literal('sequence.next'),
  name,
  count: whole(1, maxReserved),
});
/** Queries the last number issued. */
const last = v.strictObject({ kind: v.literal('sequence.last'), name });
const add = v.strictObject({ kind: v.literal('counter.add'), name, amount: integer });
const value = v.strictObject({ kind: v.literal('counter.value'), name });

export type SequenceCommand = v.InferOutput<typeof next>;
export type SequenceQuery = v.InferOutput<typeof last>;
export type CounterCommand = v.InferOutput<typeof add>;
export type CounterQuery = v.InferOutput<typeof value>;

const tableSchema = v.array(v.strictTuple([name, integer]));

const bytesOf = (key: string): number => Buffer.byteLength(key) + 16;

/** Numbers by name. Each subclass defines how its command changes a number. */
class NumberTable {
  readonly countsBytes = true;
  readonly #numbers = new Map<string, number>();
  #bytes = 0;

  query({ name: key }: { readonly kind: string; readonly name: string }): Answer {
    return done(this.#numbers.get(key) ?? 0);
  }

  snapshot(): Value {
    return [...this.#numbers].sort(byKey);
  }

  restore(snapshot: Value): void {
    const entries = v.parse(tableSchema, snapshot);
    this.#numbers.clear();
    this.#bytes = 0;
    for (const [key, number] of entries) {
      this.#numbers.set(key, number);
      this.#bytes += bytesOf(key);
    }
  }

  /** Answers with the sum. */
  protected add(key: string, amount: number, { maxBytes }: Context): Answer {
    const known = this.#numbers.get(key);
    const more = known === undefined ? bytesOf(key) : 0;
    if (more > 0 && (this.#numbers.size >= maxThings || this.#bytes + more > maxBytes)) {
      return tooMany('numbers', maxThings);
    }
    const sum = (known ?? 0) + amount;
    if (!Number.isSafeInteger(sum)) return refused('LIMIT_EXCEEDED', { name: key, reason: 'unsafe-integer' });
    this.#numbers.set(key, sum);
    this.#bytes += more;
    return done(sum);
  }
}

export class SequenceReducer extends NumberTable implements Reducer<SequenceCommand, SequenceQuery> {
  readonly name = 'sequence';
  readonly maxStateBytes = 4 << 20;
  readonly commands = next;
  readonly queries = last;

  /** Answers with the first number of the range. */
  apply(command: SequenceCommand, context: Context): Answer {
    const added = this.add(command.name, command.count, context);
    return added.ok ? done(Number(added.value) - command.count + 1) : added;
  }
}

export class CounterReducer extends NumberTable implements Reducer<CounterCommand, CounterQuery> {
  readonly name = 'counter';
  readonly maxStateBytes = 4 << 20;
  readonly commands = add;
  readonly queries = value;

  apply(command: CounterCommand, context: Context): Answer {
    return this.add(command.name, command.amount, context);
  }
}
