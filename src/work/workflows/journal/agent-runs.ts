/**
 * The runs of durable methods. Those of one agent form a queue, and the first belongs to whoever holds the agent's
 * record. It may be *parked*: it has no owner until its next signal or timer, so that the agent can sleep.
 *
 * Invariants:
 * - Only the first open run of an agent has an owner, and that can write only while it holds the record.
 * - An agent is due (`states/holds.ts`) exactly while its first open run is neither parked, stuck nor being copied.
 */
import type { RowDeadline, RowReader } from '../../../protocols/store/declare.ts';
import { holderToken, setDue, validHoldOf } from '../../holds.ts';
import type { Change } from './change.ts';
import { forEver, nodeTopic, runTopic, type Written } from './commands.ts';
import { addMove } from './entries.ts';
import { agentOf, ownerKeyOf, payerOf, type Run } from './run.ts';
import { dropped, queued } from './tables.ts';

export const parkedPrefix = 'parked ';
/** A parked run looks this often for the end of a child that would not wake it. Milliseconds. */
const pollMs = 60_000;

const timer = ({ number }: Run, at: number): RowDeadline => ({ at, key: `${parkedPrefix}${number}`, kind: 'timer' });

/** The runs up to this number are those of a deleted agent. */
export const droppedUpTo = (rows: RowReader, agent: string): number => rows.get(dropped, [agent]) ?? 0;

export function isDropped(rows: RowReader, run: Run): boolean {
  const agent = agentOf(run);
  return agent !== undefined && run.number <= droppedUpTo(rows, agent);
}

export const firstOpenOf = (rows: RowReader, agent: string): number | undefined =>
  rows.first(queued, [agent], { after: [agent, droppedUpTo(rows, agent)] })?.[0][1];

/** Returns whether the owner of a run has lost the record of its agent. */
export const hasLostRecord = (rows: RowReader, { agent, hold }: Run): boolean =>
  agent !== undefined && holderToken(rows, agent) !== hold;

/** Gives an agent's first open run to its holder, or has the agent woken. Its holder is not told of `claimed`. */
export function advance(change: Change, agent: string, claimed?: Run): void {
  const { rows, runs, context, time } = change;
  change.agents.delete(agent);
  runs.save();
  const first = firstOpenOf(rows, agent);
  const run = first === undefined ? undefined : runs.get(first);
  const isDue = run !== undefined && (run.parkedUntil ?? run.refusal ?? run.copying) === undefined;
  setDue(agent, isDue ? run.starter : undefined, context);
  const hold = isDue && run.owner === undefined ? validHoldOf(rows, agent) : undefined;
  if (run === undefined || hold === undefined) return;
  run.owner = hold.node;
  run.hold = hold.token;
  run.token = context.nextToken();
  addMove(rows, run, { kind: 'taken', at: time, node: hold.node });
  if (run === claimed) return;
  context.emit(nodeTopic(ownerKeyOf(run)), run.id);
  context.emit(runTopic(run.id), true);
}

type Parking = NonNullable<(Written & { kind: 'left' })['parks']>;

/** Parks a run, unless something has happened that its owner did not know of. */
export function park({ runs, context, time }: Change, run: Run, { length, until, children }: Parking): void {
  const awaited = children.map((id) => runs.find(id));
  if (run.length !== length || awaited.some((child) => child === undefined || child.ended !== undefined)) return;
  const isTold = awaited.every((child) => child?.parent === run.number);
  run.parkedUntil = isTold ? until : Math.min(until, time + pollMs);
  if (run.parkedUntil !== forEver) context.schedule(timer(run, run.parkedUntil), payerOf(run));
}

/** Call it when the run of an agent may have more to do, or has ended. Does nothing for other runs. */
export function unpark({ context, agents }: Change, run: Run | undefined): void {
  if (run?.agent === undefined) return;
  if (run.parkedUntil !== undefined && run.parkedUntil !== forEver) context.unschedule(timer(run, run.parkedUntil));
  run.parkedUntil = undefined;
  agents.add(run.agent);
}

/** Tells the owner of a run that its journal has grown. */
export function tellOwner(change: Change, run: Run): void {
  if (run.owner === undefined) unpark(change, run);
  else change.context.emit(nodeTopic(ownerKeyOf(run)), run.id);
}
