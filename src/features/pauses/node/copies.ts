/**
 * Each home needs its own copy of the pause of a kind or workflow, because no command spans two groups. The validators of
 * a home compare their copies with the root's, and the later change wins on both sides. So a home catches up after it
 * was cut off, founded or restored, and so does a restored root.
 */

import { reportUnless } from '../../../base/catching.ts';
import type { OrderingOptions } from '../../../protocols/store/options.ts';
import { isExpected, type Store, unwrap } from '../../../protocols/store/store.ts';
import type { Home, Homes } from '../../../work/homes/homes.ts';
import { pausesTopic, type StoredPause } from '../validator/commands.ts';
import { pausesIn } from './reading.ts';

/** Pauses are also compared this often, because events can be lost. Milliseconds. */
const compareMs = 60_000;
const copiedSorts = ['kind', 'workflow'] as const;

/** Repeats another group's pause or unpause in this one. */
export async function copyPause({ client }: Store, pause: StoredPause, options: OrderingOptions): Promise<void> {
  const { isPaused, ...fields } = pause;
  unwrap(await client.repeat({ kind: isPaused ? 'journal.pause' : 'journal.unpause', ...fields }, options));
}

export function syncPausesWithRoot(homes: Homes, home: Home): { stop(): void } {
  const { client, onError } = homes.root.store;
  const following = client.follow({
    topics: copiedSorts.map(pausesTopic),
    everyMs: compareMs,
    async read(signal) {
      for (const of of copiedSorts) await exchangeChanges(homes, home, of, { signal });
    },
    onError: reportUnless(onError, 'copying pauses between homes', isExpected, 'NO_VALIDATORS'),
  });
  const unsubscribe = homes.onChange(() => following.read());
  return {
    stop() {
      unsubscribe();
      following.stop();
    },
  };
}

async function exchangeChanges(
  homes: Homes,
  home: Home,
  of: 'kind' | 'workflow',
  options: OrderingOptions,
): Promise<void> {
  if (homes.isForgotten(home.name)) return;
  const read = async ({ store }: Home) => ({
    store,
    pauses: await Array.fromAsync(pausesIn(store, { of }, options)),
  });
  const sides = [await read(homes.root), await read(home)];
  const all = sides
    .flatMap(({ pauses }) => pauses)
    .filter(({ target }) => of === 'workflow' || homes.schemeOf(target) !== undefined);
  for (const { store, pauses } of sides) {
    const known = new Map(pauses.map(({ target, changedAt }) => [target, changedAt]));
    for (const pause of all)
      if (pause.changedAt > (known.get(pause.target) ?? 0)) await copyPause(store, pause, options);
  }
}
