import { type Finding, fail, unready, warn } from '../../../base/reporting/finding.ts';

/**
 * What a group of validators is to its mesh's archive:
 * - `current`: the mesh itself, which a restore gives;
 * - `former`: it was the current group, and another has replaced it. It confirms nothing more;
 * - `copy`: it was restored beside the mesh, or with `copy`;
 * - `other`: it has the mesh's name, but began without its data.
 */
export type ArchiveRole = 'current' | 'former' | 'copy' | 'other';

/** Says what it means that a group is not the current one. Health, the log and errors use the same words. */
export function findingOfRole(role: Exclude<ArchiveRole, 'current'>, location: string, group: string): Finding {
  const restore = `quorate restore --from ${location}`;
  const promote = `To make this one the mesh of the archive, stop the other, and run '${restore} --promote --group ${group.slice(0, 12)}'.`;
  switch (role) {
    case 'former':
      return unready(
        'writer',
        `this mesh confirms nothing, because another has replaced it in the archive ${location}`,
        `Stop it, or start its nodes empty and let them join the other. ${promote}`,
      );
    case 'copy':
      return warn(
        'writer',
        `this mesh is a copy of the one in the archive ${location}: it lacks what that confirmed after the restore, and a restore does not give its data`,
        `That is right for a rehearsal. ${promote}`,
      );
    case 'other':
      return fail(
        'writer',
        `the archive ${location} holds an earlier mesh of this name, and this one has started without its data`,
        `If the disks were lost, stop all nodes, move their data directories away, and restore the group that '${restore} --list' shows. A container without a disk needs archive.takeOver (--take-over). ${promote}`,
      );
  }
}

/** Returns a finding as the sentences of a message. */
export const asMessage = ({ found, advice }: Finding): string =>
  `${found.charAt(0).toUpperCase()}${found.slice(1)}. ${advice}`;
