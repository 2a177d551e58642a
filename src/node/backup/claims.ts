/** What an operator's commands may do to the head of an archive. Neither displaces a group that renews its lease. */
import { QuorateError } from '../../base/errors.ts';
import { type Clock, realClock } from '../../base/runtime/clock.ts';
import type { ArchiveStores } from '../../protocols/store/archive/archive.ts';
import { type Claim, HeadObject, succeeded } from '../../protocols/store/archive/head.ts';
import { copyKey } from '../../protocols/store/archive/lineage.ts';
import { type FoundGroup, standingsIn } from './archived-groups.ts';

/** The timers of `realClock` would let a command end while it waits. */
const holdingClock: Clock = {
  ...realClock,
  after(ms, run) {
    const timer = setTimeout(run, ms);
    return { cancel: () => clearTimeout(timer) };
  },
};

/** Returns the claim of a group that continues this one. A mesh that merely has the head's name has none. */
export async function claimAfter(
  archive: ArchiveStores,
  { group, definition }: FoundGroup,
  clock = holdingClock,
): Promise<Claim | undefined> {
  const { role } = (await standingsIn(archive, definition.name)).get(group) ?? {};
  if (role === 'copy') return 'copy';
  const object = new HeadObject(archive.root, definition.name);
  if (role === 'other' && (await object.read()).head !== undefined) return undefined;
  const { head, isLive } = await object.observe(clock);
  return isLive ? 'copy' : (head?.beat ?? 'any');
}

export async function promote(
  { root }: ArchiveStores,
  { group, definition }: FoundGroup,
  clock = holdingClock,
): Promise<void> {
  const object = new HeadObject(root, definition.name);
  const term = { group, writer: '', isStored: true };
  while ((await object.read()).head?.terms[0].group !== group) {
    const seen = await object.observe(clock);
    if (seen.isLive) {
      const writer = seen.head?.terms[0].writer ?? '';
      const message = `The group ${group.slice(0, 12)} cannot become the mesh '${object.mesh}' of ${root.location}, because node ${writer} runs that mesh. Stop its validators first.`;
      throw new QuorateError('NOT_PERMITTED', message, { reason: 'in-use', writer });
    }
    // The group may be running, so the lease is not released.
    await object.write(seen, succeeded(seen.head, object.mesh, { ...term, since: Math.floor(clock.wallNow()) }));
  }
  const mark = await root.stat(copyKey(group));
  if (mark !== undefined) await root.delete(mark);
}
