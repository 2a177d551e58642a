/**
 * Each home needs its own copy of a kind's pause, because no command spans two groups. The validators of a home compare
 * theirs with the root's, and give each side the later change. That mends an absence, a new home, and a restore of either.
 */

import { reportUnless } from '../../../base/catching.ts';
import type { OrderingOptions } from '../../../protocols/store/options.ts';
import { isExpected, type Store, unwrap } from '../../../protocols/store/store.ts';
import type { Home, Homes } from '../../../work/homes/homes.ts';
import { pausesIn } from '../../../work/workflows/handles/pauses.ts';
import { pausesTopic, type StoredPause } from '../../../work/workflows/journal/pause-commands.ts';
import { journalRules } from '../../../work/workflows/journal/rules.ts';

/** Makes up for a lost event, and for the upgrade of a group, which has none. Milliseconds. */
const compareMs = 60_000;

/** Resolves with false if the group is in a format without pauses. */
export async function copyPause({ client }: Store, pause: StoredPause, options: OrderingOptions): Promise<boolean> {
  const { isPaused, ...fields } = pause;
  if (!(await client.supports(journalRules.pauses, options))) return false;
  unwrap(await client.repeat({ kind: isPaused ? 'journal.pause' : 'journal.unpause', ...fields }, options));
  return true;
}

export function keepPausesInStep(homes: Homes, home: Home): { stop(): void } {
  const { client, onError } = homes.root.store;
  const following = client.follow({
    topics: [pausesTopic('kind')],
    everyMs: compareMs,
    read: (signal) => compare(homes, home, { signal }),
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

async function compare(homes: Homes, home: Home, options: OrderingOptions): Promise<void> {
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
