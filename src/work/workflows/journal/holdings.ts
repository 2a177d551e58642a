/**
 * What runs hold in other reducers: a lock, for example, or a vote that they have opened (`JournalWait.holdings`).
 * A run takes each with a wait, which that reducer answers. A holding has no lease, so it stays through sleep and crashes.
 *
 * Invariant: a holding is freed when its wait fails, when an entry `frees` it, or when its run ends.
 */

import { encodeValue } from '../../../base/encoding/codec.ts';
import { type NodeId, noNode } from '../../../base/identity/node-id.ts';
import type { Value } from '../../../base/value.ts';
import { primitiveRules } from '../../../protocols/coordination/primitives/rules.ts';
import { type Answer, done } from '../../../protocols/store/declare.ts';
import { type JournalCommand, runTopic } from './commands.ts';
import type { Change } from './rows/change.ts';
import { add, isStale, watchTimeouts } from './rows/entries.ts';
import { payerOf, type Run } from './rows/run.ts';
import { calls, doubts, holdings, part } from './rows/tables.ts';
import type { Holding } from './rows/waits.ts';

/** `journal.hold` accepts only the commands that a kind of wait declares. */
const holdingOf = ({ declared }: Change, command: string): Holding =>
  declared.waits.flatMap((kind) => kind.holdings).find(({ take }) => take === command) as Holding;

export function hold(
  change: Change,
  node: NodeId,
  run: Run,
  { call, name, timeoutMs, command }: JournalCommand & { kind: 'journal.hold' },
): Answer {
  const { rows, context, date } = change;
  if (run.undoing !== undefined || isStale(rows, run, { kind: 'waits', call, name })) return done(run.length);
  add(rows, run, { kind: 'waits', at: date, node, call, name, timeoutMs });
  rows.put(holdings, [run.number, call], [command.kind, command.id], payerOf(run, node));
  run.holdings += 1;
  if (timeoutMs !== undefined) watchTimeouts(change, run);
  context.emit(runTopic(run.id), true);
  const answer = context.forward(command, node, { call: [run.number, call], run: run.id });
  return answer.ok ? done(run.length) : answer;
}

/** Ends the wait of a holding. Returns false if it is over already. */
export function settleHolding(change: Change, run: Run, call: number, value: Value): boolean {
  const { rows, date } = change;
  const [wait, held] = [rows.get(calls, [run.number, part.call, call]), rows.get(holdings, [run.number, call])];
  if (wait === undefined || wait === true || held === undefined) return false;
  add(rows, run, { kind: 'done', at: date, node: run.starter, call, name: wait[1], value: encodeValue(value) });
  watchTimeouts(change, run);
  if (holdingOf(change, held[0]).endsWithAnswer) forgetHolding(change, run, call);
  return true;
}

/** Frees what a call holds, or cancels what it has called or asked. */
export function free(change: Change, run: Run, call: number): void {
  for (const { withdraw } of change.declared.waits) withdraw?.(change, run, call);
  const holding = run.holdings > 0 ? change.rows.get(holdings, [run.number, call]) : undefined;
  if (holding === undefined) return;
  forgetHolding(change, run, call);
  if (run.isSuspended) change.rows.delete(doubts, [run.number, call]);
  giveUp(change, run, call, holding);
}

/** Frees a holding in its own reducer. For a lock, the answer is the command that takes it again. */
export function giveUp(change: Change, run: Run, call: number, [take, id]: readonly [string, string]): Answer {
  const holding = holdingOf(change, take);
  const isLost = holding.reportsLoss && run.undoing === 'cancelled' && change.context.follows(primitiveRules.gone);
  const command = { kind: holding.free, id, ...(isLost && { isLost }) };
  return change.context.forward(command, noNode, { call: [run.number, call], run: run.id });
}

function forgetHolding({ rows }: Change, run: Run, call: number): void {
  rows.delete(holdings, [run.number, call]);
  run.holdings -= 1;
}
