/**
 * Each home needs its own copy of a kind's pause, because no command spans two groups. The validators of a home compare
 * their copies with the root's, and the later change wins on both sides. So a home catches up after it was cut off,
 * founded or restored, and so does a restored root.
 */

import { reportUnless } from '../../../base/catching.ts';
import type { OrderingOptions } from '../../../protocols/store/options.ts';
import { isExpected, type Store, unwrap } from '../../../protocols/store/store.ts';
import type { Home, Homes } from '../../../work/homes/homes.ts';
import { pausesTopic, type StoredPause } from '../validator/commands.ts';
import { pauseRules } from '../validator/rules.ts';
import { pausesIn } from './reading.ts';

/** Pauses are also compared this often, because events can be lost, and a group's upgrade sends none. Milliseconds. */
const compareMs = 60_000;

/** Repeats another group's pause or unpause in this one. Resolves with false if its format has no pauses. */
export async function copyPause({ client }: Store, pause: StoredPause, options: OrderingOptions): Promise<boolean> {
  const { isPaused, ...fields } = pause;
  if (!(await client.supports(pauseRules.pauses, options))) return false;
  unwrap(await client.repeat({ kind: isPaused ? 'journal.pause' : 'journal.unpause', ...fields }, options));
  return true;
}

export function syncPausesWithRoot(homes: Homes, home: Home): { stop(): void } {
  const { client, onError } = homes.root.store;
  const following = client.follow({
    topics: [pausesTopic('kind')],
    everyMs: compareMs,
    read: (signal) => exchangeChanges(homes, home, { signal }),
    onError: reportUnless(onError, 'copying the pauses of kinds', isExpected, 'NO_VALIDATORS'),
  });
  const unsubscribe = homes.onChange(() => following.read());
  return {
    stop() {
      unsubscribe();
      following.stop();
    },
  };
}

async function exchangeChanges(homes: Homes, home: Home, options: OrderingOptions): Promise<void> {
  if (homes.isForgotten(home.name)) return;
  const read = async ({ store }: Home) => ({
    store,
    pauses: await Array.fromAsync(pausesIn(store, { of: 'kind' }, options)),
  });
  const sides = [await read(homes.root), await read(home)];
  const all = sides.flatMap(({ pauses }) => pauses).filter(({ target }) => homes.schemeOf(target) !== undefined);
  for (const { store, pauses } of sides) {
    const known = new Map(pauses.map(({ target, changedAt }) => [target, changedAt]));
    for (const pause of all)
      if (pause.changedAt > (known.get(pause.target) ?? 0)) await copyPause(store, pause, options);
  }
}
