import { maxPageBytes, maxPageChanges } from './requests.ts';

/** Bounds the rows that one query of a mirror reads and returns. */
export class Page {
  /** The latest key that was admitted. */
  last: string | undefined;
  #count: number;
  #bytes = maxPageBytes;

  constructor(count = maxPageChanges) {
    this.#count = count;
  }

  admits(key: string, value?: Uint8Array): boolean {
    this.#count--;
    this.#bytes -= 16 + Buffer.byteLength(key) + (value?.length ?? 0);
    if (this.#count < 0 || this.#bytes < 0) return false;
    this.last = key;
    return true;
  }
}
