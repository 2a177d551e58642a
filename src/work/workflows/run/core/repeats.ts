/** Tells from a journal whether a long step may still be passed on to a newer host, before it is repeated. Pure. */

import type { Entry } from '../../journal/commands.ts';

/** The newer host may refuse the agent, and hosts may disagree on which is newer. So the search for one ends. */
const maxOwners = 4;

/**
 * Returns whether an earlier owner has begun this call, and few have had the run since. A run that got stuck meanwhile
 * has come back for this host's code.
 */
export function mayPassOn(entries: readonly Entry[], call: number): boolean {
  const since = entries.slice(entries.findLastIndex((entry) => entry.call === call));
  const owners = since.filter(({ kind }) => kind === 'taken').length;
  return owners > 0 && owners <= maxOwners && !since.some(({ kind }) => kind === 'refused');
}
