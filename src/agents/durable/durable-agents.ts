/**
 * The agents of `defineAgent`. Such an agent is a record with the validators. A message wakes it, and it is in
 * the registry only while it is awake. Its durable calls are runs in the journal of its home.
 */

import * as v from 'valibot';
import { ignoring } from '../../base/catching.ts';
import { copyPayload } from '../../base/encoding/payload-copy.ts';
import { isQuorateError, QuorateError } from '../../base/errors.ts';
import type { NodeId } from '../../base/identity/node-id.ts';
import { duration } from '../../base/reporting/figures.ts';
import type { AgentId } from '../../base/value.ts';
import { kindOfId } from '../../base/value.ts';
import { maxValueBytes } from '../../protocols/store/declare.ts';
import type { OrderingOptions } from '../../protocols/store/options.ts';
import type { CommandClient } from '../../protocols/store/store.ts';
import type { AcrossHomes } from '../../work/homes/listing-options.ts';
import { rootName } from '../../work/homes/names.ts';
import type { Deadlocks } from '../../work/workflows/deadlocks/deadlocks.ts';
import { HomeWorkflows } from '../../work/workflows/home-workflows.ts';
import type { AgentDetails, AgentStatus, Agents, KindCount } from '../api/agents.ts';
import type { StartOptions } from '../api/starting.ts';
import type { KindHost } from '../shared/hosts/kind-hosts.ts';
import { refusalInWords } from '../shared/placement/explain.ts';
import { CallCycles } from './calls/call-cycles.ts';
import { DurableHost } from './calls/durable-host.ts';
import type { Definition } from './definition/definition.ts';
import { Deploys } from './deploys/deploys.ts';
import { KindWorkflows } from './kind-workflows.ts';
import { AgentSearch } from './search/agent-search.ts';
import type { SleepingKinds } from './sleep/kinds.ts';
import { awakeAnswer, type awakeRequest, hostId, type SleepOptions } from './sleep/requests.ts';
import { Sleep, type SleepParts } from './sleep/sleep.ts';
import { StoredKinds } from './sleep/stored-kinds.ts';
import { isCrowded } from './sleep/wake-placer.ts';
import { defaultTimeoutMs } from './sleep/waker.ts';
import { serveViews } from './views/view-host.ts';
import { ViewWatches } from './views/view-watches.ts';

export interface DurableAgentsParts extends Omit<SleepParts, 'durable' | 'verbs'> {
  readonly client: CommandClient;
  readonly deadlocks: Deadlocks;
  readonly workflows: HomeWorkflows;
  /** As `Agents.move`, which also moves an agent that runs under a spec. */
  readonly move: Agents['move'];
}

interface Awake {
  readonly id: AgentId;
  readonly node: NodeId;
}

const countMs = 1_000;

export class DurableAgents {
  /** Durable calls go on until their agents have left, which is after the node's workflows have stopped. */
  readonly runs: HomeWorkflows;
  readonly sleep: Sleep;
  readonly kinds: SleepingKinds;
  readonly deploys: Deploys;
  readonly views: ViewWatches;
  readonly search: AgentSearch;
  readonly #parts: DurableAgentsParts;
  readonly #workflows: KindWorkflows;

  constructor(parts: DurableAgentsParts) {
    const { homes, messaging, workflows } = parts;
    this.#parts = parts;
    this.runs = new HomeWorkflows(homes, (home) => workflows.at(home).worker.store);
    const durable = new DurableHost(homes, this.runs, messaging);
    messaging.dispatcher.durable = durable;
    messaging.watchCall = new CallCycles({ ...parts, workflows: this.runs }).watch;
    this.sleep = new Sleep({ ...parts, durable, verbs: workflows.root.worker.verbs.ofActions });
    const { kinds } = this.sleep;
    this.kinds = kinds;
    messaging.unheard = new StoredKinds({ ...parts, kinds });
    const workers = [workflows.root.worker, this.runs.root.worker] as const;
    this.deploys = new Deploys({ ...parts, workers, kinds, take: (id) => this.#bringHere(id) });
    this.#workflows = new KindWorkflows(parts);
    serveViews(parts, this.sleep.hosted);
    this.views = new ViewWatches({ ...parts, kinds });
    this.search = new AgentSearch({ ...parts, kinds });
  }

  /** Gives dry runs and the workflows of a kind its definition. Returns the function that ends that. */
  define(definition: Definition): () => Promise<void> {
    const forget = this.deploys.define(definition);
    const stopWorkflows = this.#workflows.define(definition);
    return () => {
      forget();
      return stopWorkflows();
    };
  }

  /** Forgets the definition of a kind that is supervised from now on. */
  forget(kind: string): void {
    this.deploys.forget(kind);
    this.#workflows.forget(kind);
  }

  drain(mustEnd: boolean): Promise<void> {
    this.deploys.stop();
    return this.sleep.drain(mustEnd);
  }

  close(): Promise<void> {
    this.sleep.close();
    return this.runs.stop();
  }

  /** Whether the id is that of an agent which is asleep, or awake without a spec. */
  has(id: AgentId): boolean {
    return this.kinds.mayWake(id) && !this.#parts.supervised.runs(id);
  }

  /** Wakes an agent, and gives it a record even if it never saves. */
  async start(id: AgentId, { input, signal, timeoutMs }: StartOptions): Promise<void> {
    await this.sleep.waker.wake(id, { input: copyPayload(input) }, { signal, timeoutMs });
    if (this.has(id)) await this.#parts.records.keep(id, kindOfId(id), { signal, timeoutMs });
  }

  async #bringHere(id: AgentId): Promise<void> {
    const { self } = this.#parts.entries;
    const { node } = await this.sleep.waker.wake(id, { node: self }, {});
    if (node !== self) await this.#parts.move(id, { to: self });
  }

  /** Puts an agent to sleep. Resolves with false if it was not awake. */
  async stop(id: AgentId, options: OrderingOptions, how?: SleepOptions): Promise<boolean> {
    const node = await this.#holderOf(id, options);
    return node !== undefined && this.#stopAt(node, id, options, how);
  }

  /** Like `stop`, for an agent that `awake` has named. */
  async stopAwake({ id, node }: Awake, options: OrderingOptions, how?: SleepOptions): Promise<boolean> {
    return this.has(id) && this.#stopAt(this.#parts.registry.lookup(id)?.node ?? node, id, options, how);
  }

  /** Resolves with the awake agents of a kind whose ids have the prefix. It asks the live hosts for the unlisted ones. */
  async awake(kind: string, prefix: string, options: OrderingOptions): Promise<Awake[]> {
    const answers = await this.#askForUnlisted({ kind, prefix, withIds: true }, options);
    const unlisted = answers.flatMap(({ node, ids }) => ids.map((id) => ({ id, node })));
    return [...this.#parts.registry.query({ kind }), ...unlisted].filter(({ id }) => id.startsWith(prefix));
  }

  async countByKind(wanted: OrderingOptions & AcrossHomes): Promise<readonly KindCount[]> {
    const { records, homes, plugins } = this.#parts;
    // The hosts of a kind with homes may all be cut off.
    const kinds = [...new Set([...this.kinds.names(), ...homes.kinds()])].sort();
    const counting = Promise.all(kinds.map((kind) => this.#countAwake(kind, wanted)));
    const countersOf = (kind: string) => plugins.flatMap((plugin) => plugin.counterOf?.(kind) ?? []);
    const [kept, awakeOf] = await Promise.all([records.counts(kinds, countersOf, wanted), counting]);
    return kept.map(({ kind, agents, ...more }, at) => {
      const awake = awakeOf[at] as number;
      return { kind, agents: Math.max(agents, awake), awake, ...more };
    });
  }

  /** Counts the awake agents of a kind. The unlisted ones of a host that is slow to answer are left out. */
  async #countAwake(kind: string, { signal }: OrderingOptions): Promise<number> {
    const answers = await this.#askForUnlisted({ kind, prefix: '', withIds: false }, { signal, timeoutMs: countMs });
    return answers.reduce((sum, { count }) => sum + count, this.#parts.registry.count({ kind }));
  }

  /** Returns the hosts that may have unlisted agents of a home. */
  #unlisting(kind: string, home: string): readonly KindHost[] {
    const { homes, hosts } = this.#parts;
    return homes.schemeOf(kind) === undefined ? [] : hosts.serving(kind, home);
  }

  async #askForUnlisted(request: v.InferOutput<typeof awakeRequest>, options: OrderingOptions) {
    const { messaging } = this.#parts;
    const { signal, timeoutMs = defaultTimeoutMs } = options;
    const asked = { method: 'awake', timeoutMs, ...(signal && { signal }) };
    const others = this.#unlisting(request.kind, rootName).filter(({ node }) => node !== this.#parts.entries.self);
    const answers = await Promise.all(
      others.map(async ({ node }) => {
        const answer = await messaging.callAt(node, hostId, request, asked).catch(ignoring(isQuorateError));
        return v.is(awakeAnswer, answer) ? [{ node, ...answer }] : [];
      }),
    );
    signal?.throwIfAborted();
    return answers.flat();
  }

  /** Deletes an agent that was stopped. Resolves with false if it had no record. */
  async delete(id: AgentId, options: OrderingOptions): Promise<boolean> {
    const { records, registry } = this.#parts;
    const hadRecord = await records.delete(id, options);
    // The agent may have woken in between, with the state that is deleted now. Only its host knows an unlisted one.
    const unlisting = this.#unlisting(kindOfId(id), this.sleep.reach.homeOrRoot(id));
    const nodes = new Set([registry.lookup(id) ?? [], unlisting].flat().map(({ node }) => node));
    await Promise.all([...nodes].map((node) => this.stopAwake({ id, node }, options)));
    return hadRecord;
  }

  async #stopAt(node: NodeId, id: AgentId, options: OrderingOptions, how?: SleepOptions): Promise<boolean> {
    const { signal, timeoutMs = defaultTimeoutMs } = options;
    const asked = { method: 'sleep', timeoutMs, ...(signal && { signal }) };
    try {
      return (await this.#parts.messaging.callAt(node, hostId, { id, ...how }, asked)) === true;
    } catch (error) {
      signal?.throwIfAborted();
      if (!isQuorateError(error) || error.code === 'STOPPED') throw error;
      if (error.data['reason'] !== 'deadline') return false; // The node is gone, or hosts no agents that sleep.
      const text = `Agent '${id}' has not fallen asleep within ${duration(timeoutMs)}. It may still do so.`;
      throw new QuorateError('TIMED_OUT', text, { id }, { cause: error });
    }
  }

  async move(id: AgentId, to: NodeId | undefined, options: OrderingOptions): Promise<void> {
    const kind = kindOfId(id);
    const from = await this.#holderOf(id, options);
    if (from === undefined) {
      throw new QuorateError('NOT_FOUND', `Agent '${id}' cannot move: it is not awake. See agents.list().`, { id });
    }
    if (to === from) return;
    const home = (await this.#parts.homes.find(id, options)).name;
    if (
      to !== undefined &&
      this.kinds.wakesAt(to, kind) &&
      !this.kinds.hosts.serving(kind, home).some(({ node }) => node === to)
    ) {
      const text = `Agent '${id}' cannot move there: it runs only on the nodes of its home '${home}'.`;
      throw new QuorateError('NO_MATCH', text, { id, kind, to, home });
    }
    const next = to ?? this.sleep.placer.choose(id, kind, home, [from]);
    const refusal = typeof next === 'string' ? this.sleep.placer.refusalAt(next, id, kind) : undefined;
    if (typeof next !== 'string' || next === from || (refusal !== undefined && !isCrowded(refusal))) {
      const why = refusal ? `That node was refused: ${refusalInWords(refusal, kind)}.` : 'No other node can take it.';
      throw new QuorateError('NO_MATCH', `Agent '${id}' cannot move. ${why}`, { id, kind, to });
    }
    await this.#stopAt(from, id, options, { next });
    const { node } = await this.sleep.waker.wake(id, { node: next }, options);
    if (node === next || (to === undefined && node !== from)) return;
    throw new QuorateError('CONFLICT', `Agent '${id}' was woken on another node at the same moment.`, { id, node });
  }

  /** Returns the agents that are awake without a spec, except for the unlisted ones of other nodes. */
  list(): AgentStatus[] {
    return [...this.kinds.names()].flatMap((kind) =>
      this.#parts.registry
        .query({ kind })
        .filter(({ id }) => this.has(id))
        .map(({ id, node }) => ({ id, kind, state: 'running' as const, node, error: undefined })),
    );
  }

  async #holderOf(id: AgentId, options: OrderingOptions): Promise<NodeId | undefined> {
    const { registry, records } = this.#parts;
    // The registry may not show a wake yet.
    return registry.lookup(id)?.node ?? (await records.get(id, options))?.node;
  }

  async inspect(id: AgentId, largeValues: boolean, options: OrderingOptions): Promise<AgentDetails | undefined> {
    const { records } = this.#parts;
    const record = await records.get(id, options);
    if (record === undefined) return undefined;
    const [content, added, lastError] = await Promise.all([
      records.contentOf(id, largeValues || record.bytes <= maxValueBytes, options),
      this.#addedDetails(id, options),
      this.sleep.lastErrors.find(record.kind, id),
    ]);
    return { ...record, ...content, ...added, lastError };
  }

  async #addedDetails(id: AgentId, options: OrderingOptions): Promise<Partial<AgentDetails>> {
    const { homes, plugins } = this.#parts;
    const { store } = homes.known(id) ?? (await homes.find(id, options));
    return Object.assign({}, ...(await Promise.all(plugins.map((plugin) => plugin.detailsOf?.(store, id, options)))));
  }
}
