/**
 * Deletes what no restorable point needs. The *base* is the newest snapshot that is older than the retention.
 *
 * A writer leaves out a block only if the last snapshot or an entry since lists it. So by induction, each block that a
 * point after the base needs is listed by the base, or was written after it. All others are garbage, and stay so until
 * they are written again, which gives them another version. So this needs no lock, and any validator may run it.
 */
import type { Hash } from '../../../storage/chunk-store.ts';
import type { ObjectInfo } from '../../../storage/objects/object-store.ts';
import type { Ancestor, ArchiveStores } from './archive.ts';
import { inParallel } from './blocks.ts';
import { entryKey, groupKey, nameIn } from './format.ts';
import { ArchivePart, type Base } from './part.ts';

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

/** Returns true if a group's last entry is from before its successor began. Otherwise they are two meshes. */
export const hasEnded = (lastEntry: ObjectInfo, successor: ObjectInfo): boolean =>
  lastEntry.modifiedAt <= successor.modifiedAt;

/** Deletes the parts of ancestors that have ended, once their own retention has passed. `time` is agreed time. */
export async function deleteAncestors(
  stores: ArchiveStores,
  { group, signal }: ArchivePart,
  ancestors: readonly Ancestor[],
  time: number,
): Promise<void> {
  const { root } = stores;
  for (const ancestor of ancestors) {
    const named = await root.stat(groupKey(ancestor.group), signal);
    const own = named && (await root.stat(groupKey(group), signal));
    if (named === undefined || own === undefined) continue;
    const part = new ArchivePart(stores, ancestor.group, signal);
    const { value: newest } = await part.snapshots().next();
    // Without any snapshot, an earlier attempt has begun.
    if (newest !== undefined) {
      const last = (await part.lastEntry(newest.number)) ?? newest.object;
      if (!hasEnded(last, own) || time - last.modifiedAt <= newest.keepMs) return;
    }
    for (const folder of ['snapshots/', '']) {
      await inParallel(root.list(`${ancestor.group}/${folder}`, signal), (object) => root.delete(object, signal));
    }
    await root.delete(named, signal);
  }
}
