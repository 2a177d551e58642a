/** Counters and sequences up to format 6: part of the snapshot, with limits of their own. */
import * as v from 'valibot';
import { byKey } from '../../base/collections/sorted.ts';
import type { NodeId } from '../../base/identity/node-id.ts';
import type { Value } from '../../base/value.ts';
import {
  addTo,
  bytesOfName,
  type NumberCommand,
  type NumberQuery,
  type NumberReducer,
} from '../../protocols/coordination/primitives/atoms/number-reducers.ts';
import { tooMany } from '../../protocols/coordination/primitives/atoms/refusals.ts';
import { type Answer, type Context, done } from '../../protocols/store/machine/context.ts';
import type { AnyReducer } from '../../protocols/store/machine/reducer.ts';
import type { Converter } from '../../protocols/store/machine/row-reducer.ts';
import { integer, name } from '../../protocols/store/machine/shapes.ts';

const maxNumbers = 100_000;
const snapshotSchema = v.array(v.strictTuple([name, integer]));

export class MemoryNumberReducer implements AnyReducer {
  readonly name: string;
  readonly commands: AnyReducer['commands'];
  readonly queries: AnyReducer['queries'];
  readonly maxStateBytes = 4 << 20;
  readonly countsBytes = true;
  #numbers = new Map<string, number>();
  #bytes = 0;

  constructor(today: NumberReducer) {
    ({ name: this.name, commands: this.commands, queries: this.queries } = today);
  }

  apply(command: NumberCommand, { maxBytes }: Context): Answer {
    const known = this.#numbers.get(command.name);
    const more = known === undefined ? bytesOfName(command.name) : 0;
    if (more > 0 && (this.#numbers.size >= maxNumbers || this.#bytes + more > maxBytes)) {
      return tooMany('numbers', maxNumbers);
    }
    return addTo(known ?? 0, command, (sum) => {
      this.#numbers.set(command.name, sum);
      this.#bytes += more;
    });
  }

  query(query: NumberQuery): Answer {
    return done(this.#numbers.get(query.name) ?? 0);
  }

  snapshot(): Value {
    return [...this.#numbers].sort(byKey);
  }

  restore(snapshot: Value): void {
    this.#numbers = new Map(v.parse(snapshotSchema, snapshot));
    this.#bytes = this.#numbers.keys().reduce((sum, key) => sum + bytesOfName(key), 0);
  }
}

export const convertNumbers =
  (today: NumberReducer): Converter =>
  (snapshot, _deadlines, { rows }) => {
    // Nothing says who wrote a number.
    const node = '' as NodeId;
    for (const [key, number] of v.parse(snapshotSchema, snapshot)) {
      today.countName(rows, key, node);
      today.put(rows, key, number, node);
    }
  };
