/** Tells a vote or auction that the run which answers its invitation was cancelled, or deleted with its agent. */
import { noNode } from '../../../base/identity/node-id.ts';
import { table } from '../../../protocols/store/declare.ts';
import { newcomers } from '../../gone.ts';
import { kindAbove } from '../../host-lists.ts';
import { lossOf } from './invitees.ts';
import type { Change } from './rows/change.ts';
import { payerOf, type Run } from './rows/run.ts';

/** The field of `journal.start`. The reducer that it names has checked it. */
export type Attends = {
  readonly kind: 'proposals.attend' | 'auction.attend' | 'invitees.add';
  readonly id: string;
  readonly opening?: number;
};

/** A row lasts until its run ends, or the vote or auction does. */
export const invitations = table<[run: number], Attends>('journal.invitation');

export function noteInvitation({ rows }: Change, run: Run, attends: Attends): void {
  rows.put(invitations, [run.number], attends, payerOf(run));
  const agent = run.agent as string;
  if (rows.has(newcomers, [agent])) rows.put(newcomers, [agent], true, { node: run.starter, name: kindAbove(agent) });
}

/** Call it once an ended run holds nothing. */
export function endInvitation({ rows, context }: Change, run: Run): void {
  const attends = rows.get(invitations, [run.number]);
  if (attends === undefined) return;
  rows.delete(invitations, [run.number]);
  if (run.ended !== 'cancelled') return;
  const agent = run.agent as string;
  const command = attends.kind === 'invitees.add' ? { ...attends, agent, isGone: true } : lossOf(attends, agent);
  // A vote or auction that is over refuses this, and changes nothing.
  context.forward(command, attends.kind === 'invitees.add' ? run.starter : noNode, {
    call: [run.number, -1],
    run: run.id,
  });
}
