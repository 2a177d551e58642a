/** The ids of forgotten runs. A new run with such an id needs other keys for its steps. */
import type { RowReader, Rows } from '../../../protocols/coordination/machine/rows.ts';
import { placeOf } from './bloom.ts';
import type { Run } from './run.ts';
import { usedIds } from './tables.ts';

/** About 200 KB when full. An error only makes the keys of a run longer. */
const blocks = 1_024;

export function mayHaveBeenUsed(rows: RowReader, id: string): boolean {
  const place = placeOf(id, blocks);
  return place.isIn(rows.get(usedIds, [place.block]));
}

export function rememberId(rows: Rows, { id, starter }: Run): void {
  const place = placeOf(id, blocks);
  const stored = rows.get(usedIds, [place.block]);
  if (!place.isIn(stored)) rows.put(usedIds, [place.block], place.addedTo(stored), { node: starter, name: '' });
}
