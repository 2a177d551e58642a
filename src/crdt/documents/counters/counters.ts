/** Gives an ordinary `Y.Doc`, of either build of Yjs, the methods for counters. They check what callers pass. */
import type * as Y from 'yjs';
import { QuorateError } from '../../../base/errors.ts';
import type { DocumentCounter, DocumentCounters } from './counter.ts';
import { Totals } from './totals.ts';
import type { CounterWriter } from './writer.ts';

const mostValue = BigInt(Number.MAX_SAFE_INTEGER);
const magnitudeOf = (sum: bigint): bigint => (sum < 0n ? -sum : sum);
const shown = (given: unknown): string => (typeof given === 'number' ? `${given}` : `of type ${typeof given}`);

/** The document is untouched until a counter is used. `writer` is asked at each add. */
export function countersOf(doc: Y.Doc, writer: () => CounterWriter): DocumentCounters {
  let made: Totals | undefined;
  const totals = (): Totals => (made ??= new Totals(doc));
  return {
    getCounter: (name) => new Counter(checkName(name), doc, totals(), writer),
    listCounters: () => {
      const names = totals().names().sort();
      return names.map((name) => new Counter(name, doc, totals(), writer));
    },
  };
}

function checkName(name: unknown): string {
  // Yjs would turn half a character into U+FFFD for everyone but the writer.
  if (typeof name === 'string' && name !== '' && !/\p{Surrogate}/u.test(name)) return name;
  const text = "The name of a counter must be text of one or more whole characters, as in getCounter('tea').";
  throw new QuorateError('INVALID_ARGUMENT', text);
}

class Counter implements DocumentCounter {
  readonly name: string;
  readonly #doc: Y.Doc;
  readonly #totals: Totals;
  readonly #writer: () => CounterWriter;

  constructor(name: string, doc: Y.Doc, totals: Totals, writer: () => CounterWriter) {
    this.name = name;
    this.#doc = doc;
    this.#totals = totals;
    this.#writer = writer;
  }

  get value(): number {
    return Number(this.#totals.sumOf(this.name));
  }

  add(amount: number): void {
    const { name } = this;
    const failed = `Cannot add to counter '${name}'`;
    if (!Number.isSafeInteger(amount)) {
      const why = `the amount is ${shown(amount)}, and must be an integer within ±(2^53 − 1)`;
      throw new QuorateError('INVALID_ARGUMENT', `${failed}: ${why}. Count in a unit such as cents or grams.`, {
        name,
      });
    }
    if (this.#doc.isDestroyed) {
      throw new QuorateError('STOPPED', `${failed}: its document is closed. Open it again.`, { name });
    }
    const before = this.#totals.sumOf(name);
    const after = magnitudeOf(before + BigInt(amount));
    // A merge can take the value beyond the limit, and then an add may bring it back.
    if (after > mostValue && after > magnitudeOf(before)) {
      const text = `${failed}: its value would be beyond ±(2^53 − 1). Count in a larger unit.`;
      throw new QuorateError('LIMIT_EXCEEDED', text, { name });
    }
    this.#doc.transact(() => this.#writer().add(this.#doc, this.#totals, name, amount));
  }

  observe(listener: (value: number, transaction: Y.Transaction) => void): () => void {
    if (typeof listener !== 'function') {
      const text = `Cannot observe counter '${this.name}': the listener must be a function.`;
      throw new QuorateError('INVALID_ARGUMENT', text, { name: this.name });
    }
    const { root } = this.#totals;
    let told = this.value;
    const onChange = (_: unknown, transaction: Y.Transaction): void => {
      if (this.value === told) return;
      told = this.value;
      listener(told, transaction);
    };
    root.observeDeep(onChange);
    return () => root.unobserveDeep(onChange);
  }
}
