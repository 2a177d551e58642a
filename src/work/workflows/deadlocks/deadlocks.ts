/**
 * Decides when a node searches for deadlocks, and cuts those that have a `flow.call`.
 *
 * The wait that closes a cycle begins on a run's owner, so the owner searches from there a few times. Validators find
 * what that misses, as after a crash, under load, or while all involved sleep: they sweep what has a queue. Only
 * they and the readers of a status follow gatherings, because a cycle through one is reported, and never cut.
 */

import { reportUnless, whenSettled } from '../../../base/catching.ts';
import { Alarm } from '../../../base/runtime/alarm.ts';
import { pause } from '../../../base/runtime/clock.ts';
import { OwnContext } from '../../../base/runtime/own-context.ts';
import { isExpected, parseReply, type Store, unwrap } from '../../../protocols/store/store.ts';
import type { Homes } from '../../homes/homes.ts';
import type { DeadlockWatch, WaitingRun } from '../flow-services.ts';
import { parseLabel } from '../journal/rows/waits.ts';
import { contendedPage } from '../journal/wait-for.ts';
import type { WaitKind } from '../wait-kind.ts';
import { type Deadlock, type Grade, type Stored, stored, WaitGraph } from './graph.ts';
import { type LiveParts, LiveWaits } from './live-waits.ts';

/** The pauses before the searches from one run, in milliseconds. The later ones find a message that was on its way. */
const pausesMs = [200, 800, 3_000];
/** A node begins at most so many of these searches in a second, so that a backlog of waiting runs costs little. */
const maxSearchesPerSecond = 50;
/** The most deadlocks that a sweep keeps in sight. */
const maxKept = 50;
/** A look reads on until it has this many starts of one sort, or has read this many pages. Only a start costs a search. */
const lookLimits = { starts: 50, pages: 20 };

/** A run that has waited for a lock or a call. */
interface Suspect {
  readonly run: WaitingRun;
  readonly alarm: Alarm;
  openWaits: number;
  /** The searches since one of those waits last began or ended. */
  searches: number;
}

export class Deadlocks implements DeadlockWatch {
  readonly live: LiveWaits;
  readonly #homes: Homes;
  readonly #kinds: readonly WaitKind[];
  /** A search must not count as a call or a command of the code that has begun to wait. */
  readonly #context = new OwnContext();
  readonly #suspects = new Map<WaitingRun, Suspect>();
  #budget = { until: 0, left: 0 };

  constructor(homes: Homes, parts: LiveParts, kinds: readonly WaitKind[]) {
    this.#kinds = kinds;
    this.#homes = homes;
    this.live = new LiveWaits(parts);
  }

  graph(signal?: AbortSignal): WaitGraph {
    return new WaitGraph(this.#homes, this.live, this.#kinds, signal);
  }

  onWait(run: WaitingRun): void {
    this.live.addRun(run);
  }

  onStoredWait(run: WaitingRun, label: string, ended: Promise<unknown>): void {
    const { kind } = parseLabel(this.#kinds, label);
    if (kind?.searchedBy === 'owner') this.suspect(run, ended);
    else if (kind?.waitsFor !== undefined) this.onWait(run);
  }

  /** For a wait that may have closed a cycle. A search begins from the run if the wait has not `ended` soon. */
  suspect(run: WaitingRun, ended: Promise<unknown>): void {
    if (run.over.aborted) return;
    const suspect = this.#suspects.get(run) ?? this.#addSuspect(run);
    suspect.openWaits += 1;
    this.#searchLater(suspect, 0);
    // The wait that ends may have been the last one that could.
    void whenSettled(ended).then(() => {
      suspect.openWaits -= 1;
      this.#searchLater(suspect, 0);
    });
  }

  #addSuspect(run: WaitingRun): Suspect {
    const alarm = new Alarm(this.#homes.root.store.clock, () => this.#context.run(this.#searchFrom, this, suspect));
    const suspect: Suspect = { run, alarm, openWaits: 0, searches: 0 };
    this.live.addRun(run);
    this.#suspects.set(run, suspect);
    run.over.listen(() => {
      alarm.cancel();
      this.#suspects.delete(run);
    });
    return suspect;
  }

  #searchLater(suspect: Suspect, searches: number): void {
    const { run, alarm, openWaits } = suspect;
    const pauseMs = pausesMs[searches];
    suspect.searches = searches;
    if (pauseMs === undefined || openWaits === 0 || run.over.aborted) alarm.cancel();
    else alarm.set(this.#homes.root.store.clock.now() + pauseMs);
  }

  #searchFrom(suspect: Suspect): void {
    const { clock, onError } = this.#homes.root.store;
    const { run, searches } = suspect;
    this.#searchLater(suspect, searches + 1);
    if (clock.now() >= this.#budget.until) this.#budget = { until: clock.now() + 1_000, left: maxSearchesPerSecond };
    if (this.#budget.left === 0 || run.rest === undefined) return;
    this.#budget.left -= 1;
    const cutting = this.findUncut(this.graph(), stored({ of: 'run', id: run.id }), 'certain');
    void cutting.catch(reportUnless(onError, `looking for a deadlock of run '${run.id}'`, isExpected));
  }

  /** Cuts the deadlock that holds up a waiter, or returns it if this node cannot. */
  async findUncut(graph: WaitGraph, start: Stored, mildest: Grade): Promise<Deadlock | undefined> {
    const deadlock = await graph.deadlockOf(start, mildest);
    if (deadlock?.victim === undefined) return deadlock;
    const { caller, number: call, callee } = deadlock.victim;
    const command = { kind: 'journal.cut', id: caller.id, call, callee, cycle: deadlock.cycle };
    // Only its hosts and validators may act for a kind that names its hosts.
    const answer = await this.#homes.at(caller.home).store.client.submit(command);
    return answer.ok ? undefined : deadlock;
  }
}

const swept = ['lock', 'run', 'gathering'] as const;
type Swept = (typeof swept)[number];

/** Goes round the locks, queues and gatherings of one home, a portion at a time, in this validator's own state. */
export class Sweep {
  readonly #deadlocks: Deadlocks;
  readonly #store: Store;
  readonly #cursors = new Map<Swept, string | number | undefined>();
  /** Where the last look has found deadlocks. */
  #kept: readonly Stored[] = [];
  /** The replica's progress at the last look, if that found nothing contended in the whole state. */
  #clearAt: number | undefined;

  constructor(deadlocks: Deadlocks, store: Store) {
    this.#deadlocks = deadlocks;
    this.#store = store;
  }

  /** Returns the deadlocks that need an operator: those of earlier looks that still exist, and new ones. */
  async look(executed: number | undefined): Promise<Deadlock[]> {
    if (executed !== undefined && executed === this.#clearAt) return [];
    const isBetweenRounds = (): boolean => this.#cursors.values().every((cursor) => cursor === undefined);
    const beginsRound = isBetweenRounds();
    const starts = [...this.#kept];
    for (const of of swept) starts.push(...(await this.#nextStarts(of)));
    this.#clearAt = starts.length === 0 && beginsRound && isBetweenRounds() ? executed : undefined;
    const graph = this.#deadlocks.graph();
    const found = new Map<string, { readonly start: Stored; readonly deadlock: Deadlock }>();
    for (const start of starts) {
      const deadlock = await this.#deadlocks.findUncut(graph, start, 'lasting');
      if (deadlock !== undefined && found.size < maxKept) found.set(deadlock.run, { start, deadlock });
    }
    this.#kept = Array.from(found.values(), ({ start }) => start);
    return Array.from(found.values(), ({ deadlock }) => deadlock);
  }

  /** Passes over pages with few starts, so that a backlog of other work does not hide a deadlock behind it. */
  async #nextStarts(of: Swept): Promise<Iterable<Stored>> {
    const starts = new Map<string, Stored>();
    for (let pages = 0; pages < lookLimits.pages && starts.size < lookLimits.starts; pages++) {
      if (pages > 0) await pause(this.#store.clock, 1);
      for (const start of await this.#nextPage(of)) starts.set(start.key, start);
      if (this.#cursors.get(of) === undefined) break;
    }
    return starts.values();
  }

  async #nextPage(of: Swept): Promise<Stored[]> {
    const { client, home } = this.#store;
    const local = { consistency: 'local' } as const;
    const query = { kind: 'journal.contended', of, after: this.#cursors.get(of), gatherings: true };
    const answer = await client.query(query, local);
    const { ids, next } = parseReply(contendedPage, unwrap(answer));
    this.#cursors.set(of, next);
    return ids.map((id) => stored({ of, id, home }));
  }
}
