/**
 * The keys that a run takes over from the earlier tries of its work. A step that has failed or was interrupted may have
 * had its effect, and the journal need not even name it. So every step keeps its key, except those that are listed.
 *
 * Steps are named as in their keys: `charge.0` is the first call with the name `charge`.
 */

import type { KeptKeys } from '../../journal/replies.ts';

export function keptKeyOf({ prefix, steps }: KeptKeys, step: string, ownPrefix: string): string {
  const listed = steps[step];
  return listed ?? ((listed === null ? undefined : prefix) ?? ownPrefix) + step;
}
