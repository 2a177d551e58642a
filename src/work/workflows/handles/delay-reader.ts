/** Finds the delays of the runs in one status or one page of a list. It asks nothing twice, and reads no journal. */

import { agentOfRun, isMessageId } from '../../../base/access/owned-ids.ts';
import { isQuorateError } from '../../../base/errors.ts';
import { fieldOf } from '../../../base/thrown-fields.ts';
import type { ReadOptions } from '../../../protocols/store/options.ts';
import { parseReply, type Store } from '../../../protocols/store/store.ts';
import type { Homes } from '../../homes/homes.ts';
import type { Deadlocks } from '../deadlocks/deadlocks.ts';
import { askMs, stored, type WaitGraph } from '../deadlocks/graph.ts';
import { decoded, failureIn, stuckError } from '../failures.ts';
import { type Activity, activitiesSchema } from '../journal/activity.ts';
import { maxActivities } from '../journal/commands.ts';
import { accepted } from '../journal/refusals.ts';
import { definedSchema, foundSchema, type Head, versionsSchema } from '../journal/replies.ts';
import { parseLabel, type Target } from '../journal/rows/waits.ts';
import type { Delay as Delayed, OpenWait, WaitKind, WaitReader } from '../wait-kind.ts';
import * as delays from './delays.ts';
import { loadIfKept } from './journal-pages.ts';

/** What a node knows of sleeping agents without asking. */
export interface AgentFacts {
  isHosted(kind: string): boolean;
  /** Returns why no host can wake an agent. It takes the agent as the ids of its runs have it. */
  whyUnwakeable(agent: string): string | undefined;
  /** Returns why an agent of this kind cannot wake, if more agents fail than are known by name. */
  whyOthersFail(kind: string): string | undefined;
}

/** The store of a node also knows why the calls of agents wait, and can follow a wait out of its home. */
export interface ReaderStore extends Store {
  readonly agents?: AgentFacts;
  readonly deadlocks?: Deadlocks;
  readonly waitKinds?: readonly WaitKind[];
  readonly holdExplainers?: readonly ExplainHold[];
  readonly services?: { readonly homes: Homes };
  readonly storeOfRun?: (id: string, options: ReadOptions) => Promise<ReaderStore>;
}

type Delay = Delayed | undefined;
type Found = { readonly head: Head; readonly outcome?: Uint8Array | undefined };

/** Resolves with the delay of a `paused` or `waiting` run if a feature holds it back, and else with `otherwise`. */
export type ExplainHold = (head: Head, otherwise: Delay, reader: WaitReader) => Promise<Delay>;

/** A delay follows this many runs that wait for each other. They may form a cycle. */
const maxDepth = 4;
/** Most gatherings end soon, and a search reads their participants. So a status makes none before this. Milliseconds. */
const searchedAfterMs = 5_000;

export class DelayReader implements WaitReader {
  readonly store: ReaderStore;
  readonly options: ReadOptions | undefined;
  readonly #kinds: readonly WaitKind[];
  readonly #heads: ReadonlyMap<string, Head>;
  readonly #running: readonly string[];
  readonly #answers = new Map<string, Promise<unknown>>();
  #sharedGraph: WaitGraph | undefined;

  /** `heads` are those that the caller has read. */
  constructor(
    store: ReaderStore,
    kinds: readonly WaitKind[],
    heads: readonly Head[],
    options: ReadOptions | undefined,
  ) {
    this.store = store;
    this.options = options;
    this.#kinds = kinds;
    this.#heads = new Map(heads.map((head) => [head.id, head]));
    this.#running = heads.flatMap(({ id, state }) => (state === 'running' || state === 'undoing' ? [id] : []));
  }

  /** Saves the query for a run whose outcome the caller has read. */
  knowing(found: Found): this {
    this.#answers.set(`run ${found.head.id}`, Promise.resolve(found));
    return this;
  }

  /** Resolves with undefined if the run makes progress, has ended, or has changed its state since it was read. */
  async of(head: Head, depth = 0): Promise<Delay> {
    if (head.endedAt !== undefined) return undefined;
    if (head.state === 'paused') return this.#unlessHeld(head, delays.paused());
    if (head.state === 'stuck') return this.#ofStuck(head);
    if (head.state === 'waiting') return this.#unlessHeld(head, await this.#ofWaiting(head, depth));
    // A host owns the call for a moment whenever it tries to wake the agent.
    return (head.node === undefined ? undefined : this.#ofAgent(head)) ?? this.#ofRunning(head, depth);
  }

  async #unlessHeld(head: Head, otherwise: Delay): Promise<Delay> {
    let delay = otherwise;
    for (const explain of this.store.holdExplainers ?? []) delay = await explain(head, delay, this);
    return delay;
  }

  async #ofStuck(head: Head): Promise<Delay> {
    const found = await this.#find(head.id);
    if (found?.head.state !== 'stuck') return undefined;
    return delays.stuck(stuckError(head, decoded(await this.#load(found.outcome))).message);
  }

  async #ofWaiting(head: Head, depth: number): Promise<Delay> {
    const { id, workflow } = head;
    // Only the run itself says whether a name like KIND.METHOD is that of an action.
    if (!workflow.includes('.')) return this.#ofUnserved(head);
    // The calls of one agent have one queue, so one of them speaks for all. A message may wait outside of that.
    const ask = () => this.#find(id);
    const shared = isMessageId(id) ? undefined : await this.once(`queue ${workflow} ${agentOfRun(id) ?? id}`, ask);
    const found = shared?.head.state === 'waiting' && shared.outcome !== undefined ? shared : await ask();
    if (found?.head.state !== 'waiting') return undefined;
    if (found.outcome === undefined) return this.#ofUnserved(head);
    const first = String(decoded(found.outcome));
    if (first !== id) return delays.queued(first, await this.#ofOther(first, depth));
    const kind = agentOfRun(id)?.split('/', 1)[0] ?? workflow.slice(0, workflow.lastIndexOf('.'));
    if (this.store.agents?.isHosted(kind) === false) return delays.kindUnhosted(kind);
    return this.#ofAgent(head) ?? delays.waking(this.store.agents?.whyOthersFail(kind));
  }

  #ofAgent({ id }: Head): Delay {
    const agent = agentOfRun(id);
    const why = agent === undefined ? undefined : this.store.agents?.whyUnwakeable(agent);
    return why === undefined ? undefined : delays.cannotWake(why);
  }

  #ofUnserved(head: Head): Promise<Delay> {
    const { workflow, version } = head;
    return this.once(`served ${version} ${workflow}`, async () => {
      const ranges = parseReply(versionsSchema, await this.#query({ kind: 'journal.versions', workflow }));
      const names = ranges.length
        ? [workflow]
        : parseReply(definedSchema, await this.#query({ kind: 'journal.defined' }));
      return delays.unserved(head, names, ranges, this.store.home);
    });
  }

  async #ofRunning({ id, waits }: Head, depth: number): Promise<Delay> {
    const { retry, sleep, child, doubted, heldUntil, isWorking = false } = (await this.#activityOf(id)) ?? {};
    if (heldUntil !== undefined) return delays.heldBack(heldUntil);
    if (doubted !== undefined) return delays.doubted(doubted);
    const ofChild = child === undefined ? undefined : delays.child(child, await this.#ofOther(child, depth));
    if (ofChild?.needsRepair) return ofChild;
    if (retry !== undefined) return delays.retrying(retry, failureIn(await this.#load(retry.error)));
    const ofFirst = waits[0] && (await this.#ofWait(id, waits[0], depth));
    if (ofFirst?.needsRepair) return ofFirst;
    const urgent = waits.map(([label]) => parseLabel(this.#kinds, label)).find(({ kind }) => kind?.status.needsPerson);
    if (urgent !== undefined) return delays.waiting(urgent.kind, urgent.name);
    if (isWorking) return undefined;
    if (ofFirst !== undefined) return ofFirst;
    return ofChild ?? (sleep && delays.sleeping(fieldOf(decoded(await this.#load(sleep)), 'until') as number));
  }

  async #ofWait(run: string, [label, since, value]: Head['waits'][number], depth: number): Promise<Delayed> {
    const { kind, name } = parseLabel(this.#kinds, label);
    const wait: OpenWait = { run, name, value: decoded(value), plain: delays.waiting(kind, name), depth };
    const delay = (await kind?.status.explain?.(wait, this)) ?? wait.plain;
    const isSearched = kind?.readGathering !== undefined && this.store.clock.wallNow() - since >= searchedAfterMs;
    return isSearched ? this.orDeadlock(wait, delay) : delay;
  }

  async follow({ depth }: OpenWait, run: string): ReturnType<WaitReader['follow']> {
    try {
      const reader = await this.#readerOf(run);
      return (await reader.#find(run)) === undefined ? 'missing' : await reader.#ofOther(run, depth);
    } catch (error) {
      if (!isQuorateError(error)) throw error;
      return 'away';
    }
  }

  get #graph(): WaitGraph | undefined {
    this.#sharedGraph ??= this.store.deadlocks?.graph(this.options?.signal);
    return this.#sharedGraph;
  }

  async lockOf({ run }: OpenWait): ReturnType<WaitReader['lockOf']> {
    return this.#graph?.lockAwaitedBy(stored({ of: 'run', id: run, home: this.store.home }));
  }

  /** A status does not depend on another home, so it gives that little time. */
  async #readerOf(id: string): Promise<DelayReader> {
    const options = { ...this.options, timeoutMs: askMs };
    const store = await this.store.storeOfRun?.(id, options);
    if (store === undefined || store.home === this.store.home) return this;
    return this.once(`home ${store.home}`, async () => new DelayReader(store, this.#kinds, [], options));
  }

  async orDeadlock({ run }: OpenWait, delay: Delayed, shared?: Target): Promise<Delayed> {
    const graph = this.#graph;
    if (graph === undefined || (shared && !(await graph.deadlockOf(stored(shared), 'temporary')))) return delay;
    const start = stored({ of: 'run', id: run, home: this.store.home });
    const deadlock = await graph.deadlockOf(start, 'temporary');
    // A deadlock with a victim is about to be cut, and needs no repair.
    if (deadlock === undefined || deadlock.victim !== undefined) return delay;
    if (deadlock.grade !== 'temporary') return delays.deadlocked(delay, deadlock);
    return delay.needsRepair ? delay : delays.untilDeadline(delay, deadlock);
  }

  /** The runs that the caller has read share their queries. */
  async #activityOf(id: string): Promise<Activity | undefined> {
    const isListed = this.#running.includes(id);
    const ids = isListed ? this.#running : [id];
    return (await this.once(isListed ? 'activity' : `activity ${id}`, () => this.#activities(ids)))[ids.indexOf(id)];
  }

  async #activities(ids: readonly string[]): Promise<Activity[]> {
    const all: Activity[] = [];
    while (all.length < ids.length) {
      const query = { kind: 'journal.activity', ids: ids.slice(all.length, all.length + maxActivities) };
      const reply = await this.#query(query);
      all.push(...parseReply(activitiesSchema, reply));
    }
    return all;
  }

  async #load(stored: Uint8Array | undefined): Promise<Uint8Array | undefined> {
    return stored && loadIfKept(this.store.client, stored, this.options);
  }

  async #ofOther(id: string, depth: number): Promise<Delay> {
    const head = depth < maxDepth ? (this.#heads.get(id) ?? (await this.#find(id))?.head) : undefined;
    return head && this.of(head, depth + 1);
  }

  #find(id: string): Promise<Found | undefined> {
    return this.once(`run ${id}`, async () => {
      const answer = await this.store.client.query({ kind: 'journal.get', id }, this.options);
      return !answer.ok && answer.code === 'NOT_FOUND' ? undefined : parseReply(foundSchema, accepted(answer));
    });
  }

  async #query(query: { readonly kind: string; readonly [field: string]: string | readonly string[] }) {
    return accepted(await this.store.client.query(query, this.options));
  }

  once<T>(key: string, ask: () => Promise<T>): Promise<T> {
    if (!this.#answers.has(key)) this.#answers.set(key, ask());
    return this.#answers.get(key) as Promise<T>;
  }
}
