/** A round gives many agents of one node the same large question. They share one fetch of its bytes. */

import { referenceIn, type ValueReference } from '../../../base/encoding/value-reference.ts';
import { outsideOfRuns } from '../../../base/run-scope.ts';
import { untilAborted } from '../../../base/runtime/waiting.ts';
import type { Store } from '../../../protocols/store/store.ts';

/** The agents of a large round wake over several seconds. Milliseconds. */
const keptMs = 10_000;
/** Beyond this, the oldest questions are dropped. */
const maxKeptBytes = 64 << 20;

export class SharedQuestions {
  readonly #store: Pick<Store, 'client' | 'clock'>;
  readonly #kept = new Map<string, { readonly bytes: number; readonly loading: Promise<Uint8Array> }>();
  #bytes = 0;

  constructor(store: Pick<Store, 'client' | 'clock'>) {
    this.#store = store;
  }

  async load(stored: Uint8Array, { signal }: { readonly signal?: AbortSignal | undefined }): Promise<Uint8Array> {
    const reference = referenceIn(stored);
    if (reference === undefined) return stored;
    const loading = this.#kept.get(reference.hash)?.loading ?? outsideOfRuns(() => this.#fetch(stored, reference));
    return untilAborted(loading, signal);
  }

  #fetch(stored: Uint8Array, { hash, bytes }: ValueReference): Promise<Uint8Array> {
    const { client, clock } = this.#store;
    for (const oldest of this.#kept.keys()) {
      if (this.#bytes + bytes <= maxKeptBytes) break;
      this.#drop(oldest);
    }
    const loading = client.load(stored);
    this.#kept.set(hash, { bytes, loading });
    this.#bytes += bytes;
    void Promise.allSettled([loading]).then(([{ status }]) =>
      clock.after(status === 'fulfilled' ? keptMs : 0, () => this.#drop(hash)),
    );
    return loading;
  }

  #drop(hash: string): void {
    this.#bytes -= this.#kept.get(hash)?.bytes ?? 0;
    this.#kept.delete(hash);
  }
}
