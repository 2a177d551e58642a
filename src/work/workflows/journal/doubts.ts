/**
 * A restored run may believe that it holds a lock which it has since released, and which another holder has now. So each
 * of its locks is *in doubt* until the primitive answers again, and the run is *suspended*: no node executes it.
 *
 * A run that is displaced from a lock takes it again, unknown to its code. It first gives up the locks that it took
 * later, and then takes them all in their order. So programs that agree on an order still cannot deadlock.
 *
 * Invariant: an open run is suspended exactly while it has a row in `doubts`.
 */
import { encodeValue } from '../../../base/encoding/codec.ts';
import { noNode } from '../../../base/identity/node-id.ts';
import type { Value } from '../../../base/value.ts';
import { displaced } from '../../../protocols/coordination/primitives/locks/grace.ts';
import { runTopic } from './commands.ts';
import { cancelChildren } from './deferred-work.ts';
import { free, giveUp } from './holdings.ts';
import { assign, handOver } from './owners.ts';
import type { Change } from './rows/change.ts';
import { add, isWaiting } from './rows/entries.ts';
import { payerOf, type Run } from './rows/run.ts';
import { delegationOf } from './rows/stand-in-rows.ts';
import { type Doubt, doubts, holdings } from './rows/tables.ts';

/** Returns the name of the lock that a call holds or waits for. */
function lockOf({ rows }: Change, run: Run, call: number): string | undefined {
  const [kind, id = ''] = rows.get(holdings, [run.number, call]) ?? [];
  if (kind !== 'standIns.hold') return kind === 'grant.hold' ? id : undefined;
  const { lock, request } = delegationOf(rows, id);
  return request === undefined && isWaiting(rows, [run.number, call]) ? undefined : lock;
}

function doubt(change: Change, run: Run, call: number, found: Doubt): void {
  change.rows.put(doubts, [run.number, call], found, payerOf(run));
  run.isSuspended = true;
  handOver(change, run, 'left');
  if (run.agent !== undefined) change.agents.add(run.agent);
}

export function doubtAllLocks(change: Change): void {
  const { rows, runs } = change;
  for (const [key] of rows.range(holdings, [])) {
    const [number, call] = key;
    const run = runs.get(number) as Run;
    const lock = lockOf(change, run, call);
    if (lock === undefined || run.ended !== undefined || isWaiting(rows, key) || rows.has(doubts, key)) continue;
    doubt(change, run, call, { lock, phase: 'unconfirmed' });
  }
}

/** Takes the answer for a lock that is in doubt or displaced. Returns false for any other answer. */
export function answerDoubt(change: Change, run: Run, call: number, value: Value): boolean {
  const { rows } = change;
  const found = run.isSuspended ? rows.get(doubts, [run.number, call]) : undefined;
  // The answer was given before the run gave this lock up.
  if (found?.phase === 'yielded') return true;
  if (value === displaced) giveUpFrom(change, run, call);
  else if (found === undefined) return false;
  else if (value === undefined) fail(change, run, call, found.lock);
  else rows.delete(doubts, [run.number, call]);
  takeNext(change, run);
  return true;
}

function giveUpFrom(change: Change, run: Run, first: number): void {
  const { rows } = change;
  for (const [key, holding] of rows.range(holdings, [run.number], { from: [run.number, first] })) {
    const [, call] = key;
    const lock = lockOf(change, run, call);
    if (lock === undefined || rows.get(doubts, key)?.phase === 'yielded') continue;
    const answer = giveUp(change, run, call, holding);
    const command = (answer.ok ? answer.value : undefined) as Doubt['command'];
    doubt(change, run, call, { lock, phase: 'yielded', command });
  }
}

/** Asks for the first lock that the run has given up, once it is sure of the earlier ones. After the last, it goes on. */
function takeNext(change: Change, run: Run): void {
  const { rows, context } = change;
  for (const [key, { lock, phase, command }] of rows.range(doubts, [run.number])) {
    if (phase !== 'yielded') return;
    const answer = command && context.forward(command, noNode, { call: key, run: run.id });
    if (!answer?.ok) fail(change, run, key[1], lock);
    else if (isWaiting(rows, key)) rows.delete(doubts, key);
    else {
      rows.put(doubts, key, { lock, phase: 'asked' }, payerOf(run));
      return;
    }
  }
  run.isSuspended = false;
  if (run.owner === undefined) assign(change, run);
  context.emit(runTopic(run.id), true);
}

/** Fails a run that cannot have its lock back, as when the lock has other permits by now. */
function fail(change: Change, run: Run, call: number, lock: string): void {
  free(change, run, call);
  if (run.undoing !== undefined) return;
  const value = encodeValue({ lostLock: lock });
  add(change.rows, run, { kind: 'failing', at: change.date, node: run.starter, value });
  cancelChildren(change, run);
}
