/**
 * Each validator reports the deleted agents that the barriers of its group wait for. Nobody else could: those who have
 * arrived may be asleep, and the home of a missing agent knows nothing of the barrier.
 * If a barrier goes on waiting for such an agent, health says so.
 */
import * as v from 'valibot';
import { ignoring, reportUnless } from '../../../base/catching.ts';
import { type Finding, warn } from '../../../base/reporting/finding.ts';
import { printable } from '../../../base/reporting/printable.ts';
import { Alarm } from '../../../base/runtime/alarm.ts';
import type { AgentId } from '../../../base/value.ts';
import { kindOfId } from '../../../crdt/registry/record.ts';
import {
  maxReports,
  watchedPerPage,
  watchedTopic,
} from '../../../protocols/coordination/primitives/barrier/commands.ts';
import { statusSchema } from '../../../protocols/coordination/primitives/barrier/group-client.ts';
import { isPerson, learnKinds, roams } from '../../../protocols/coordination/primitives/voices.ts';
import { type Following, isExpected, parseReply, type Store, unwrap } from '../../../protocols/store/store.ts';
import { deletedTopic, unknownGraceMs } from '../../gone.ts';
import { agentsThatAre } from '../../gone-queries.ts';
import type { Home, Homes } from '../../homes/homes.ts';

/** Events within this time share one check. Milliseconds. */
const gatherMs = 200;
/** The intervals of the reads that make up for a lost event: of one barrier, and of the list. Milliseconds. */
const checkMs = 60_000;
const listMs = 86_400_000;

type Status = v.InferOutput<typeof statusSchema>;

const pageSchema = v.array(v.string());

export class BarrierWatch {
  readonly #homes: Homes;
  readonly #store: Store;
  readonly #watched = new Map<string, WatchedBarrier>();
  readonly #listing: Following;

  constructor(homes: Homes, { store }: Home) {
    this.#homes = homes;
    this.#store = store;
    this.#listing = store.client.follow({
      topics: [watchedTopic],
      everyMs: listMs,
      read: (signal) => this.#list(signal),
      onEvent: (id) => this.#watch(parseReply(v.string(), id)),
      onError: reportUnless(store.onError, 'listing the barriers that wait for agents', isExpected),
    });
  }

  stop(): void {
    this.#listing.stop();
    for (const id of this.#watched.keys()) this.#forget(id);
  }

  findings(): Finding[] {
    const [first, ...others] = [...this.#watched].filter(([, { awaitedDeleted }]) => awaitedDeleted !== undefined);
    if (first === undefined) return [];
    const [id, { awaitedDeleted }] = first;
    const more = others.length > 0 ? `, and ${others.length} more for deleted agents` : '';
    const found = `the barrier '${id}' waits for the deleted agent '${awaitedDeleted}'${more}`;
    const advice =
      "Let a new agent with that id arrive, or cancel the runs that wait. To avoid this, give the barrier onLost: 'proceed' and the kind staysDeleted, or set deadlineMs.";
    return [warn('barriers', printable(found), advice)];
  }

  async #list(signal: AbortSignal): Promise<void> {
    const { client } = this.#store;
    const next = (page: readonly string[]): string | undefined => page[watchedPerPage - 1];
    for await (const page of client.pages({ kind: 'barrier.watched' }, pageSchema, next, { signal })) {
      signal.throwIfAborted();
      for (const id of page) this.#watch(id);
    }
  }

  /** Each generation gets a watch of its own. */
  #watch(id: string): void {
    this.#forget(id);
    this.#watched.set(id, new WatchedBarrier(this.#homes, this.#store, id, () => this.#forget(id)));
  }

  #forget(id: string): void {
    this.#watched.get(id)?.stop();
    this.#watched.delete(id);
  }
}

class WatchedBarrier {
  readonly #homes: Homes;
  readonly #store: Store;
  readonly #id: string;
  readonly #onIdle: () => void;
  readonly #since: number;
  readonly #nextCheck: Alarm;
  /** For each home with a missing agent, the function that ends the subscription to its deletions. */
  readonly #subscriptions = new Map<Home, () => void>();
  #missing: ReadonlySet<unknown> = new Set();
  /** For each home, a deleted agent that does not count as lost. */
  readonly #awaited = new Map<Home, AgentId | undefined>();
  #following: Following | undefined;

  constructor(homes: Homes, store: Store, id: string, onIdle: () => void) {
    this.#homes = homes;
    this.#store = store;
    this.#id = id;
    this.#onIdle = onIdle;
    this.#since = store.clock.now();
    this.#nextCheck = new Alarm(store.clock, () => {
      this.#following?.read();
      this.#following ??= store.client.follow({
        topics: [],
        everyMs: checkMs,
        read: (signal) => this.#check(signal),
        onError: reportUnless(store.onError, `watching the agents of the barrier '${id}'`, isExpected),
      });
    });
    this.#checkSoon();
  }

  stop(): void {
    this.#nextCheck.cancel();
    this.#following?.stop();
    for (const unsubscribe of this.#subscriptions.values()) unsubscribe();
  }

  /** A deleted agent for which the barrier has waited long. */
  get awaitedDeleted(): AgentId | undefined {
    return this.#hasWaitedLong ? this.#awaited.values().find((agent) => this.#missing.has(agent)) : undefined;
  }

  #checkSoon(): void {
    this.#nextCheck.setBy(this.#store.clock.now() + gatherMs);
  }

  async #check(signal: AbortSignal): Promise<void> {
    const id = this.#id;
    const answer = await this.#store.client.query({ kind: 'barrier.status', id }, { signal });
    signal.throwIfAborted();
    const status = !answer.ok && answer.code === 'NOT_FOUND' ? undefined : parseReply(statusSchema, unwrap(answer));
    if (status === undefined || status.arrivedCount === 0) return this.#onIdle();
    const { missing, lost } = status;
    const agents = [...new Set(missing).difference(new Set(lost))].filter((one) => !isPerson(one) && kindOfId(one));
    this.#missing = new Set(agents);
    // An absent home must not delay the news from the others.
    const homes = await Promise.all(agents.map((one) => this.#homes.find(one, { signal }).catch(ignoring(isExpected))));
    signal.throwIfAborted();
    const byHome = [...Map.groupBy(agents, (_, at) => homes[at])];
    await Promise.all(byHome.map(([home, own]) => home && this.#report(status, home, own, signal)));
    if (this.#hasWaitedLong && !(await this.#waitsForLost(signal))) await this.#warnOfUnknown(agents);
  }

  async #report(status: Status, home: Home, agents: readonly AgentId[], signal: AbortSignal): Promise<void> {
    if (!this.#subscriptions.has(home)) this.#subscriptions.set(home, this.#subscribe(home));
    const at = { id: this.#id, epoch: status.epoch, generation: status.generation };
    const lost = await this.#lostAmong(status, home, agents, signal);
    while (lost.length > 0) {
      const command = { kind: 'barrier.report', at, lost: lost.splice(0, maxReports), areDeleted: true };
      const answer = await this.#store.client.repeat(command, { signal });
      if (!answer.ok && answer.code !== 'NOT_FOUND') unwrap(answer);
    }
  }

  /** A deletion before the first arrival may have been a reset, unless the last generation has opened without it. */
  async #lostAmong(
    { firstArrivalAt, last }: Status,
    home: Home,
    agents: readonly AgentId[],
    signal: AbortSignal,
  ): Promise<AgentId[]> {
    const { store } = home;
    const deleted = await agentsThatAre('deleted', store, agents, { signal });
    if (deleted.length === 0 || (await this.#waitsForLost(signal))) {
      this.#awaited.set(home, deleted[0]);
      return [];
    }
    const meanwhile = await agentsThatAre('deleted', store, deleted, { signal }, firstArrivalAt ?? undefined);
    const missed = new Set([...meanwhile, ...(last?.opened ? last.missing : [])]);
    const isLost = (agent: AgentId): boolean => missed.has(agent) || this.#store.sleepers?.staysDeleted(agent) === true;
    const awaited = deleted.find((agent) => !isLost(agent));
    this.#awaited.set(home, awaited);
    if (awaited !== undefined && this.#hasWaitedLong) {
      this.#store.warn?.(
        `A barrier waits for an agent of the kind '${kindOfId(awaited)}' that was deleted before the first arrival, because it may begin anew. For onLost to apply, delete it again, or give its kind staysDeleted.`,
      );
    }
    return deleted.filter(isLost);
  }

  async #waitsForLost(signal: AbortSignal): Promise<boolean> {
    const { client } = this.#store;
    return unwrap(await client.query({ kind: 'barrier.onLost', id: this.#id }, { signal })) === 'wait';
  }

  get #hasWaitedLong(): boolean {
    return this.#store.clock.now() - this.#since >= unknownGraceMs;
  }

  #subscribe({ store }: Home): () => void {
    return store.client.subscribe(deletedTopic, {
      onEvent: (agent) => {
        if (this.#missing.has(agent)) this.#checkSoon();
      },
      onGap: () => this.#checkSoon(),
    });
  }

  /** Any node may arrive under a name that no agent has, so such a name cannot count as lost. */
  async #warnOfUnknown(agents: readonly AgentId[]): Promise<void> {
    const store = this.#store;
    await learnKinds(store, agents);
    const unknown = agents.find((agent) => !roams(store, agent) && store.locate(agent) === undefined);
    if (unknown === undefined) return;
    store.warn?.(
      `A barrier waits for a participant of the kind '${kindOfId(unknown)}', which no node hosts. onLost does not apply to it, because any node may arrive in its name. Check the ids, or set deadlineMs.`,
    );
  }
}
