/** Format 9 has no list of the delayed parcels of an agent. The move to a later format builds it, in portions. */

import { fieldOf } from '../../../base/thrown-fields.ts';
import { endOfDelay, type Follows, type RowContext, type RowDeadline } from '../../../protocols/store/declare.ts';
import { listByAgent } from '../channels/by-agent.ts';
import { batchSize } from '../channels/commands.ts';
import { ChannelsReducer } from '../channels/reducer.ts';
import { ofGroup, parcels, writeParcel } from '../channels/rows.ts';
import { messageRules } from '../channels/rules.ts';

/** Begins the key of the deadline that lists the next portion. The id of the last parcel follows. */
const listPrefix = 'list after ';

export class ConvertingChannelsReducer extends ChannelsReducer {
  upgraded(before: Follows, context: RowContext): void {
    if (context.follows(messageRules.delayIndex) && !before(messageRules.delayIndex)) listSome(context, 0);
  }

  override expire(deadline: RowDeadline, context: RowContext): void {
    const { key } = deadline;
    if (typeof key === 'string' && key.startsWith(listPrefix)) listSome(context, Number(key.slice(listPrefix.length)));
    else super.expire(deadline, context);
  }
}

function listSome(context: RowContext, after: number): void {
  const { rows, time, date } = context;
  const later = rows.range(parcels, [], { after: [after] });
  const portion = later.take(batchSize).toArray();
  for (const [[id], stored] of portion) {
    if (stored.delay === undefined || endOfDelay(...stored.delay, context) <= date) continue;
    const sender = fieldOf(fieldOf(stored.message, 'sender'), 'agent') as string | undefined;
    const parcel = { sender, ...stored };
    writeParcel(rows, id, parcel);
    listByAgent(rows, id, parcel);
  }
  const [last] = portion[batchSize - 1] ?? [];
  if (last !== undefined) context.schedule({ at: time, key: listPrefix + last[0], kind: 'timer' }, ofGroup);
}
