/** The watchers of agents on this node. A kind costs one subscription and one timer in each home, and the watchers of an agent share its reads. */
import * as v from 'valibot';
import { ignoring } from '../../../base/catching.ts';
import { checkCall } from '../../../base/checks/arguments.ts';
import { isQuorateError, QuorateError } from '../../../base/errors.ts';
import { type Clock, pause } from '../../../base/runtime/clock.ts';
import { closable, endsNormally } from '../../../base/runtime/closable.ts';
import { Semaphore } from '../../../base/runtime/semaphore.ts';
import type { AgentId } from '../../../base/value.ts';
import { kindOfId } from '../../../base/value.ts';
import { checkAgentId } from '../../../crdt/registry/record.ts';
import type { LocalMessaging } from '../../../protocols/messaging/local.ts';
import { handlerFailed } from '../../../protocols/messaging/outcome.ts';
import { ownerOf } from '../../../protocols/sharing/owner.ts';
import type { SharedEntries } from '../../../protocols/sharing/shared-entries.ts';
import { decodeStored, signalArguments } from '../../../protocols/store/store.ts';
import { Homed } from '../../../work/homes/homed.ts';
import { type Home, type Homes, PerHome } from '../../../work/homes/homes.ts';
import { kindKey } from '../../shared/hosts/entries.ts';
import { savedTopic } from '../../shared/states/commands.ts';
import type { SleepingKinds } from '../sleep/kinds.ts';
import { viewAnswer, viewsId } from './view-host.ts';

interface Parts {
  readonly clock: Clock;
  readonly homes: Homes;
  readonly entries: Pick<SharedEntries, 'onAnyKey'>;
  readonly messaging: Pick<LocalMessaging, 'callAt'>;
  readonly kinds: SleepingKinds;
}

interface Watched {
  readonly id: AgentId;
  readonly since: number;
  readonly watchers: Set<() => void>;
  /** Counts the reasons to read. `view` is from a read that began after the first `answered` of them. */
  asked: number;
  answered: number;
  isReading: boolean;
  /** Selects the host that is asked. It rises whenever a host fails to answer. */
  turn: number;
  version?: string;
  view?: Uint8Array | undefined;
  error?: unknown;
}

const maxReads = 64;
/** How many agents each poll checks, in case an event was lost. */
const polled = 50;
const againMs = 250;
/** How long a watch waits to hear of its kind. */
const unknownMs = 10_000;

export class ViewWatches {
  /** Set once this mesh has a link. */
  linkedViews: ((peer: string, id: AgentId, over: AbortSignal) => AsyncIterable<Uint8Array>) | undefined;
  readonly #parts: Parts;
  readonly #kinds = new PerHome(() => new Map<string, KindWatch>());

  constructor(parts: Parts) {
    this.#parts = parts;
  }

  watch<View>(id: AgentId, options: object | undefined): AsyncIterable<View> {
    const { signal } = checkCall('watch', signalArguments, options);
    checkAgentId(id);
    if (kindOfId(id) === '') throw unpublished(id);
    const agent = new Homed(this.#parts.homes, id, (home) => home);
    return closable(signal, (over) =>
      changesIn<View>(agent.follow({ signal: over }, (home, within) => this.#views(home, id, within))),
    );
  }

  async *#views(home: Home, id: AgentId, over: AbortSignal): AsyncGenerator<Uint8Array, void> {
    if (home.link !== undefined && this.linkedViews !== undefined) return yield* this.linkedViews(home.link, id, over);
    home.store.client.assertRunning();
    if (over.aborted) return;
    const name = kindOfId(id);
    const kinds = this.#kinds.at(home);
    const kind = kinds.getOrInsertComputed(
      name,
      () => new KindWatch(this.#parts, home, name, () => kinds.delete(name)),
    );
    let news = Promise.withResolvers<void>();
    const tell = (): void => news.resolve();
    const agent = kind.join(id, tell);
    const leave = (): void => kind.leave(agent, tell);
    over.addEventListener('abort', leave);
    // An earlier read may lack a save that this watcher knows of.
    const { asked } = agent;
    try {
      for (;;) {
        await news.promise;
        news = Promise.withResolvers();
        const { view, answered, error } = agent;
        if (endsNormally(error, over)) return;
        if (error !== undefined) throw error;
        if (answered >= asked && view !== undefined) yield view;
      }
    } finally {
      over.removeEventListener('abort', leave);
      leave();
    }
  }
}

async function* changesIn<View>(views: AsyncIterable<Uint8Array>): AsyncGenerator<View, void> {
  let last: Uint8Array | undefined;
  for await (const view of views) {
    if (last !== undefined && Buffer.compare(last, view) === 0) continue;
    last = view;
    yield decodeStored<View>(view);
  }
}

class KindWatch {
  readonly #parts: Parts;
  readonly #home: string;
  readonly #kind: string;
  /** The agent that was polled longest ago comes first. */
  readonly #agents = new Map<AgentId, Watched>();
  readonly #reads = new Semaphore(maxReads);
  readonly #over = new AbortController();

  constructor(parts: Parts, home: Home, kind: string, onEnd: () => void) {
    this.#parts = parts;
    this.#home = home.name;
    this.#kind = kind;
    const refreshAll = (): void => {
      for (const agent of this.#agents.values()) this.#refresh(agent);
    };
    const key = kindKey(kind);
    const unsubscribe = parts.entries.onAnyKey((changed) => {
      if (changed === key) refreshAll();
    });
    const following = home.store.client.follow({
      topics: [savedTopic(kind)],
      read: async () => this.#poll(),
      onEvent: (id) => this.#refresh(this.#agents.get(id as AgentId)),
      onGap: refreshAll,
      onError: (error) => {
        for (const agent of this.#agents.values()) this.#fail(agent, error);
      },
    });
    for (const end of [unsubscribe, following.stop, onEnd]) this.#over.signal.addEventListener('abort', end);
  }

  join(id: AgentId, tell: () => void): Watched {
    const since = this.#parts.clock.now();
    const agent = this.#agents.getOrInsertComputed(id, () => ({
      id,
      since,
      watchers: new Set<() => void>(),
      asked: 0,
      answered: 0,
      isReading: false,
      turn: 0,
    }));
    agent.watchers.add(tell);
    this.#refresh(agent);
    return agent;
  }

  leave({ id, watchers }: Watched, tell: () => void): void {
    tell();
    if (watchers.delete(tell) && watchers.size === 0) this.#agents.delete(id);
    if (this.#agents.size === 0) this.#over.abort();
  }

  #fail(agent: Watched, error: unknown): void {
    agent.error = error;
    for (const tell of agent.watchers) this.leave(agent, tell);
  }

  #poll(): void {
    for (const agent of [...this.#agents.values().take(polled)]) {
      this.#agents.delete(agent.id);
      this.#agents.set(agent.id, agent);
      this.#refresh(agent);
    }
  }

  #refresh(agent: Watched | undefined): void {
    if (agent === undefined) return;
    agent.asked += 1;
    if (!agent.isReading) this.#catchUp(agent).catch((error: unknown) => this.#fail(agent, error));
  }

  async #catchUp(agent: Watched): Promise<void> {
    agent.isReading = true;
    while (agent.answered < agent.asked && agent.watchers.size > 0) {
      // The wait needs no abort: an agent without watchers passes its turn on at once.
      await this.#reads.acquire(new AbortController().signal);
      try {
        if (agent.watchers.size > 0) await this.#read(agent);
      } finally {
        this.#reads.release();
      }
    }
    agent.isReading = false;
  }

  async #read(agent: Watched): Promise<void> {
    const { asked } = agent;
    const answer = await this.#ask(agent);
    if (answer === undefined) {
      agent.turn += 1;
      // The read keeps its slot during the pause, which bounds the rate of attempts during an outage.
      return pause(this.#parts.clock, againMs);
    }
    Object.assign(agent, { answered: asked, version: answer.version, view: answer.view ?? agent.view });
    for (const tell of agent.watchers) tell();
  }

  async #ask({ id, since, turn, version: known }: Watched): Promise<v.InferOutput<typeof viewAnswer>> {
    const { kinds, clock, messaging, homes } = this.#parts;
    const kind = this.#kind;
    // Only a host of the home reads the state, so the state never leaves the home, which works when cut off.
    const hosts = kinds.hosts.serving(kind, this.#home);
    const able = hosts.flatMap(({ node, publishes }) => (publishes === undefined ? [] : [node]));
    const node = ownerOf(id, able, turn);
    if (node === undefined) {
      if (hosts.length > 0) throw unpublished(id);
      if (kinds.has(kind) || homes.schemeOf(kind) !== undefined || clock.now() < since + unknownMs) return undefined;
      const text = `Agent '${id}' cannot be watched: no node hosts the kind '${kind}'. Check the id, or start a host.`;
      throw new QuorateError('NOT_FOUND', text, { id, kind });
    }
    try {
      return v.parse(viewAnswer, await messaging.callAt(node, viewsId, { id, known }, {}));
    } catch (error) {
      if (isQuorateError(error, 'HANDLER_FAILED')) throw handlerFailed(id, 'publish', error.cause);
      return ignoring('REJECTED', 'NOT_DELIVERED', 'UNKNOWN_OUTCOME')(error);
    }
  }
}

function unpublished(id: AgentId): QuorateError {
  const text = `Agent '${id}' publishes no state. Watch an id KIND/KEY, and define its kind with the option publish.`;
  return new QuorateError('INVALID_ARGUMENT', text, { id });
}
