/** Runs the small reducers, whose state is in memory and in every snapshot. Each has a fixed share of it. */
import { encodeValue } from '../../../base/encoding/codec.ts';
import type { NodeId } from '../../../base/identity/node-id.ts';
import type { Value } from '../../../base/value.ts';
import type { Answer, Context } from './context.ts';
import { Deadlines } from './deadlines.ts';
import { Fullness, growthOf } from './fullness.ts';
import type { AnyReducer } from './reducer.ts';
import type { Sequencer } from './sequencer.ts';
import type { MachineSnapshot } from './snapshot.ts';

type Snapshot = Pick<MachineSnapshot, 'deadlines' | 'weights' | 'reducers'>;

/** The encoded state of each reducer when it was new. */
const founding = new WeakMap<AnyReducer, Uint8Array>();

export class MemoryMachine {
  readonly #sequencer: Sequencer;
  readonly #maxBytes: number | undefined;
  readonly #deadlines = new Deadlines();
  readonly #fullness = new Fullness();
  /** By name, in the order of their names. */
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

  apply(reducer: AnyReducer, command: { kind: string }, client: NodeId, commandBytes: number): Answer {
    const answer = reducer.apply(command, { client, ...this.#context(reducer, this.#isFull(reducer)) });
    if (answer.ok) this.#grew(reducer, growthOf(commandBytes));
    return answer;
  }

  lose(node: NodeId, epoch: number, client: NodeId): void {
    for (const reducer of this.#reducers.values()) {
      reducer.lost?.(node, epoch, { client, ...this.#context(reducer, false) });
      this.#grew(reducer, growthOf(0));
    }
  }

  snapshot(): Snapshot {
    const parts = this.reducers.map((reducer): [string, Value] => [reducer.name, reducer.snapshot()]);
    return {
      deadlines: this.#deadlines.all().map(({ at, reducer, key }) => [at, reducer, key]),
      weights: this.#fullness.snapshot(),
      reducers: parts.filter(([, part]) => part !== undefined),
    };
  }

  restore({ deadlines, weights, reducers }: Snapshot): void {
    this.#deadlines.clear();
    for (const [at, reducer, key] of deadlines) this.#deadlines.set(reducer, key, at);
    this.#fullness.restore(weights);
    const parts = new Map(reducers as [string, Value][]);
    for (const name of parts.keys()) {
      if (!this.#reducers.has(name)) throw new Error(`The snapshot holds '${name}', which is unknown here.`);
    }
    for (const [name, reducer] of this.#reducers) reducer.restore(parts.get(name));
  }

  #isFull(reducer: AnyReducer): boolean {
    const { name, countsBytes } = reducer;
    if (countsBytes) return false;
    const measure = (): number => encodeValue(reducer.snapshot()).length + this.#deadlines.bytesOf(name);
    return this.#fullness.isFull(name, this.#maxBytesOf(reducer), this.#sequencer.time, measure);
  }

  #grew({ name, countsBytes }: AnyReducer, bytes: number): void {
    if (!countsBytes) this.#fullness.grew(name, bytes);
  }

  #maxBytesOf({ maxStateBytes, spareBytes = 0 }: AnyReducer): number {
    return this.#maxBytes ?? maxStateBytes - spareBytes;
  }

  #context(reducer: AnyReducer, isFull: boolean): Context {
    const { time, validators, emit, nextToken, worked } = this.#sequencer.context();
    return {
      time,
      validators,
      emit,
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
