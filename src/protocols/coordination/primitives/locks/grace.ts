/**
 * A restored group may lack locks that their holders still rely on. So it begins with a *grace period*, in which it
 * grants nothing, like a restarted server of NFS. The stand-ins' reducer moves it through its stages:
 *
 * - `leases`: the leases of the former group run out.
 * - `homes`: the runs in other homes *reclaim* their locks, which have no lease. Elections go on meanwhile.
 *
 * A reclaim is never refused, so a resource may then have too many holders. Those from the backup are runs that cannot
 * act yet, or processes that have let go. At the end, each such run is told whether it has kept its lock.
 */
import { answersMap } from '../../../../base/access/owned-ids.ts';
import { table } from '../../../store/declare.ts';
import type { AcquireCommand } from './commands.ts';

/** The length of the first stage: a default lease. The holder of a longer lease asks the new group within this time. */
export const graceMs = 10_000;
/** Has an event at each stage. */
export const graceTopic = 'grants/grace';
/** The answer to a run whose lock has gone to another holder. */
export const displaced = false;

export type Stage = 'leases' | 'homes';
export const grace = table<[], Stage>('grant.grace');

/** No run takes these locks from another home. A home may need the second before it can answer at all. */
const neverReclaimed = ['zone/', 'founding/', `${answersMap}/`];

/** Claims on paths are only advisory, so they never wait. */
export function isWithheld(stage: Stage | undefined, { name, sort }: Pick<AcquireCommand, 'name' | 'sort'>): boolean {
  if (stage === undefined || sort === 'claim') return false;
  return stage === 'leases' || (sort !== 'election' && !neverReclaimed.some((prefix) => name.startsWith(prefix)));
}
