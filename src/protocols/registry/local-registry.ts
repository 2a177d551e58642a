/**
 * The registry of a single-process mesh: a merged view with one author. `ClusterRegistry` adds replication to and from
 * other nodes.
 */

import { ignorePromise } from '../../base/catching.ts';
import { type OptionNames, refuseUnknown } from '../../base/checks/arguments.ts';
import { QuorateError, stopped } from '../../base/errors.ts';
import type { NodeId } from '../../base/identity/node-id.ts';
import type { Rng } from '../../base/runtime/clock.ts';
import { invalidCriteria } from '../../base/selection/criteria.ts';
import type { AgentId, Value } from '../../base/value.ts';
import { namesAgents } from '../../base/value.ts';
import { type Criteria, compileCriteria, type Test } from '../../crdt/registry/criteria.ts';
import type { QueryOptions, ResolveOptions, ResolveStrategy } from '../../crdt/registry/queries.ts';
import { type AgentMetadata, type AgentRecord, makeRecord, type StrongClaim } from '../../crdt/registry/record.ts';
import { RegistryView, type ViewChange } from '../../crdt/registry/view.ts';
import type { AgentHandler, LocalHandlers } from '../messaging/messaging.ts';
import { type OnError, runBatch } from './batch.ts';
import { type ExclusiveNames, noNames } from './exclusive-names.ts';
import type { LateEntries } from './late-entries.ts';
import { OwnAgents, type OwnRegistration } from './own-agents.ts';
import type {
  BatchOperation,
  BatchResult,
  RegisterOptions,
  Registration,
  Registry,
  RegistryEvent,
} from './registry.ts';
import { select } from './select.ts';
import { Strategies } from './strategies.ts';
import { type AgentTool, type Replicas, toolsOf, withoutKey } from './tools.ts';
import type { Unlisted } from './unlisted.ts';
import { WatchCursor } from './watch.ts';
import type { Applied, WritesDependencies } from './writes.ts';
import { asCustom, type IdClaim, type IdGate, type Listing, type RecordSink, Writes } from './writes.ts';

const registerNames: OptionNames<RegisterOptions> = { consistency: true, signal: true, timeoutMs: true };
const queryNames: OptionNames<QueryOptions> = { limit: true, orderBy: true, scope: true };
const resolveNames: OptionNames<ResolveOptions> = { strategy: true, exclude: true, scope: true };
const watchNames = { signal: true, scope: true } as const;

export interface RegistryDependencies<Custom = Record<string, Value>> extends WritesDependencies<Custom> {
  readonly rng: Rng;
  /** Returns the number of calls in flight to an agent. Default 0, so that `leastLoaded` uses only capacities. */
  readonly pendingCalls?: ((agent: AgentId) => number) | undefined;
  /** Returns the service that grants ids for `consistency: 'strong'`. Default: none. */
  readonly names?: (() => ExclusiveNames) | undefined;
}

export interface Hosting extends Pick<IdClaim, 'listing'> {
  /** Called once `make` has resolved. */
  readonly metadata: () => object;
  readonly at: number;
  readonly isStrong: boolean;
  readonly signal: AbortSignal;
  make(token: number | undefined): Promise<AgentHandler>;
}

export class LocalRegistry<Custom = Record<string, Value>> implements Registry<Custom> {
  protected readonly view: RegistryView;
  readonly #self: NodeId;
  readonly #maxAgents: number;
  /** The handlers of this process, for messaging. */
  readonly handlers: LocalHandlers;
  /** Only the registry of a mesh has late entries, and unlisted agents. */
  late: LateEntries | undefined;
  unlisted: Unlisted | undefined;
  /** Also finds by id the unlisted agents that this node has woken lately. They may have fallen asleep since. */
  readonly forSenders: Pick<Registry<Custom>, 'lookup' | 'find' | 'query' | 'resolve'> = {
    lookup: (id) => this.lookup(id) ?? this.#told(id),
    find: async (target, options) =>
      (typeof target === 'string' ? this.#told(target) : undefined) ?? this.find(target, options),
    query: (criteria, options) => this.query(criteria, options),
    resolve: (target, options) => this.resolve(target, options),
  };
  /** The layer of agents adds these. */
  readonly gates: IdGate[] = [];
  readonly #own: OwnAgents<Custom>;
  readonly #writes: Writes<Custom>;
  readonly #strategies: Strategies;
  readonly #context: Parameters<ResolveStrategy<Custom>>[1];
  readonly #scopes: Readonly<Record<'zone' | 'node', readonly Test[]>>;
  /** The open watches and followers, which end with the registry. */
  readonly #cursors = new Set<{ end(): void }>();
  protected readonly names: () => ExclusiveNames;
  #stopped = false;

  constructor(dependencies: RegistryDependencies<Custom>) {
    const { self, zone, rng, onListenerError, pendingCalls = () => 0 } = dependencies;
    this.#self = self;
    this.#maxAgents = dependencies.maxAgents;
    this.view = new RegistryView(onListenerError);
    this.names = dependencies.names ?? (() => noNames);
    this.#own = new OwnAgents(onListenerError);
    this.handlers = this.#own;
    const sink: RecordSink = {
      write: (record, listing) => this.write(this.#asSeen(record), listing),
      erase: (id) => this.erase(id),
    };
    this.#own.onHanging(({ record }) => sink.write(record as AgentRecord<unknown> as AgentRecord));
    this.#writes = new Writes({
      ...dependencies,
      sink,
      own: this.#own,
      gates: this.gates,
      assertRunning: () => this.#assertRunning(),
      releaseName: (id) => this.names().release(id),
      find: (id) => this.view.get(id),
      nameOf: (node) => this.nameOf(node),
    });
    this.#context = {
      self,
      zone,
      rttMs: (node) => (node === self ? 0 : this.rttMs(node)),
      freeCapacity: (node) => this.freeCapacity(node),
      pendingCalls,
      random: () => rng.float(),
    };
    this.#strategies = new Strategies(this.#context);
    this.#scopes = { zone: compileCriteria({ zone }), node: compileCriteria({ node: self }) };
    // Subscribe before any watch does, so that a lost id is released before watchers are notified.
    this.view.on('changes', (changes) => this.#dropLostIds(changes));
  }

  /** Publishes a record of this node. Atomic: if it throws, nothing has changed. */
  protected write(record: AgentRecord, _listing?: Listing): void {
    this.view.apply([{ record }]);
  }

  protected erase(id: AgentId): void {
    this.view.apply([{ author: this.#self, id, record: undefined }]);
  }

  protected isSuspect(_node: NodeId): boolean {
    return false;
  }

  protected nameOf(node: NodeId): string {
    return node;
  }

  protected rttMs(_node: NodeId): number | undefined {
    return undefined;
  }

  /** Returns the free capacity of a node. In one process it is the same for all agents, so it does not matter. */
  protected freeCapacity(_node: NodeId): Readonly<Record<string, number>> {
    return {};
  }

  async register(
    id: AgentId,
    handler: AgentHandler,
    metadata?: AgentMetadata<Custom>,
    options: RegisterOptions = {},
  ): Promise<Registration<Custom>> {
    this.#assertRunning();
    refuseUnknown('register', options, registerNames);
    const { consistency = 'eventual' } = options;
    if (consistency === 'strong') return this.#registerStrong(id, handler, metadata, options);
    if (consistency !== 'eventual') {
      throw new QuorateError('INVALID_ARGUMENT', "consistency must be 'eventual' or 'strong'.", { consistency });
    }
    const step = await this.#writes.registerOwn(id, handler, metadata);
    const applied = step();
    await applied.commit();
    return applied.registration as OwnRegistration<Custom>;
  }

  async #registerStrong(
    id: AgentId,
    handler: AgentHandler,
    metadata: AgentMetadata<Custom> | undefined,
    options: RegisterOptions,
  ): Promise<Registration<Custom>> {
    let strong: StrongClaim | undefined;
    // Validate everything else before asking the validators.
    const step = await this.#writes.registerOwn(id, handler, metadata, () => ({ strong }));
    return this.#underLease(id, options, async (granted) => {
      strong = granted;
      return step();
    });
  }

  /** Acquires the id from the validators, and then runs `apply`. Releases the id if that fails. */
  async #underLease(
    id: AgentId,
    options: Pick<RegisterOptions, 'signal' | 'timeoutMs'>,
    apply: (strong: StrongClaim) => Promise<Applied<Custom>>,
  ): Promise<OwnRegistration<Custom>> {
    const names = this.names();
    const { token, proof, signal } = await names.claim(id, options);
    let registration: OwnRegistration<Custom>;
    try {
      const applied = await apply(Object.freeze({ token, proof }));
      await applied.commit();
      registration = applied.registration as OwnRegistration<Custom>;
    } catch (error) {
      await names.release(id);
      throw error;
    }
    const onLost = (): void => this.#loseLease(registration);
    if (signal.aborted) onLost();
    else signal.addEventListener('abort', onLost, { once: true });
    return registration;
  }

  /**
   * Creates and registers a managed agent. If `isStrong`, the agent is created only after its id is granted. For `at`,
   * see `IdClaim`.
   */
  async host(id: AgentId, hosting: Hosting): Promise<Registration<Custom>> {
    this.#assertRunning();
    const { at, isStrong, signal, metadata, make, listing } = hosting;
    const apply = async (strong?: StrongClaim): Promise<Applied<Custom>> => {
      const handler = await make(strong?.token);
      return (await this.#writes.register(id, handler, metadata(), () => ({ at, strong, listing })))();
    };
    if (isStrong) return this.#underLease(id, { signal }, apply);
    const applied = await apply();
    await applied.commit();
    return applied.registration as OwnRegistration<Custom>;
  }

  /** Asks the gates again about the records of other nodes, or about one. */
  review(_only?: Pick<AgentRecord, 'node' | 'id'>): void {}

  /** Answers calls to an id at this node, without a record. */
  serve(id: AgentId, handler: AgentHandler): void {
    this.#own.services.set(id, handler);
  }

  /** How many agents this node has, and may have. */
  get usage(): { readonly agents: number; readonly maxAgents: number } {
    return { agents: this.#own.size, maxAgents: this.#maxAgents };
  }

  /** Unregisters an agent whose lease has ended, because the validators may now give its id to another node. */
  #loseLease(registration: OwnRegistration<Custom>): void {
    if (!registration.active || this.#stopped) return;
    const { id } = registration;
    this.#own.detach(registration);
    this.erase(id);
    this.#own.announceGone(registration);
    const record = registration.record as AgentRecord<unknown> as AgentRecord;
    registration.lose({ id, reason: 'lease', record, winner: this.view.get(id) });
  }

  async batch(
    operations: readonly BatchOperation<Custom>[],
    options: { readonly onError?: OnError } = {},
  ): Promise<BatchResult<Custom>> {
    this.#assertRunning();
    refuseUnknown('batch', options, { onError: true });
    return runBatch(this.#writes, operations, options.onError ?? 'continue');
  }

  lookup(id: AgentId): AgentRecord<Custom> | undefined {
    if (this.#stopped) throw stopped();
    return this.view.get(id) as AgentRecord<Custom> | undefined;
  }

  #told(id: AgentId): AgentRecord<Custom> | undefined {
    const record = this.view.get(id) === undefined ? this.unlisted?.told.get(id) : undefined;
    return record && asCustom<Custom>(record);
  }

  query(criteria?: Criteria, options?: QueryOptions): AgentRecord<Custom>[] {
    this.#assertRunning();
    refuseUnknown('query', options, queryNames);
    const records = select(this.view, this.#tests(criteria, options?.scope), options);
    return records as AgentRecord<unknown>[] as AgentRecord<Custom>[];
  }

  count(criteria?: Criteria, options?: Pick<QueryOptions, 'scope'>): number {
    this.#assertRunning();
    refuseUnknown('count', options, { scope: true });
    return this.view.count(this.#tests(criteria, options?.scope));
  }

  /** Returns the replicas of a kind. Supervision sets this function, since it alone knows what kinds declare. */
  replicasOf: Replicas['of'] = () => [];

  tools(criteria?: Criteria, options?: QueryOptions): AgentTool[] {
    this.#assertRunning();
    refuseUnknown('tools', options, queryNames);
    const tests = this.#tests(criteria, options?.scope);
    const records = select(this.view, namesAgents(tests) ? tests : [...tests, withoutKey], options);
    const fields = tests.map(({ path }) => path[0]);
    if (fields.includes('id')) return toolsOf(records);
    const areAlike = !fields.some((field) => field === 'node' || field === 'zone' || field === 'version');
    return toolsOf(records, { of: this.replicasOf, areAlike });
  }

  resolve(target: AgentId | Criteria, options: ResolveOptions<Custom> = {}): AgentRecord<Custom> | undefined {
    this.#assertRunning();
    refuseUnknown('resolve', options, resolveNames);
    const { strategy = 'nearestHealthy', exclude } = options;
    const tests = this.#tests(typeof target === 'string' ? { id: target } : target, options.scope);
    const found = this.view.select(tests).filter(({ id }) => !exclude?.includes(id));
    if (typeof target === 'string') return found[0] && asCustom<Custom>(found[0]);
    const callable = found.filter(({ health }) => health !== 'unhealthy');
    const trusted = callable.filter(({ node }) => !this.isSuspect(node));
    const candidates = trusted.length > 0 ? trusted : callable;
    if (candidates.length === 0) return undefined;
    if (typeof strategy === 'function') {
      return this.#ask(strategy, candidates as AgentRecord<unknown>[] as AgentRecord<Custom>[]);
    }
    const chosen = this.#strategies.choose(strategy, candidates, tests);
    return chosen && asCustom<Custom>(chosen);
  }

  async find(target: AgentId | Criteria, options?: ResolveOptions<Custom>): Promise<AgentRecord<Custom> | undefined> {
    return this.resolve(target, options);
  }

  #ask(strategy: ResolveStrategy<Custom>, candidates: readonly AgentRecord<Custom>[]): AgentRecord<Custom> | undefined {
    const chosen = strategy(Object.freeze(candidates), this.#context);
    ignorePromise(chosen);
    if (chosen === undefined || candidates.includes(chosen)) return chosen;
    throw new QuorateError('INVALID_ARGUMENT', 'A resolve strategy must return one of its candidates, or undefined.');
  }

  watch(
    criteria?: Criteria,
    options: { readonly signal?: AbortSignal; readonly scope?: QueryOptions['scope'] } = {},
  ): AsyncIterable<RegistryEvent<Custom>> {
    this.#assertRunning();
    refuseUnknown('watch', options, watchNames);
    const { signal, scope } = options;
    const tests = this.#tests(criteria, scope);
    return {
      [Symbol.asyncIterator]: () =>
        this.#openCursor(tests, signal) as AsyncIterator<RegistryEvent<unknown>> as AsyncIterator<
          RegistryEvent<Custom>
        >,
    };
  }

  /** Calls `onChange` within each change, and `onStop` when the registry stops. Unlike a watch, it keeps nothing. */
  follow(onChange: (change: ViewChange) => void, onStop: () => void): void {
    this.view.on('changes', (changes) => {
      for (const change of changes) onChange(change);
    });
    this.#cursors.add({ end: onStop });
  }

  #openCursor(tests: readonly Test[], signal: AbortSignal | undefined): WatchCursor {
    const ended = this.#stopped || signal?.aborted === true;
    const end = (): void => cursor.end();
    const cursor = new WatchCursor(ended ? [] : this.view.select(tests), tests, () => {
      unsubscribe();
      signal?.removeEventListener('abort', end);
      this.#cursors.delete(cursor);
    });
    const unsubscribe = this.view.on('changes', (changes) => cursor.onChanges(changes));
    signal?.addEventListener('abort', end, { once: true });
    this.#cursors.add(cursor);
    if (ended) cursor.end();
    return cursor;
  }

  /** Ends all watches and registrations. Idempotent. */
  async stop(): Promise<void> {
    if (this.#stopped) return;
    this.#stopped = true;
    for (const cursor of [...this.#cursors]) cursor.end();
    this.#own.removeAll();
  }

  /**
   * Returns the record of a local agent as it is published: a healthy agent whose handlers hang appears as `degraded`.
   */
  #asSeen(record: AgentRecord): AgentRecord {
    if (record.health !== 'healthy' || this.#own.registration(record.id)?.hanging !== true) return record;
    return makeRecord(record.id, record.node, { ...record, health: 'degraded' }, record.claimedAt, record.strong);
  }

  /** Unregisters local agents whose ids were lost to another node's claim. */
  #dropLostIds(changes: readonly ViewChange[]): void {
    for (const change of changes) {
      if (change.type !== 'down' || change.reason !== 'conflict' || change.record.node !== this.#self) continue;
      const { id } = change.record;
      const registration = this.#own.registration(id);
      const winner = this.view.get(id);
      if (registration === undefined || winner === undefined) continue;
      this.#own.detach(registration);
      this.erase(id);
      this.#own.announceGone(registration);
      registration.lose({ id, reason: 'conflict', record: change.record, winner });
    }
  }

  #tests(criteria: Criteria | undefined, scope: QueryOptions['scope']): readonly Test[] {
    const tests = compileCriteria(criteria);
    if (scope === undefined || scope === 'cluster') return tests;
    if (scope === 'zone' || scope === 'node') return [...tests, ...this.#scopes[scope]];
    throw invalidCriteria([`scope must be 'cluster', 'zone' or 'node'`]);
  }

  #assertRunning(): void {
    if (this.#stopped) throw stopped();
  }
}
