/**
 * The wait-for graph of the mesh, as its searches read it from homes (`journal/wait-for.ts`) and nodes (`live-waits.ts`).
 *
 * A journal does not show whether a run races its calls or needs them all, so a run is free if any of them can end. One
 * that needs them all is found later, when the others have ended. A step or a handler is taken to await all its calls.
 */

import { agentOfRun, runIdOf } from '../../../base/access/owned-ids.ts';
import { ignoring } from '../../../base/catching.ts';
import { isQuorateError } from '../../../base/errors.ts';
import { withReadableIds } from '../../../base/reporting/run-names.ts';
import type { ReadOptions } from '../../../protocols/store/options.ts';
import type { Store } from '../../../protocols/store/store.ts';
import type { Homes } from '../../homes/homes.ts';
import { maxCycleNames } from '../journal/commands.ts';
import { parseLabel, type Target } from '../journal/rows/waits.ts';
import { type WaitsPage, waitsPage } from '../journal/wait-for.ts';
import { type Awaited, defaultDeadlineMs, type WaitKind } from '../wait-kind.ts';
import type { LiveWaits, PlainCall } from './live-waits.ts';
import { cycleThrough, type Deadlocked, knotIn, type Read, search, type Waiter, type Waiting } from './search.ts';

/** A waiter that a home knows. Without a `home`, it is a run or a participant whose id leads to one. */
export interface Stored extends Waiter, Omit<Awaited, 'call'> {}

/** An open `flow.call`. It is a waiter of its own, because a deadlock is cut there. */
export interface FlowCall extends Waiter {
  readonly of: 'call';
  readonly caller: { readonly home: string; readonly id: string };
  readonly number: number;
  readonly at: number;
  readonly callee: string;
}

export interface OfPlainCall extends Waiter {
  readonly of: 'plainCall';
  readonly call: PlainCall;
}

interface OfStep extends Waiter {
  readonly of: 'step';
  readonly calls: readonly PlainCall[];
}

export type Vertex = Stored | FlowCall | OfPlainCall | OfStep;

/**
 * The grades of deadlocks, from the gravest. A `certain` one passes no gathering. A `lasting` one passes only gatherings
 * that have no deadline, or one of at least the default. A `temporary` one ends at a shorter deadline.
 */
const grades = ['certain', 'lasting', 'temporary'] as const;
export type Grade = (typeof grades)[number];

export interface Deadlock {
  readonly grade: Grade;
  readonly hasGathering: boolean;
  /** The names along one cycle. The first and the last are the same. */
  readonly cycle: readonly string[];
  /** A run on that cycle that has begun. Without `stranded`, cancelling it lets the others go on. */
  readonly run: string;
  /** If the cycle passes a participant that must come by itself, its other runs, which would go on waiting for that. */
  readonly stranded: readonly string[];
  /**
   * The call that should fail. There is none if the cycle has no `flow.call`, or may still end: by an abort signal, by
   * the deadline of a gathering, or by a process that acts for one of its participants.
   */
  readonly victim: FlowCall | undefined;
}

/**
 * Runs, locks and calls that one search for a deadlock reads. A larger deadlock is not found.
 * @limit Workflows
 */
const maxVertices = 20_000;
/**
 * Missing participants of a barrier, vote, auction or round that a search for a deadlock follows, besides as many as it
 * can do without. A cycle through a further one is found when enough others have answered.
 * @limit Workflows
 */
const maxFollowed = 64;
/** A home or a node that takes longer counts as free, so that no status waits long for another home. Milliseconds. */
export const askMs = 1_000;

/** The id of a lock or a gathering is unique in its home, and any other in the mesh. */
export function stored(target: Awaited): Stored {
  const { of, id, home, invitedForMs } = target;
  if (of === 'lock' || of === 'gathering') return { ...target, key: JSON.stringify([home, id, of]) };
  // A run whose timer is too late for its vote or auction may still be in time for other waiters.
  return { ...target, key: `${invitedForMs === undefined ? of : 'invited'} ${id}` };
}

export const ofPlainCall = (call: PlainCall): OfPlainCall => ({ key: `plainCall ${call.id}`, of: 'plainCall', call });

/** Drives a search. */
export async function deadlockedWith<W extends Waiter>(
  start: W,
  limit: number,
  read: (read: Read<W>) => Promise<Waiting<W> | undefined>,
): Promise<Deadlocked<W> | undefined> {
  const searching = search(start, limit);
  let step = searching.next();
  while (!step.done) step = searching.next(await read(step.value));
  return step.value;
}

type Pass = Read<Vertex>['pass'];
type Rows = Omit<WaitsPage, 'on'> & { readonly on: readonly (Stored | FlowCall)[] };

/** Serves the searches of one moment, such as those for a list of runs. They share their reads. */
export class WaitGraph {
  readonly #homes: Homes;
  readonly #live: LiveWaits;
  readonly #kinds: readonly WaitKind[];
  readonly #options: { readonly timeoutMs: number; readonly signal?: AbortSignal };
  readonly #rows = new Map<string, Promise<Rows | undefined>>();
  readonly #reads = { first: new Map(), second: new Map() } as Record<
    Pass,
    Map<string, Promise<Waiting<Vertex> | undefined>>
  >;
  readonly #silentHomes = new Set<string>();
  /** The keys of the runs that wait for their turn, and of those that an abort signal may wake. */
  readonly #queued = new Set<string>();
  readonly #listening = new Set<string>();
  /** The gatherings that were read, by their keys. */
  readonly #gatherings = new Map<string, { readonly name: string; readonly grade: Grade }>();

  constructor(homes: Homes, live: LiveWaits, kinds: readonly WaitKind[], signal?: AbortSignal) {
    this.#homes = homes;
    this.#live = live;
    this.#kinds = kinds;
    this.#options = { timeoutMs: askMs, ...(signal && { signal }) };
  }

  /** Returns the first lock that a run waits for, with the runs in its way, whether or not those can go on. */
  async lockAwaitedBy(run: Stored): Promise<{ readonly lock: Stored; readonly inWay: readonly Stored[] } | undefined> {
    const first = (await this.#awaitedBy(run)).find(({ of }) => of === 'lock' || of === 'standIn');
    const [lock] = first?.of === 'standIn' ? await this.#awaitedBy(first) : [first];
    return lock?.of === 'lock' ? { lock, inWay: await this.#awaitedBy(lock) } : undefined;
  }

  async #awaitedBy(waiter: Stored): Promise<Stored[]> {
    const rows = await this.#rowsOf(waiter, 'first');
    return rows?.on.filter((one) => one.of !== 'call') ?? [];
  }

  /** Returns the gravest deadlock in which a waiter is, or behind which it waits, down to the grade `mildest`. */
  async deadlockOf(start: Stored, mildest: Grade): Promise<Deadlock | undefined> {
    for (const grade of grades.slice(0, grades.indexOf(mildest) + 1)) {
      const deadlocked = await deadlockedWith<Vertex>(start, maxVertices, (read) => this.#readFor(grade, read));
      if (deadlocked !== undefined) return this.#describe(knotIn(deadlocked), grade);
    }
    return undefined;
  }

  /** A gathering counts as free in the search for a graver deadlock than it can cause. */
  async #readFor(grade: Grade, read: Read<Vertex>): Promise<Waiting<Vertex> | undefined> {
    if (grade === 'certain' && read.waiter.of === 'gathering') return undefined;
    const waiting = await this.#shared(read);
    return grade === 'lasting' && this.#gatherings.get(read.waiter.key)?.grade === 'temporary' ? undefined : waiting;
  }

  /** Returns undefined for a cycle of plain handlers, which ends at their timeouts. */
  #describe(knot: Deadlocked<Vertex>, grade: Grade): Deadlock | undefined {
    // The order makes all nodes choose alike, so that only one call fails.
    const members = Array.from(knot.values(), ({ waiter }) => waiter).sort((a, b) => (a.key < b.key ? -1 : 1));
    const [newest] = members.filter((one) => one.of === 'call').sort((a, b) => b.at - a.at);
    const hasBegun = (one: Vertex): one is Stored => one.of === 'run' && !this.#queued.has(one.key);
    const first = newest ?? members.find(hasBegun);
    if (first === undefined) return undefined;
    const cycle = cycleThrough(knot, first) as Vertex[];
    const run = first.of === 'call' ? (cycle.at(-1) as Stored) : first;
    const around = first.of === 'call' ? [run, ...cycle] : [...cycle, run];
    const hasGathering = members.some(({ of }) => of === 'gathering');
    const isSure = !hasGathering && !members.some(({ key }) => this.#listening.has(key));
    const names = around.flatMap((one) => this.#nameOf(one));
    const others = cycle.filter(hasBegun).flatMap(({ id }) => (id === run.id ? [] : id));
    const stranded = cycle.some(({ of }) => of === 'participant') ? others.slice(0, maxCycleNames) : [];
    return { grade, hasGathering, cycle: shortened(names), run: run.id, stranded, victim: isSure ? newest : undefined };
  }

  #nameOf(vertex: Vertex): string | [] {
    if (vertex.of === 'lock') return `lock '${vertex.id}'`;
    if (vertex.of !== 'run') return this.#gatherings.get(vertex.key)?.name ?? [];
    return this.#queued.has(vertex.key) ? `${nameOfRun(vertex.id)} (queued)` : nameOfRun(vertex.id);
  }

  #shared({ waiter, pass }: Read<Vertex>): Promise<Waiting<Vertex> | undefined> {
    return this.#reads[pass].getOrInsertComputed(waiter.key, async () => {
      const waiting = await this.#read(waiter, pass);
      // A second pass proves something only with reads that began after all those of the first.
      if (pass === 'first') this.#reads.second.clear();
      return waiting;
    });
  }

  async #read(vertex: Vertex, pass: Pass): Promise<Waiting<Vertex> | undefined> {
    switch (vertex.of) {
      case 'call':
        return { needs: 'all', on: [stored({ of: 'run', id: vertex.callee })] };
      case 'step':
        return { needs: 'all', on: vertex.calls.map(ofPlainCall) };
      case 'plainCall':
        return { needs: 'all', on: await this.#behindPlainCall(vertex.call) };
      case 'gathering':
        return this.#readGathering(vertex, pass);
      default:
        return this.#readStored(vertex, pass);
    }
  }

  /** The call of an action waits for its run, and that of another for the calls of its lane. */
  async #behindPlainCall(call: PlainCall): Promise<Vertex[]> {
    const { agent, method, key } = call;
    const { edges = [] } = (await this.#live.laneOf(call, this.#options)) ?? {};
    const ofHandlers = edges.filter(({ isDurable }) => !isDurable).map(ofPlainCall);
    return key === undefined ? ofHandlers : [...ofHandlers, stored({ of: 'run', id: runIdOf(agent, method, key) })];
  }

  async #readGathering(waiter: Stored, pass: Pass): Promise<Waiting<Vertex> | undefined> {
    const { kind, name: id } = parseLabel(this.#kinds, waiter.id);
    const gathering = await this.#inHomeOf(waiter, pass, async (store, options) =>
      kind?.readGathering?.({ id, lacks: waiter.lacks }, store, options).catch(ignoring('NOT_FOUND')),
    );
    if (gathering === undefined) return undefined;
    const { name, missing, spare, deadlineMs, stamp } = gathering;
    const grade = deadlineMs < defaultDeadlineMs ? 'temporary' : 'lasting';
    this.#gatherings.set(waiter.key, { name: `${kind?.name} '${name}'`, grade });
    const on = missing.slice(0, spare + maxFollowed).map(stored);
    return { needs: spare === 0 ? 'all' : on.length - spare, on, stamp };
  }

  async #readStored(waiter: Stored, pass: Pass): Promise<Waiting<Vertex> | undefined> {
    const rows = await this.#rowsOf(waiter, pass);
    if (rows === undefined || rows.canEnd) return undefined;
    const { run } = rows;
    const stamp = `${run?.number} ${run?.settled}`;
    if (run?.isQueued) this.#queued.add(waiter.key);
    if (run?.owner === undefined) return { needs: 'any', on: rows.on, stamp };
    const live = await this.#live.runAt(run.owner, waiter.id, this.#options);
    if (live?.length !== run.length) return undefined;
    if (live.isListening) this.#listening.add(waiter.key);
    const on: Vertex[] = [
      ...rows.on,
      ...live.children.map((id) => stored({ of: 'run', id })),
      ...live.steps.map(({ number, calls }) => ({ key: `step ${number} ${waiter.id}`, of: 'step' as const, calls })),
    ];
    // Any further open call is a sleep, or a step that works.
    return on.length + (run.lateSleeps ?? 0) === live.openCalls ? { needs: 'any', on, stamp } : undefined;
  }

  #rowsOf(waiter: Stored, pass: Pass): Promise<Rows | undefined> {
    const ask = () => this.#inHomeOf(waiter, pass, (store, options) => this.#pagesIn(store, waiter, options));
    return pass === 'second' ? ask() : this.#rows.getOrInsertComputed(waiter.key, ask);
  }

  /** Resolves with undefined if the waiter's home does not answer. That home is not asked again. */
  async #inHomeOf<T>(
    waiter: Stored,
    pass: Pass,
    read: (store: Store, options: ReadOptions) => Promise<T>,
  ): Promise<T | undefined> {
    const home =
      waiter.home ?? (await this.#homes.find(waiter.id, this.#options).catch(ignoring(isQuorateError)))?.name;
    if (home === undefined || this.#silentHomes.has(home) || this.#homes.isForgotten(home)) return undefined;
    try {
      return await read(this.#homes.at(home).store, {
        ...this.#options,
        ...(pass === 'first' && { consistency: 'local' }),
      });
    } catch (error) {
      if (!isQuorateError(error)) throw error;
      this.#silentHomes.add(home);
      return undefined;
    }
  }

  async #pagesIn({ client, home }: Store, { of, id, invitedForMs }: Stored, options: ReadOptions): Promise<Rows> {
    const query = { kind: 'journal.waits', of, id, gatherings: true, invitedForMs };
    const vertexOf = ({ call, ...target }: Target): Stored | FlowCall =>
      call === undefined
        ? stored({ ...target, home: target.home ?? home })
        : { key: `call ${call.number} ${id}`, of: 'call', caller: { home, id }, callee: target.id, ...call };
    const on: (Stored | FlowCall)[] = [];
    let run: WaitsPage['run'];
    for await (const page of client.pages(query, waitsPage, ({ next }) => next, options)) {
      on.push(...page.on.map(vertexOf));
      run ??= page.run;
      if (page.canEnd || page.run?.settled !== run?.settled || on.length > maxVertices) return { on, canEnd: true };
    }
    return { on, canEnd: false, run };
  }
}

/** Names a durable call by its agent and method, as in `writer/ada.summarize`. */
export function nameOfRun(stored: string): string {
  const id = withReadableIds(stored);
  const agent = agentOfRun(id);
  return agent === undefined ? `run '${id}'` : `${agent}.${id.slice(agent.length + 1, id.lastIndexOf(':'))}`;
}

function shortened(names: readonly string[]): readonly string[] {
  const excess = names.length - maxCycleNames + 1;
  return excess > 1 ? names.toSpliced(maxCycleNames / 2, excess, `${excess} more`) : names;
}
