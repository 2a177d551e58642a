/** Asks several homes at once. A home that does not answer is *absent*, and a result without it never passes for whole. */
import * as v from 'valibot';
import { homesAbsent } from '../../base/absent-homes.ts';
import { ignoring } from '../../base/catching.ts';
import { functionOf } from '../../base/checks/arguments.ts';

import type { OrderingOptions } from '../../protocols/store/options.ts';
import { isRetryable } from '../../protocols/store/store.ts';
import { kindAbove } from '../host-lists.ts';
import type { Home, Homes } from './homes.ts';
import type { AcrossHomes } from './listing-options.ts';
import { rootName, unitOf, zoneIn } from './names.ts';

type OnAbsent = AcrossHomes['onAbsent'];

export const acrossHomes = { onAbsent: v.optional(functionOf<(home: string) => void>()) };

/** Returns each home once, the root first. */
export const distinct = (homes: readonly Home[]): Home[] =>
  [...new Map(homes.map((home) => [home.name, home])).values()].sort((a, b) => (a.name < b.name ? -1 : 1));

/** Resolves with the homes that may have names which begin with a prefix. */
export async function homesUnder(homes: Homes, prefix: string, options?: OrderingOptions): Promise<readonly Home[]> {
  const kind = kindAbove(prefix);
  if (kind === '') {
    const kinds = [...homes.kinds()].filter((one) => one.startsWith(prefix));
    return distinct([...(homes.hasRoot ? [homes.root] : []), ...kinds.flatMap((one) => homes.all(one))]);
  }
  const isZone = homes.schemeOf(kind) === 'zone';
  if (!isZone && !homes.hasRoot) return [(homes.linkOf(prefix) && homes.known(prefix)) || homes.root];
  if (unitOf(prefix) === prefix) {
    const matching = homes
      .all(kind)
      .filter(({ name }) => !isZone || name === rootName || name.startsWith(zoneIn(prefix)));
    // An empty list of what a peer keeps would pass for the truth.
    const isOfPeer = homes.linkOf(prefix) !== undefined && matching.every(({ name }) => name === rootName);
    if (!isOfPeer) return matching;
  }
  // While the root is away, only the homes can tell which has a spread name.
  const found =
    homes.known(prefix) ??
    (await homes.find(prefix, options).catch(ignoring((error) => !isZone && isRetryable(error))));
  return found === undefined ? homes.all(kind) : [found];
}

/** Then the caller gets the root's own errors, as in a mesh without homes. */
const isOnlyRoot = (homes: readonly Home[]): boolean => homes.length === 1 && homes[0]?.name === rootName;

/** Resolves with the answers of the homes that are not absent, in their order. */
export async function askEach<T>(
  homes: readonly Home[],
  ask: (home: Home) => Promise<T>,
  onAbsent?: OnAbsent,
): Promise<T[]> {
  return isOnlyRoot(homes) ? [await ask(homes[0] as Home)] : gather(homes, ask, onAbsent);
}

async function gather<T>(homes: readonly Home[], ask: (home: Home) => Promise<T>, onAbsent: OnAbsent): Promise<T[]> {
  const outcomes = await Promise.allSettled(
    homes.map(async (home) => {
      // A listing that can do without a home does not wait for validators that are known to be gone.
      if (onAbsent !== undefined) home.store.client.timeoutOf(undefined);
      return ask(home);
    }),
  );
  const absent = new Map<string, unknown>();
  for (const [at, outcome] of outcomes.entries()) {
    if (outcome.status === 'fulfilled') continue;
    if (!isRetryable(outcome.reason)) throw outcome.reason;
    absent.set((homes[at] as Home).name, outcome.reason);
  }
  reportAbsent(absent, onAbsent);
  return outcomes.flatMap((outcome) => (outcome.status === 'fulfilled' ? [outcome.value] : []));
}

/** Tells `onAbsent`, or else throws. `absent` has the error of each home. */
export function reportAbsent(absent: ReadonlyMap<string, unknown>, onAbsent: OnAbsent): void {
  if (absent.size > 0 && onAbsent === undefined) {
    const advice = 'Try again later, or ask only for the names of other homes. A read can go on with onAbsent.';
    throw homesAbsent([...absent.keys()], advice, absent.values().next().value);
  }
  for (const name of absent.keys()) onAbsent?.(name);
}

/** Merges lists that ascend by `keyOf`. It holds one page of each home, and yields nothing before all have answered. */
export async function* merged<T>(
  homes: readonly Home[],
  list: (home: Home) => AsyncIterable<T>,
  keyOf: (item: T) => string | number,
  onAbsent?: OnAbsent,
): AsyncGenerator<T, void> {
  if (isOnlyRoot(homes)) return yield* list(homes[0] as Home);
  const headOf = async (home: Home, items: AsyncIterator<T>) => {
    const { done, value } = await items.next();
    return done ? [] : [{ home, items, item: value as T, key: keyOf(value) }];
  };
  const heads = (await gather(homes, (home) => headOf(home, list(home)[Symbol.asyncIterator]()), onAbsent)).flat();
  while (heads.length > 0) {
    const least = heads.reduce((one, other) => (other.key < one.key ? other : one));
    yield least.item;
    const next = await gather([least.home], (home) => headOf(home, least.items), onAbsent);
    heads.splice(heads.indexOf(least), 1, ...next.flat());
  }
}

/** Adds up what the homes have counted or deleted. */
export const sumOf = async (...asked: Parameters<typeof askEach<number>>): Promise<number> =>
  (await askEach(...asked)).reduce((sum, count) => sum + count, 0);
