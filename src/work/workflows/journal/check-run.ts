/**
 * The invariants of a run and its rows. They hold after each command, and every test of this project checks them then
 * (`test/checked-runs.ts`). A node does not, because a validator that stops on one would stop all others too.
 */

import { hasRetention, hasTimer, type RowReader } from '../../../protocols/store/declare.ts';
import { isDue } from '../../holds.ts';
import { forEver } from './commands.ts';
import { isDropped } from './owners.ts';
import type { Declared } from './rows/change.ts';
import { timeoutPrefix } from './rows/entries.ts';
import { firstOpenOf } from './rows/fair-queue.ts';
import { indexKeysOf } from './rows/index-keys.ts';
import type { Phase } from './rows/phase.ts';
import { findRun, hasInbox, isOwed, keyInInbox, mayReopen, type Run } from './rows/run.ts';
import * as tables from './rows/tables.ts';

/** Each invariant, and whether it holds. */
type Invariants = Record<string, boolean>;

const { part } = tables;

/** Returns the invariants that a stored run breaks. */
export function checkRun(rows: RowReader, declared: Declared, run: Run): string[] {
  const phase = declared.phaseOf(run);
  const all = {
    ...(run.ended === undefined ? ofOpenRun(rows, run, phase) : ofEndedRun(rows, run)),
    ...(!run.isForgotten && ofJournal(rows, run)),
    ...ofIndexes(rows, declared, run, phase),
  };
  return Object.keys(all).filter((invariant) => !all[invariant]);
}

function ofOpenRun(rows: RowReader, run: Run, phase: Phase): Invariants {
  const { number, owner, agent, timeoutAt } = run;
  const hasOwner = owner !== undefined;
  const isFirst = agent !== undefined && firstOpenOf(rows, agent) === number;
  const own = {
    'an open run is not forgotten, and has no retention': !run.isForgotten && run.expiresAt === undefined,
    'an owner has a token': !hasOwner || run.token > 0,
    'only a run that may go on has an owner': !hasOwner || phase.holds.every((hold) => hold.keepsOwner),
    'it counts its waits': run.waiting > 0 === (rows.first(tables.waits, [number, part.wait]) !== undefined),
    'a wait with a timeout has a timer':
      timeoutAt === undefined
        ? rows.first(tables.timeouts, [number, part.timeout]) === undefined
        : hasTimer(rows, 'journal', timeoutPrefix + number, timeoutAt),
    'a lock in doubt suspends it': run.isSuspended || rows.first(tables.doubts, [number]) === undefined,
  };
  // The runs of a deleted agent only wait to be deleted too.
  if (isDropped(rows, run)) return own;
  return {
    ...own,
    "only the first call in an agent's queue has an owner": !hasOwner || agent === undefined || run.isBeside || isFirst,
    'an agent whose first call can go on is due': !isFirst || !phase.canGoOn || isDue(rows, agent),
    ...Object.fromEntries(
      phase.holds.map(({ name, end }) => [`the hold '${name}' can be ended by ${end.by}`, end.isInPlace(run, rows)]),
    ),
  };
}

function ofEndedRun(rows: RowReader, run: Run): Invariants {
  const { number, expiresAt, isForgotten } = run;
  const hasWorkLeft = (): boolean => hasTimer(rows, 'journal', number);
  const firstPart = rows.first(tables.runRows, [number])?.[0][1] ?? part.head;
  return {
    'an ended run has no owner and no timers': (run.owner ?? run.parkedUntil ?? run.timeoutAt) === undefined,
    'a run that is done has undone nothing': run.ended !== 'done' || run.undoing === undefined,
    'an ended run frees what it holds': run.holdings === 0 || hasWorkLeft(),
    'an ended run drops what only an open one needs':
      firstPart >= part.result || mayReopen(run) || run.copiers > 0 || hasWorkLeft(),
    'a forgotten run is being deleted': !isForgotten || run.copiers > 0 || hasWorkLeft(),
    'a kept run has a retention, unless it is owed or kept for ever':
      expiresAt === undefined
        ? isForgotten || isOwed(run) || run.keepMs === forEver
        : hasRetention(rows, 'journal', number, expiresAt),
  };
}

function ofJournal(rows: RowReader, run: Run): Invariants {
  const { number, length, ended } = run;
  const [key, last] = rows.first(tables.entries, [number, part.entry], { reverse: true }) ?? [];
  return {
    'its id leads to it': findRun(rows, run.id)?.number === number,
    'its journal has its length': key?.[2] === length - 1,
    'its journal ends as it has': (last?.[0] === 'ended' ? last[3] : undefined) === ended,
    'it counts its holdings': run.holdings > 0 === (rows.first(tables.holdings, [number]) !== undefined),
  };
}

function ofIndexes(rows: RowReader, { holds }: Declared, run: Run, phase: Phase): Invariants {
  const { number, agent = '' } = run;
  const { isOpen, isReady, halted, owned, free, line, queued, held } = indexKeysOf(run, phase, holds);
  const haltedAs = ['waiting', 'paused', 'stuck'].filter((state) => rows.has(tables.halted, [state, number]));
  return {
    'it is listed as open while it is': rows.has(tables.open, [number]) === isOpen,
    'it is listed under its halted state, and no other':
      haltedAs.every((state) => state === halted?.[0]) && (!halted || rows.has(tables.halted, halted)),
    'its owner finds it': !owned || rows.get(tables.owned, owned) === number,
    'a worker that comes finds it': !free || rows.has(tables.free, free),
    'its line has it': !line || rows.has(tables.lines, line),
    'its agent finds it':
      (queued === undefined || rows.has(tables.queued, [agent, queued])) &&
      (!run.isBeside || rows.has(tables.ready, [agent, number]) === isReady),
    'its inbox has it':
      !isOpen || !hasInbox(run) || rows.get(tables.inboxes, keyInInbox(run)) === (run.firstTry === undefined || number),
    'its holds list it': held.every((name, at) => {
      const table = holds[at]?.index?.table;
      return name === undefined || table === undefined || rows.has(table, [name, number]);
    }),
  };
}
