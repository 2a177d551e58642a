import type { AccessGrant } from '../../../base/access/access.ts';
import { allows } from '../../../base/access/grant.ts';

/** The names that one permission lets a peer read: those with a prefix, or exactly `start`. */
export interface Readable {
  readonly start: string;
  readonly isExact: boolean;
}

export function readableIn(grant: AccessGrant, resource: 'agents' | 'maps' | 'variables'): Readable[] {
  return (grant[resource] ?? []).flatMap((permission) => {
    const { name, prefix = '' }: { name?: string; prefix?: string } =
      typeof permission === 'string' ? { name: permission } : permission;
    const isRead = allows({ ...grant, [resource]: [permission] }, { verb: 'read', resource, name: undefined });
    return isRead ? [{ start: name ?? prefix, isExact: name !== undefined }] : [];
  });
}
