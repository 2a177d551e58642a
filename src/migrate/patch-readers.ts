/**
 * A node of 0.4.0 stays a member after its group has moved to format 10, and cannot read patched states. So while there
 * is such a member, hosts store whole states, and when one joins, the validators fold all patches.
 *
 * This only spares that node a wait. It never gets a base without its patches, because the reducer refuses that.
 */
import type { NodeId } from '../base/identity/node-id.ts';
import type { Member, Membership } from '../protocols/membership/membership.ts';
import { featureFormats } from '../protocols/store/machine/formats.ts';

/** Calls `onOldMember` when such a node joins or returns. Returns a test of whether all members read patches. */
export function watchPatchReaders(membership: Membership, onOldMember: () => void): () => boolean {
  const old = new Set<NodeId>();
  const note = ({ id, state, formats }: Member): void => {
    const isOld = formats !== undefined && formats.state < featureFormats.statePatches;
    if (!isOld || state === 'left' || state === 'removed') old.delete(id);
    else if (!old.has(id)) {
      old.add(id);
      onOldMember();
    }
  };
  membership.members().forEach(note);
  membership.on('change', ({ member }) => note(member));
  return () => old.size === 0;
}
