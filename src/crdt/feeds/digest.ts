/**
 * A summary of all feed heads that two nodes can compare: 64 buckets of 8 bytes, and their combination,
 * the root, of 8 bytes. Equal sets of heads give equal digests whatever the order in which they came.
 *
 * Each feed contributes the first 8 bytes of its newest envelope's content hash, which covers author, store, epoch and
 * seq. They are XORed into the author's bucket, so adding and removing a head are the same operation.
 * An author could search for two colliding heads of its own, but that would only hide its own updates.
 */
export const bucketCount = 64;
export const digestBytes = 8;

/** Returns an author's bucket: the low six bits of the first byte of its public key. */
export function bucketOf(authorKey: Uint8Array): number {
  return (authorKey[0] as number) % bucketCount;
}

export class FeedDigest {
  readonly #buckets = new Uint8Array(bucketCount * digestBytes);
  readonly #root = new Uint8Array(digestBytes);

  /** Adds a head, or removes it if it was added before. */
  toggle(authorKey: Uint8Array, hash: Uint8Array): void {
    const start = bucketOf(authorKey) * digestBytes;
    for (let i = 0; i < digestBytes; i++) {
      const byte = hash[i] as number;
      this.#buckets[start + i] = (this.#buckets[start + i] as number) ^ byte;
      this.#root[i] = (this.#root[i] as number) ^ byte;
    }
  }

  root(): Uint8Array {
    return this.#root.slice();
  }

  buckets(): Uint8Array {
    return this.#buckets.slice();
  }
}

/** Returns the indexes of the buckets in which two 512-byte bucket digests differ. */
export function differingBuckets(a: Uint8Array, b: Uint8Array): number[] {
  const differing: number[] = [];
  for (let bucket = 0; bucket < bucketCount; bucket++) {
    const start = bucket * digestBytes;
    const end = start + digestBytes;
    if (Buffer.compare(a.subarray(start, end), b.subarray(start, end)) !== 0) differing.push(bucket);
  }
  return differing;
}
