/**
 * Who owns a run: assigning it, taking it away, and ending it.
 *
 * The run of a workflow goes to a worker that serves it, or waits in line until one has room. The durable calls of one
 * agent form a queue, and the first goes to the node that holds the agent's record. Either may be *parked*: it has no
 * owner until its next signal or timer, so that it takes no memory and its agent can sleep.
 *
 * Invariants:
 * - Only the first run in an agent's queue has an owner, and the invitations beside it. The owner can write only while it
 *   holds the record.
 * - An agent is due (`work/holds.ts`) exactly while one of those can go on (`rows/phase.ts`).
 */

import type { NodeId } from '../../../base/identity/node-id.ts';
import type { Value } from '../../../base/value.ts';
import { type Answer, done, type RowDeadline, type RowReader, timeOfDate } from '../../../protocols/store/declare.ts';
import { holderToken, setDue, validHoldOf } from '../../holds.ts';
import { workRules } from '../../rules.ts';
import {
  entryRow,
  forEver,
  maxToldBytes,
  nodeTopic,
  pollMs,
  runTopic,
  type WholeEntry,
  type Written,
} from './commands.ts';
import { refused } from './refusals.ts';
import { reservedAs } from './reserved.ts';
import { keep } from './retention.ts';
import type { Change, Declared } from './rows/change.ts';
import { add, addMove, entryAt, watchTimeouts } from './rows/entries.ts';
import { droppedUpTo, firstOpenOf } from './rows/fair-queue.ts';
import { parkedPrefix } from './rows/holds.ts';
import { firstInInbox, moveInboxes, stepAside } from './rows/inboxes.ts';
import { hasLine, joinLine } from './rows/lines.ts';
import { messageMark } from './rows/message.ts';
import {
  agentOf,
  hasInbox,
  hasSentInput,
  isOutOfQueue,
  mayReopen,
  ownerKeyOf,
  payerOf,
  payerWith,
  type Run,
} from './rows/run.ts';
import { children, part, ready } from './rows/tables.ts';
import type { PlacementHints } from './rows/workers.ts';
import { leaseIfResting } from './worker-leases.ts';

/** How a node has lost a run. */
export type Loss = 'lost' | 'left';

/** Gives an ownerless run to a node that serves it, if there is one. */
export function assign(change: Change, run: Run, hints: PlacementHints = {}): void {
  if (endsUnbegun(change, run) || change.phaseOf(run).denied === 'assignment') return;
  if (run.agent === undefined) assignToWorker(change, run, hints);
  else unpark(change, run);
}

/** A run that is new or was parked overtakes nobody. One that was interrupted, or must be undone, goes first. */
function assignToWorker(change: Change, run: Run, hints: PlacementHints): void {
  const hasWaited = run.token === 0 || (run.parkedUntil ?? run.place) !== undefined;
  const where = hasWaited && run.undoing === undefined ? 'back' : 'front';
  endParking(change, run);
  if (followHolds(change, run)) return;
  const isBehind =
    where === 'back' && hasLine(change.rows, run.workflow) && change.workers.choose(run, hints) !== 'unserved';
  // A step is noted once it has run for a second, so a run without notes has no long step to repeat.
  const prefersNewest = !hasWaited && run.notes > 0;
  if (isBehind || giveToWorker(change, run, { ...hints, prefersNewest }) === 'full') joinLine(change, run, where);
}

export function giveToWorker(change: Change, run: Run, hints: PlacementHints): 'given' | 'full' | 'unserved' {
  const { workers } = change;
  if (followHolds(change, run)) return 'unserved';
  // Once a node may have begun a step, the keys must stay as they are.
  const marking = run.isReused && run.token === 0 ? workers.choose({ ...run, isLarge: true }, hints) : 'unserved';
  if (marking !== 'unserved') Object.assign(run, { isMarked: true, isLarge: true });
  const chosen = marking === 'unserved' ? workers.choose(run, hints) : marking;
  if (chosen === 'full') return chosen;
  run.isInLine = false;
  if (chosen === 'unserved') {
    const reserved = reservedAs(change, run.workflow);
    if (reserved) change.context.emit(reserved.topic, true);
    return chosen;
  }
  const { context, date } = change;
  const { worker, version, keepMs, hasNamedKeys } = chosen;
  if (run.token === 0) run.hasNamedKeys = hasNamedKeys;
  leaseIfResting(change, worker);
  worker.load += 1;
  run.owner = worker.node;
  run.holder = undefined;
  run.place = undefined;
  run.version = version;
  run.keepMs = keepMs;
  run.token = context.nextToken();
  worker.latest = run.token;
  workers.count(run, chosen);
  addMove(change.rows, run, { kind: 'taken', at: date, node: worker.node, name: worker.name });
  if (worker.node === hints.claimant) return 'given'; // The run is new, so nobody watches it yet.
  context.emit(nodeTopic(worker.node), run.id);
  context.emit(runTopic(run.id), true);
  return 'given';
}

/** Ends a cancelled run that has nothing to undo. Returns whether it did. */
function endsUnbegun(change: Change, run: Run): boolean {
  if (run.undoing !== 'cancelled' || run.settled > 0) return false;
  if (run.holder !== undefined && change.workers.get(run.holder) !== undefined) return false;
  add(change.rows, run, { kind: 'ended', at: change.date, node: run.undoneBy as NodeId, name: 'cancelled' });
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
  addMove(change.rows, run, { kind, at: change.date, node: run.owner as NodeId, name });
  release(change, run);
}

/** Removes the owner of a run. */
export function release(change: Change, run: Run): void {
  if (run.agent !== undefined) {
    // A host that knows no messages states no version, and cannot say that the one which it refuses steps aside.
    if (run.refusal !== undefined && run.version === 0) stepAside(change.rows, run);
    for (const one of change.declared.parts) one.onReleased?.(change, run);
    run.owner = undefined;
    change.agents.add(run.agent);
    return;
  }
  const { rows, workers, lines } = change;
  const worker = run.owner === undefined ? undefined : workers.get(run.owner);
  if (worker !== undefined && run.token > worker.floor) worker.load -= 1;
  if (run.owner !== undefined) workers.uncount(run, run.owner);
  lines.add(run.workflow);
  run.owner = undefined;
  // Once the run has made a recorded call, its version must not change.
  const isBegun = run.settled + run.waiting > 0 || rows.first(children, [run.number, part.child]) !== undefined;
  if (!isBegun && run.parkedUntil === undefined) run.version = 0;
}

/** Completes the `ended` entry of a run. */
export function end(change: Change, run: Run): void {
  release(change, run);
  unpark(change, run);
  if (run.parent !== undefined) unpark(change, change.runs.get(run.parent));
  if (!mayReopen(run)) run.waiting = 0;
  watchTimeouts(change, run);
  keep(change, run);
  if (run.sender !== undefined) change.mail.reply(change, run);
  change.deferred.add(run);
}

/** Lets the holds of parts begin or end, and returns whether one of them applies. */
export function followHolds(change: Change, run: Run): boolean {
  let isHeld = false;
  for (const hold of change.declared.holds) {
    hold.follow(change, run);
    isHeld ||= hold.applies(run);
  }
  return isHeld;
}

/** Returns whether a part would hold a new call of this agent. */
export const isCovered = ({ rows, declared }: Change, agent: string): boolean =>
  declared.holds.some((hold) => hold.covers(rows, agent));

const timer = ({ number }: Run, at: number): RowDeadline => ({ at, key: `${parkedPrefix}${number}`, kind: 'timer' });

export function isDropped(rows: RowReader, run: Run): boolean {
  const agent = agentOf(run);
  return agent !== undefined && run.number <= droppedUpTo(rows, agent);
}

/** Returns the numbers of the first invitations that can go on, without those that were deleted with their agent. */
function firstInvitationsOf(rows: RowReader, agent: string): number[] {
  if (rows.first(ready, [agent]) === undefined) return [];
  const kept = rows.range(ready, [agent], { after: [agent, droppedUpTo(rows, agent)] });
  return Array.from(kept.take(maxInvitations), ([[, number]]) => number);
}

/** Returns the number of the run that an open call of an agent waits for, or its own if it is the first. */
export const aheadOf = (rows: RowReader, run: Run): number | undefined =>
  isOutOfQueue(run) ? firstInInbox(rows, run) : firstOpenOf(rows, run.agent as string);

/** Brings the queues of agents up to date with what a change has done so far. */
export function saveQueues(change: Change): void {
  change.runs.save();
  if (change.inboxes.size > 0) moveInboxes(change);
}

/** Returns whether the owner of a run has lost the record of its agent. */
export const hasLostRecord = (rows: RowReader, { agent, hold }: Run): boolean =>
  agent !== undefined && holderToken(rows, agent) !== hold;

/** Returns the refusal for a command that only the run's present owner may give. */
export function notOwnedBy(
  { rows }: Change,
  node: NodeId,
  run: Run,
  { token }: { readonly token: number },
): Answer | undefined {
  const isOwner = run.owner === node && run.token === token && !hasLostRecord(rows, run);
  return isOwner ? undefined : refused('STALE_TOKEN', { id: run.id, token, highest: run.token });
}

/**
 * Invitations and questions that one agent works on at once. The others wait until one of these ends or only waits.
 * @limit Agents
 */
export const maxInvitations = 32;

/** Returns the runs of an agent whose turn it is: the first in its queue, and its first invitations. */
export function turnsOf({ rows, runs }: Change, agent: string): Run[] {
  const numbers = [firstOpenOf(rows, agent), ...firstInvitationsOf(rows, agent)];
  return numbers.flatMap((number) => (number === undefined ? [] : (runs.get(number) ?? [])));
}

/** Gives an agent's runs to its holder, or has the agent woken. Its holder is not told of `claimed`. */
export function advance(change: Change, agent: string, claimed?: Run): void {
  saveQueues(change);
  const turns = turnsOf(change, agent);
  for (const run of turns) followHolds(change, run);
  const due = turns.filter((run) => change.phaseOf(run).canGoOn);
  setDue(agent, due[0] && payerWith(due[0]), change.context);
  for (const run of due) {
    // An invitation may have been beyond the first ones when the record changed hands.
    if (run.isBeside && run.owner !== undefined && hasLostRecord(change.rows, run)) lose(change, run, 'left');
    // When many readings expire at once, their timers lag. That of this one drops it, and advances the agent again.
    if (change.mail.hasExpired(change, run)) continue;
    if (run.owner === undefined) giveToHolder(change, run, agent, run === claimed);
  }
  change.agents.delete(agent);
}

/** Queues a new call. That of a free agent gets its owner before its head is saved, so that the head is written once. */
export function enqueue(change: Change, run: Run, agent: string, isClaimed = true): void {
  const { rows, context } = change;
  if (context.follows(workRules.leanCalls) && !run.isBeside && firstOpenOf(rows, agent) === undefined) {
    if (followHolds(change, run)) return;
    setDue(agent, payerWith(run), context);
    giveToHolder(change, run, agent, isClaimed);
  } else if (isClaimed) advance(change, agent, run);
}

/** Like `enqueue`, for the question of a round. One command brings many, so the first of an agent needs no `advance`. */
export function enqueueQuestion(change: Change, run: Run, agent: string): void {
  if (followHolds(change, run)) return;
  if (change.rows.first(ready, [agent]) !== undefined) change.agents.add(agent);
  else {
    setDue(agent, payerWith(run), change.context);
    giveToHolder(change, run, agent, false);
  }
}

export function giveToHolder(
  { rows, context, date, declared }: Change,
  run: Run,
  agent: string,
  isClaimed: boolean,
): void {
  const hold = validHoldOf(rows, agent);
  if (hold === undefined) return;
  run.owner = hold.node;
  run.hold = hold.token;
  run.token = context.nextToken();
  addMove(rows, run, { kind: 'taken', at: date, node: hold.node });
  if (isClaimed) return;
  // No answer brings the run of a message to its host, so the event does.
  const first = run.sender && firstEntriesOf(rows, run, maxToldBytes);
  context.emit(nodeTopic(ownerKeyOf(run)), first === undefined ? run.id : ownedRowOf(declared, run, first));
  context.emit(runTopic(run.id), true);
}

/** Returns the entries of a run that is only started and taken, unless its input has more than `maxBytes`. */
export function firstEntriesOf(rows: RowReader, run: Run, maxBytes = Number.POSITIVE_INFINITY): Value {
  if (run.length !== 2) return undefined;
  const first = [entryAt(rows, run, 0), entryAt(rows, run, 1)];
  if (first.some(({ value }) => (value?.length ?? 0) > maxBytes)) return undefined;
  return first.map(({ kind, at, node, name, value }) => [kind, at, node, name, undefined, value, undefined]);
}

/** Returns an `OwnedRow`, which ends with its last field that is set. */
export function ownedRowOf({ standingOf }: Declared, run: Run, first: Value): Value {
  const { id, version, token, length, subject } = run;
  const workflow = hasSentInput(run) ? run.workflow + messageMark : run.workflow;
  const mark = run.isMarked ? run.number : undefined;
  const held = run.agent === undefined ? undefined : [run.agent, run.hold];
  const flags = [run.hasNamedKeys || undefined, hasSentInput(run) || undefined];
  const standing = standingOf(run);
  const row = [id, workflow, version, token, length, first, mark, held, subject, ...flags, run.sender?.round, standing];
  return row.slice(0, row.findLastIndex((field) => field !== undefined) + 1);
}

type Parking = NonNullable<(Written & { kind: 'left' })['parks']>;

/** Parks a run, unless something has happened that its owner did not know of. */
export function park({ runs, context, date }: Change, run: Run, { length, until, children }: Parking): void {
  const awaited = children.map((id) => runs.find(id));
  if (run.length !== length || awaited.some((child) => child === undefined || child.ended !== undefined)) return;
  const isTold = awaited.every((child) => child?.parent === run.number);
  if (!isFromAhead(run, context)) parkUntil(context, run, isTold ? until : Math.min(until, date + pollMs));
}

/** Returns true if the date was set back since the run's last entry. Only its code knows when its sleeps end then. */
const isFromAhead = (run: Run, { date, setBack }: Change['context']): boolean =>
  setBack !== undefined && run.lastAt > date;

export function parkUntil(context: Change['context'], run: Run, date: number): void {
  run.parkedUntil = date === forEver ? forEver : Math.min(timeOfDate(date, context), forEver);
  run.parkedDate = date === run.parkedUntil ? undefined : date;
  if (run.parkedUntil !== forEver) context.schedule(timer(run, run.parkedUntil), payerOf(run));
}

/** Moves the timer of a parked run after the date was corrected. */
export function repark(change: Change, run: Run): void {
  const { context } = change;
  if (isFromAhead(run, context)) unpark(change, run);
  else if (run.parkedUntil !== undefined) {
    context.unschedule(timer(run, run.parkedUntil));
    parkUntil(context, run, run.parkedDate ?? run.parkedUntil);
  }
}

/** Has a parked run assigned, or the agent of a run advanced, because the run may have more to do or has ended. */
export function unpark(change: Change, run: Run | undefined): void {
  if (run === undefined) return;
  if (hasInbox(run)) change.inboxes.add(run);
  if (run.agent !== undefined) change.agents.add(run.agent);
  else if (run.parkedUntil !== undefined && run.ended === undefined) assign(change, run);
  endParking(change, run);
}

function endParking({ context }: Change, run: Run): void {
  if (run.parkedUntil !== undefined && run.parkedUntil !== forEver) context.unschedule(timer(run, run.parkedUntil));
  run.parkedUntil = undefined;
}

/** Tells the owner of a run that its journal has grown. */
export function tellOwner(change: Change, run: Run): void {
  if (run.owner === undefined) unpark(change, run);
  else change.context.emit(nodeTopic(ownerKeyOf(run)), run.id);
}

/** Like `tellOwner`, for the run's last entry. The event brings a small one, which saves the owner two reads. */
export function tellEntry(change: Change, run: Run, entry: WholeEntry): void {
  const { id, token, length, owner } = run;
  if (owner === undefined || (entry.value?.length ?? 0) > maxToldBytes) tellOwner(change, run);
  else change.context.emit(nodeTopic(ownerKeyOf(run)), { id, token, index: length - 1, entry: entryRow.pack(entry) });
}

/** Tells the owner and the watchers of a run that it has changed. */
export function announce(change: Change, run: Run): Answer {
  tellOwner(change, run);
  change.context.emit(runTopic(run.id), true);
  return done();
}
