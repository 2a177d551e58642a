/** Finds the groups in an archive, and chooses the one to restore. */
import { homesInWords } from '../../base/absent-homes.ts';
import { QuorateError } from '../../base/errors.ts';
import type { ArchiveStores } from '../../protocols/store/archive/archive.ts';
import { inParallel } from '../../protocols/store/archive/blocks.ts';
import { damagedArchive, groupKey } from '../../protocols/store/archive/format.ts';
import { type Head, HeadObject, type Term } from '../../protocols/store/archive/head.ts';
import { type Lineage, listGroups, rolesIn } from '../../protocols/store/archive/lineage.ts';
import type { ArchivePart, Base } from '../../protocols/store/archive/part.ts';
import type { ArchiveRole } from '../../protocols/store/archive/role.ts';
import { decodeDefinition, type GroupDefinition, idOf } from '../../protocols/store/group/definition.ts';

export interface FoundGroup extends Lineage {
  readonly definition: GroupDefinition;
  readonly part: ArchivePart;
  readonly earliest: number;
}

export interface Wanted {
  readonly at: number;
  readonly mesh?: string | undefined;
  readonly home?: string | undefined;
  readonly group?: string | undefined;
}

/** Needs no key: it reads only the names of encrypted objects. Oldest first. */
export async function groupsIn(stores: ArchiveStores, idPrefix = ''): Promise<FoundGroup[]> {
  const found: FoundGroup[] = [];
  await inParallel(await listGroups(stores, idPrefix), async (listed) => {
    const definition = decodeDefinition(listed.definition);
    if (definition === undefined || idOf(definition) !== listed.group) {
      throw damagedArchive(
        stores.root.location,
        `${groupKey(listed.group)} was changed. Put it back, or choose another --group`,
      );
    }
    const earliest = await listed.part.earliest();
    if (earliest !== undefined) found.push({ ...listed, definition, earliest });
  });
  return found.sort((a, b) => a.earliest - b.earliest);
}

/** Returns the option `home` of the nodes that wrote a part. Those of an edge site have a zone, and archive feeds. */
export const homeOfPart = ({ name }: GroupDefinition, { entry }: Base): string | undefined =>
  entry.feeds.areWhole ? undefined : name.split('/')[1];

export const iso = (time: number): string => new Date(time).toISOString();

function isWanted(name: string, { mesh, home }: Wanted): boolean {
  if (home === undefined) return (mesh ?? name) === name;
  const [ofMesh, ofHome = ''] = name.split('/');
  return ofHome === home && [undefined, ofMesh, name].includes(mesh);
}

/** Throws `NOT_FOUND`, or `INVALID_ARGUMENT` if several meshes fit. */
export async function chooseGroup(stores: ArchiveStores, wanted: Wanted): Promise<FoundGroup> {
  const { at, mesh, home, group } = wanted;
  const { location } = stores.root;
  const all = await groupsIn(stores, group);
  const named = all.filter(({ definition }) => isWanted(definition.name, wanted));
  const latest = group ? named.filter(({ earliest }) => earliest <= at) : [];
  for (const [name, groups] of Map.groupBy(group ? [] : named, ({ definition }) => definition.name)) {
    const { head } = await new HeadObject(stores.root, name).read();
    latest.push(...(await candidates(head, groups, at, location)));
  }
  if (latest.length === 1) return latest[0] as FoundGroup;
  const listed = (latest.length > 1 ? latest : all)
    .map(
      ({ definition, part, earliest, last }) =>
        `'${definition.name}' (group ${part.group.slice(0, 12)}) from ${iso(earliest)} to ${iso(last.modifiedAt)}`,
    )
    .join('; ');
  if (latest.length > 1) {
    const names = new Set(latest.map(({ definition }) => definition.name));
    throw new QuorateError(
      'INVALID_ARGUMENT',
      `Several groups of validators have written to ${location}: ${listed}. Choose one with ${names.size > 1 ? '--root, --home, --mesh or ' : ''}--group.`,
      { location },
    );
  }
  const what = [
    home !== undefined ? ` of ${homesInWords([home])}` : '',
    mesh && ` of the mesh '${mesh}'`,
    group && ` of the group ${group}`,
    Number.isFinite(at) ? ` from ${iso(at)} or earlier` : '',
  ].join('');
  const hint = listed === '' ? "Give the same location as in the option 'archive'" : `It has ${listed}`;
  throw new QuorateError('NOT_FOUND', `${location} has no backup${what}. ${hint}.`, { location });
}

/** Returns the group that was the mesh at that time, and the meshes of the same name that may be meant instead. */
async function candidates(
  head: Head | undefined,
  all: readonly FoundGroup[],
  at: number,
  location: string,
): Promise<FoundGroup[]> {
  const fitting = all.filter(({ earliest }) => earliest <= at);
  const roles = rolesIn(head, head === undefined ? fitting : all);
  const inRole = (...wanted: unknown[]): FoundGroup[] =>
    fitting.filter(({ group }) => wanted.includes(roles.get(group)));
  if (head === undefined) return inRole('current', 'other');
  const terms = head.terms.filter(({ since }) => since <= at);
  const chosen = (await latestStored(terms, all, location, at)) ?? inRole('current', 'former').at(-1);
  if (chosen === undefined) return inRole('other');
  return [chosen, ...inRole('other').filter(({ last }) => last.modifiedAt >= head.terms[0].since)];
}

/** Returns the group of the latest term that has a snapshot. It never skips a group whose snapshots were lost. */
export async function latestStored(
  terms: readonly Term[],
  groups: readonly FoundGroup[],
  location: string,
  at = Number.POSITIVE_INFINITY,
): Promise<FoundGroup | undefined> {
  for (const { group, isStored } of terms) {
    const found = groups.find((one) => one.group === group);
    // A writer may have died between its first snapshot and the entry that makes that count.
    if (found !== undefined && found.earliest <= at && (isStored || (await found.part.base()))) return found;
    // A group that has expired has nothing older left.
    const hasExpired = Number.isFinite(at) && groups.every(({ earliest }) => earliest > at);
    if (found === undefined && isStored && !hasExpired) {
      throw damagedArchive(
        location,
        `it has lost the group ${group.slice(0, 12)}. Put it back, or choose another --group`,
      );
    }
  }
  return undefined;
}

/** Returns the role of each group of a mesh, or of all meshes, and the writers that the heads name. */
export async function standingsIn(stores: ArchiveStores, mesh?: string): Promise<Map<string, Standing>> {
  const standings = new Map<string, Standing>();
  const listed = (await listGroups(stores)).filter((one) => one.newest && one.mesh === (mesh ?? one.mesh));
  for (const [name, groups] of Map.groupBy(listed, (one) => one.mesh ?? '')) {
    const { head } = await new HeadObject(stores.root, name).read();
    for (const [group, role] of rolesIn(head, groups)) {
      const writer = head?.terms.find((term) => term.group === group)?.writer;
      standings.set(group, { role, ...(writer && { writer }) });
    }
  }
  return standings;
}

interface Standing {
  readonly role: ArchiveRole;
  readonly writer?: string;
}
