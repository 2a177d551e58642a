/**
 * The part of the wait-for graph that one home stores (`deadlocks/graph.ts`). It follows from the rows of runs, locks
 * and stand-ins, so no command pays for it. Without the flag `gatherings`, a query says that anybody may end
 * the wait for a gathering.
 */

import * as v from 'valibot';
import { decodeValue } from '../../../base/encoding/codec.ts';
import { fieldOf } from '../../../base/thrown-fields.ts';
import { type LockEntry, LockReader, takerOf } from '../../../protocols/coordination/primitives/locks/store.ts';
import { integer, knownNode, type RowReader } from '../../../protocols/store/declare.ts';
import { rootName } from '../../homes/names.ts';
import { forEver } from './commands.ts';
import { invitations } from './invitations.ts';
import { maxPageRows } from './open-runs.ts';
import { aheadOf, isDropped } from './owners.ts';
import type { JournalQuery } from './query-schemas.ts';
import { lockOfStandIn, takingCall } from './reclaims.ts';
import type { Declared } from './rows/change.ts';
import { entryAt } from './rows/entries.ts';
import { firstOpenOf } from './rows/fair-queue.ts';
import { findRun, type Run, readRun } from './rows/run.ts';
import { delegationOf, held } from './rows/stand-in-rows.ts';
import { calls, children, halted, holdings, open, part, waits } from './rows/tables.ts';
import { parseLabel, type Target, targetSchema } from './rows/waits.ts';
import { standInWorkflow } from './stand-in-commands.ts';

export const waitsPage = v.object({
  on: v.array(targetSchema),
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
      /** How many of its open calls are sleeps that end too late for the vote or auction that has invited it. */
      lateSleeps: v.optional(integer),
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

type WaitsQuery = JournalQuery & { kind: 'journal.waits' };
type ContendedQuery = JournalQuery & { kind: 'journal.contended' };

export function waitsOf(rows: RowReader, declared: Declared, query: WaitsQuery): WaitsPage {
  const { of, id, after = [0, 0], gatherings } = query;
  switch (of) {
    case 'run':
      return ofRun(rows, declared, query);
    case 'lock':
      return pageOf(inWayOfLock(rows, id, after));
    case 'standIn': {
      const run = findRun(rows, id);
      const lock = run && lockOfStandIn(rows, run);
      if (lock !== undefined) return lock.token === 0 ? only({ of: 'lock', id: lock.name }) : free;
      const on = gatherings && run && awaitedAt(rows, declared, run, takingCall, gatherings).on;
      return on?.of === 'gathering' ? only(on) : free;
    }
    case 'participant': {
      // An agent runs one call at a time, so it can take part only if its present call goes on.
      const present = firstOpenOf(rows, id);
      const run = present === undefined ? findRun(rows, id) : readRun(rows, present);
      return run === undefined ? free : only({ of: 'run', id: run.id });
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

function ofRun(rows: RowReader, declared: Declared, query: WaitsQuery): WaitsPage {
  const run = findRun(rows, query.id);
  if (run === undefined || isDropped(rows, run) || run.undoing !== undefined) return free;
  const { number, length, settled, owner } = run;
  const ahead = queuedBehind(rows, declared, run);
  const facts = { number, length, settled, owner, isQueued: ahead !== undefined };
  if (ahead !== undefined) return { ...only({ of: 'run', id: ahead.id }), run: facts };
  const { state, denied } = declared.phaseOf(run);
  if (state !== 'running' || denied === 'assignment') return free;
  const page = pageOf(awaitedByRun(rows, declared, run, query));
  // A run that is invited from another home races its answer with a sleep for as long as the invitation can last.
  const lateMs = rows.get(invitations, [number])?.kind === 'invitees.add' ? query.invitedForMs : undefined;
  const hasTimeout = !query.gatherings && run.timeoutAt !== undefined;
  const canEnd = page.canEnd || hasTimeout || (owner === undefined && wakesBefore(run, lateMs));
  return { ...page, canEnd, run: { ...facts, ...(lateMs !== undefined && { lateSleeps: 1 }) } };
}

/** A sleep counts by its owner's clock, which may be a little behind the validators' date. */
const clockTolerance = 0.99;

/** Returns whether a run without an owner gets one by itself, sooner than `lateMs` after its start. */
function wakesBefore(
  { parkedUntil = 0, parkedDate = parkedUntil, startedAt }: Run,
  lateMs: number | undefined,
): boolean {
  return parkedUntil !== forEver && (lateMs === undefined || parkedDate - startedAt < lateMs * clockTolerance);
}

function queuedBehind(rows: RowReader, { phaseOf }: Declared, run: Run): Run | undefined {
  if (run.agent === undefined || run.isBeside || phaseOf(run).state !== 'waiting') return undefined;
  const ahead = aheadOf(rows, run);
  return ahead === undefined || ahead === run.number ? undefined : readRun(rows, ahead);
}

/** Yields the waits of a run, which are the cursor's section 0, and then the children of a parked one. */
function* awaitedByRun(rows: RowReader, declared: Declared, run: Run, query: WaitsQuery): Generator<Item, void> {
  const { number } = run;
  const [section, last] = query.after ?? [0, 0];
  const unread = section === 0 ? rows.range(waits, [number, part.wait], { after: [number, part.wait, last] }) : [];
  for (const [[, , index]] of unread) {
    const { call = 0 } = entryAt(rows, run, index);
    yield { at: [0, index], ...awaitedAt(rows, declared, run, call, query.gatherings) };
  }
  if (run.owner !== undefined) return;
  const lastChild = section === 0 ? 0 : last;
  for (const [[, , its]] of rows.range(children, [number, part.child], { after: [number, part.child, lastChild] })) {
    const child = rows.has(open, [its]) ? readRun(rows, its) : undefined;
    yield { at: [1, its], on: child && { of: 'run', id: child.id } };
  }
}

function awaitedAt(
  rows: RowReader,
  declared: Declared,
  run: Run,
  call: number,
  gatherings: boolean | undefined,
): Omit<Item, 'at'> {
  const wait = rows.get(calls, [run.number, part.call, call]);
  if (typeof wait !== 'object') return { canEnd: true };
  const [index, label, until] = wait;
  const holding = rows.get(holdings, [run.number, call]);
  // The validators do not check a label against its command, so the command decides.
  const kind = holding
    ? declared.waits.find((one) => one.holdings.some(({ take }) => take === holding[0]))
    : parseLabel(declared.waits, label).kind;
  const delegation = holding?.[0] === 'standIns.hold' ? delegationOf(rows, holding[1]) : undefined;
  const on: Target | undefined = delegation
    ? { of: 'standIn', id: delegation.standIn, home: rootName }
    : kind?.waitsFor?.({ run: run.number, call, at: entryAt(rows, run, index).at, holding }, rows);
  const isGathering = delegation ? delegation.lock === undefined : on?.of === 'gathering';
  if (on === undefined || (isGathering && !gatherings)) return { canEnd: true };
  return { on, canEnd: gatherings === true && until !== undefined && kind?.timeout !== 'deadline' };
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
 * Lists the locks that have waiters, the runs behind which an awaited run is queued, or the gatherings that validators
 * search. Calls, answers and children alone form a tree, so a cycle passes one of these.
 */
export function pageOfContended(
  rows: RowReader,
  declared: Declared,
  query: ContendedQuery,
): v.InferOutput<typeof contendedPage> {
  const ids = new Set<string>();
  let itemsLeft = query.of === 'gathering' ? maxPageRows : maxPageItems;
  for (const [next, id] of contended(rows, declared, query)) {
    if (id !== undefined) ids.add(id);
    itemsLeft -= 1;
    if (itemsLeft === 0 || ids.size === maxContended) return { ids: [...ids], next };
  }
  return { ids: [...ids] };
}

type Contended = Iterable<readonly [cursor: string | number, id: string | undefined]>;

function contended(rows: RowReader, declared: Declared, { of, after, gatherings }: ContendedQuery): Contended {
  if (of === 'lock') return new LockReader(rows).contended(`${after ?? ''}`).map((name) => [name, name]);
  const last = typeof after === 'number' ? after : 0;
  if (of === 'gathering') return searchedGatherings(rows, declared, last);
  return rows.range(halted, ['waiting'], { after: ['waiting', last] }).map(([[, number]]) => {
    const run = readRun(rows, number) as Run;
    if (run.sender?.call !== undefined) return [number, queuedBehind(rows, declared, run)?.id];
    // The step of an answer may have made this call, while the run ahead waits for that answer.
    const ahead = gatherings && run.sender === undefined ? queuedBehind(rows, declared, run) : undefined;
    return [number, ahead?.waiting ? ahead.id : undefined];
  });
}

/** Reads the holdings of the runs after the number `last`. Each takes one row, unless it is the first at a gathering. */
function* searchedGatherings(rows: RowReader, declared: Declared, last: number): Contended {
  const searched = declared.waits
    .filter(({ searchedBy }) => searchedBy === 'validators')
    .flatMap((kind) => kind.holdings);
  const seen = new Set<string>();
  for (const [[number, call], [take, id]] of rows.range(holdings, [], { from: [last + 1, 0] })) {
    const key = `${take} ${id}`;
    const isNew = take !== 'standIns.hold' && searched.some((one) => one.take === take) && !seen.has(key);
    const on = isNew ? awaitedAt(rows, declared, readRun(rows, number) as Run, call, true).on : undefined;
    if (on !== undefined) seen.add(key);
    yield [number, on?.of === 'gathering' ? on.id : undefined];
  }
}
