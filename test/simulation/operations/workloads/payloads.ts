/** Makes some of the workloads' values large, and checks that each comes back unchanged. */
import { type Rng, seededRng } from '../machine/product.ts';
import type { Record } from '../record.ts';

const filler = Buffer.from(seededRng(1).bytes(150_000)).toString('base64');

/** All paddings are pieces of one text, so values share chunks, and releasing one must not harm another. */
const padded = (text: string, from: number, length: number): string =>
  `${text}|${from}|${length}|${filler.slice(from, from + length)}`;

export class Payloads {
  /** How long a padding may be. A value above 32 KiB is cut into chunks. */
  largestBytes: number;
  readonly #record: Record;
  readonly #rng: Rng;

  constructor(record: Record, rng: Rng, largestBytes: number) {
    this.#record = record;
    this.#rng = rng;
    this.largestBytes = largestBytes;
  }

  /** `text` must not contain '|'. */
  wrap(text: string): string {
    if (this.largestBytes === 0 || this.#rng.below(3) === 0) return text;
    return padded(text, this.#rng.below(filler.length - this.largestBytes), this.#rng.below(this.largestBytes));
  }

  /** Returns the text that `wrap` was given. */
  unwrap(value: string): string {
    const [text = '', from, length] = value.split('|', 3);
    if (from === undefined) return text;
    if (value !== padded(text, Number(from), Number(length))) {
      this.#record.violated('values', `'${text.slice(0, 40)}' comes back changed`);
    }
    if (value.length > 32 << 10) this.#record.count('large values read');
    return text;
  }
}
