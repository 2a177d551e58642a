import type { AccessGrant } from '../../../base/access/access.ts';
import { allows } from '../../../base/access/grant.ts';
import type { Names } from '../../../crdt/documents/names.ts';

/** Returns the names that each permission lets a peer read. */
export function readableIn(grant: AccessGrant, resource: 'agents' | 'maps' | 'variables' | 'documents'): Names[] {
  return (grant[resource] ?? []).flatMap((permission) => {
    const { name, prefix = '' }: { name?: string; prefix?: string } =
      typeof permission === 'string' ? { name: permission } : permission;
    const isRead = allows({ ...grant, [resource]: [permission] }, { verb: 'read', resource, name: undefined });
    return isRead ? [{ start: name ?? prefix, isExact: name !== undefined }] : [];
  });
}
