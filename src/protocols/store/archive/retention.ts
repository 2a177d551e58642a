/**
 * Deletes what no restorable point needs. The *base* is the newest snapshot that is older than the retention.
 *
 * A writer leaves out a block only if the last snapshot or an entry since lists it. So by induction, each block that a
 * point after the base needs is listed by the base, or was written after it. All others are garbage, and stay so until
 * they are written again, which gives them another version. So this needs no lock, and any validator may run it.
 */
import { ignoring } from '../../../base/catching.ts';
import type { Hash } from '../../../storage/chunk-store.ts';
import type { ObjectInfo } from '../../../storage/objects/object-store.ts';
import type { ArchiveSettings } from './archive.ts';
import { inParallel } from './blocks.ts';
import { entryKey, groupKey, nameIn, type SnapshotName } from './format.ts';
import type { Head } from './head.ts';
import { copyKey, type ListedGroup, listGroups, rolesIn } from './lineage.ts';
import type { ArchivePart, Base } from './part.ts';

/** The store's times are rounded, and its servers' clocks differ a little. Milliseconds. */
const marginMs = 5_000;

/** The longest time between snapshots. Deleted data outlasts the retention by about as much. */
export const snapshotIntervalMs = (keepMs: number): number => Math.min(Math.max(keepMs / 48, 15_000), 6 * 3_600_000);

/** `isInUse` also protects a block where the store ignores the version in a delete, or its clock was set back. */
export async function deleteBefore(
  part: ArchivePart,
  { entry, snapshot }: Base,
  isInUse: (hash: Hash) => boolean,
): Promise<void> {
  const { store, signal } = part;
  const stored = await store.stat(entryKey(entry.number), signal);
  if (stored === undefined) return;
  // In a copy of the archive, objects have the times of the copying, in any order.
  const before = Math.min(stored.modifiedAt, entry.writtenAt) - marginMs;
  const remove = (object: ObjectInfo): Promise<void> => store.delete(object, signal);
  async function* earlierEntries(): AsyncGenerator<ObjectInfo> {
    for await (const object of store.list('log/', signal)) {
      if (object.key >= entryKey(snapshot.from)) return;
      yield object;
    }
  }
  // Snapshots first, so that none is offered whose blocks are gone.
  await inParallel(part.snapshots(), async ({ number, object }) => number < entry.number && remove(object));
  await inParallel(earlierEntries(), remove);
  const listed = new Set(snapshot.blocks.map(({ hash }) => hash));
  await inParallel(store.list('blocks/', signal), async (object) => {
    const hash = nameIn(object.key);
    if (object.modifiedAt < before && !listed.has(hash) && !isInUse(hash)) await remove(object);
  });
}

/**
 * Deletes the former groups and the copies of a mesh, once they have rested for their own retention and no other group
 * borrows from them. Only the current group may call it. `time` is the agreed date.
 */
export async function deleteExpiredGroups(
  { stores, keepMs }: Pick<ArchiveSettings, 'stores' | 'keepMs'>,
  head: Head,
  time: number,
  signal?: AbortSignal,
): Promise<void> {
  const { root } = stores;
  const groups = (await listGroups(stores, '', signal)).filter(({ mesh }) => mesh === head.mesh);
  const roles = rolesIn(head, groups);
  const horizonOf = ({ newest }: ListedGroup): number => time - (newest?.keepMs ?? keepMs);
  // A mesh that merely has the same name is never deleted.
  const ended = groups.filter(({ group }) => roles.get(group) === 'former' || roles.get(group) === 'copy');
  const expired = new Map(
    ended.filter((one) => endOf(one, head, groups) < horizonOf(one)).map((one) => [one.group, one]),
  );
  const lenders = new Set<string>();
  const noteLenders = async (borrower: ListedGroup, fits: (name: SnapshotName) => boolean): Promise<void> => {
    const [parent] = borrower.ancestors;
    const lender = parent && expired.get(parent.group);
    if (parent === undefined || lender === undefined || !(await mayBorrow(borrower.part, fits))) return;
    lenders.add(lender.group);
    await noteLenders(lender, ({ seq }) => seq <= parent.seq);
  };
  for (const kept of groups.filter(({ group }) => !expired.has(group))) {
    await noteLenders(kept, ({ writtenAt }) => writtenAt <= horizonOf(kept));
  }
  // The oldest goes first, because the role of a group may follow from its descendant.
  for (const { group } of [...expired.values()].sort((a, b) => a.first.modifiedAt - b.first.modifiedAt)) {
    if (lenders.has(group)) continue;
    for (const folder of ['snapshots/', '']) {
      await inParallel(root.list(`${group}/${folder}`, signal), (object) => root.delete(object, signal));
    }
    for (const key of [groupKey(group), copyKey(group)]) {
      const object = await root.stat(key, signal);
      if (object !== undefined) await root.delete(object, signal);
    }
  }
}

/** Returns when a group's retention began. A mesh may have been down for long before a restore replaced it. */
function endOf({ group, last }: ListedGroup, { terms }: Head, groups: readonly ListedGroup[]): number {
  const next = terms[terms.findIndex((term) => term.group === group) - 1];
  const children = groups.filter(({ ancestors }) => ancestors[0]?.group === group);
  return Math.max(last.modifiedAt, next?.since ?? 0, ...children.map(({ first }) => first.modifiedAt));
}

/** Looks at the newest snapshot that fits, or else at the oldest. One that cannot be read may borrow. */
async function mayBorrow(part: ArchivePart, fits: (name: SnapshotName) => boolean): Promise<boolean> {
  const earliest = await part.earliest();
  const base = await part.base((name) => fits(name) || name.writtenAt === earliest).catch(ignoring('KEY_INVALID'));
  return base?.snapshot.borrows !== false;
}
