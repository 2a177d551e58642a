import { pause } from '../../../base/runtime/clock.ts';
import type { Store } from '../../../protocols/store/store.ts';

/** While the node has other work, a scan rests this many times as long as its last read took, up to `maxRestMs`. */
const [restFactor, maxRestMs] = [4, 200];

/** Spaces the reads of one scan, so that calls do not wait behind it. */
export class Pace {
  readonly #signal: AbortSignal | undefined;
  #unpaced: number;
  #restMs: number | undefined;

  /** The first `unpaced` reads follow each other without a rest. */
  constructor(signal: AbortSignal | undefined, unpaced = 0) {
    this.#signal = signal;
    this.#unpaced = unpaced;
  }

  async read<T>({ clock, client, load }: Store, read: () => Promise<T>): Promise<T> {
    const { answered } = client;
    // A single process answers at once, so without a timer the scan would block the event loop.
    if (this.#restMs !== undefined) await pause(clock, this.#restMs, this.#signal);
    const began = clock.now();
    const result = await read();
    const hasWork = client.answered !== answered || (load?.admitted.waiting ?? 0) > 0;
    this.#unpaced -= 1;
    this.#restMs = hasWork && this.#unpaced < 0 ? Math.min(maxRestMs, restFactor * (clock.now() - began)) : 0;
    return result;
  }
}
