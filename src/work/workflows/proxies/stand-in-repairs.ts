/** What brings a holding in a home and its stand-in in the root together again, when one of them has gone back in time. */
import type { Belief, Standing } from '../journal/stand-in-commands.ts';

/** `start` starts the stand-in, and `confirm` is an answer with a token. The others name their commands. */
export type Repair = 'start' | 'confirm' | 'answer' | 'replace' | 'reclaim' | 'displace';

/** `mayReclaim` is true during the root's grace period. */
export function repairOf(belief: Belief, standing: Standing, mayReclaim: boolean): Repair | undefined {
  const { state, hasRequest, isAsking, isReplaced } = belief;
  if (state === 'answered' || standing === 'open') return undefined;
  if (typeof standing === 'number') return state === 'holds' ? undefined : 'confirm';
  if (state === 'waits' || state === 'asked') {
    if (standing === 'queued' || standing === 'unconfirmed') return undefined;
    if (standing === 'missing' && hasRequest) return 'start';
    if (standing === 'missing' && isAsking) return undefined;
    return standing === 'freed' && hasRequest ? 'replace' : 'answer';
  }
  // Only the outcome shows that a holding without a request is no lock.
  if (standing === 'done' && !hasRequest) return 'confirm';
  // A restored home reclaims nothing, because its runs may have released what it shows.
  if (state === 'holds' && mayReclaim) {
    if (standing === 'queued' || standing === 'unconfirmed') return 'reclaim';
    if (standing === 'missing' && hasRequest) return 'start';
    if (hasRequest && !isReplaced) return 'replace';
  }
  return standing === 'unconfirmed' ? undefined : 'displace';
}
