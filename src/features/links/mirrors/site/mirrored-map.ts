/** One of the hub's maps, as a site sees it: reads go to this device's replica of its copy, and writes are refused. */
import { checkCall } from '../../../../base/checks/arguments.ts';
import { closable, endsNormally } from '../../../../base/runtime/closable.ts';
import { firstOf } from '../../../../base/runtime/waiting.ts';
import type { MapChange, StrongMap, WatchOptions } from '../../../../protocols/coordination/primitives/atoms/atoms.ts';
import { mapOver } from '../../../../protocols/coordination/primitives/atoms/ordered-atoms.ts';
import type { ReadOptions } from '../../../../protocols/store/options.ts';
import { readArguments } from '../../../../protocols/store/store.ts';
import { copyOf } from './catalog.ts';
import type { SiteParts } from './parts.ts';
import { Reading } from './reading.ts';

export function mirroredMap<V>(parts: SiteParts, name: string): StrongMap<V> {
  const copy = mapOver<V>(parts.home.store.client.replica, copyOf(name));
  const reading = new Reading(parts, 'maps', name);
  const refuse = (): Promise<never> => Promise.reject(reading.readOnly());

  // The grant is checked again after a read. Revoking it deletes the copy, which must not look like an empty map.
  async function* iterate<T>(options: ReadOptions | undefined, items: AsyncIterable<T>): AsyncGenerator<T> {
    await reading.ready(options);
    yield* items;
    reading.check();
  }

  async function* changes(options: WatchOptions, signal: AbortSignal): AsyncGenerator<MapChange<V>, void> {
    const forever = { signal, timeoutMs: Number.POSITIVE_INFINITY };
    const revoked = new AbortController();
    const unsubscribe = parts.catalog.onChange(() => reading.state === 'refused' && revoked.abort());
    try {
      await reading.ready(forever);
      for await (const change of copy.watch({ ...options, signal: firstOf(signal, revoked.signal) })) {
        await reading.ready(forever);
        yield change;
      }
      reading.check();
    } catch (error) {
      if (!endsNormally(error, signal)) throw error;
    } finally {
      unsubscribe();
    }
  }

  return {
    name,
    get mirror() {
      return reading.age;
    },
    async get(key, options) {
      await reading.ready(checkCall('map.get', readArguments, options));
      const found = await copy.get(key, options);
      reading.check(); // As in `iterate`.
      return found;
    },
    entries: (options) => iterate(options, copy.entries(options)),
    watch(options = {}) {
      // This checks the options, and reads nothing.
      copy.watch(options);
      return closable(options.signal, (signal) => changes(options, signal));
    },
    set: refuse,
    compareAndSet: refuse,
    delete: refuse,
  };
}
