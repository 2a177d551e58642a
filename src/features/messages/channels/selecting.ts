/** Lets an operator find delayed messages, and give them up before they are due. */

import * as v from 'valibot';
import { ofNames, unlessValidator } from '../../../agents/shared/guard/checks.ts';
import { encodeValue } from '../../../base/encoding/codec.ts';
import type { Value } from '../../../base/value.ts';
import { type Answer, done, type RowCommandContext, type RowReader } from '../../../protocols/store/declare.ts';
import { message } from '../../../work/workflows/journal/rows/message.ts';
import { isDropped } from './by-agent.ts';
import { batchBytes, batchSize, type CommandOf, type QueryOf } from './commands.ts';
import { bounce } from './losses.ts';
import { agentsOf, delayed, parcels } from './rows.ts';

const [call] = message.options;

export function scanDelayed(rows: RowReader, { prefix, after, inputs }: QueryOf<'scanDelayed'>): Value {
  const messages: Value[] = [];
  let [room, rowsLeft] = [batchBytes, batchSize];
  for (const [[agent, id]] of rows.range(delayed, [], { from: [prefix], after })) {
    if (!agent.startsWith(prefix)) break;
    const parcel = rows.get(parcels, [id]);
    // A parcel is listed under its sender too.
    if (parcel?.receiver === agent && !isDropped(rows, id, parcel) && v.is(call, parcel.message)) {
      const { id: ofRun, method: action, sender, input } = parcel.message;
      const names = { id: ofRun, agent, action, run: sender.run, sender: sender.agent };
      const found = { ...names, parcel: id, delay: parcel.delay, input: inputs ? input : undefined };
      messages.push(found);
      room -= encodeValue(found).length;
    }
    if (--rowsLeft === 0 || room <= 0) return { messages, next: [agent, id] };
  }
  return { messages };
}

export function discardDelayed(context: RowCommandContext, { parcel: id, from }: CommandOf<'discardDelayed'>): Answer {
  const parcel = context.rows.get(parcels, [id]);
  if (parcel === undefined || !context.rows.has(delayed, [parcel.receiver, id])) return done(false);
  const refusal = unlessValidator(context, ofNames(agentsOf(parcel), context));
  if (refusal !== undefined) return refusal;
  bounce(context, id, { reason: 'discarded', from });
  return done(true);
}
