/** Loads the large values of messages, because their receiver has a store of its own. */
import { storedApart } from '../../../base/encoding/value-reference.ts';
import { referencesIn } from '../../../protocols/store/declare.ts';
import type { Store } from '../../../protocols/store/store.ts';

/** Returns a function that replaces each reference by its value. It loads each value once. */
export function loader(
  store: { readonly client: Pick<Store['client'], 'load'> },
  signal: AbortSignal,
): <Whole>(whole: Whole) => Promise<Whole> {
  const loads = new Map<string, Promise<Uint8Array>>();

  async function load(reference: Uint8Array): Promise<Uint8Array> {
    const value = await store.client.load(reference, { signal });
    // The batch has room only for the reference.
    storedApart.add(value);
    return value;
  }

  async function withValues(part: unknown): Promise<unknown> {
    if (referencesIn(part).length === 0) return part;
    if (part instanceof Uint8Array) return loads.getOrInsertComputed(part.join(), () => load(part));
    if (Array.isArray(part)) return Promise.all(part.map(withValues));
    return Object.fromEntries((await withValues(Object.entries(part as object))) as [string, unknown][]);
  }

  return <Whole>(whole: Whole) => withValues(whole) as Promise<Whole>;
}
