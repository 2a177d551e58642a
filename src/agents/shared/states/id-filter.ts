/**
 * A Bloom filter of the ids whose states the validators keep. Pure.
 *
 * Intuition: a node that is cut off cannot ask whether an unknown id has a saved state. The filter answers "certainly
 * not" for most new ids, so that they can start. Its size is fixed: the fuller it is, the more new ids have to wait.
 *
 * The numbers here are part of the agreed state.
 */

import { hash } from 'node:crypto';
import { keepNewest } from '../../../base/collections/maps.ts';

/** All bits of an id lie in one block, so that a new id changes one row. */
export const blockBytes = 256;
/** With 50,000 ids, about 1.5 % of other ids seem to be there. */
export const filterBytes = 256 * blockBytes;

/** The block of an id, and its bits in that block. */
interface Position {
  readonly block: number;
  readonly bits: readonly number[];
}

/** Each new agent of a kind asks for the same marks. */
const recent = new Map<string, Position>();

export function positionOf(id: string): Position {
  let position = recent.get(id);
  if (position === undefined) {
    const digest = Buffer.from(hash('sha256', id, 'hex'), 'hex');
    position = { block: digest[0] as number, bits: [1, 3, 5].map((at) => digest.readUInt16BE(at) % (8 * blockBytes)) };
    keepNewest(recent, id, position, 256);
  }
  return position;
}

export const hasBits = (block: Uint8Array, bits: readonly number[]): boolean =>
  bits.every((bit) => ((block[bit >> 3] as number) & (1 << (bit & 7))) !== 0);

/** Returns false if all of them were set already. */
export function setBits(block: Uint8Array, bits: readonly number[]): boolean {
  if (hasBits(block, bits)) return false;
  for (const bit of bits) block[bit >> 3] = (block[bit >> 3] as number) | (1 << (bit & 7));
  return true;
}

/** The filter also holds the kinds that have states. */
export const kindMark = (kind: string): string => `\n${kind}`;

/**
 * These stand for all ids that begin with `KIND/`, so that a million sleeping agents do not fill the filter. There are
 * three, because a false match would make every new agent of a kind wait.
 */
export const keyedMarks = (kind: string): string[] => [1, 2, 3].map((mark) => `\t${mark}${kind}`);

export class IdFilter {
  /** Undefined while it is empty. */
  bytes: Uint8Array | undefined;

  has(id: string): boolean {
    if (this.bytes === undefined) return false;
    const { block, bits } = positionOf(id);
    return hasBits(this.bytes.subarray(block * blockBytes), bits);
  }

  /** Returns whether it has the id, or the marks of a kind that the id begins with. */
  covers(id: string): boolean {
    if (this.bytes === undefined) return false;
    const isMarked = ({ index }: RegExpExecArray): boolean => keyedMarks(id.slice(0, index)).every((m) => this.has(m));
    return this.has(id) || id.matchAll(/\//g).some(isMarked);
  }

  /** Returns whether the filter has changed. */
  add(id: string): boolean {
    const { block, bits } = positionOf(id);
    this.bytes ??= new Uint8Array(filterBytes);
    return setBits(this.bytes.subarray(block * blockBytes), bits);
  }

  /** Adds the ids of another filter. */
  addAll(other: Uint8Array): void {
    this.bytes = (this.bytes ?? new Uint8Array(filterBytes)).map((byte, at) => byte | (other[at] ?? 0));
  }
}
