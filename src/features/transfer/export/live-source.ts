/** A running mesh, as the source of an export. */

import { maxSelected, whereOf } from '../../../base/selection/conditions.ts';
import { groupsOf } from '../../../node/subjects/inventory.ts';
import type { OrderingOptions } from '../../../protocols/store/options.ts';
import type { Home } from '../../../work/homes/homes.ts';
import type { ExportParts } from './service.ts';
import { omitted, type SelectedIds, type Source, type SourceHome } from './source.ts';

/** Returns the groups that have data of this mesh. A site's root may be across its link. */
export const homesOf = ({ homes }: ExportParts): Home[] => groupsOf(homes).filter(({ link }) => link === undefined);

export const acrossLinks = ({ homes }: ExportParts): Source['omitted'] =>
  homes.linksOf().length === 0 ? [] : [omitted('what is kept across links. Export it on the other side')];

export function liveSource(parts: ExportParts, options: OrderingOptions): Source {
  const { agents, homes, clock } = parts;
  // All lines get the time of the start, so that an import notices an erasure that came during the export.
  const at = new Date(clock.wallNow());
  const sourceOf = ({ name, store }: Home): SourceHome => ({ name, store, at });
  return {
    mesh: parts.options.mesh,
    at,
    omitted: acrossLinks(parts),
    homes: () => homesOf(parts).map(sourceOf),
    async select(conditions, onAbsent) {
      const selection = agents.select(whereOf(conditions));
      async function* from(start: string): AsyncGenerator<SelectedIds, void> {
        for (let after: string | undefined = start; after !== undefined; ) {
          const { items, next } = await selection.page({ ...options, after, onAbsent, limit: maxSelected });
          for (const [home, some] of Map.groupBy(items, ({ id, home }) => homes.known(id) ?? homes.at(home)))
            yield [sourceOf(home), some.map(({ id }) => id)];
          after = next;
        }
      }
      return from(await selection.start({ ...options, onAbsent }));
    },
  };
}
