/** Stores a message as a durable call. That needs no record of the agent, which becomes due and is woken. */

import type { NodeId } from '../../../../base/identity/node-id.ts';
import { kindAbove } from '../../../host-rules.ts';
import { enqueue } from '../owners.ts';
import type { Change } from '../rows/change.ts';
import { add } from '../rows/entries.ts';
import { firstInInbox, joinQueue } from '../rows/inboxes.ts';
import { spent } from '../rows/tables.ts';
import { createCall } from '../starts.ts';
import type { MessageOf } from './message.ts';

export interface Arrival {
  /** The node that pays for the rows. */
  readonly node: NodeId;
  /** The name of this group's home. */
  readonly home: string;
}

export function receiveCall(change: Change, message: MessageOf<'call'>, { node, home }: Arrival): void {
  const { rows, runs, date } = change;
  const { id, agent, method, input, subject, trace, sender } = message;
  if (runs.find(id) !== undefined || rows.has(spent, [id])) return;
  const workflow = `${kindAbove(agent)}.${method}`;
  const run = createCall(change, node, {
    id,
    workflow,
    subject,
    agent: [agent, 0, 0],
    namedKeys: true,
    generated: true,
  });
  run.sender = sender;
  if (home !== sender.home) run.home = home;
  add(rows, run, { kind: 'started', at: date, node, name: trace, value: input });
  if (firstInInbox(rows, run) === undefined) {
    joinQueue(change, run);
    enqueue(change, run, agent, false);
  }
  runs.saveOne(run);
}
