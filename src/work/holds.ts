/**
 * Which node holds the record of an agent. A node holds its records as one incarnation, whose lease its session renews.
 *
 * Invariant: a hold counts only while its incarnation is the node's present one. So that ends in constant time, and its
 * rows are swept afterwards, in batches. Its agents become orphans then, unless it was closed.
 */

import type { NodeId } from '../base/identity/node-id.ts';
import type { RowCommandContext, RowContext, RowDeadline } from '../protocols/store/declare.ts';
import { type Payer, type RowReader, type Rows, shareOf, table } from '../protocols/store/declare.ts';
import { resetIdleTime } from './expiring-kinds.ts';
import { workRules } from './rules.ts';

/** Time until the records of an unresponsive node are free. Locks and workflows use the same. Milliseconds. */
export const recordLeaseMs = 10_000;
/** Returns the topic that has an event when the kind has new orphans: the id of one that a call is due for, or true. */
export const orphanTopic = (kind: string): string => `states/orphans/${kind}`;
/** Tells a node the id and the token of each record that was deleted while it held it. */
export const holderTopic = (node: NodeId): string => `states/holder/${node}`;

/** Names an incarnation: the epoch of its process, and a count within that process. */
export type IncarnationId = [epoch: number, count: number];

/** The most agents that one call sweeps, or lists. */
const portion = 200;
/** An orphan waits this long for the node to which it is moving, before any other may take it. Milliseconds. */
const nextHolderMs = 1_000;
/** A crash after a hold of this length counts as the first in a row. Milliseconds. */
const goodHoldMs = 60_000;

export interface Incarnation {
  readonly node: NodeId;
  /** A unique token, by which the holder notices that a late command has opened an ended incarnation again. */
  readonly number: number;
  readonly turn: IncarnationId;
  readonly until: number;
}

export interface Hold {
  readonly kind: string;
  readonly node: NodeId;
  readonly incarnation: number;
  readonly token: number;
  /** How many holders in a row crashed before this one. It is undefined if a supervisor restarts the agent. */
  readonly crashes: number | undefined;
  readonly since: number;
  /** The agent is a suspect whose trial has not begun, so a crash does not count against it. */
  readonly isWaiting?: boolean | undefined;
}

const incarnations = table<[node: NodeId], readonly [number: number, turn: IncarnationId, until: number]>(
  'states.session',
);
/** Incarnations that are being swept. */
const ended = table<[incarnation: number], readonly [node: NodeId, isClosed: boolean]>('states.ended');
const holds = table<
  [id: string],
  readonly [
    kind: string,
    node: NodeId,
    incarnation: number,
    token: number,
    crashes: number | undefined,
    since: number,
    isWaiting?: true,
  ]
>('states.hold');
/** The last take of each id in an incarnation. It outlives its hold if a copy of that or an earlier take must be refused. */
export const attempts = table<[incarnation: number, id: string], readonly [attempt: number, isKept: boolean]>(
  'states.attempt',
);
/** The tokens of deleted records, until their holder has released them. */
const withdrawn = table<[incarnation: number, id: string], number>('states.withdrawn');
/** The records that nobody may take before this time, because they are about to be replaced, or are being deleted. */
export const reservations = table<[id: string], number>('states.reservation');
const orphans = table<[kind: string, id: string], number>('states.orphan');
/** The orphans that are moving to a node, and until when. A row goes with that of its orphan. */
const nextHolders = table<[id: string], readonly [node: NodeId, until: number]>('states.next');
/** The agents with a durable call that can go on. Each is held, or an orphan. */
const due = table<[id: string]>('states.due');
/** The durable calls of each agent, and their descendants, unless they are in the journal's packed index. */
export const runsOfAgent = table<[id: string, run: number]>('states.run');
/** How many runs that index has of each agent, by subject or under `''`. The journal writes these three tables. */
const runCounts = table<[id: string, subject: string], number>('states.runs');

/** Returns the payer of a node's rows that belong to no single kind. */
export const asHolder = (node: NodeId): Payer => ({ node, name: '' });
const leaseOf = ({ node, until }: Incarnation): RowDeadline => ({ at: until, key: node, kind: 'timer' });
export const compareIncarnations = (a: IncarnationId, b: IncarnationId): number => a[0] - b[0] || a[1] - b[1];

export function incarnationOf(rows: RowReader, node: NodeId): Incarnation | undefined {
  const row = rows.get(incarnations, [node]);
  return row && { node, number: row[0], turn: row[1], until: row[2] };
}

/** Returns the client's incarnation of this turn, which it opens if necessary. Undefined if a later turn has begun. */
export function enter(turn: IncarnationId, context: RowCommandContext): Incarnation | undefined {
  const present = incarnationOf(context.rows, context.client);
  const order = present === undefined ? 1 : compareIncarnations(turn, present.turn);
  if (order <= 0) return order === 0 ? present : undefined;
  if (present !== undefined) endIncarnation(present, false, context);
  return lease({ node: context.client, number: context.nextToken(), turn, until: 0 }, context);
}

export function lease(incarnation: Incarnation, context: RowContext): Incarnation {
  const renewed = { ...incarnation, until: context.time + recordLeaseMs };
  const { node, number, turn, until } = renewed;
  if (incarnation.until > 0) context.unschedule(leaseOf(incarnation));
  context.rows.put(incarnations, [node], [number, turn, until], asHolder(node));
  context.schedule(leaseOf(renewed), asHolder(node));
  return renewed;
}

export function endIncarnation(incarnation: Incarnation, isClosed: boolean, context: RowContext): void {
  const { node, number } = incarnation;
  context.unschedule(leaseOf(incarnation));
  context.rows.delete(incarnations, [node]);
  context.rows.put(ended, [number], [node, isClosed], asHolder(node));
  sweep(number, context);
}

/** Handles the end of a lease, or goes on with a sweep. */
export function onTimer({ key }: RowDeadline, context: RowContext): void {
  const incarnation = typeof key === 'string' ? incarnationOf(context.rows, key as NodeId) : undefined;
  if (incarnation !== undefined) endIncarnation(incarnation, false, context);
  if (typeof key === 'number') sweep(key, context);
}

function sweep(incarnation: number, context: RowContext): void {
  const { rows } = context;
  const [node, isClosed] = rows.get(ended, [incarnation]) as readonly [NodeId, boolean];
  const kinds = new Set<string>();
  for (const [[, id]] of rows.range(attempts, [incarnation]).take(portion)) {
    rows.delete(attempts, [incarnation, id]);
    rows.delete(withdrawn, [incarnation, id]);
    const hold = holdOf(rows, id);
    if (hold?.incarnation !== incarnation) continue;
    rows.delete(holds, [id]);
    resetIdleTime(id, context);
    const isLost = !isClosed && hold.crashes !== undefined;
    if (!isLost && !isDue(rows, id)) continue;
    rows.put(orphans, [hold.kind, id], isLost ? crashesAfter(hold, context.time) : 0, { node, name: hold.kind });
    kinds.add(hold.kind);
  }
  for (const kind of kinds) context.emit(orphanTopic(kind), true);
  if (rows.first(attempts, [incarnation]) === undefined) rows.delete(ended, [incarnation]);
  else context.schedule({ at: context.time, key: incarnation, kind: 'timer' }, asHolder(node));
}

/** Returns the hold of an id, even if its incarnation has ended. */
function holdOf(rows: RowReader, id: string): Hold | undefined {
  const row = rows.get(holds, [id]);
  if (row === undefined) return undefined;
  const [kind, node, incarnation, token, crashes, since, isWaiting] = row;
  return { kind, node, incarnation, token, crashes, since, isWaiting };
}

export function validHoldOf(rows: RowReader, id: string): Hold | undefined {
  const hold = holdOf(rows, id);
  return hold === undefined || rows.has(ended, [hold.incarnation]) ? undefined : hold;
}

/** Also true for a hold that has ended and is not swept yet. */
export const isHeldOrOrphan = (rows: RowReader, kind: string, id: string): boolean =>
  rows.has(holds, [id]) || rows.has(orphans, [kind, id]);

/** Returns the token of the present holder of a record, if it has one. */
export const holderToken = (rows: RowReader, id: string): number | undefined => validHoldOf(rows, id)?.token;

function crashesAfter({ crashes = 0, since, isWaiting }: Hold, time: number): number {
  if (isWaiting) return crashes;
  return time - since > goodHoldMs ? 1 : crashes + 1;
}

/** Returns the crash count of an orphan, even if the sweep has not reached it yet, and undefined for other agents. */
export function crashesOf(kind: string, id: string, { rows, time }: RowContext): number | undefined {
  const hold = holdOf(rows, id);
  if (hold === undefined) return rows.get(orphans, [kind, id]);
  const [, isClosed] = rows.get(ended, [hold.incarnation]) ?? [];
  return isClosed === false && hold.kind === kind && hold.crashes !== undefined ? crashesAfter(hold, time) : undefined;
}

export function putHold(
  id: string,
  { kind, node, incarnation, token, crashes, since, isWaiting }: Hold,
  { rows }: RowContext,
): void {
  const row = [kind, node, incarnation, token, crashes, since] as const;
  rows.put(holds, [id], isWaiting ? [...row, true] : row, { node, name: kind });
}

/** Removes an agent from the orphans. An expired hold goes too, or the sweep would make the agent an orphan again. */
export function forgetOrphan(kind: string, id: string, { rows, follows }: RowContext): void {
  if (rows.delete(orphans, [kind, id]) && follows(workRules.nextHolders)) rows.delete(nextHolders, [id]);
  if (validHoldOf(rows, id) === undefined) rows.delete(holds, [id]);
}

/** Ends an incarnation's hold of an id, or its notice of a deletion. */
export function letGo(
  { number, node }: Pick<Incarnation, 'number' | 'node'>,
  id: string,
  isUnfinished: boolean,
  context: RowContext,
): void {
  const { rows } = context;
  rows.delete(withdrawn, [number, id]);
  const hold = holdOf(rows, id);
  if (hold?.incarnation !== number) return;
  rows.delete(holds, [id]);
  resetIdleTime(id, context);
  if ((!isUnfinished || hold.crashes === undefined) && !isDue(rows, id)) return;
  rows.put(orphans, [hold.kind, id], 0, { node, name: hold.kind });
  context.emit(orphanTopic(hold.kind), true);
}

/** Keeps an orphan for one node. All hosts hear of an orphan at once, so another would often be faster. */
export function keepFor(next: NodeId, id: string, { kind, node }: Hold, { rows, time }: RowContext): void {
  if (rows.has(orphans, [kind, id])) rows.put(nextHolders, [id], [next, time + nextHolderMs], { node, name: kind });
}

/** Returns the only node that may take a free record now, if it is kept for one. */
export function nextHolderOf(id: string, { rows, time, follows }: RowContext): NodeId | undefined {
  const [next, until = 0] = (follows(workRules.nextHolders) ? rows.get(nextHolders, [id]) : undefined) ?? [];
  return time < until ? next : undefined;
}

/**
 * Takes the records of a kind from all nodes but `hosts`, beginning at the id `from`. Their agents become orphans.
 * Returns the id at which to go on, if there are more.
 */
export function evict(from: string, hosts: readonly NodeId[], context: RowContext): string | undefined {
  const prefix = from.slice(0, from.indexOf('/') + 1);
  let left = portion;
  for (const [[id], [, node, number]] of context.rows.range(holds, [], { from: [from] })) {
    if (!id.startsWith(prefix)) break;
    if (left-- === 0) return id;
    if (!hosts.includes(node)) letGo({ node, number }, id, true, context);
  }
  return undefined;
}

export const hasRuns = (rows: RowReader, agent: string): boolean =>
  (rows.first(runCounts, [agent]) ?? rows.first(runsOfAgent, [agent])) !== undefined;

/** Returns the first agent with runs whose id is at least `from`, and greater than `after`. */
export function nextWithRuns(rows: RowReader, from: string, after: string | undefined): string | undefined {
  const range: { from: [string]; after?: [string] } = { from: [from], ...(after !== undefined && { after: [after] }) };
  const firsts = [rows.first(runCounts, [], range), rows.first(runsOfAgent, [], range)];
  return firsts.flatMap((row) => row?.[0][0] ?? []).sort()[0];
}

/** Like `nextWithRuns`, but only for the runs of the packed index. */
export const firstWithPackedRuns = (rows: RowReader, from: string): string | undefined =>
  rows.first(runCounts, [], { from: [from] })?.[0][0];

/** The count is charged to the subject, so that a subject has a share in each agent that keeps one of its calls. */
export function countRun(rows: Rows, agent: string, subject: string | undefined, step: 1 | -1, node: NodeId): void {
  const key: [string, string] = [agent, subject ?? ''];
  const count = (rows.get(runCounts, key) ?? 0) + step;
  if (count === 0) rows.delete(runCounts, key);
  else rows.put(runCounts, key, count, { node, name: '', share: shareOf(subject, 'agent', agent) });
}

export const isDue = (rows: RowReader, id: string): boolean => rows.has(due, [id]);

/** Marks the agent `KIND/KEY` as due, for the call that `payer` pays for. Without one, the agent is no longer due. */
export function setDue(id: string, payer: Payer | undefined, { rows, emit, follows }: RowContext): void {
  if (payer === undefined) rows.delete(due, [id]);
  if (payer === undefined || isDue(rows, id)) return;
  const { node } = payer;
  const kind = id.slice(0, id.indexOf('/'));
  rows.put(due, [id], true, follows(workRules.leanCalls) ? payer : { node, name: kind });
  if (isHeldOrOrphan(rows, kind, id)) return;
  rows.put(orphans, [kind, id], 0, { node, name: kind });
  emit(orphanTopic(kind), follows(workRules.namedOrphans) ? id : true);
}

/** Takes a record away from its holder, and tells it. Returns whether it was held. */
export function withdraw(id: string, context: RowContext): boolean {
  const hold = validHoldOf(context.rows, id);
  context.rows.delete(holds, [id]);
  if (hold === undefined) return false;
  context.rows.put(withdrawn, [hold.incarnation, id], hold.token, asHolder(hold.node));
  context.emit(holderTopic(hold.node), [id, hold.token]);
  return true;
}

export const isWithdrawn = (rows: RowReader, incarnation: number, id: string): boolean =>
  rows.has(withdrawn, [incarnation, id]);

/** Returns some of the deleted records that an incarnation has not released, with their tokens. */
export const withdrawnFrom = (rows: RowReader, incarnation: number): (readonly [string, number])[] => [
  ...rows
    .range(withdrawn, [incarnation])
    .take(portion / 2)
    .map(([[, id], token]) => [id, token] as const),
];

export function pageOfOrphans(rows: RowReader, kind: string, after: string | undefined) {
  const range = rows.range(orphans, [kind], { after: after === undefined ? undefined : [kind, after] });
  const found = [...range.take(portion / 2).map(([[, id], crashes]) => [id, crashes] as const)];
  return { orphans: found, next: found.length === portion / 2 ? found.at(-1)?.[0] : undefined };
}
