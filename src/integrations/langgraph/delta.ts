/** Describes bytes by the ranges that they share with earlier bytes, and puts them together again. */

/** New bytes, or a range of the base. */
export type Piece = Uint8Array | readonly [start: number, length: number];

const anchorBytes = 32;
/** A shorter match may be only the boilerplate that all messages have. */
const convincingBytes = 1024;
/** Each fruitless search reads the whole base. */
const maxFruitless = 64;
const blockBytes = 1024;

const view = (bytes: Uint8Array): Buffer => Buffer.from(bytes.buffer, bytes.byteOffset, bytes.length);
const lengthOf = (piece: Piece): number => (piece instanceof Uint8Array ? piece.length : piece[1]);

/** About the bytes that these pieces take when stored. */
export const weightOf = (pieces: readonly Piece[]): number =>
  pieces.reduce((sum, piece) => sum + 10 + (piece instanceof Uint8Array ? piece.length : 0), 0);

/** Looks for ranges of `next` in `base`, in strides that double while it finds none, and widens each find both ways. */
export function difference(base: Uint8Array, next: Uint8Array): Piece[] {
  const [old, fresh] = [view(base), view(next)];
  const pieces: Piece[] = [];
  let [covered, expected, stride, fruitless] = [0, 0, 0, 0];
  for (let at = 0; at + anchorBytes <= fresh.length && fruitless < maxFruitless; at += stride) {
    const anchor = fresh.subarray(at, at + anchorBytes);
    let start = old.indexOf(anchor, expected);
    if (start < 0 && expected > 0) start = old.indexOf(anchor);
    let length = 0;
    if (start >= 0) {
      for (; at > covered && start > 0 && old[start - 1] === fresh[at - 1]; at--) start--;
      length = commonLength(old.subarray(start), fresh.subarray(at));
      if (at > covered) pieces.push(new Uint8Array(next.subarray(covered, at)));
      pieces.push([start, length]);
      at += length;
      covered = at;
      expected = start + length;
    }
    if (length >= convincingBytes) stride = 0;
    else [stride, fruitless] = [Math.max(anchorBytes, 2 * stride), fruitless + 1];
  }
  if (covered < next.length) pieces.push(new Uint8Array(next.subarray(covered)));
  return pieces;
}

function commonLength(one: Buffer, other: Buffer): number {
  const most = Math.min(one.length, other.length);
  let at = 0;
  while (at + blockBytes <= most && one.compare(other, at, at + blockBytes, at, at + blockBytes) === 0)
    at += blockBytes;
  while (at < most && one[at] === other[at]) at++;
  return at;
}

/** Builds bytes from their pieces, then those of their base, and so on. Each byte is copied once, however long the chain. */
export class Assembly {
  readonly bytes: Uint8Array;
  /** Ranges of the next base, and where they belong in `bytes`. */
  #missing: (readonly [start: number, length: number, target: number])[];

  constructor(pieces: readonly Piece[]) {
    this.bytes = new Uint8Array(pieces.reduce((sum, piece) => sum + lengthOf(piece), 0));
    this.#missing = [[0, this.bytes.length, 0]];
    this.add(pieces);
  }

  get isWhole(): boolean {
    return this.#missing.length === 0;
  }

  add(pieces: readonly Piece[]): void {
    const wanted = this.#missing;
    this.#missing = [];
    let offset = 0;
    for (const piece of pieces) {
      const end = offset + lengthOf(piece);
      for (const [start, length, target] of wanted) {
        const [from, to] = [Math.max(start, offset), Math.min(start + length, end)];
        if (from >= to) continue;
        if (piece instanceof Uint8Array)
          this.bytes.set(piece.subarray(from - offset, to - offset), target + from - start);
        else this.#missing.push([piece[0] + from - offset, to - from, target + from - start]);
      }
      offset = end;
    }
  }
}
