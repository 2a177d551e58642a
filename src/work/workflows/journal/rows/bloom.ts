/**
 * A Bloom filter in rows: a set of texts in bounded space, which may wrongly say that it has one. All bits of a text are
 * in one block, and a block becomes a row when its first bit is set.
 */
import { createHash } from 'node:crypto';

const wordsPerBlock = 32;
const bitsPerText = 4;

type Block = readonly number[];

export interface BloomBits {
  readonly block: number;
  isIn(stored: Block | undefined): boolean;
  addedTo(stored: Block | undefined): Block;
}

/** Returns where a text belongs in a filter of this many blocks. Each holds about 100 texts with 1% of errors. */
export function bitsOf(text: string, blocks: number): BloomBits {
  const digest = createHash('sha256').update(text).digest();
  const own = new Array<number>(wordsPerBlock).fill(0);
  for (let bit = 0; bit < bitsPerText; bit++) {
    const word = digest.readUInt8(2 * bit) % wordsPerBlock;
    own[word] = (own[word] ?? 0) | (1 << (digest.readUInt8(2 * bit + 1) % 32));
  }
  return {
    block: digest.readUInt32BE(2 * bitsPerText) % blocks,
    isIn: (stored) => own.every((bits, word) => ((stored?.[word] ?? 0) & bits) === bits),
    addedTo: (stored) => own.map((bits, word) => (stored?.[word] ?? 0) | bits),
  };
}
