/** Runs the small reducers, whose state is in memory and in every snapshot. Each has a fixed share of it. */

import { byKey, byText, Sorted } from '../../../base/collections/sorted.ts';
import { encodeValue } from '../../../base/encoding/codec.ts';
import type { NodeId } from '../../../base/identity/node-id.ts';
import type { Value } from '../../../base/value.ts';
import type { Answer, CommandContext, Context } from './context.ts';
import type { AnyReducer } from './reducer.ts';
import type { Sequencer } from './sequencer.ts';
import type { MachineSnapshot } from './snapshot.ts';

type Snapshot = Pick<MachineSnapshot, 'deadlines' | 'weights' | 'reducers'>;

type Sender = Omit<CommandContext, keyof Context>;

/** The encoded state of each reducer when it was new. */
const founding = new WeakMap<AnyReducer, Uint8Array>();

/**
 * A weight is a reducer's size in a snapshot. No command adds more than a few times its own length to the state.
 * So the command lengths since the last measurement give an upper bound, and the state is measured again only when
 * that bound reaches the limit. These numbers decide whether commands are refused, so they are part of the snapshot.
 */
interface Weight {
  measured: number;
  /** An upper bound on the current size, in bytes. */
  atMost: number;
  at: number;
}

/** Returns the most that a command of this length adds. Its names recur in several records and deadlines. */
const growthOf = (commandBytes: number): number => 8 * commandBytes + 1_024;
/** A reducer counts as full at this fraction of its limit. Otherwise it would be measured constantly near the limit. */
const fullShare = 15 / 16;
/** The minimum interval between measurements of a full reducer, in milliseconds of agreed time. */
const againMs = 5_000;

export class MemoryMachine {
  readonly #sequencer: Sequencer;
  readonly #maxBytes: number | undefined;
  readonly #deadlines = new Deadlines();
  readonly #weights = new Map<string, Weight>();
  /** The reducers, sorted by name so that every replica visits them in the same order. */
  #reducers = new Map<string, AnyReducer>();

  constructor(sequencer: Sequencer, maxBytes: number | undefined) {
    this.#sequencer = sequencer;
    this.#maxBytes = maxBytes;
  }

  use(reducers: readonly AnyReducer[]): void {
    for (const reducer of reducers) if (!founding.has(reducer)) founding.set(reducer, encodeValue(reducer.snapshot()));
    const inOrder = reducers.toSorted((a, b) => (a.name < b.name ? -1 : 1));
    this.#reducers = new Map(inOrder.map((reducer) => [reducer.name, reducer]));
  }

  get reducers(): AnyReducer[] {
    return [...this.#reducers.values()];
  }

  reducer(name: string): AnyReducer | undefined {
    return this.#reducers.get(name);
  }

  /** Removes a reducer, and returns its state. */
  remove(name: string): { readonly snapshot: Value; readonly deadlines: ReadonlyMap<string, number> } | undefined {
    const reducer = this.#reducers.get(name);
    if (reducer === undefined) return undefined;
    this.#reducers.delete(name);
    const deadlines = this.#deadlines.all().filter((deadline) => deadline.reducer === name);
    for (const { key } of deadlines) this.#deadlines.set(name, key, undefined);
    return { snapshot: reducer.snapshot(), deadlines: new Map(deadlines.map(({ key, at }) => [key, at])) };
  }

  isBlank(): boolean {
    const isAsFounded = (reducer: AnyReducer): boolean =>
      Buffer.compare(encodeValue(reducer.snapshot()), founding.get(reducer) as Uint8Array) === 0;
    return this.#reducers.values().every((reducer) => reducer.isBlank?.() ?? isAsFounded(reducer));
  }

  /** Returns the agreed time of the next deadline, or Infinity. */
  nextDeadline(): number {
    return this.#deadlines.next()?.at ?? Number.POSITIVE_INFINITY;
  }

  /** Handles all deadlines that are due. */
  advance(): void {
    const { time } = this.#sequencer;
    for (let due = this.#deadlines.takeDue(time); due !== undefined; due = this.#deadlines.takeDue(time)) {
      const reducer = this.#reducers.get(due.reducer);
      if (reducer === undefined) continue;
      reducer.expire?.(due.key, this.#context(reducer, false));
      this.#grew(reducer, growthOf(0));
    }
  }

  apply(reducer: AnyReducer, command: { kind: string }, sender: Sender, commandBytes: number): Answer {
    const answer = reducer.apply(command, { ...sender, ...this.#context(reducer, this.#isFull(reducer)) });
    if (answer.ok) this.#grew(reducer, growthOf(commandBytes));
    return answer;
  }

  lose(node: NodeId, epoch: number, sender: Sender): void {
    for (const reducer of this.#reducers.values()) {
      reducer.lost?.(node, epoch, { ...sender, ...this.#context(reducer, false) });
      this.#grew(reducer, growthOf(0));
    }
  }

  snapshot(): Snapshot {
    const parts = this.reducers.map((reducer): [string, Value] => [reducer.name, reducer.snapshot()]);
    return {
      deadlines: this.#deadlines.all().map(({ at, reducer, key }) => [at, reducer, key]),
      weights: [...this.#weights].sort(byKey).map(([name, { measured, atMost, at }]) => [name, measured, atMost, at]),
      reducers: parts.filter(([, part]) => part !== undefined),
    };
  }

  restore({ deadlines, weights, reducers }: Snapshot): void {
    this.#deadlines.clear();
    for (const [at, reducer, key] of deadlines) this.#deadlines.set(reducer, key, at);
    this.#weights.clear();
    for (const [name, measured, atMost, at] of weights) this.#weights.set(name, { measured, atMost, at });
    const parts = new Map(reducers as [string, Value][]);
    for (const name of parts.keys()) {
      if (!this.#reducers.has(name)) throw new Error(`The snapshot holds '${name}', which is unknown here.`);
    }
    for (const [name, reducer] of this.#reducers) reducer.restore(parts.get(name));
  }

  #isFull(reducer: AnyReducer): boolean {
    const { name, countsBytes } = reducer;
    if (countsBytes) return false;
    const weight = this.#weights.get(name);
    const maxBytes = this.#maxBytesOf(reducer);
    const most = maxBytes * fullShare;
    if (weight === undefined || (weight.measured <= most && weight.atMost <= maxBytes)) return false;
    const { time } = this.#sequencer;
    if (weight.measured <= most || time >= weight.at + againMs) {
      const measured = encodeValue(reducer.snapshot()).length + this.#deadlines.bytesOf(name);
      Object.assign(weight, { measured, atMost: measured, at: time });
    }
    return weight.measured > most;
  }

  #grew({ name, countsBytes }: AnyReducer, bytes: number): void {
    if (countsBytes) return;
    const weight = this.#weights.get(name);
    if (weight === undefined) this.#weights.set(name, { measured: 0, atMost: bytes, at: 0 });
    else weight.atMost += bytes;
  }

  #maxBytesOf({ maxStateBytes, spareBytes = 0 }: AnyReducer): number {
    return this.#maxBytes ?? maxStateBytes - spareBytes;
  }

  #context(reducer: AnyReducer, isFull: boolean): Context {
    const { time, date, setBack, validators, emit, answer, nextToken, worked } = this.#sequencer.context();
    return {
      time,
      date,
      setBack,
      risingDate: time + this.#sequencer.peakOffset,
      validators,
      emit,
      answer,
      nextToken,
      worked,
      maxBytes: this.#maxBytesOf(reducer),
      isFull,
      grew: (bytes) => this.#grew(reducer, bytes),
      schedule: (key, at) => {
        this.#sequencer.worked += 1;
        this.#deadlines.set(reducer.name, key, at);
      },
    };
  }
}

interface Deadline {
  readonly at: number;
  readonly reducer: string;
  readonly key: string;
}

const byTime = (a: Deadline, b: Deadline): number =>
  a.at - b.at || byText(a.reducer, b.reducer) || byText(a.key, b.key);

/** The reducers' deadlines, in agreed time. Ties are broken by reducer and key, never by the order of scheduling. */
export class Deadlines {
  readonly #wanted = new Map<string, Deadline>();
  #inOrder = new Sorted(byTime);

  /** Replaces this reducer's deadline for this key; undefined cancels it. */
  set(reducer: string, key: string, at: number | undefined): void {
    const id = `${reducer}\0${key}`;
    const before = this.#wanted.get(id);
    if (before !== undefined) this.#inOrder.delete(before);
    if (at === undefined) {
      this.#wanted.delete(id);
      return;
    }
    const deadline = { at, reducer, key };
    this.#wanted.set(id, deadline);
    this.#inOrder.add(deadline);
  }

  next(): Deadline | undefined {
    return this.#inOrder.first;
  }

  takeDue(time: number): Deadline | undefined {
    const first = this.next();
    if (first === undefined || first.at > time) return undefined;
    this.set(first.reducer, first.key, undefined);
    return first;
  }

  /** Returns an upper bound on the stored size of one reducer's deadlines, in bytes. */
  bytesOf(reducer: string): number {
    let bytes = 0;
    for (const wanted of this.#wanted.values()) {
      if (wanted.reducer === reducer) bytes += 32 + Buffer.byteLength(wanted.key);
    }
    return bytes;
  }

  all(): Deadline[] {
    return this.#inOrder.all();
  }

  clear(): void {
    this.#wanted.clear();
    this.#inOrder = new Sorted(byTime);
  }
}
