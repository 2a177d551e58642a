/**
 * The part of the wait-for graph that one home stores (`deadlocks/graph.ts`). It follows from the rows of runs, locks
 * and stand-ins, so no command pays for it.
 */

import * as v from 'valibot';
import { decodeValue } from '../../../base/encoding/codec.ts';
import { fieldOf } from '../../../base/thrown-fields.ts';
import { type LockEntry, LockReader, takerOf } from '../../../protocols/coordination/primitives/locks/store.ts';
import { integer, knownNode, type RowReader } from '../../../protocols/store/declare.ts';
import { rootName } from '../../homes/names.ts';
import { forEver, type JournalQuery, waiterSorts } from './commands.ts';
import { aheadOf, isDropped } from './owners.ts';
import { lockOfStandIn } from './reclaims.ts';
import { entryAt } from './rows/entries.ts';
import { findRun, type Run, readRun, stateOf } from './rows/run.ts';
import { delegationOf, held } from './rows/stand-in-rows.ts';
import { callees, children, halted, holdings, open, part, waits } from './rows/tables.ts';
import { standInWorkflow } from './stand-in-commands.ts';

const target = v.object({
  of: v.picklist(waiterSorts),
  id: v.string(),
  /** Set if it is known to be in another home. */
  home: v.optional(v.string()),
  /** For a principal: its agent. */
  agent: v.optional(v.string()),
  /** For the run of a `flow.call`: the number of that call, and the date at which it began. */
  call: v.optional(v.object({ number: integer, at: v.number() })),
});
export type Target = v.InferOutput<typeof target>;

export const waitsPage = v.object({
  on: v.array(target),
  /** Something besides `on` can end the wait, such as a timeout, a signal or a process that holds a permit. */
  canEnd: v.boolean(),
  run: v.optional(
    v.object({
      number: integer,
      length: integer,
      settled: integer,
      isQueued: v.boolean(),
      /** Only this node knows the run's steps, timers and children. */
      owner: v.optional(knownNode),
    }),
  ),
  next: v.optional(v.tuple([integer, integer])),
});
export type WaitsPage = v.InferOutput<typeof waitsPage>;
type Cursor = NonNullable<WaitsPage['next']>;

export const contendedPage = v.object({ ids: v.array(v.string()), next: v.optional(v.union([v.string(), integer])) });

/** A page ends after this many items, each of which takes a few rows, or when its names have this many bytes. */
const maxPageItems = 250;
const maxPageBytes = 48 * 1024;
/** Each contended lock or queue costs a search, so a page has few. So many of the longest ids also fit into a reply. */
const maxContended = 50;

const free: WaitsPage = { on: [], canEnd: true };
const only = (one: Target): WaitsPage => ({ on: [one], canEnd: false });

export function waitsOf(
  rows: RowReader,
  { of, id, after = [0, 0] }: JournalQuery & { kind: 'journal.waits' },
): WaitsPage {
  switch (of) {
    case 'run':
      return ofRun(rows, findRun(rows, id), after);
    case 'lock':
      return pageOf(inWayOfLock(rows, id, after));
    case 'standIn': {
      const run = findRun(rows, id);
      const lock = run && lockOfStandIn(rows, run);
      return lock?.token === 0 ? only({ of: 'lock', id: lock.name }) : free;
    }
    case 'principal': {
      const call = rows.get(held, [id]);
      const run = call && readRun(rows, call[0]);
      return run === undefined ? free : only({ of: 'run', id: run.id });
    }
  }
}

/** One wait: what it is for, and whether it can also end otherwise. An item with neither has only cost some reads. */
interface Item {
  readonly at: Cursor;
  readonly on?: Target | undefined;
  readonly canEnd?: boolean;
}

function pageOf(items: Iterable<Item>): WaitsPage {
  const page: WaitsPage = { on: [], canEnd: false };
  let room = maxPageBytes;
  let itemsLeft = maxPageItems;
  for (const { at, on, canEnd = false } of items) {
    page.canEnd ||= canEnd;
    if (on !== undefined) page.on.push(on);
    room -= 64 + Buffer.byteLength(`${on?.id}${on?.home}${on?.agent}`);
    itemsLeft -= 1;
    if (room <= 0 || itemsLeft === 0) return { ...page, next: at };
  }
  return page;
}

function ofRun(rows: RowReader, run: Run | undefined, after: Cursor): WaitsPage {
  if (run === undefined || isDropped(rows, run) || run.undoing !== undefined) return free;
  const { number, length, settled, owner, parkedUntil } = run;
  const ahead = queuedBehind(rows, run);
  const facts = { number, length, settled, owner, isQueued: ahead !== undefined };
  if (ahead !== undefined) return { ...only({ of: 'run', id: ahead.id }), run: facts };
  if (stateOf(run) !== 'running' || run.isSuspended) return free;
  const page = pageOf(awaitedByRun(rows, run, after));
  const willWake = owner === undefined && parkedUntil !== forEver;
  return { ...page, canEnd: page.canEnd || willWake || run.timeoutAt !== undefined, run: facts };
}

function queuedBehind(rows: RowReader, run: Run): Run | undefined {
  if (run.agent === undefined || run.isBeside || stateOf(run) !== 'waiting') return undefined;
  const ahead = aheadOf(rows, run);
  return ahead === undefined || ahead === run.number ? undefined : readRun(rows, ahead);
}

/** Yields the waits of a run, which are the cursor's section 0, and then the children of a parked one. */
function* awaitedByRun(rows: RowReader, run: Run, [section, last]: Cursor): Generator<Item, void> {
  const { number } = run;
  const unread = section === 0 ? rows.range(waits, [number, part.wait], { after: [number, part.wait, last] }) : [];
  for (const [[, , index]] of unread) {
    const on = awaitedAt(rows, run, index);
    yield { at: [0, index], on, canEnd: on === undefined };
  }
  if (run.owner !== undefined) return;
  const lastChild = section === 0 ? 0 : last;
  for (const [[, , its]] of rows.range(children, [number, part.child], { after: [number, part.child, lastChild] })) {
    const child = rows.has(open, [its]) ? readRun(rows, its) : undefined;
    yield { at: [1, its], on: child && { of: 'run', id: child.id } };
  }
}

/** Returns undefined for a wait that anybody may end: for a signal, a barrier, a vote or an auction. */
function awaitedAt(rows: RowReader, run: Run, index: number): Target | undefined {
  const { call = 0, at } = entryAt(rows, run, index);
  const callee = rows.get(callees, [run.number, call]);
  if (callee !== undefined) return { of: 'run', id: callee.id, call: { number: call, at } };
  const [command, id = ''] = rows.get(holdings, [run.number, call]) ?? [];
  if (command === 'grant.hold') return { of: 'lock', id };
  if (command !== 'standIns.hold') return undefined;
  const { standIn, lock } = delegationOf(rows, id);
  return lock === undefined ? undefined : { of: 'standIn', id: standIn, home: rootName };
}

/**
 * Yields those who can move the queue of a lock: its holders, and its first waiter if that keeps the others from free
 * permits. Nobody overtakes in that queue, so if too few of the holders can go on, only the others are left in the end.
 */
function* inWayOfLock(rows: RowReader, name: string, [section, last]: Cursor): Generator<Item, void> {
  if (section > 0) return;
  const locks = new LockReader(rows);
  for (const holder of locks.holders(name, last)) {
    const on = takerIn(rows, holder);
    yield { at: [0, holder.position], on, canEnd: on === undefined };
  }
  const { permits = 0, used = 0 } = locks.resource(name) ?? {};
  if (used >= permits) return;
  const [first] = locks.waiters(name);
  const on = first !== undefined && used + first.count > permits ? takerIn(rows, first) : undefined;
  yield { at: [1, 0], on, canEnd: on === undefined };
}

/** Returns undefined for a process, whose lease or wait ends by itself. */
function takerIn(rows: RowReader, lock: LockEntry): Target | undefined {
  const taker = takerOf(lock);
  const run = taker && findRun(rows, taker.run);
  if (run?.workflow !== standInWorkflow) return run && { of: 'run', id: run.id };
  const request = decodeValue(entryAt(rows, run, 0).value as Uint8Array);
  const home = request.ok && (run.undoing ?? run.ended) === undefined ? fieldOf(request.value, 'home') : undefined;
  return typeof home === 'string' ? { of: 'principal', id: run.id, home, agent: taker?.agent } : undefined;
}

/**
 * Lists the locks that have waiters, or the runs behind which the run of a `flow.call` is queued. Calls and children alone
 * form a tree, so a cycle passes one of these. Their number does not grow with the length of their queues.
 */
export function pageOfContended(
  rows: RowReader,
  { of, after }: JournalQuery & { kind: 'journal.contended' },
): v.InferOutput<typeof contendedPage> {
  const ids = new Set<string>();
  let itemsLeft = maxPageItems;
  for (const [next, id] of of === 'lock' ? contendedLocks(rows, `${after ?? ''}`) : contendedRuns(rows, after)) {
    if (id !== undefined) ids.add(id);
    itemsLeft -= 1;
    if (itemsLeft === 0 || ids.size === maxContended) return { ids: [...ids], next };
  }
  return { ids: [...ids] };
}

type Contended = Iterable<readonly [cursor: string | number, id: string | undefined]>;

function contendedLocks(rows: RowReader, after: string): Contended {
  return new LockReader(rows).contended(after).map((name) => [name, name]);
}

function contendedRuns(rows: RowReader, after: string | number | undefined): Contended {
  const last = typeof after === 'number' ? after : 0;
  return rows.range(halted, ['waiting'], { after: ['waiting', last] }).map(([[, number]]) => {
    const run = readRun(rows, number) as Run;
    return [number, run.sender?.call && queuedBehind(rows, run)?.id];
  });
}
