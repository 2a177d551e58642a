/** Which values are only in the archive. Beside a `ValueStore`, `k<hash><size>` marks one, and `k` has their totals. */
import { Reader, Writer } from '../../../base/encoding/byte-fields.ts';
import type { ValueReference } from '../../../base/encoding/value-reference.ts';
import type { ChunkStore } from '../../../storage/chunk-store.ts';

const nameOf = ({ hash, bytes }: ValueReference): string => `k${hash}${bytes}`;

export class ColdMarks {
  readonly #store: ChunkStore;

  constructor(store: ChunkStore) {
    this.#store = store;
  }

  get totals(): { readonly count: number; readonly bytes: number } {
    const record = this.#store.get('k');
    const reader = record && new Reader(record);
    return { count: reader?.uint() ?? 0, bytes: reader?.uint() ?? 0 };
  }

  has(value: ValueReference): boolean {
    return this.#store.has(nameOf(value));
  }

  set(value: ValueReference, isCold: boolean): void {
    if (this.has(value) === isCold) return;
    const [{ totals }, sign] = [this, isCold ? 1 : -1];
    const [count, bytes] = [totals.count + sign, totals.bytes + sign * value.bytes];
    if (isCold) this.#store.put(nameOf(value), new Uint8Array());
    else this.#store.delete(nameOf(value));
    if (count > 0 && bytes >= 0) this.#store.put('k', new Writer().uint(count).uint(bytes).finish().slice());
    else this.#store.delete('k');
  }

  after(value: ValueReference | undefined, limit: number): ValueReference[] {
    return this.#store
      .names(value === undefined ? 'k' : nameOf(value), limit)
      .filter((name) => name.startsWith('k'))
      .map((name) => ({ hash: name.slice(1, 65), bytes: Number(name.slice(65)) }));
  }
}
