/**
 * `mesh.agents`. It checks the arguments of a request, and passes it to the durable or to the supervised agents. Those
 * know nothing of each other but the functions that the constructor gives them.
 */

import { unlogged } from '../base/access/attribution.ts';
import { reportUnless } from '../base/catching.ts';
import { checkCall } from '../base/checks/arguments.ts';
import { QuorateError } from '../base/errors.ts';
import { deploys, forwarded, type HostForwarded } from '../base/forwarding.ts';
import type { AgentId, Value } from '../base/value.ts';
import { kindOfId } from '../base/value.ts';
import type { Criteria } from '../crdt/registry/criteria.ts';
import { checkAgentId } from '../crdt/registry/record.ts';
import type { FindOptions, FoundAgents } from '../crdt/registry/search.ts';
import type { FeatureAgents } from '../features/api.ts';
import type { Infrastructure } from '../protocols/infrastructure/infrastructure.ts';
import type { KindLimits } from '../protocols/messaging/limits.ts';
import type { AgentManager } from '../protocols/messaging/managed-agents.ts';
import type { AgentHandler } from '../protocols/messaging/messaging.ts';
import type { NamedValue } from '../protocols/replication/feed-journal.ts';
import { acrossLink, needsRoot } from '../work/homes/across-link.ts';
import type { OperationsLog } from '../work/operations-log/operations-log.ts';
import { isAgentDefinition } from '../work/workflows/agent-definition.ts';
import { agentNamed } from '../work/workflows/agent-named.ts';
import type { HomeWorkflows } from '../work/workflows/home-workflows.ts';
import type {
  AgentDefinition,
  AgentDetails,
  AgentKind,
  AgentStatus,
  Agents,
  DeleteAgentOptions,
  InspectOptions,
  KeyedAgent,
  KeyedMessaging,
  KeyRange,
  KindCount,
  RebalanceOptions,
  SavedAgent,
  StuckAgents,
} from './api/agents.ts';
import type { AgentFactory } from './api/factory.ts';
import type { AgentKindOptions, HostOptions } from './api/options.ts';
import type { Placement, Rebalancing } from './api/placement.ts';
import type { AnyApi, StartedAgent, StartOptions } from './api/starting.ts';
import type { Team, TeamOptions } from './api/team.ts';
import {
  allArguments,
  checkStart,
  deleteAllArguments,
  deleteArguments,
  inspectArguments,
  kindsArguments,
  moveArguments,
  rebalanceArguments,
  savedArguments,
  startArguments,
  stopArguments,
} from './arguments.ts';
import { type DeletionParts, deleteAgent, deleteAgents } from './deletion.ts';
import { factsOf, hasMethod, hostedDefinition } from './durable/definition/define-agent.ts';
import { checkDefinition, type Definition } from './durable/definition/definition.ts';
import type { Deploys } from './durable/deploys/deploys.ts';
import { DurableAgents, type DurableAgentsParts } from './durable/durable-agents.ts';
import { keyedRef, keyedTarget, type RefParts, withId } from './durable/keyed-ref.ts';
import type { AgentListings, LinkedAgents } from './durable/linked-agents.ts';
import type { AgentSearch } from './durable/search/agent-search.ts';
import type { SleepingKinds } from './durable/sleep/kinds.ts';
import { isClaimOfWake } from './durable/sleep/requests.ts';
import { notKeyed } from './durable/sleep/sleep.ts';
import { KindHosts } from './shared/hosts/kind-hosts.ts';
import { type HostedKind, HostedKinds, type HostedKindsParts } from './shared/kinds/hosted-kinds.ts';
import { byId } from './shared/placement/residents.ts';
import {
  type MoveOptions,
  type StartRequest,
  SupervisedAgents,
  type SupervisedAgentsParts,
  type WaitOptions,
} from './supervised/supervised-agents.ts';
import { type SupervisedKindParts, supervisedKind } from './supervised/supervised-kind.ts';
import { makeTeam, type TeamTools } from './teams/make-team.ts';

/** The parts that the constructor adds. */
type Joints = 'hosts' | 'kinds' | 'agents' | 'mayWake' | 'isClaimOfWake' | 'supervised' | 'move';

export interface MeshAgentsParts extends Omit<HostedKindsParts & DurableAgentsParts & SupervisedAgentsParts, Joints> {
  readonly operationsLog: OperationsLog;
  readonly infrastructure: Infrastructure;
  readonly agentRows: DeletionParts['agentRows'];
}

type SavedOptions = NonNullable<Parameters<Agents['saved']>[0]>;

const letters = 'abcdefghijkmnpqrstuvwxyz23456789';

export class MeshAgents implements Omit<Agents, keyof FeatureAgents> {
  /** What messaging must know of these agents. */
  readonly manager: AgentManager;
  readonly namedValues: () => NamedValue[];
  /** What the hosts of each kind say about it. */
  readonly hosts: KindHosts;
  readonly sleepingKinds: SleepingKinds;
  /** Covers only this mesh, without the peers of its links. */
  readonly own: AgentListings;
  readonly search: AgentSearch;
  /** The kinds that this node hosts. */
  readonly hostedKinds: HostedKinds['byName'];
  readonly [deploys]: Deploys;
  readonly #parts: MeshAgentsParts;
  readonly #hosted: HostedKinds;
  readonly #supervised: SupervisedAgents;
  readonly #durable: DurableAgents;
  readonly #kindParts: SupervisedKindParts;
  readonly #refs: RefParts;
  readonly #deletion: DeletionParts;

  constructor(parts: MeshAgentsParts) {
    this.#parts = parts;
    this.hosts = new KindHosts(parts.entries, parts.clock);
    this.#hosted = new HostedKinds({ ...parts, hosts: this.hosts });
    this.#kindParts = { ...parts, startChild: (parent) => (kind, options) => this.#start(kind, options, { parent }) };
    const shared = { ...parts, hosts: this.hosts, kinds: this.#hosted.byName };
    const supervised = new SupervisedAgents({
      ...shared,
      mayWake: (id) => durable.kinds.mayWake(id),
      isClaimOfWake,
    });
    const durable: DurableAgents = new DurableAgents({
      ...shared,
      // The features add their methods when they start.
      agents: this as this & FeatureAgents,
      move: (id, options) => this.move(id, options),
      supervised: {
        runs: (id) => supervised.keeps(id),
        has: (id) => supervised.needsSpec(id),
        start: (id, input) => supervised.startAwake(kindOfId(id), id, input),
        obstacleOf: (kind) => parts.resumption.obstacleOf(kind),
      },
    });
    this.#supervised = supervised;
    this.#durable = durable;
    this.#deletion = { ...parts, durable, supervised };
    this.#refs = {
      plugins: parts.plugins,
      messaging: parts.messaging,
      workflows: durable.runs,
      kinds: durable.kinds,
      startAndSend: (...sent) => supervised.startAndSend(...sent),
    };
    this.own = {
      find: (...search) => durable.search.find(...search),
      list: (...range) => parts.records.list(...range),
    };
    this.namedValues = () => supervised.namedValues();
    this.sleepingKinds = durable.kinds;
    this.search = durable.search;
    this.hostedKinds = this.#hosted.byName;
    this[deploys] = durable.deploys;
    this.manager = {
      limitsOf: (id) => this.#limitsOf(id),
      keeps: (id) => supervised.keeps(id),
      kindOf: (id) => supervised.kindOf(id),
      replicasOf: (kind) => supervised.replicasOf(kind),
      awaited: (criteria, exclude) => supervised.awaited(criteria, exclude),
      wakeable: (criteria, wanted) => durable.search.wakeable(criteria, wanted),
      whenBack: (id, wait) => supervised.whenBack(id, wait),
      wake: (id) => supervised.wake(id),
    };
  }

  /** Unlike the workflows of the mesh, these work until the agents of a stopping node have left. */
  get runs(): HomeWorkflows {
    return this.#durable.runs;
  }

  setLinks(links: LinkedAgents): void {
    this.#refs.links = links;
    this.#durable.views.linkedViews = links.views;
  }

  /** Throws unless this node may start, stop, move or delete the agent. */
  #require(id: AgentId): void {
    const peer = this.#refs.links?.peerOf(id);
    // A supervised agent of a site has no home, and is not registered before its start.
    const isHosted = this.#hosted.byName.has(kindOfId(id)) && !this.#durable.kinds.has(kindOfId(id));
    if (peer !== undefined && id.includes('/') && !isHosted) throw acrossLink(peer);
    this.#parts.policies.require(id);
  }

  host<Api, View>(definition: AgentDefinition<Api, View>, options?: HostOptions): AgentKind<Api, View> {
    const stop = this.#hostDurable(hostedDefinition(definition, options));
    return this.#handleOf(definition.name, stop, definition);
  }

  readonly [forwarded]: HostForwarded = (options, watchClients) =>
    this.#hostDurable(checkDefinition(options, { watchClients }));

  define<Api extends AgentHandler, State = Value, Input = Value>(
    name: string,
    factory: AgentFactory<Api, State, Input>,
    options: AgentKindOptions<State> = {},
  ): AgentKind<Api> {
    const kind = supervisedKind(name, factory as never, options, this.#kindParts);
    const stop = this[deploys].isCollecting ? undefined : this.#host(kind);
    this.#durable.forget(name);
    return this.#handleOf(name, async () => stop?.());
  }

  #handleOf<Api, View>(name: string, stop: () => Promise<void>, definition?: AgentDefinition): AgentKind<Api, View> {
    return {
      name,
      start: (options) => this.start<Api>(name, options),
      get: (key) => this.#get<Api>(name, key, definition),
      watch: (key, options) => this.watch<View>(this.get(name, key).id, options),
      [Symbol.asyncDispose]: stop,
    };
  }

  /** Returns the function that ends the hosting. */
  #hostDurable(definition: Definition): () => Promise<void> {
    const { homes } = this.#parts;
    const { sleep } = this.#durable;
    const { name, home } = definition;
    if (this[deploys].isCollecting) return this.#durable.define(definition);
    if (!homes.hasRoot && (home ?? homes.schemeOf(name)) !== 'zone') throw needsRoot(name);
    const kind = sleep.kindOf(definition);
    const stopHosting = this.#host(kind, definition);
    sleep.define(kind);
    const undefine = this.#durable.define(definition);
    return async () => {
      await Promise.all([stopHosting(), undefine()]);
    };
  }

  /** Returns the function that ends the hosting. The supervisor knows every kind, since a deploy may change its sort. */
  #host(kind: HostedKind, policy?: Pick<Definition, 'hosts' | 'home'>): () => Promise<void> {
    const { policies, onError } = this.#parts;
    const { supervisor } = this.#supervised;
    const { sleep } = this.#durable;
    const { name } = kind.config;
    const former = this.#hosted.byName.get(name);
    this.#hosted.add(kind);
    const forgetPolicy = policies.define(name, policy?.hosts, policy?.home);
    supervisor.onDefined(kind);
    if (former !== undefined) sleep.undefine(former).catch(reportUnless(onError, `replacing the kind '${name}'`));
    return async () => {
      await Promise.all([this.#hosted.remove(kind, () => supervisor.clear(name)), sleep.undefine(kind)]);
      forgetPolicy();
    };
  }

  #limitsOf(id: AgentId): KindLimits | undefined {
    const config = this.#hosted.byName.get(this.#parts.registry.lookup(id)?.kind ?? '')?.config;
    if (config === undefined) return undefined;
    const { concurrency, mailboxSize, isDefined } = config;
    return { concurrency, mailboxSize, admits: isDefined ? this.#durable.sleep.host.admits : undefined };
  }

  start<Api = AnyApi>(kind: string, options?: StartOptions): Promise<StartedAgent<Api>> {
    return this.#start<Api>(kind, options, {});
  }

  async #start<Api>(kind: string, options: StartOptions = {}, wanted: StartRequest): Promise<StartedAgent<Api>> {
    checkCall('start', startArguments, options, { kind });
    // A child lives as long as its parent.
    const sleeps = this.#durable.kinds.has(kind) && wanted.parent === undefined;
    const { id = this.#newId(sleeps ? `${kind}/` : `${kind}-`), input } = options;
    checkStart(id, input);
    this.#require(id);
    if (sleeps && kindOfId(id) === kind) {
      await this.#durable.start(id, options);
      return keyedRef<Api>(this.#refs, kind, id);
    }
    if (sleeps && !this.#supervised.keeps(id)) throw notKeyed(kind, id);
    await this.#supervised.start(kind, id, options, wanted);
    return withId(this.#parts.messaging.ref<Api>(id), id);
  }

  async stop(id: AgentId, options: WaitOptions = {}): Promise<boolean> {
    checkCall('stop', stopArguments, options, { id });
    this.#require(id);
    return this.#durable.has(id) ? this.#durable.stop(id, options) : this.#supervised.stop(id, options);
  }

  async delete(id: AgentId, given: WaitOptions & DeleteAgentOptions = {}): Promise<boolean> {
    checkCall('delete', deleteArguments, given, { id });
    this.#require(id);
    const { by, reason, ...options } = given;
    const hasExisted = await deleteAgent(this.#deletion, id, options);
    if (hasExisted && !(unlogged in given))
      await this.#parts.operationsLog.record({ verb: 'agents delete', target: id, by, reason });
    return hasExisted;
  }

  async *all(kind: string, options: Parameters<Agents['all']>[1] = {}): AsyncGenerator<KeyedAgent, void> {
    const { prefix, after, signal, onAbsent } = checkCall('all', allArguments, options, { kind });
    const range = { prefix: `${kind}/${prefix}`, after: after && `${kind}/${after}`, signal, onAbsent };
    for await (const { id, node, bytes, savedAt } of (this.#refs.links ?? this.own).list(kind, range)) {
      const state = node === undefined ? 'asleep' : 'awake';
      yield { id, key: id.slice(kind.length + 1), state, node, bytes, savedAt };
    }
  }

  find(criteria?: Criteria, options?: FindOptions): Promise<FoundAgents> {
    return (this.#refs.links ?? this.own).find(criteria, options);
  }

  async inspect(id: AgentId, options: InspectOptions = {}): Promise<AgentDetails | undefined> {
    const { largeValues, signal, timeoutMs } = checkCall('inspect', inspectArguments, options, { id });
    return this.#durable.inspect(id, largeValues, { signal, timeoutMs });
  }

  async kinds(options?: Parameters<Agents['kinds']>[0]): Promise<readonly KindCount[]> {
    const counts = await this.#durable.countByKind(checkCall('kinds', kindsArguments, options));
    const { homes } = this.#parts;
    // The agents of peers are not counted, and a count of 0 would be wrong.
    return counts.filter(({ kind }) => homes.schemeOf(kind) !== undefined || homes.linksOf(kind).length === 0);
  }

  async deleteAll(kind: string, options: KeyRange & DeleteAgentOptions = {}): Promise<number> {
    const {
      prefix: keys,
      signal,
      keepDocuments,
      by,
      reason,
    } = checkCall('deleteAll', deleteAllArguments, options, { kind });
    const prefix = `${kind}/${keys}`;
    const count = await deleteAgents(this.#deletion, kind, prefix, { keepDocuments, ...(signal && { signal }) });
    if (count > 0) await this.#parts.operationsLog.record({ verb: 'agents delete all', target: prefix, by, reason });
    return count;
  }

  async *saved(options: SavedOptions = {}): AsyncGenerator<SavedAgent, void> {
    const { prefix, ...rest } = checkCall('saved', savedArguments, options);
    yield* this.#parts.records.saved(prefix, rest);
  }

  async move(id: AgentId, options: MoveOptions = {}): Promise<void> {
    checkCall('move', moveArguments, options);
    this.#require(`${id}`);
    await (this.#durable.has(id) ? this.#durable.move(id, options.to, options) : this.#supervised.move(id, options));
  }

  get<Api = AnyApi>(of: string | AgentDefinition<Api>, which: string | object): StartedAgent<Api> {
    return this.#get(of, which, isAgentDefinition(of) ? of : undefined);
  }

  #get<Api>(
    of: string | AgentDefinition<Api>,
    which: string | object,
    definition?: AgentDefinition,
  ): StartedAgent<Api> {
    const { kind, id } = agentNamed('agents.get', of, which);
    const defined = isAgentDefinition(of) ? factsOf(of) : undefined;
    return keyedRef<Api>(this.#refs, kind, id, defined, definition && ((name) => hasMethod(definition, name)));
  }

  messagingFor(id: AgentId): KeyedMessaging | undefined {
    const kind = kindOfId(id);
    const { kinds } = this.#durable;
    const isLinked = kind !== '' && this.#refs.links?.peerOf(id) !== undefined;
    if (!isLinked && !kinds.has(kind) && kinds.hosts.of(kind).length === 0) return undefined;
    checkAgentId(id);
    const record = this.#parts.registry.lookup(id);
    return record === undefined || record.kind === kind ? keyedTarget(this.#refs, kind, id) : undefined;
  }

  watch<View = Value>(id: AgentId, options?: Pick<StartOptions, 'signal'>): AsyncIterable<View> {
    return this.#durable.views.watch<View>(id, options);
  }

  team<Reply = Value>(name: string, options: TeamOptions<Reply>): Promise<Team<Reply>> {
    const { self } = this.#parts.entries;
    // The team is pinned from the start, so that it ends with this node even if the node dies before it runs.
    const startHere: TeamTools['startHere'] = (kind, asked) => this.#start(kind, asked, { host: self, isPinned: true });
    const { search, kinds } = this.#durable;
    return makeTeam({ ...this.#parts, self, startHere, agents: this, search, kinds }, name, options);
  }

  plan(kind: string, count = 1): readonly Placement[] {
    if (!(Number.isInteger(count) && count > 0 && count <= 10_000)) {
      throw new QuorateError('INVALID_ARGUMENT', `count must be a whole number from 1 to 10,000, not ${count}.`, {
        count,
      });
    }
    return this.#supervised.plan(kind, count);
  }

  async rebalance(options?: RebalanceOptions): Promise<Rebalancing> {
    return this.#supervised.rebalance(checkCall('rebalance', rebalanceArguments, options));
  }

  resume(): readonly string[] {
    this.#supervised.supervisor.giveUpStates();
    return this.#parts.resumption.force();
  }

  list(): readonly AgentStatus[] {
    const awake = this.#durable.list();
    const supervised = this.#supervised.list();
    if (awake.length === 0) return supervised;
    return [...new Map([...supervised, ...awake].map((status) => [status.id, status])).values()].sort(byId);
  }

  stuck(): StuckAgents | undefined {
    return this.#supervised.stuck();
  }

  /** What makes way by itself when room is short: durable agents fall asleep, and saved states leave the feed. */
  get freeable(): { readonly agents: number; readonly entryBytes: number } {
    return { agents: this.#durable.sleep.host.awakeCount, entryBytes: this.#supervised.freeableBytes };
  }

  /** Moves the agents of this node to other nodes that can run them. */
  drain(): Promise<void> {
    return this.#drain(false);
  }

  async #drain(mustEnd: boolean): Promise<void> {
    this.#hosted.leave();
    await Promise.all([this.#supervised.supervisor.drain(mustEnd), this.#durable.drain(mustEnd)]);
  }

  /** Moves the agents of this node, and ends those that cannot move. */
  async close(): Promise<void> {
    this.#parts.resumption.leave();
    try {
      await this.#drain(true);
    } finally {
      this.#hosted.stop();
      await Promise.all([this.#durable.close(), this.#supervised.close(), this.#parts.records.stop()]);
    }
  }

  #newId(start: string): AgentId {
    const { rng } = this.#parts;
    return `${start}${Array.from({ length: 8 }, () => letters[rng.below(letters.length)]).join('')}`;
  }
}
