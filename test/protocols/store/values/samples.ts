import { createCipheriv, hash } from 'node:crypto';
import { atOnce } from '../../../../src/base/runtime/slices.ts';
import { type CutValue, cut, dataBytes } from '../../../../src/protocols/store/values/chunk-tree.ts';
import type { FetchChunks } from '../../../../src/protocols/store/values/tree-walk.ts';

/** Returns bytes that look random, and depend only on the seed. */
export function noise(length: number, seed = 1): Uint8Array {
  const cipher = createCipheriv('aes-256-ctr', hash('sha256', String(seed), 'buffer'), new Uint8Array(16));
  return new Uint8Array(cipher.update(new Uint8Array(length)));
}

export const joined = (...parts: Uint8Array[]): Uint8Array => new Uint8Array(Buffer.concat(parts));

/** `toEqual` takes seconds for a megabyte. */
export const same = (a: unknown, b: Uint8Array): boolean => a instanceof Uint8Array && Buffer.compare(a, b) === 0;

export const cutNow = (...given: Parameters<typeof cut>): CutValue => atOnce(cut(...given));

/** The sizes of the large chunks that 0.3.0 could store. */
export const largeDataBytes = { least: 20 * 1024, most: 31 * 1024 };

/** Makes this process cut values in other sizes, until the result is disposed. */
export function cuttingWithin(sizes: typeof dataBytes): Disposable {
  const usual = { ...dataBytes };
  Object.assign(dataBytes, sizes);
  return { [Symbol.dispose]: () => void Object.assign(dataBytes, usual) };
}

export const stillClock = { now: () => 0 };

/** Returns a fetch from a function, and counts what it supplies. */
export function from(chunk: (hash: string) => Uint8Array | undefined): FetchChunks & { bytes: number; chunks: number } {
  const fetch = Object.assign(
    async (...[hashes, onChunk]: Parameters<FetchChunks>) => {
      for (const name of hashes) {
        const found = chunk(name);
        if (found === undefined) continue;
        fetch.bytes += found.length;
        fetch.chunks += 1;
        onChunk(name, found);
      }
    },
    { bytes: 0, chunks: 0 },
  );
  return fetch;
}
