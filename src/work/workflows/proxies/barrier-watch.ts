/**
 * Each validator reports the deleted agents that the barriers of its group wait for. Nobody else could: those who have
 * arrived may be asleep, and the home of a missing agent knows nothing of the barrier.
 */
import * as v from 'valibot';
import { ignoring, reportUnless } from '../../../base/catching.ts';
import { Alarm } from '../../../base/runtime/alarm.ts';
import type { AgentId } from '../../../base/value.ts';
import { kindOfId } from '../../../base/value.ts';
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
  #participants: ReadonlySet<unknown> = new Set();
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

  #checkSoon(): void {
    this.#nextCheck.setBy(this.#store.clock.now() + gatherMs);
  }

  async #check(signal: AbortSignal): Promise<void> {
    const id = this.#id;
    const answer = await this.#store.client.query({ kind: 'barrier.status', id }, { signal });
    signal.throwIfAborted();
    const status = !answer.ok && answer.code === 'NOT_FOUND' ? undefined : parseReply(statusSchema, unwrap(answer));
    if (status === undefined || status.arrivedCount === 0) return this.#onIdle();
    const { arrived, missing, lost } = status;
    this.#participants = new Set([...arrived, ...missing]);
    // A barrier that waits for those who are lost must still learn that one of them is deleted.
    const excused = new Set(lost.length === 0 || (await this.#waitsForLost(signal)) ? [] : lost);
    const agents = missing.filter((one) => !excused.has(one) && !isPerson(one) && kindOfId(one));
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
    const lost = await agentsThatAre('deleted', home.store, agents, { signal });
    while (lost.length > 0) {
      const command = { kind: 'barrier.report', at, lost: lost.splice(0, maxReports), areDeleted: true };
      const answer = await this.#store.client.repeat(command, { signal });
      if (!answer.ok && answer.code !== 'NOT_FOUND') unwrap(answer);
    }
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
        if (this.#participants.has(agent)) this.#checkSoon();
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
