/** Answers `states.latest`, with which a scan reads many agents at once. */

import type { RowReader } from '../../../protocols/store/declare.ts';
import type { Query } from './commands.ts';
import { published, savesOf } from './saves.ts';
import { inRank } from './version-vector.ts';

const maxPageBytes = 64 * 1024;

/** Returns the winning save of each of the first agents, or undefined for one that has no state. */
export function latestSaves(rows: RowReader, { ids, withStates }: Extract<Query, { kind: 'states.latest' }>) {
  const saves = [];
  let room = maxPageBytes;
  for (const id of ids) {
    if (room <= 0) break;
    const [{ savedAt, state, isPatched } = {}] = inRank(published(savesOf(rows, id)));
    saves.push(state && { savedAt, ...(withStates && { state, isPatched }) });
    if (withStates) room -= state?.length ?? 0;
  }
  return saves;
}
