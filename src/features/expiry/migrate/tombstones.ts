/**
 * In format 10, an expiry leaves a tombstone. The move to a later format deletes those, in portions. They are the ones
 * that no node pays for, because every other deletion comes from a node.
 */

import type { NodeId } from '../../../base/identity/node-id.ts';
import type { Follows, RowContext, RowDeadline } from '../../../protocols/store/declare.ts';
import { tombstones } from '../../../work/gone.ts';
import { ExpiryReducer } from '../validator/reducer.ts';
import { expiryRules } from '../validator/rules.ts';

/** Begins the key of the deadline for the next portion. The last digest follows. */
const timerPrefix = 'tombstones after ';
const portionRows = 256;
const nobody = { node: '' as NodeId, name: '' };

export class ConvertingExpiryReducer extends ExpiryReducer {
  upgraded(before: Follows, context: RowContext): void {
    if (
      context.follows(expiryRules.freshAfterExpiry) &&
      before(expiryRules.idleExpiry) &&
      !before(expiryRules.freshAfterExpiry)
    )
      deleteSome('', context);
  }

  override expire(deadline: RowDeadline, context: RowContext): void {
    const key = String(deadline.key);
    if (key.startsWith(timerPrefix)) deleteSome(key.slice(timerPrefix.length), context);
    else super.expire(deadline, context);
  }
}

function deleteSome(after: string, { rows, time, schedule }: RowContext): void {
  const portion = rows
    .range(tombstones, [], { after: [after] })
    .take(portionRows)
    .toArray();
  for (const [key] of portion) if (rows.payerOf(tombstones, key) === nobody.node) rows.delete(tombstones, key);
  const [last] = portion[portionRows - 1] ?? [];
  if (last !== undefined) schedule({ at: time, key: timerPrefix + last[0], kind: 'timer' }, nobody);
}
