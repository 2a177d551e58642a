/** Finds the delays of the runs in one status or one page of a list. It asks nothing twice, and reads no journal. */

import { agentOfRun, isMessageId } from '../../../base/access/owned-ids.ts';
import { ignoring } from '../../../base/catching.ts';
import { isQuorateError } from '../../../base/errors.ts';
import { fieldOf } from '../../../base/thrown-fields.ts';
import { findRound, firstMissing } from '../../../features/rounds/records/reading.ts';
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
import { isApproval } from '../journal/rows/questions.ts';
import { AbsenteeReader } from './absentees.ts';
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
  readonly services?: { readonly homes: Homes };
  readonly storeOfRun?: (id: string, options: ReadOptions) => Promise<ReaderStore>;
}

type Delay = delays.Delay | undefined;
type Found = { readonly head: Head; readonly outcome?: Uint8Array | undefined };

/** A delay follows this many runs that wait for each other. They may form a cycle. */
const maxDepth = 4;
/** A delay names and follows this many of the participants that a round waits for. */
const maxFollowed = 5;
/** Each round multiplies the reads, so the participants of a deeper one are only named. */
const maxRoundDepth = 1;

export class DelayReader {
  readonly #store: ReaderStore;
  readonly #options: ReadOptions | undefined;
  readonly #heads: ReadonlyMap<string, Head>;
  readonly #running: readonly string[];
  readonly #answers = new Map<string, Promise<unknown>>();
  #absentees: AbsenteeReader | undefined;
  #sharedGraph: WaitGraph | undefined;

  /** `heads` are those that the caller has read. */
  constructor(store: ReaderStore, heads: readonly Head[], options: ReadOptions | undefined) {
    this.#store = store;
    this.#options = options;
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
    if (head.state === 'paused') return delays.paused();
    if (head.state === 'stuck') return this.#ofStuck(head);
    if (head.state === 'waiting') return this.#ofWaiting(head, depth);
    // A host owns the call for a moment whenever it tries to wake the agent.
    return (head.node === undefined ? undefined : this.#ofAgent(head)) ?? this.#ofRunning(head, depth);
  }

  async #ofStuck(head: Head): Promise<Delay> {
    const found = await this.#find(head.id);
    if (found?.head.state !== 'stuck') return undefined;
    return delays.stuck(stuckError(head, decoded(await this.#load(found.outcome))).message);
  }

  async #ofWaiting(head: Head, depth: number): Promise<Delay> {
    const { id, workflow } = head;
    // Only the run itself says whether a name like KIND.METHOD is that of a durable method.
    if (!workflow.includes('.')) return this.#ofUnserved(head);
    // The calls of one agent have one queue, so one of them speaks for all. A message may wait outside of that.
    const ask = () => this.#find(id);
    const shared = isMessageId(id) ? undefined : await this.#once(`queue ${workflow} ${agentOfRun(id) ?? id}`, ask);
    const found = shared?.head.state === 'waiting' && shared.outcome !== undefined ? shared : await ask();
    if (found?.head.state !== 'waiting') return undefined;
    if (found.outcome === undefined) return this.#ofUnserved(head);
    const first = String(decoded(found.outcome));
    if (first !== id) return delays.queued(first, await this.#ofOther(first, depth));
    const kind = agentOfRun(id)?.split('/', 1)[0] ?? workflow.slice(0, workflow.lastIndexOf('.'));
    if (this.#store.agents?.isHosted(kind) === false) return delays.kindUnhosted(kind);
    return this.#ofAgent(head) ?? delays.waking(this.#store.agents?.whyOthersFail(kind));
  }

  #ofAgent({ id }: Head): Delay {
    const agent = agentOfRun(id);
    const why = agent === undefined ? undefined : this.#store.agents?.whyUnwakeable(agent);
    return why === undefined ? undefined : delays.cannotWake(why);
  }

  #ofUnserved(head: Head): Promise<Delay> {
    const { workflow, version } = head;
    return this.#once(`served ${version} ${workflow}`, async () => {
      const ranges = parseReply(versionsSchema, await this.#query({ kind: 'journal.versions', workflow }));
      const names = ranges.length
        ? [workflow]
        : parseReply(definedSchema, await this.#query({ kind: 'journal.defined' }));
      return delays.unserved(head, names, ranges, this.#store.home);
    });
  }

  async #ofRunning({ id, waits }: Head, depth: number): Promise<Delay> {
    const { retry, sleep, child, doubted, heldUntil, isWorking = false } = (await this.#activityOf(id)) ?? {};
    if (heldUntil !== undefined) return delays.heldBack(heldUntil);
    if (doubted !== undefined) return delays.doubted(doubted);
    const ofChild = child === undefined ? undefined : delays.child(child, await this.#ofOther(child, depth));
    if (ofChild?.needsRepair) return ofChild;
    if (retry !== undefined) return delays.retrying(retry, failureIn(await this.#load(retry.error)));
    const [firstLabel = '', , awaited] = waits[0] ?? [];
    const ofFirst = await this.#ofWait(id, firstLabel, awaited, depth);
    if (ofFirst?.needsRepair) return ofFirst;
    const [label] = waits.find(([name]) => isApproval(name)) ?? (isWorking ? [] : waits[0]) ?? [];
    if (label === firstLabel && ofFirst !== undefined) return ofFirst;
    if (label !== undefined) return delays.asking(label);
    if (isWorking) return undefined;
    return ofChild ?? (sleep && delays.sleeping(fieldOf(decoded(await this.#load(sleep)), 'until') as number));
  }

  /** The wait of a call has the id of its callee, and that of a round has the round's. */
  #ofWait(id: string, label: string, awaited: Uint8Array | undefined, depth: number): Promise<Delay> | undefined {
    if (label.startsWith('call ')) return this.#ofCall(id, `${decoded(awaited)}`, depth);
    if (label.startsWith('round ') && awaited !== undefined) return this.#ofRound(`${decoded(awaited)}`, depth);
    if (label.startsWith('barrier ')) return this.#ofBarrier(id, label);
    return label.startsWith('lock ') ? this.#ofLock(id, label) : undefined;
  }

  async #ofBarrier(id: string, label: string): Promise<Delay> {
    const homes = this.#store.services?.homes;
    this.#absentees ??= homes && new AbsenteeReader(homes, this.#store, { ...this.#options, timeoutMs: askMs });
    const absentees = await this.#absentees?.of(id, label.slice('barrier '.length));
    return absentees && delays.atBarrier(label, absentees);
  }

  async #ofRound(id: string, depth: number): Promise<Delay> {
    const { client } = this.#store;
    const round = await findRound(client, { id }, this.#options);
    if (round === undefined) return undefined;
    if (round.end !== undefined) return delays.afterRound(round.name);
    const first = await firstMissing(client, id, maxFollowed, this.#options).catch(ignoring('NOT_FOUND'));
    if (!first?.length) return undefined;
    const missing = first.map(async ({ agent, subject = '', run }) => ({
      name: agent ?? subject,
      run,
      its: run === undefined || depth > maxRoundDepth ? undefined : await this.#ofAnswer(run, depth),
    }));
    return delays.inRound(round, await Promise.all(missing));
  }

  async #ofAnswer(run: string, depth: number): Promise<Delay> {
    try {
      return await (await this.#readerOf(run)).#ofOther(run, depth);
    } catch (error) {
      if (!isQuorateError(error)) throw error;
      return delays.participantAway();
    }
  }

  get #graph(): WaitGraph | undefined {
    this.#sharedGraph ??= this.#store.deadlocks?.graph(this.#options?.signal);
    return this.#sharedGraph;
  }

  async #ofLock(id: string, label: string): Promise<Delay> {
    const found = await this.#graph?.lockAwaitedBy(stored({ of: 'run', id, home: this.#store.home }));
    const delay = delays.locked(label, found?.inWay ?? []);
    // All waiters of a lock share this search, and it usually settles the matter.
    return found && (await this.#graph?.deadlockOf(found.lock)) ? this.#orDeadlock(id, delay) : delay;
  }

  async #ofCall(id: string, callee: string, depth: number): Promise<Delay> {
    const follow = async (): Promise<Delay> => {
      const reader = await this.#readerOf(callee);
      if ((await reader.#find(callee)) === undefined) return delays.callOnItsWay(callee);
      const its = await reader.#ofOther(callee, depth);
      const delay = delays.calling(callee, its);
      return its === undefined ? delay : this.#orDeadlock(id, delay);
    };
    return (await follow().catch(ignoring(isQuorateError))) ?? delays.calleeAway(callee);
  }

  /** A status does not depend on another home, so it gives that little time. */
  async #readerOf(id: string): Promise<DelayReader> {
    const options = { ...this.#options, timeoutMs: askMs };
    const store = await this.#store.storeOfRun?.(id, options);
    if (store === undefined || store.home === this.#store.home) return this;
    return this.#once(`home ${store.home}`, async () => new DelayReader(store, [], options));
  }

  /** A deadlock with a victim is about to be cut, and needs no repair. */
  async #orDeadlock(id: string, delay: delays.Delay): Promise<Delay> {
    const deadlock = await this.#graph?.deadlockOf(stored({ of: 'run', id, home: this.#store.home }));
    return deadlock === undefined || deadlock.victim !== undefined ? delay : delays.deadlocked(delay, deadlock);
  }

  /** The runs that the caller has read share their queries. */
  async #activityOf(id: string): Promise<Activity | undefined> {
    const isListed = this.#running.includes(id);
    const ids = isListed ? this.#running : [id];
    return (await this.#once(isListed ? 'activity' : `activity ${id}`, () => this.#activities(ids)))[ids.indexOf(id)];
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
    return stored && loadIfKept(this.#store.client, stored, this.#options);
  }

  async #ofOther(id: string, depth: number): Promise<Delay> {
    const head = depth < maxDepth ? (this.#heads.get(id) ?? (await this.#find(id))?.head) : undefined;
    return head && this.of(head, depth + 1);
  }

  #find(id: string): Promise<Found | undefined> {
    return this.#once(`run ${id}`, async () => {
      const answer = await this.#store.client.query({ kind: 'journal.get', id }, this.#options);
      return !answer.ok && answer.code === 'NOT_FOUND' ? undefined : parseReply(foundSchema, accepted(answer));
    });
  }

  async #query(query: { readonly kind: string; readonly [field: string]: string | readonly string[] }) {
    return accepted(await this.#store.client.query(query, this.#options));
  }

  #once<T>(key: string, ask: () => Promise<T>): Promise<T> {
    if (!this.#answers.has(key)) this.#answers.set(key, ask());
    return this.#answers.get(key) as Promise<T>;
  }
}
