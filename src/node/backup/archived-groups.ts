/** Finds the groups in an archive, and chooses the one to restore. */
import { isQuorateError, QuorateError } from '../../base/errors.ts';
import type { ArchiveStores } from '../../protocols/coordination/archive/archive.ts';
import { damagedArchive, groupKey, nameIn } from '../../protocols/coordination/archive/format.ts';
import { ArchivePart } from '../../protocols/coordination/archive/part.ts';
import { hasEnded } from '../../protocols/coordination/archive/retention.ts';
import { decodeDefinition, type GroupDefinition, idOf } from '../../protocols/coordination/group/definition.ts';
import type { ObjectInfo } from '../../storage/objects/object-store.ts';

export interface FoundGroup {
  readonly definition: GroupDefinition;
  readonly part: ArchivePart;
  readonly earliest: number;
  /** The object that names the group, and its last entry. */
  readonly first: ObjectInfo;
  readonly last: ObjectInfo;
}

export interface Wanted {
  readonly at: number;
  readonly mesh?: string | undefined;
  readonly group?: string | undefined;
}

/** Needs no key: it reads only the names of encrypted objects. Oldest first. */
export async function groupsIn(stores: ArchiveStores, idPrefix = ''): Promise<FoundGroup[]> {
  const found: FoundGroup[] = [];
  for await (const first of stores.root.list(groupKey(''))) {
    const id = nameIn(first.key);
    if (!/^[\da-f]{64}$/.test(id) || !id.startsWith(idPrefix)) continue;
    const definition = decodeDefinition((await stores.root.get(first.key)) ?? new Uint8Array(0));
    if (definition === undefined || idOf(definition) !== id) {
      throw damagedArchive(stores.root.location, `${first.key} was changed. Put it back, or choose another --group`);
    }
    const part = new ArchivePart(stores, id);
    const [{ value: newest }, earliest] = await Promise.all([part.snapshots().next(), part.earliest()]);
    // The newest snapshot may lack its own entry.
    const last = newest && ((await part.lastEntry(newest.number)) ?? newest.object);
    if (last && earliest !== undefined) found.push({ definition, part, earliest, first, last });
  }
  return found.sort((a, b) => a.earliest - b.earliest);
}

/** Returns why a group cannot be restored, or undefined. */
export async function failureOf({ part }: FoundGroup): Promise<string | undefined> {
  try {
    return (await part.base()) === undefined ? 'It has no sound snapshot.' : undefined;
  } catch (error) {
    if (isQuorateError(error, 'KEY_INVALID')) return error.message;
    throw error;
  }
}

export const iso = (time: number): string => new Date(time).toISOString();

/** Throws `NOT_FOUND`, or `INVALID_ARGUMENT` if several meshes fit. */
export async function chooseGroup(stores: ArchiveStores, { at, mesh, group }: Wanted): Promise<FoundGroup> {
  const { location } = stores.root;
  const all = await groupsIn(stores, group);
  const fitting = all.filter(
    ({ definition, earliest }) => earliest <= at && (mesh ?? definition.name) === definition.name,
  );
  const isSucceeded = ({ part, last }: FoundGroup): boolean =>
    fitting.some(
      ({ definition, first }) => definition.recovers.some((one) => one.group === part.group) && hasEnded(last, first),
    );
  const latest = fitting.filter((one) => !isSucceeded(one));
  if (latest.length === 1) return latest[0] as FoundGroup;
  const listed = (latest.length > 1 ? latest : all)
    .map(
      ({ definition, part, earliest, last }) =>
        `'${definition.name}' (group ${part.group.slice(0, 12)}) from ${iso(earliest)} to ${iso(last.modifiedAt)}`,
    )
    .join('; ');
  if (latest.length > 1) {
    throw new QuorateError(
      'INVALID_ARGUMENT',
      `Several groups of validators have written to ${location}: ${listed}. Choose one with --group.`,
      { location },
    );
  }
  const what = [
    mesh && ` of the mesh '${mesh}'`,
    group && ` of the group ${group}`,
    Number.isFinite(at) ? ` from ${iso(at)} or earlier` : '',
  ].join('');
  const hint = listed === '' ? "Give the same location as in the option 'archive'" : `It has ${listed}`;
  throw new QuorateError('NOT_FOUND', `${location} has no backup${what}. ${hint}.`, { location });
}
