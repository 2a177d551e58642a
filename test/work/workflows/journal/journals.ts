/** A machine with only the journal, and four nodes that talk to it. */

import { expect } from 'vitest';
import { decodePayload, encodePayload } from '../../../../src/base/encoding/codec.ts';
import type { NodeId } from '../../../../src/base/identity/node-id.ts';
import type { Value } from '../../../../src/base/value.ts';
import { createJournal } from '../../../../src/features/journal.ts';
import { JournalReducer as FormerReducer } from '../../../../src/migrate/format-5/journal/reducer.ts';
import { converters, loadMigrations } from '../../../../src/migrate/reducers.ts';
import { newestFormat } from '../../../../src/protocols/store/machine/formats.ts';
import { CoordinationMachine } from '../../../../src/protocols/store/machine/machine.ts';
import type { Usage } from '../../../../src/protocols/store/machine/storage-reducer.ts';
import { RowTree } from '../../../../src/storage/tree/row-tree.ts';
import { subjectsTurn } from '../../../../src/work/workflows/journal/rows/large-runs.ts';

await loadMigrations();

export const nodes = ['one', 'two', 'three', 'four'] as unknown as readonly NodeId[];
export const hour = 3_600_000;
export const day = 24 * hour;

export type Owned = readonly [id: string, workflow: string, version: number, token: number, length: number];
export interface Listed {
  readonly id: string;
  readonly state: string;
  readonly node?: string;
}

/** Begins in format 5. */
export class FormerMachine extends CoordinationMachine {
  constructor(maxBytes?: number) {
    super([new FormerReducer()], maxBytes);
  }

  upgrade(): void {
    this.convert(newestFormat, [createJournal()], converters);
  }
}

export class Journals {
  machine: CoordinationMachine;
  #time = 1_000;
  #seq = 0;

  constructor(machine = new CoordinationMachine([createJournal()])) {
    this.machine = machine;
  }

  get time(): number {
    return this.#time;
  }

  /** `[value]`, or code and data. */
  say(client: number, command: Value, afterMs = 0): readonly Value[] {
    this.#time += afterMs;
    this.#seq += 1;
    const context = { seq: this.#seq, time: this.#time, client: nodes[client] as NodeId, validators: nodes };
    return answerIn(this.machine.apply(encodePayload(command, 65_536), context));
  }

  answer(query: Value): readonly Value[] {
    return answerIn(this.machine.query(encodePayload(query, 65_536)));
  }

  ask(query: Value): Value {
    return this.answer(query)[0];
  }

  /** Returns the items of all pages. */
  all<Item>(query: object, field: 'runs' | 'entries' | 'rounds' | 'seats' | 'things'): Item[] {
    const items: Item[] = [];
    for (let after: number | undefined, isFirst = true; isFirst || after !== undefined; isFirst = false) {
      const page = this.ask({ ...query, after } as Value) as unknown as Record<typeof field, Item[]> & {
        next?: number;
      };
      items.push(...page[field]);
      after = page.next;
    }
    return items;
  }

  owned(client: number): readonly Owned[] {
    return this.all({ kind: 'journal.owned', node: nodes[client] }, 'runs');
  }

  list(filter: object = {}): readonly Listed[] {
    return this.all({ kind: 'journal.list', ...filter }, 'runs');
  }

  ids(): ReadonlySet<string> {
    return new Set(this.list().map(({ id }) => id));
  }

  /** What kinds of entries a run has. */
  kindsIn(id: string): readonly Value[] {
    return this.all<Value[]>({ kind: 'journal.read', id }, 'entries').map(([kind]) => kind);
  }

  get usage(): Usage {
    return this.ask({ kind: 'storage.usage' }) as unknown as Usage;
  }

  /** Writes as the owner of the run. */
  append(id: string, ...entries: readonly object[]): readonly Value[] {
    const client = nodes.findIndex((_, node) => this.owned(node).some(([run]) => run === id));
    const token = this.owned(client).find(([run]) => run === id)?.[3];
    return this.say(client, { kind: 'journal.append', id, token, entries } as Value);
  }

  /** Lets time pass, and then all that is due happen. Returns how many batches that took. */
  catchUp(afterMs = 0): number {
    this.#time += afterMs;
    let batches = 0;
    for (; (this.machine.nextDeadline() ?? Infinity) <= this.#time; batches++) this.say(0, { kind: 'tick' });
    return batches;
  }

  restart(): void {
    const snapshot = this.machine.snapshot();
    const tree = new RowTree(this.machine.tree.store);
    this.machine = new CoordinationMachine([createJournal()], undefined, { tree });
    this.machine.restore(snapshot);
    expect(Buffer.compare(this.machine.snapshot(), snapshot)).toBe(0);
  }

  keys(): string[] {
    const { tree } = this.machine;
    const keys: string[] = [];
    for (let row = tree.ceiling(''); row !== undefined; row = tree.ceiling(`${row[0]}\0`)) keys.push(row[0]);
    return keys;
  }

  /** Cancels and ends all runs, and lets every lease and retention expire. */
  expectNothingLeftInTheEnd(): void {
    const serves = ['release', 'build'].map((workflow) => [workflow, 1, 9]);
    this.catchUp(2 * hour);
    this.say(0, { kind: 'journal.attend', session: [9, subjectsTurn], leaseMs: 10_000, serves });
    for (const { id } of this.list({ open: true })) {
      for (const what of ['resume', 'cancel']) this.say(0, { kind: 'journal.tell', id, what });
    }
    this.catchUp();
    const entries = ['failed', 'cancelled'].map((name) => ({ kind: 'ended', name }));
    for (const [id, , , token] of this.owned(0)) this.say(0, { kind: 'journal.append', id, token, entries });
    this.catchUp(8 * day);
    expect(this.machine.nextDeadline()).toBeUndefined();
    // Only the filter of used ids stays, and the account of its bytes.
    expect(this.keys().filter((key) => !/^(journal\.used|storage\.\w+) /.test(key))).toEqual([]);
  }
}

function answerIn(bytes: Uint8Array): readonly Value[] {
  const decoded = decodePayload(bytes);
  if (!decoded.ok) throw new Error(decoded.reason);
  return decoded.value as readonly Value[];
}
