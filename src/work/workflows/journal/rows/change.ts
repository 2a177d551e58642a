/** One command or deadline of the journal, and what it has touched. Nothing here outlives it. */

import type { Value } from '../../../../base/value.ts';
import { isCrowded, type RowContext, type Rows, shareOf, storeRules } from '../../../../protocols/store/declare.ts';
import { countRun, runsOfAgent } from '../../../holds.ts';
import type { Kinded } from '../commands.ts';
import type { Standing } from '../replies.ts';
import { journalRules } from '../rules.ts';
import { countRunOfLink } from './backlogs.ts';
import { failures, indexFailure } from './failures.ts';
import { endTurn } from './fair-queue.ts';
import { packerOf } from './fields.ts';
import { coreHolds } from './holds.ts';
import { type IndexKeys, indexKeysOf, unindexed } from './index-keys.ts';
import { updateIndex } from './packed-index.ts';
import type { PartOf, ReservedWorkflow } from './part.ts';
import { type Phase, phasesWith } from './phase.ts';
import {
  agentOf,
  findWith,
  hashInIndex,
  hasInbox,
  type IndexedBy,
  indexedBy,
  isPacked,
  isSame,
  keyInInbox,
  needsPath,
  payerOf,
  payerWith,
  type Run,
  subjectOf,
  unpackRun,
} from './run.ts';
import {
  beside,
  bySubject,
  byWorkflow,
  free,
  halted,
  heads,
  inboxes,
  type Letter,
  lines,
  numbers,
  open,
  owned,
  part,
  paths,
  places,
  queued,
  ready,
} from './tables.ts';
import type { JournalWait } from './waits.ts';
import { Workers } from './workers.ts';

/** The most runs that one change assigns or cancels. Each takes about ten rows. */
export const maxRunsAtOnce = 64;

export type JournalPart<Command extends Kinded = Kinded, Entry extends Kinded = Kinded, Field = unknown> = PartOf<
  Change,
  Declared,
  Command,
  Entry,
  Field
>;

export type JournalWaits = readonly JournalWait<Change>[];

/** What the features add to the journal. It must be the same at every validator. */
export class Declared {
  readonly parts: readonly JournalPart[];
  readonly waits: JournalWaits;
  /** Those of the parts. */
  readonly holds: readonly NonNullable<JournalPart['hold']>[];
  readonly indexedBy: readonly IndexedBy[];
  readonly reserved: ReservedWorkflow | undefined;
  readonly phaseOf: (run: Run) => Phase;
  readonly pack: (run: Run) => readonly Value[];
  readonly standingOf: (run: Run) => Standing | undefined;

  constructor(parts: readonly JournalPart[], waits: JournalWaits) {
    this.parts = parts;
    this.waits = waits;
    this.holds = parts.flatMap(({ hold }) => hold ?? []);
    this.indexedBy = [...Object.values(indexedBy), ...parts.flatMap((one) => one.indexedBy ?? [])];
    this.reserved = parts.find(({ reserved }) => reserved)?.reserved;
    this.phaseOf = phasesWith([...coreHolds, ...this.holds]);
    this.pack = packerOf(parts.flatMap(({ fields }) => fields ?? []));
    this.standingOf = parts.find(({ standingOf }) => standingOf)?.standingOf ?? (() => undefined);
  }
}

export class Change {
  readonly declared: Declared;
  readonly context: RowContext;
  readonly rows: Rows;
  /** Leases and deadlines count in agreed time. Entries, and all that follows from them, have the agreed date. */
  readonly time: number;
  readonly date: number;
  readonly runs: Runs;
  /** Runs with work that may be long: children to cancel, or rows to delete. See `deferred-work.ts`. */
  readonly deferred = new Set<Run>();
  /** The agents whose next run may be able to go on. See `owners.ts`. */
  readonly agents = new Set<string>();
  /** A message of each inbox whose first may be able to join its queue. See `inboxes.ts`. */
  readonly inboxes = new Set<Run>();
  /** The workflows whose lines may be able to move. See `lines.ts`. */
  readonly lines = new Set<string>();
  /** The messages that are to be delivered at the end of the change. */
  readonly letters: Letter[] = [];
  /** The rows that parts have spent on work that they do in portions. */
  spentByParts = 0;
  #workers: Workers | undefined;

  constructor(declared: Declared, context: RowContext) {
    this.declared = declared;
    this.context = context;
    this.rows = context.rows;
    this.time = context.time;
    this.date = context.date;
    this.runs = new Runs(declared, context);
  }

  /** Only the runs of workflows have workers, so the call of an agent never reads this. */
  get workers(): Workers {
    this.#workers ??= new Workers(this.context);
    return this.#workers;
  }

  phaseOf(run: Run): Phase {
    return this.declared.phaseOf(run);
  }

  get mail(): NonNullable<JournalPart['mail']> {
    for (const { mail } of this.declared.parts) if (mail !== undefined) return mail;
    throw new Error('No part of the journal carries messages.');
  }

  /** The mail, while room is so short that it may hold back a sender. */
  get crowdedMail(): JournalPart['mail'] {
    return isCrowded(this.context.fill) ? this.declared.parts.find(({ mail }) => mail)?.mail : undefined;
  }

  save(): void {
    this.runs.save();
    this.#workers?.save();
  }
}

/** Returns a letter for which `run` pays. It may outlast that run. */
export const letterOf = (run: Run, message: Letter['message'], route: Letter['route']): Letter => ({
  message,
  route,
  node: run.starter,
  name: run.workflow,
});

interface Loaded {
  readonly run: Run;
  /** The head as it is stored now. */
  stored: readonly Value[] | undefined;
  keys: IndexKeys;
}

/** The runs that one change touches. Each head is read once and written once, with its indexes. */
export class Runs {
  readonly #declared: Declared;
  readonly #context: RowContext;
  readonly #rows: Rows;
  readonly #loaded = new Map<number, Loaded>();

  constructor(declared: Declared, context: RowContext) {
    this.#declared = declared;
    this.#context = context;
    this.#rows = context.rows;
  }

  /** Finds a run from when it is first saved until it is saved as forgotten. */
  find(id: string, likely?: number): Run | undefined {
    return findWith(this.#rows, id, likely, (number) => {
      const run = this.get(number);
      return run?.id === id && this.#loaded.get(number)?.keys.isKnown ? run : undefined;
    });
  }

  get(number: number): Run | undefined {
    const loaded = this.#loaded.get(number);
    if (loaded !== undefined) return loaded.run;
    const stored = this.#rows.get(heads, [number, part.head]);
    if (stored === undefined) return undefined;
    const run = unpackRun(number, stored);
    this.#loaded.set(number, { run, stored, keys: this.#keysOf(run) });
    return run;
  }

  add(run: Run): void {
    this.#loaded.set(run.number, { run, stored: undefined, keys: unindexed });
  }

  /** Deletes the head of a forgotten run, and what the indexes still say of it. */
  remove(run: Run): void {
    this.#index(run, this.#loaded.get(run.number)?.keys ?? unindexed, unindexed);
    this.#loaded.delete(run.number);
    this.#rows.delete(heads, [run.number, part.head]);
  }

  /** Writes the heads that have changed. Call it before reading an index, and at the end. */
  save(): void {
    for (const { run } of this.#loaded.values()) this.saveOne(run);
  }

  /** Call it after `save`, so that a change of many runs does not compare them all again. Further edits need a new `get`. */
  unload(): void {
    this.#loaded.clear();
  }

  saveOne(run: Run): void {
    const loaded = this.#loaded.get(run.number) as Loaded;
    const stored = this.#declared.pack(run);
    if (isSame(stored, loaded.stored)) return;
    this.#rows.put(heads, [run.number, part.head], stored, payerOf(run));
    const keys = this.#keysOf(run);
    this.#index(run, loaded.keys, keys);
    loaded.stored = stored;
    loaded.keys = keys;
  }

  #keysOf(run: Run): IndexKeys {
    return indexKeysOf(run, this.#declared.phaseOf(run), this.#declared.holds);
  }

  #indexHolds(run: Run, before: IndexKeys['held'], now: IndexKeys['held']): void {
    for (const [at, { index }] of this.#declared.holds.entries()) {
      const [former, name] = [before[at], now[at]];
      if (index === undefined || former === name) continue;
      if (former !== undefined) this.#rows.delete(index.table, [former, run.number]);
      if (name !== undefined) this.#rows.put(index.table, [name, run.number], true, payerOf(run));
    }
  }

  #indexLine(run: Run, before: IndexKeys['line'], now: IndexKeys['line']): void {
    const { workflow, subject = '', number } = run;
    if (before !== undefined) {
      this.#rows.delete(lines, before);
      this.#rows.delete(places, [workflow, subject, before[2], number]);
    }
    if (now !== undefined) {
      this.#rows.put(lines, now, true, payerOf(run));
      this.#rows.put(places, [workflow, subject, now[2], number], true, payerOf(run));
    }
  }

  /** `step` is 1 for a new run, and -1 for a forgotten one. The rows serve many runs, so no workflow pays for them. */
  #indexPacked(run: Run, step: 1 | -1): void {
    const payer = { node: run.starter, name: '' };
    const hashes: number[] = [];
    for (const by of this.#declared.indexedBy) {
      const value = by.of(run);
      if (value !== undefined) hashes.push(hashInIndex(by, value));
    }
    updateIndex(this.#rows, hashes, run.number, step, payer);
    const agent = agentOf(run);
    if (agent !== undefined) countRun(this.#rows, agent, run.subject, step, run.starter);
    if (!needsPath(run)) return;
    if (step === 1) this.#rows.put(paths, [run.id], true, payerOf(run));
    else this.#rows.delete(paths, [run.id]);
  }

  #indexByOwner(run: Run, before: IndexKeys, now: IndexKeys, packs: boolean): void {
    for (const [index, has, owner] of [
      [runsOfAgent, 'isKnown', agentOf(run)],
      [beside, 'isBeside', run.agent],
      [ready, 'isReady', run.agent],
      [bySubject, 'isKnown', subjectOf(run)],
    ] as const) {
      if (owner === undefined || now[has] === before[has] || (packs && has === 'isKnown')) continue;
      // So a subject has a share in each agent that keeps one of its calls.
      const payer = index === runsOfAgent ? payerWith(run, shareOf(run.subject, 'agent', owner)) : payerOf(run);
      if (now[has]) this.#rows.put(index, [owner, run.number], true, payer);
      else this.#rows.delete(index, [owner, run.number]);
    }
  }

  #indexQueue(run: Run, agent: string, before: IndexKeys, now: IndexKeys): void {
    const rows = this.#rows;
    const { number } = run;
    if (before.queued !== now.queued) {
      if (before.queued !== undefined) rows.delete(queued, [agent, before.queued]);
      if (now.queued !== undefined)
        rows.put(queued, [agent, now.queued], now.queued === number || number, payerOf(run));
    }
    if (!now.isOpen && (before.isOpen || before === unindexed)) endTurn(rows, run);
    if (!hasInbox(run) || now.isOpen === before.isOpen) return;
    // A retry has the key of the failed try. That was loaded before it, so `save` deletes its row first.
    if (now.isOpen) rows.put(inboxes, keyInInbox(run), run.firstTry === undefined || number, payerOf(run));
    else rows.delete(inboxes, keyInInbox(run));
  }

  #index(run: Run, before: IndexKeys, now: IndexKeys): void {
    const rows = this.#rows;
    const { number, id, workflow } = run;
    const payer = payerOf(run);
    const packs = before.isKnown
      ? !now.isKnown && isPacked(this.#context, run)
      : this.#context.follows(storeRules.packedIndex);
    if (now.isKnown && !before.isKnown) {
      if (packs) this.#indexPacked(run, 1);
      else rows.put(numbers, [id], number, payer);
      rows.put(byWorkflow, [workflow, number], true, payer);
    } else if (before.isKnown && !now.isKnown) {
      if (packs) this.#indexPacked(run, -1);
      else rows.delete(numbers, [id]);
      rows.delete(byWorkflow, [workflow, number]);
    }
    if (now.isOpen && !before.isOpen)
      rows.put(open, [number], workflow, payerWith(run, shareOf(run.subject, 'openRun', id)));
    else if (before.isOpen && !now.isOpen) rows.delete(open, [number]);
    if (now.isPending !== before.isPending) countRunOfLink(this.#context, run, now.isPending);
    if ((agentOf(run) ?? run.subject) !== undefined) this.#indexByOwner(run, before, now, packs);
    if (run.agent !== undefined) this.#indexQueue(run, run.agent, before, now);
    if (now.isFailure && this.#context.follows(journalRules.failureIndex))
      indexFailure(rows, run, this.#declared.pack(run));
    else if (before.isFailure && this.#context.follows(journalRules.failureIndex)) rows.delete(failures, [number]);
    if (!isSame(before.halted, now.halted)) {
      if (before.halted !== undefined) rows.delete(halted, before.halted);
      if (now.halted !== undefined) rows.put(halted, now.halted, workflow, payer);
    }
    if (before.held !== now.held) this.#indexHolds(run, before.held, now.held);
    if (!isSame(before.owned, now.owned)) {
      if (before.owned !== undefined) rows.delete(owned, before.owned);
      if (now.owned !== undefined) rows.put(owned, now.owned, number, payer);
    }
    if (!isSame(before.line, now.line)) this.#indexLine(run, before.line, now.line);
    if (!isSame(before.free, now.free)) {
      if (before.free !== undefined) rows.delete(free, before.free);
      if (now.free !== undefined) rows.put(free, now.free, true, payer);
    }
  }
}
