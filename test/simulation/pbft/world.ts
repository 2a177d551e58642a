/**
 * Virtual time and a bad network. Everything that happens is an event in one queue, ordered by time and then
 * by creation; with one seeded generator, equal seeds give equal runs.
 */

import type { NodeId } from '../../../src/base/identity/node-id.ts';
import { type Rng, seededRng } from '../../../src/base/runtime/clock.ts';
import { Stream } from './stream.ts';

interface Event {
  readonly at: number;
  readonly order: number;
  readonly run: () => void;
}

export interface Conditions {
  /** Milliseconds. */
  minDelay: number;
  maxDelay: number;
  /** Probabilities. */
  loss: number;
  duplication: number;
  /** Now and then a message takes this much longer. */
  straggle: number;
  stragglerMs: number;
}

export const calm: Conditions = { minDelay: 0.5, maxDelay: 3, loss: 0, duplication: 0, straggle: 0, stragglerMs: 0 };

export class World {
  readonly rng: Rng;
  now = 0;
  conditions: Conditions;
  events = 0;
  readonly #heap: Event[] = [];
  #order = 0;
  readonly #receivers = new Map<NodeId, (from: NodeId, bytes: Uint8Array) => void>();
  /** Directed links that deliver nothing. */
  readonly #cut = new Set<string>();
  /** Directed links that behave as TCP does. */
  readonly #streams = new Map<string, Stream>();
  /** The last lines of what happened, for a failure's report. */
  readonly trace: string[] = [];
  tracing = false;

  constructor(seed: number, conditions: Conditions) {
    this.rng = seededRng(seed);
    this.conditions = conditions;
  }

  note(line: () => string): void {
    if (this.tracing) this.trace.push(`${this.now.toFixed(1).padStart(9)}  ${line()}`);
  }

  at(time: number, run: () => void): void {
    this.#push({ at: Math.max(time, this.now), order: this.#order++, run });
  }

  after(delay: number, run: () => void): void {
    this.at(this.now + delay, run);
  }

  attach(id: NodeId, receive: (from: NodeId, bytes: Uint8Array) => void): void {
    this.#receivers.set(id, receive);
  }

  cut(from: NodeId, to: NodeId): void {
    this.#cut.add(`${from}>${to}`);
  }

  heal(): void {
    this.#cut.clear();
  }

  /** Makes a directed link a TCP connection. `onReset` is called when it breaks and cannot be opened again. */
  connect(from: NodeId, to: NodeId, resetMs: number, onReset: () => void): Stream {
    const stream = new Stream(this, resetMs, (bytes) => this.#receivers.get(to)?.(from, bytes), onReset);
    this.#streams.set(`${from}>${to}`, stream);
    return stream;
  }

  /** Draws the time that a message is on its way. */
  delay(): number {
    const { minDelay, maxDelay } = this.conditions;
    return minDelay + this.rng.float() * (maxDelay - minDelay);
  }

  send(from: NodeId, to: NodeId, bytes: Uint8Array): void {
    const { conditions, rng } = this;
    const link = `${from}>${to}`;
    const stream = this.#streams.get(link);
    if (stream !== undefined) {
      stream.send(bytes);
      return;
    }
    if (this.#cut.has(link) || (conditions.loss > 0 && rng.float() < conditions.loss)) return;
    const copies = conditions.duplication > 0 && rng.float() < conditions.duplication ? 2 : 1;
    for (let copy = 0; copy < copies; copy++) {
      let delay = this.delay();
      if (conditions.straggle > 0 && rng.float() < conditions.straggle) delay += rng.float() * conditions.stragglerMs;
      this.after(delay, () => this.#receivers.get(to)?.(from, bytes));
    }
  }

  /** Runs until `done` says so, nothing is left, or virtual time is up. */
  run(until: number, done: () => boolean): void {
    let check = 0;
    for (;;) {
      const event = this.#heap[0];
      if (event === undefined || event.at > until) return;
      this.#pop();
      this.now = event.at;
      this.events++;
      event.run();
      if (++check % 32 === 0 && done()) return;
    }
  }

  #push(event: Event): void {
    const heap = this.#heap;
    let index = heap.length;
    heap.push(event);
    while (index > 0) {
      const parent = (index - 1) >> 1;
      if (!before(event, heap[parent] as Event)) break;
      heap[index] = heap[parent] as Event;
      index = parent;
    }
    heap[index] = event;
  }

  #pop(): void {
    const heap = this.#heap;
    const last = heap.pop() as Event;
    if (heap.length === 0) return;
    let index = 0;
    for (;;) {
      let child = 2 * index + 1;
      if (child >= heap.length) break;
      if (child + 1 < heap.length && before(heap[child + 1] as Event, heap[child] as Event)) child++;
      if (!before(heap[child] as Event, last)) break;
      heap[index] = heap[child] as Event;
      index = child;
    }
    heap[index] = last;
  }
}

function before(a: Event, b: Event): boolean {
  return a.at < b.at || (a.at === b.at && a.order < b.order);
}
