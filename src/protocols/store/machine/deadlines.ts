/** The reducers' deadlines, in agreed time. Ties are broken by reducer and key, never by the order of scheduling. */
import { byText, Sorted } from '../../../base/collections/sorted.ts';

export interface Deadline {
  readonly at: number;
  readonly reducer: string;
  readonly key: string;
}

const byTime = (a: Deadline, b: Deadline): number =>
  a.at - b.at || byText(a.reducer, b.reducer) || byText(a.key, b.key);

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
