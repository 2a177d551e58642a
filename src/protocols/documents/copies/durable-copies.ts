/** The copies that have equalled the validators' at some time, least recently used first. Only these can be evicted. */
import { Holders } from '../holders.ts';

export class DurableCopies {
  /** What their names take in the node's list. */
  listedBytes = 0;
  /** Kept copies are left out, because they stay. */
  #isKept: (key: string) => boolean = () => false;
  /** The `position` of each, as in `DocumentCopy`. */
  readonly #positions = new Map<string, number | undefined>();

  get size(): number {
    return this.#positions.size;
  }

  has(key: string): boolean {
    return this.#positions.has(key);
  }

  positionOf(key: string): number | undefined {
    return this.#positions.get(key);
  }

  /** Notes that a copy was used or changed. */
  note(key: string, position: number | undefined): void {
    if ((position === undefined && !this.has(key)) || this.#isKept(key)) return;
    if (!this.#positions.delete(key)) this.listedBytes += Holders.bytesOf(key);
    this.#positions.set(key, position);
  }

  /** Call it again when the answers of `isKept` have changed. */
  leaveOut(isKept: (key: string) => boolean): void {
    this.#isKept = isKept;
    for (const key of this.#positions.keys()) if (isKept(key)) this.delete(key);
  }

  delete(key: string): void {
    if (this.#positions.delete(key)) this.listedBytes -= Holders.bytesOf(key);
  }

  /** Returns the oldest keys. They move to the end, so that those which must stay block no others. */
  takeOldest(count: number): string[] {
    const keys = [...this.#positions.keys().take(count)];
    for (const key of keys) this.note(key, this.positionOf(key));
    return keys;
  }
}
