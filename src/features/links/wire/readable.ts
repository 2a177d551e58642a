import type { AccessGrant, Need } from '../../../base/access/access.ts';
import { allows } from '../../../base/access/grant.ts';
import type { Names } from '../../../crdt/documents/names.ts';

type Resource = 'agents' | 'maps' | 'variables' | 'documents';

/** Returns the names that each permission lets a peer read. */
export const readableIn = (grant: AccessGrant, resource: Resource): Names[] =>
  namesIn(grant, { verb: 'read', resource, name: undefined });

export const documentsIn = (grant: AccessGrant | undefined, verb: 'read' | 'write'): Names[] =>
  grant === undefined ? [] : namesIn(grant, { verb, resource: 'documents', name: undefined });

function namesIn(grant: AccessGrant, need: Need): Names[] {
  const { resource } = need;
  return (grant[resource] ?? []).flatMap((permission) => {
    const { name, prefix = '' }: { name?: string; prefix?: string } =
      typeof permission === 'string' ? { name: permission } : permission;
    const isAllowed = allows({ ...grant, [resource]: [permission] }, need);
    return isAllowed ? [{ start: name ?? prefix, isExact: name !== undefined }] : [];
  });
}
