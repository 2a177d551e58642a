/** Tells from the criteria of a search which homes can have matches, so that no other one is asked or missed. */
import type { Test } from '../../../crdt/registry/criteria.ts';
import type { OrderingOptions } from '../../../protocols/store/options.ts';
import type { Home, Homes } from '../../../work/homes/homes.ts';
import { distinct, homesUnder } from '../../../work/homes/listing.ts';
import { rootName, unitOf } from '../../../work/homes/names.ts';
import { kindAbove } from '../../../work/host-lists.ts';
import type { KindHosts } from '../../shared/hosts/kind-hosts.ts';

export interface HomesParts {
  readonly homes: Homes;
  readonly kinds: { readonly hosts: Pick<KindHosts, 'of'> };
}

/** Returns whether the agents of a kind with these capabilities may pass the tests. */
export const mayMatch = (tests: readonly Test[], kind: string, capabilities: readonly string[]): boolean =>
  tests.every((test) => !['kind', 'capabilities'].includes(`${test.path[0]}`) || test.holds({ kind, capabilities }));

export async function homesToSearch(
  { homes, kinds }: HomesParts,
  tests: readonly Test[],
  prefix: string,
  wait: OrderingOptions,
): Promise<readonly Home[]> {
  if (homes.all().length === 1) return homes.all();
  const keysOf = (field: Test['index']): readonly string[] | undefined =>
    tests.find(({ index }) => index === field)?.keys;
  const named = keysOf('kind');
  const zones = keysOf('zone');
  // These are the starts of the ids that may match. The empty one stands for the kinds of the root.
  const starts =
    keysOf('id')?.map((id) => `${unitOf(id)}/`) ??
    (named ?? [...homes.kinds()]).map((kind) => `${kind}/`).concat(named === undefined ? [''] : []);
  const homesFor = async (start: string): Promise<readonly Home[]> => {
    if (start === '') return homes.schemeOf(kindAbove(prefix)) === undefined ? [homes.root] : [];
    if (!start.startsWith(prefix) && !prefix.startsWith(start)) return [];
    const kind = kindAbove(start);
    const hosts = homes.schemeOf(kind) === undefined ? [] : kinds.hosts.of(kind);
    if (hosts.length > 0 && !hosts.some(({ capabilities }) => mayMatch(tests, kind, capabilities))) return [];
    const under = await homesUnder(homes, prefix.length > start.length ? prefix : start, wait);
    const isHome = (zone: string): boolean => zone !== rootName && homes.all(kind).some(({ name }) => name === zone);
    return homes.schemeOf(kind) === 'zone' && zones?.every(isHome)
      ? under.filter(({ name }) => zones.includes(name))
      : under;
  };
  return distinct((await Promise.all([...new Set(starts)].map(homesFor))).flat()).filter(
    ({ link }) => link === undefined,
  );
}
