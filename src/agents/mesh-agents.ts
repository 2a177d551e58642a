import { reportUnless } from '../base/catching.ts';
import { checkCall, checked } from '../base/checks/arguments.ts';
import { copyPayload } from '../base/encoding/payload-copy.ts';
import { isQuorateError, QuorateError } from '../base/errors.ts';
import { deploys, type InvitedMethods, invitations } from '../base/forwarding.ts';
import type { NodeId } from '../base/identity/node-id.ts';
import type { Rng } from '../base/runtime/clock.ts';
import { untilAborted } from '../base/runtime/waiting.ts';
import type { AgentId, Value } from '../base/value.ts';
import type { Criteria } from '../crdt/registry/criteria.ts';
import { checkAgentId, kindOfId } from '../crdt/registry/record.ts';
import type { FindOptions, FoundAgents } from '../crdt/registry/search.ts';
import type { Infrastructure } from '../protocols/infrastructure/infrastructure.ts';
import type { Membership } from '../protocols/membership/membership.ts';
import type { KindRules } from '../protocols/messaging/limits.ts';
import type { LocalMessaging } from '../protocols/messaging/local.ts';
import type { AgentManager } from '../protocols/messaging/managed-agents.ts';
import type { AgentHandler } from '../protocols/messaging/messaging.ts';
import type { LocalRegistry } from '../protocols/registry/local-registry.ts';
import type { NamedValue } from '../protocols/replication/feed-journal.ts';
import { maxValueBytes } from '../protocols/store/declare.ts';
import type { OwnedResources } from '../work/owned-resources.ts';
import { HomeWorkflows } from '../work/workflows/home-workflows.ts';
import type { MeshFlow } from '../work/workflows/mesh-flow.ts';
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
  getArguments,
  inspectArguments,
  keyIn,
  kindsArguments,
  moveArguments,
  rebalanceArguments,
  savedArguments,
  startArguments,
  stopArguments,
} from './arguments.ts';
import { CallCycles } from './durable/calls/call-cycles.ts';
import { DurableHost } from './durable/calls/durable-host.ts';
import { invitedMethods } from './durable/calls/invited.ts';
import { factsOf, isAgentDefinition, kindOf } from './durable/definition/hosting.ts';
import { Deploys } from './durable/deploys/deploys.ts';
import { AgentSearch } from './durable/search/agent-search.ts';
import type { SleepingKinds } from './durable/sleep/kinds.ts';
import { isClaimOfWake } from './durable/sleep/requests.ts';
import { Sleep, type SleepParts } from './durable/sleep/sleep.ts';
import { StoredKinds } from './durable/sleep/stored-kinds.ts';
import { serveViews } from './durable/views/view-host.ts';
import { ViewWatches } from './durable/views/view-watches.ts';
import { keyedRef, keyedTarget, type RefParts, withId } from './keyed-ref.ts';
import type { KnownHomes } from './shared/homes/known-homes.ts';
import type { KindHosts } from './shared/hosts/kind-hosts.ts';
import type { AgentFeatures, PlainContext } from './shared/kinds/context.ts';
import { type HostedKind, kindConfig } from './shared/kinds/kind-options.ts';
import { byId } from './shared/placement/residents.ts';
import { type PlacementRequest, Placer } from './supervised/placement/placer.ts';
import { rebalance } from './supervised/placement/rebalance.ts';
import { OrderedStates, type OrderedStatesParts } from './supervised/saves/ordered-states.ts';
import { SavedStates, type SavedStatesParts } from './supervised/saves/saved-states.ts';
import { namedValuesOf } from './supervised/specs/named-values.ts';
import { SpecStore } from './supervised/specs/spec-store.ts';
import {
  type MoveOptions,
  type StartRequest,
  SupervisedAgents,
  type WaitOptions,
} from './supervised/supervised-agents.ts';
import { Supervisor, type SupervisorParts } from './supervised/supervisor/supervisor.ts';
import { makeTeam, type TeamTools } from './teams/make-team.ts';

export interface MeshAgentsParts
  extends Omit<
      SupervisorParts,
      'startChild' | 'durable' | 'client' | 'specs' | 'states' | 'kinds' | 'place' | 'hasRoom' | 'rules'
    >,
    Pick<OrderedStatesParts, 'client' | 'status'>,
    Pick<SleepParts, 'suspects' | 'rules'>,
    Pick<SavedStatesParts, 'store' | 'peers'> {
  readonly registry: LocalRegistry;
  readonly rng: Rng;
  readonly membership: Membership;
  readonly messaging: LocalMessaging;
  readonly infrastructure: Infrastructure;
  readonly features: AgentFeatures;
  readonly workflows: HomeWorkflows;
  readonly homes: KnownHomes;
}

type SavedOptions = NonNullable<Parameters<Agents['saved']>[0]>;

/** Errors of a single move that do not fail a rebalancing. */
const harmlessMoveErrors: ReadonlySet<string> = new Set(['NOT_FOUND', 'CONFLICT', 'NO_MATCH']);
const canWake = (owned: OwnedResources): boolean => owned.canWake === true;
const batchSize = 256;
const letters = 'abcdefghijkmnpqrstuvwxyz23456789';

export class MeshAgents implements Agents {
  /** What messaging must know of these agents. */
  readonly manager: AgentManager;
  readonly namedValues: () => NamedValue[];
  /** What the hosts of each kind say about it. */
  readonly hosts: KindHosts;
  readonly sleepingKinds: SleepingKinds;
  readonly [deploys]: Deploys;
  readonly [invitations]: InvitedMethods<MeshFlow> = invitedMethods;
  readonly #parts: MeshAgentsParts;
  readonly #supervisor: Supervisor;
  readonly #placer: Placer;
  readonly #states: SavedStates;
  readonly #supervised: SupervisedAgents;
  readonly #sleep: Sleep;
  readonly #views: ViewWatches;
  readonly #search: AgentSearch;
  readonly #refs: RefParts;
  /** Durable calls go on until their agents have left, which is after the node's workflows have stopped. */
  readonly #runs: HomeWorkflows;
  readonly #kinds = new Map<string, HostedKind>();

  constructor(parts: MeshAgentsParts) {
    this.#parts = parts;
    const specs = new SpecStore(parts.entries, parts.clock, parts.hlc, (bytes) => parts.store.putShort(bytes));
    // Peers may ask for what this disk holds.
    parts.store.ready().catch((error: unknown) => parts.onError(error, 'opening the saved states of agents'));
    const orderedStates = new OrderedStates(parts);
    const authorsOf = (id: AgentId): NodeId[] => specs.of(id).map(({ author }) => author);
    const states = new SavedStates({ ...parts, orderedStates, hosts: specs.hosts, authorsOf });
    this.#states = states;
    this.hosts = specs.hosts;
    this.namedValues = () => namedValuesOf(specs, states);
    const kinds = this.#kinds;
    this.#placer = new Placer(specs, parts.membership, parts.clock, kinds);
    const startChild: SupervisorParts['startChild'] = (parent) => (kind, options) =>
      this.#start(kind, options, { parent });
    this.#runs = new HomeWorkflows(parts.homes, (home) => parts.workflows.at(home).worker.store);
    const durable = new DurableHost(parts.homes, this.#runs);
    parts.messaging.dispatcher.durable = durable;
    parts.messaging.watchCall = new CallCycles({ ...parts, workflows: this.#runs }).watch;
    this.#supervisor = new Supervisor({
      ...parts,
      durable,
      specs,
      states,
      kinds,
      place: (wanted) => this.#placer.place(wanted),
      hasRoom: (wanted) => this.#placer.hasRoom(wanted),
      startChild,
    });
    const supervised = new SupervisedAgents({
      ...parts,
      supervisor: this.#supervisor,
      placer: this.#placer,
      isClaimOfWake,
      mayWake: (id) => this.#sleep.kinds.mayWake(id),
    });
    this.#supervised = supervised;
    this.#sleep = new Sleep({
      ...parts,
      durable,
      startChild,
      hosts: specs.hosts,
      supervised: {
        runs: (id) => supervised.keeps(id),
        has: (id) => supervised.needsSpec(id),
        start: (id, input) => supervised.startAwake(kindOfId(id), id, input),
      },
    });
    this.sleepingKinds = this.#sleep.kinds;
    const hasSpec = (id: AgentId): boolean => supervised.keeps(id);
    parts.messaging.unheard = new StoredKinds({ ...parts, kinds: this.#sleep.kinds, hasSpec });
    this[deploys] = new Deploys({
      ...parts,
      workers: [parts.workflows.root.worker, this.#runs.root.worker],
      kinds: this.#sleep.kinds,
      take: (id) => this.#bringHere(id),
    });
    serveViews(parts, kinds);
    this.#views = new ViewWatches({ ...parts, kinds: this.#sleep.kinds });
    this.#search = new AgentSearch({ ...parts, kinds: this.#sleep.kinds });
    this.#refs = {
      messaging: parts.messaging,
      workflows: this.#runs,
      supervised,
      kinds: this.#sleep.kinds,
      sleep: this.#sleep,
    };
    this.manager = {
      rulesOf: (id) => this.#rulesOf(id),
      keeps: (id) => supervised.keeps(id),
      replicasOf: (kind) => supervised.replicasOf(kind),
      awaited: (criteria, exclude) => supervised.awaited(criteria, exclude),
      wakeable: (criteria, wanted) => this.#search.wakeable(criteria, wanted),
      whenBack: (id, wait) => supervised.whenBack(id, wait),
      wake: (id) => supervised.wake(id),
    };
  }

  /** Unlike the workflows of the mesh, these work until the agents of a stopping node have left. */
  get runs(): HomeWorkflows {
    return this.#runs;
  }

  host<Api, View>(definition: AgentDefinition<Api, View>, options?: HostOptions): AgentKind<Api, View> {
    return this.define(...kindOf(definition, this, options)) as AgentKind<unknown> as AgentKind<Api, View>;
  }

  define<Api extends AgentHandler, State = Value, Input = Value, View = unknown>(
    kind: string,
    factory: AgentFactory<Api, State, Input>,
    options: AgentKindOptions<State, View> = {},
  ): AgentKind<Api, View> {
    const config = kindConfig(kind, options, () => this.#parts.rng.below(2 ** 30));
    if (typeof factory !== 'function') {
      throw new QuorateError('INVALID_ARGUMENT', `The factory of '${kind}' must be a function that returns an agent.`, {
        fields: { factory: 'must be a function' },
      });
    }
    const { features, onError } = this.#parts;
    const make = (plain: PlainContext) =>
      (factory as unknown as AgentFactory<AgentHandler, Value, Value>)({ ...plain, ...features.membersOf(plain) });
    const sleeping = config.idleMs === undefined ? undefined : this.#sleep.kindOf(config, config.idleMs, make);
    const hosted: HostedKind = sleeping ?? { config, factory: make };
    const former = this.#kinds.get(kind);
    const runs = !this[deploys].isCollecting;
    const disown = runs ? this.#parts.homes.declare(kind, config.home) : undefined;
    if (runs) this.#supervisor.define(hosted);
    const undeclare = runs ? this.#parts.rules.declare(kind, config.hosts) : undefined;
    if (former !== undefined) this.#sleep.undefine(former).catch(reportUnless(onError, `replacing the kind '${kind}'`));
    if (sleeping !== undefined && runs) this.#sleep.define(sleeping);
    const forget = this[deploys].define({ config, factory: factory as never });
    return {
      name: kind,
      start: (startOptions) => this.start<Api>(kind, startOptions),
      get: (key) => this.get<Api>(kind, key),
      watch: (key, watchOptions) => this.watch<View>(this.get(kind, key).id, watchOptions),
      [Symbol.asyncDispose]: async () => {
        forget();
        await Promise.all([this.#supervisor.undefine(hosted), this.#sleep.undefine(hosted)]);
        undeclare?.();
        disown?.();
      },
    };
  }

  async #bringHere(id: AgentId): Promise<void> {
    const { self } = this.#parts.entries;
    const { node } = await this.#sleep.wake(id, { node: self }, {});
    if (node !== self) await this.move(id, { to: self });
  }

  #rulesOf(id: AgentId): KindRules | undefined {
    const config = this.#kinds.get(this.#parts.registry.lookup(id)?.kind ?? '')?.config;
    if (config === undefined) return undefined;
    const { concurrency, mailboxSize, idleMs } = config;
    return { concurrency, mailboxSize, admits: idleMs === undefined ? undefined : this.#sleep.admits };
  }

  start<Api = AnyApi>(kind: string, options?: StartOptions): Promise<StartedAgent<Api>> {
    return this.#start<Api>(kind, options, {});
  }

  async #start<Api>(kind: string, options: StartOptions = {}, wanted: StartRequest): Promise<StartedAgent<Api>> {
    checkCall('start', startArguments, options, { kind });
    // A child lives as long as its parent.
    const sleeps = this.#sleep.kinds.has(kind) && wanted.parent === undefined;
    const { id = this.#newId(sleeps ? `${kind}/` : `${kind}-`), input } = options;
    checkStart(id, input);
    this.#parts.rules.require(id);
    if (sleeps && kindOfId(id) === kind) {
      const { signal, timeoutMs } = options;
      await this.#sleep.wake(id, { input: copyPayload(input) }, options);
      if (this.#sleep.has(id)) await this.#parts.records.keep(id, kind, { signal, timeoutMs });
    } else if (sleeps && !this.#supervised.keeps(id)) {
      const text = `The kind '${kind}' has idleMs, so the ids of its agents are '${kind}/KEY', not '${id}'. Use agents.get('${kind}', key).`;
      throw new QuorateError('INVALID_ARGUMENT', text, { id, kind });
    } else await this.#supervised.start(kind, id, options, wanted);
    return sleeps && kindOfId(id) === kind
      ? keyedRef<Api>(this.#refs, kind, id)
      : withId(this.#parts.messaging.ref<Api>(id), id);
  }

  async stop(id: AgentId, options: WaitOptions = {}): Promise<boolean> {
    checkCall('stop', stopArguments, options, { id });
    this.#parts.rules.require(id);
    return this.#sleep.has(id) ? this.#sleep.stop(id, options) : this.#supervised.stop(id, options);
  }

  async delete(id: AgentId, given: WaitOptions & DeleteAgentOptions = {}): Promise<boolean> {
    checkCall('delete', deleteArguments, given, { id });
    checkAgentId(id);
    this.#parts.rules.require(id);
    const { keepDocuments, ...options } = given;
    const { resources, documents } = this.#parts.features;
    const had = await Promise.all(resources.filter(canWake).map((owned) => owned.delete(id, options)));
    const wasRunning = await (this.#sleep.has(id)
      ? this.#sleep.stop(id, options, { isDeleted: true })
      : this.#supervised.stop(id, options));
    await this.#supervised.untilEnded(id, options);
    // The agent's resources go first, because an alarm could wake it anew.
    had.push(...(await Promise.all(resources.map((owned) => owned.delete(id, options)))));
    if (!keepDocuments && (wasRunning || (await this.#namesAgent(id, options))))
      had.push(await documents.delete(id, options));
    const { specs, replicator } = this.#supervisor;
    const sleeps = this.#sleep.kinds.mayWake(id) || this.#parts.homes.ruleOf(kindOfId(id)) !== undefined;
    if (!sleeps || specs.newest(id) !== undefined) had.push(await untilAborted(replicator.erase(id), options.signal));
    if (sleeps) had.push(await this.#sleep.delete(id, options));
    this.#sleep.lastErrors.forget(kindOfId(id), { id, isPrefix: false });
    await this.#parts.settled();
    return wasRunning || had.includes(true);
  }

  /** Any name can be a document's, so only an agent that exists, or `KIND/KEY` of a known kind, takes documents along. */
  async #namesAgent(id: AgentId, options: WaitOptions): Promise<boolean> {
    const { specs } = this.#supervisor;
    if (this.#sleep.kinds.mayWake(id) || specs.hosts.of(kindOfId(id)).length > 0) return true;
    return specs.newest(id) !== undefined || (await this.#parts.records.get(id, options)) !== undefined;
  }

  async *all(kind: string, options: Parameters<Agents['all']>[1] = {}): AsyncGenerator<KeyedAgent, void> {
    const { prefix, after, signal, onAbsent } = checkCall('all', allArguments, options, { kind });
    const range = { prefix: `${kind}/${prefix}`, after: after && `${kind}/${after}`, signal, onAbsent };
    for await (const { id, node, bytes, savedAt } of this.#parts.records.list(kind, range)) {
      yield {
        id,
        key: id.slice(kind.length + 1),
        state: node === undefined ? 'asleep' : 'awake',
        node,
        bytes,
        savedAt,
      };
    }
  }

  find(criteria?: Criteria, options?: FindOptions): Promise<FoundAgents> {
    return this.#search.find(criteria, options);
  }

  async inspect(id: AgentId, options: InspectOptions = {}): Promise<AgentDetails | undefined> {
    const { largeValues, signal, timeoutMs } = checkCall('inspect', inspectArguments, options, { id });
    const { records } = this.#parts;
    const record = await records.get(id, { signal, timeoutMs });
    if (record === undefined) return undefined;
    const [content, lastError] = await Promise.all([
      records.contentOf(id, largeValues || record.bytes <= maxValueBytes, { signal, timeoutMs }),
      this.#sleep.lastErrors.find(record.kind, id),
    ]);
    return { ...record, ...content, lastError };
  }

  async kinds(options?: Parameters<Agents['kinds']>[0]): Promise<readonly KindCount[]> {
    const wanted = checkCall('kinds', kindsArguments, options);
    const { records, homes } = this.#parts;
    // The hosts of a kind with homes may all be cut off.
    const kinds = [...new Set([...this.#sleep.kinds.names(), ...homes.kinds()])].sort();
    const counting = Promise.all(kinds.map((kind) => this.#sleep.countAwake(kind, wanted)));
    const [kept, awakeOf] = await Promise.all([records.counts(kinds, wanted), counting]);
    return kinds.map((kind, at) => {
      const awake = awakeOf[at] as number;
      return { kind, agents: Math.max(kept[at] as number, awake), awake };
    });
  }

  async deleteAll(kind: string, options: KeyRange & DeleteAgentOptions = {}): Promise<number> {
    const { prefix: keys, signal, keepDocuments } = checkCall('deleteAll', deleteAllArguments, options, { kind });
    const { records, features, homes } = this.#parts;
    const prefix = `${kind}/${keys}`;
    this.#parts.rules.require(prefix);
    const wait = signal === undefined ? {} : { signal };
    const isMeant = (agent: { readonly id: AgentId; readonly kind?: string | undefined }): boolean =>
      agent.kind === kind && agent.id.startsWith(prefix);
    const stopAwake = async (isDeleted: boolean) =>
      inBatches(await this.#sleep.awake(kind, prefix, wait), async ({ id, node }) => {
        const wasAwake = await this.#sleep.stopAwake({ id, node }, wait, { isDeleted });
        // An agent whose only edits are still on their way has now lost its record.
        if (wasAwake && isDeleted && !keepDocuments) await features.documents.delete(id, wait);
        return wasAwake;
      });
    const deleteOne = ({ id }: { readonly id: AgentId }) => this.delete(id, { ...wait, keepDocuments });
    // Without this, an absent home would leave the agents of the others without their alarms.
    if (homes.ruleOf(kind) !== undefined) await records.requireAll(kind, prefix, wait);
    await Promise.all(features.resources.filter(canWake).map((owned) => owned.deleteAll(prefix, wait)));
    let count = await inBatches(this.#supervised.list().filter(isMeant), deleteOne);
    await stopAwake(true);
    await Promise.all(features.resources.map((owned) => owned.deleteAll(prefix, wait)));
    if (!keepDocuments) await features.documents.deleteAll(prefix, wait);
    count += await records.deleteAll(kind, { prefix, signal });
    await stopAwake(false);
    this.#sleep.lastErrors.forget(kind, { id: prefix, isPrefix: true });
    // Some agents have saves, but have never had a record.
    for await (const saved of records.saved(prefix, wait)) {
      if (isMeant(saved) && (await deleteOne(saved))) count += 1;
    }
    return count;
  }

  async *saved(options: SavedOptions = {}): AsyncGenerator<SavedAgent, void> {
    const { prefix, ...rest } = checkCall('saved', savedArguments, options);
    yield* this.#parts.records.saved(prefix, rest);
  }

  async move(id: AgentId, options: MoveOptions = {}): Promise<void> {
    checkCall('move', moveArguments, options);
    this.#parts.rules.require(`${id}`);
    await (this.#sleep.has(id) ? this.#sleep.move(id, options.to, options) : this.#supervised.move(id, options));
  }

  get<Api = AnyApi>(of: string | AgentDefinition<Api>, which: string | object): StartedAgent<Api> {
    const kind = isAgentDefinition(of) ? of.name : of;
    const key = isAgentDefinition(of) ? keyIn(kind, which) : which;
    checked(getArguments, { kind, key }, 'agents.get needs a key and a kind');
    const id = `${kind}/${key}`;
    checkAgentId(id);
    const defined = isAgentDefinition(of) ? factsOf(of) : undefined;
    return keyedRef<Api>(this.#refs, kind, id, defined);
  }

  messagingFor(id: AgentId): KeyedMessaging | undefined {
    const [kind, { kinds }] = [kindOfId(id), this.#sleep];
    if (!kinds.has(kind) && kinds.hosts.of(kind).length === 0) return undefined;
    checkAgentId(id);
    const record = this.#parts.registry.lookup(id);
    return record === undefined || record.kind === kind ? keyedTarget(this.#refs, kind, id) : undefined;
  }

  watch<View = Value>(id: AgentId, options?: Pick<StartOptions, 'signal'>): AsyncIterable<View> {
    return this.#views.watch<View>(id, options);
  }

  team<Reply = Value>(name: string, options: TeamOptions<Reply>): Promise<Team<Reply>> {
    const { self } = this.#parts.entries;
    // The team is pinned from the start, so that it ends with this node even if the node dies before it runs.
    const startHere: TeamTools['startHere'] = (kind, asked) => this.#start(kind, asked, { host: self, isPinned: true });
    return makeTeam(
      { ...this.#parts, self, startHere, agents: this, search: this.#search, kinds: this.#sleep.kinds },
      name,
      options,
    );
  }

  plan(kind: string, count = 1): readonly Placement[] {
    if (!(Number.isInteger(count) && count > 0 && count <= 10_000)) {
      throw new QuorateError('INVALID_ARGUMENT', `count must be a whole number from 1 to 10,000, not ${count}.`, {
        count,
      });
    }
    const wanted: PlacementRequest[] = [];
    for (let number = 1; wanted.length < count; number++) {
      const id = `${kind}-${number}`;
      if (!this.#supervised.keeps(id)) wanted.push({ id, kind });
    }
    return this.#placer.plan(wanted);
  }

  async rebalance(options?: RebalanceOptions): Promise<Rebalancing> {
    const { share, dryRun, signal } = checkCall('rebalance', rebalanceArguments, options);
    const proposed = rebalance(this.#placer.view(), { share });
    if (!dryRun) {
      const moves = proposed.moves.map(({ agent, to }) => this.move(agent, { to, ...(signal && { signal }) }));
      const failed = (await Promise.allSettled(moves)).flatMap((move) =>
        move.status === 'rejected' ? [move.reason] : [],
      );
      // An agent may have ended or moved in the meantime. The other moves still stand.
      const fatal = failed.find((error) => !isQuorateError(error) || !harmlessMoveErrors.has(error.code));
      if (fatal !== undefined) throw fatal;
    }
    return proposed;
  }

  resume(): readonly string[] {
    this.#supervisor.giveUpStates();
    return this.#parts.resumption.force();
  }

  list(): readonly AgentStatus[] {
    const awake = this.#sleep.list();
    const supervised = this.#supervised.list();
    if (awake.length === 0) return supervised;
    return [...new Map([...supervised, ...awake].map((status) => [status.id, status])).values()].sort(byId);
  }

  stuck(): StuckAgents | undefined {
    return this.#supervised.stuck();
  }

  /** Moves the agents of this node to other nodes that can run them. */
  async drain(): Promise<void> {
    this[deploys].stop();
    await Promise.all([this.#supervisor.drain(false), this.#sleep.drain(false)]);
  }

  /** Moves the agents of this node, ends those that cannot move, and stops the supervisor. */
  async close(): Promise<void> {
    this.#parts.resumption.leave();
    this[deploys].stop();
    try {
      await Promise.all([this.#supervisor.drain(true), this.#sleep.drain(true)]);
    } finally {
      this.#sleep.close();
      this.#supervisor.stop();
      await Promise.all([this.#runs.stop(), this.#parts.records.stop(), this.#states.orderedStates.stop()]);
    }
  }

  #newId(start: string): AgentId {
    const { rng } = this.#parts;
    return `${start}${Array.from({ length: 8 }, () => letters[rng.below(letters.length)]).join('')}`;
  }
}

/** Returns how many of the calls resolved with true. */
async function inBatches<T>(all: readonly T[], act: (one: T) => Promise<boolean>): Promise<number> {
  let count = 0;
  for (let at = 0; at < all.length; at += batchSize) {
    count += (await Promise.all(all.slice(at, at + batchSize).map(act))).filter(Boolean).length;
  }
  return count;
}
