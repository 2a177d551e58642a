/** Who owns a run: assigning it, taking it away, and ending it. */

import type { NodeId } from '../../../base/identity/node-id.ts';
import { unpark } from './agent-runs.ts';
import type { Change } from './change.ts';
import { nodeTopic, runTopic } from './commands.ts';
import { add, addMove, entryAt } from './entries.ts';
import { keep } from './retention.ts';
import { mayReopen, ownerKeyOf, type Run } from './run.ts';
import { children, part } from './tables.ts';
import { watchTimeouts } from './timeouts.ts';
import type { Wishes } from './workers.ts';

/** How a node has lost a run. */
export type Loss = 'lost' | 'left';

/** Gives an ownerless run to a node that serves it, if there is one. */
export function assign(change: Change, run: Run, wishes: Wishes = {}): void {
  if (endsUnbegun(change, run) || run.refusal !== undefined || run.copying !== undefined) return;
  if (run.agent === undefined) assignToWorker(change, run, wishes);
  else unpark(change, run);
}

function assignToWorker(change: Change, run: Run, wishes: Wishes): void {
  const { workers } = change;
  // Once a node may have begun a step, the keys must stay as they are.
  const marking = run.isReused && run.token === 0 ? workers.choose({ ...run, isLarge: true }, wishes) : undefined;
  if (marking !== undefined) Object.assign(run, { isMarked: true, isLarge: true });
  const chosen = marking ?? workers.choose(run, wishes);
  if (chosen === undefined) return;
  const { context, time } = change;
  const { worker, version, keepMs } = chosen;
  worker.load += 1;
  run.owner = worker.node;
  run.holder = undefined;
  run.version = version;
  run.keepMs = keepMs;
  run.token = context.nextToken();
  worker.latest = run.token;
  addMove(change.rows, run, { kind: 'taken', at: time, node: worker.node, name: worker.name });
  if (worker.node === wishes.claimant) return; // The run is new, so nobody watches it yet.
  context.emit(nodeTopic(worker.node), run.id);
  context.emit(runTopic(run.id), true);
}

/** Ends a cancelled run that has nothing to undo. Returns whether it did. */
function endsUnbegun(change: Change, run: Run): boolean {
  if (run.undoing !== 'cancelled' || run.settled > 0) return false;
  if (run.holder !== undefined && change.workers.get(run.holder) !== undefined) return false;
  add(change.rows, run, { kind: 'ended', at: change.time, node: run.undoneBy as NodeId, name: 'cancelled' });
  end(change, run);
  change.context.emit(runTopic(run.id), true);
  return true;
}

/** Takes a run from its owner and reassigns it, preferably to another node. */
export function handOver(change: Change, run: Run, how: Loss = 'lost', to?: NodeId): void {
  const { owner } = run;
  if (owner === undefined) return;
  const topic = nodeTopic(ownerKeyOf(run));
  lose(change, run, how);
  assign(change, run, { last: owner, to });
  change.context.emit(topic, run.id);
  if (run.owner === undefined) change.context.emit(runTopic(run.id), true);
}

/** Removes the owner of a run, and records that. */
export function lose(change: Change, run: Run, kind: Loss): void {
  const name = run.taken === undefined ? undefined : entryAt(change.rows, run, run.taken).name;
  addMove(change.rows, run, { kind, at: change.time, node: run.owner as NodeId, name });
  release(change, run);
}

/** Removes the owner of a run. */
export function release({ rows, workers, agents }: Change, run: Run): void {
  if (run.agent !== undefined) {
    run.owner = undefined;
    agents.add(run.agent);
    return;
  }
  const worker = run.owner === undefined ? undefined : workers.get(run.owner);
  if (worker !== undefined && run.token > worker.floor) worker.load -= 1;
  run.owner = undefined;
  // Once the run has made a recorded call, its version must not change.
  const isBegun = run.settled + run.waiting > 0 || rows.first(children, [run.number, part.child]) !== undefined;
  if (!isBegun) run.version = 0;
}

/** Completes the `ended` entry of a run. */
export function end(change: Change, run: Run): void {
  release(change, run);
  unpark(change, run);
  if (run.parent !== undefined) unpark(change, change.runs.get(run.parent));
  if (!mayReopen(run)) run.waiting = 0;
  watchTimeouts(change, run);
  keep(change, run);
  change.deferred.add(run);
}
