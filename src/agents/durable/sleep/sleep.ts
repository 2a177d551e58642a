/** Wakes agents and lets them sleep on this node: it answers the requests of senders, and looks after the hosted kinds. */

import * as v from 'valibot';
import { reportUnless } from '../../../base/catching.ts';
import { QuorateError } from '../../../base/errors.ts';
import type { NodeId } from '../../../base/identity/node-id.ts';
import type { Warn } from '../../../base/reporting/warn-once.ts';
import { every, pause, type Rng } from '../../../base/runtime/clock.ts';
import { drainClockOf } from '../../../base/runtime/drain-clock.ts';
import { within } from '../../../base/runtime/waiting.ts';
import type { AgentId } from '../../../base/value.ts';
import { kindOfId } from '../../../base/value.ts';
import type { MailboxProgress } from '../../../protocols/messaging/agent-queues.ts';
import { senderOf } from '../../../protocols/messaging/invocation.ts';
import type { LocalMessaging } from '../../../protocols/messaging/local.ts';
import type { CallContext } from '../../../protocols/messaging/messaging.ts';
import { type Home, servedBy } from '../../../work/homes/homes.ts';
import { rootName } from '../../../work/homes/names.ts';
import type { AgentFeatures } from '../../shared/kinds/context.ts';
import type { HostedKind, InstanceContext, MadeAgent } from '../../shared/kinds/hosted-kinds.ts';
import { FencedStore } from '../../shared/states/fenced-store.ts';
import type { HomeRecords } from '../../shared/states/home-records.ts';
import { AwakeAgent, type NodeMembers } from '../calls/awake-agent.ts';
import { announcementOf, type Definition } from '../definition/definition.ts';
import { Memory } from '../memory/memory.ts';
import type { AgentPlugin, KindJob } from '../plugins.ts';
import { Indexer } from '../search/indexer.ts';
import { FirstCall } from './first-call.ts';
import { Host, type HostParts, type SleepingKind } from './host.ts';
import { Activity, IdleWatch } from './idle.ts';
import { SleepingKinds, type SleepingKindsParts } from './kinds.ts';
import { LastErrors } from './last-errors.ts';
import { Orphans } from './orphans.ts';
import { Reach, type ReachParts } from './reach.ts';
import { awakeRequest, hostId, sleepRequest, type WakeAnswer, type WakeRequest, wakeRequest } from './requests.ts';
import { Spreading } from './spreading.ts';
import { StoredIds } from './stored-ids.ts';
import { WakeFailures } from './wake-failures.ts';
import { WakePlacer } from './wake-placer.ts';
import { MeshWaker, type WakerParts } from './waker.ts';

export interface SleepParts
  extends Omit<HostParts, 'self' | 'placer' | 'hosted' | 'obstacle' | 'homes' | 'registry'>,
    Omit<SleepingKindsParts, 'reach' | 'admits' | 'onChange'>,
    Pick<WakerParts, 'supervised'>,
    Pick<ReachParts, 'membership'>,
    NodeMembers {
  readonly features: AgentFeatures;
  readonly rng: Rng;
  readonly warn?: Warn | undefined;
  readonly records: HomeRecords;
  readonly messaging: LocalMessaging;
  /** Later services add to this list, so read it only when it is needed. */
  readonly plugins: readonly AgentPlugin[];
}

type Keeper = Orphans | Indexer | KindJob;

/** The interval at which a host looks for awake agents that the supervisor wants to run. Milliseconds. */
const checkMs = 500;
const shortestLingerMs = 20;
const longestLingerMs = 1_000;
/** Round trips for gossip to arrive, and for a sender that it has just missed to open a channel. */
const lingerTrips = 6;
/** The limit of open requests is above what a node has room for, because each peer has its own limit of calls. */
const maxRequests = 65_536;

export class Sleep {
  readonly kinds: SleepingKinds;
  readonly lastErrors: LastErrors;
  readonly reach: Reach;
  readonly placer: WakePlacer;
  readonly host: Host;
  readonly waker: MeshWaker;
  readonly #parts: SleepParts;
  readonly #self: NodeId;
  readonly #hosted = new Map<string, SleepingKind>();
  /** The durable kinds that this node hosts. */
  readonly hosted: ReadonlyMap<string, SleepingKind> = this.#hosted;
  /** For each hosted kind that is not leaving this node: what looks after its orphans and index, and the jobs of plugins, in each home. */
  readonly #keepers = new Map<string, Map<Home, readonly Keeper[]>>();
  readonly #spreading: Spreading;
  readonly #failures: WakeFailures;
  readonly #storedIds: StoredIds;
  readonly #stopFollowingHomes: () => void;
  #stopChecking: (() => void) | undefined;
  #isDraining = false;

  constructor(parts: SleepParts) {
    this.#parts = parts;
    const { self } = parts.entries;
    this.#self = self;
    const hosted = this.#hosted;
    const reach = new Reach(parts);
    this.reach = reach;
    const placer = new WakePlacer({ ...parts, self, reach, ownPlacement: (kind) => hosted.get(kind)?.config.rules });
    this.placer = placer;
    const failures = new WakeFailures(parts);
    this.#failures = failures;
    this.lastErrors = new LastErrors({ ...parts, failures });
    parts.messaging.dispatcher.onAgentThrew = (...thrown) => this.lastErrors.note(...thrown);
    const onFailed: HostParts['onFailed'] = (failed) => {
      this.lastErrors.note(failed.agent, '', failed.error);
      parts.onFailed(failed);
    };
    const records: HostParts['records'] = {
      take: async (id, kind, options) => {
        for (const { beforeWake } of parts.plugins) if (beforeWake) await beforeWake(kind, parts.homes.known(id));
        return parts.records.take(id, kind, options);
      },
    };
    this.host = new Host({ ...parts, records, onFailed, self, placer, hosted, obstacle: (id) => this.#obstacle(id) });
    const kinds = new SleepingKinds({ ...parts, reach, admits: this.host.admits, onChange: () => this.#check() });
    this.kinds = kinds;
    this.waker = new MeshWaker({ ...parts, kinds, reach, placer, failures });
    parts.messaging.sendQueues.waker = this.waker;
    // If a move fails, the agent's next message or its open calls wake it.
    const report = reportUnless(
      parts.onError,
      'moving an agent',
      'STOPPED',
      'TIMED_OUT',
      'NOT_DELIVERED',
      'AGENT_FAILED',
    );
    this.#spreading = new Spreading({
      ...parts,
      self,
      placer,
      host: this.host,
      workingHomeOf: (id) => (reach.lacksQuorum(reach.homeOrRoot(id)) ? undefined : reach.homeOf(id)),
      wakeAt: (id, node) => this.waker.wake(id, { node }, {}),
      onMoveFailed: report,
    });
    this.#storedIds = new StoredIds({
      ...parts,
      sleeps: (id) => kinds.mayWake(id),
      isHost: (node, kind) => parts.hosts.has(node, kind),
      hasQuorum: (id) => !reach.lacksQuorum(reach.homeOrRoot(id)),
    });
    parts.registry.gates.push(this.#storedIds);
    if ([...kinds.names()].length > 0) parts.registry.review();
    this.#serve();
    this.#stopFollowingHomes = parts.homes.onChange(() => {
      for (const kind of this.#keepers.keys()) this.#keep(kind);
    });
  }

  #serve(): void {
    const { registry, messaging, policies } = this.#parts;
    messaging.setAgentLimits(hostId, { concurrency: maxRequests });
    registry.serve(hostId, {
      wake: (request: unknown, { callerNode }: CallContext) => {
        const wanted = v.parse(wakeRequest, request);
        // Any member may wake an agent, but its input is part of what it stores.
        if (wanted.input !== undefined) policies.require(wanted.id, senderOf(callerNode));
        const { id: agent, call } = wanted;
        if (call === undefined) return this.#wake(wanted);
        const first = new FirstCall(this.#parts.clock, call);
        const refusal =
          call.subject && messaging.dispatcher.refusalOfSubject?.({ ...call, agent, callerNode }, call.method);
        return first.replyTo(this.#wake(wanted, refusal === undefined ? first : undefined));
      },
      ...this.lastErrors.methods,
      sleep: async (request: unknown, { callerNode }: CallContext) => {
        const { id, next, isDeleted } = v.parse(sleepRequest, request);
        policies.require(id, senderOf(callerNode));
        // The agent may have just fallen asleep, while other nodes still show it.
        registry.late?.gathered.publish();
        if (isDeleted) messaging.dispatcher.refuseWaiting(id, 'agent-deleted');
        const dropping = isDeleted ? this.#parts.durable.runnerOf(id)?.drop() : undefined;
        const ending = this.host.end(id, { why: next === undefined ? 'idle' : 'leaving', next });
        return (await Promise.all([ending, dropping]))[0];
      },
      awake: (request: unknown) => {
        const { kind, prefix, withIds } = v.parse(awakeRequest, request);
        const isMeant = ({ id }: { id: AgentId }): boolean =>
          id.startsWith(prefix) && registry.unlisted?.has(id) === true;
        const ids = registry
          .query({ kind }, { scope: 'node' })
          .filter(isMeant)
          .map(({ id }) => id);
        return { count: ids.length, ids: withIds ? ids : [] };
      },
    });
  }

  /** A sender that has not heard of the kind's home asks any host of the kind. */
  async #wake(request: WakeRequest, first?: FirstCall): Promise<WakeAnswer> {
    const home = this.reach.homeOf(request.id) ?? (await this.#parts.homes.settle(request.id)).name;
    if (this.reach.serves(home)) return this.host.wake({ ...request, home, first });
    const node = this.placer.choose(request.id, kindOfId(request.id), home, []);
    return typeof node === 'string'
      ? { is: 'elsewhere', node }
      : { is: 'refused', why: `it lives in the home '${home}', where ${node.why}` };
  }

  /** Returns a kind whose instances, under the supervisor or not, end when they are idle. */
  kindOf(definition: Definition): SleepingKind {
    const { clock, registry, rng } = this.#parts;
    const idle = new IdleWatch(clock, definition.idleMs, (id) => {
      // Senders place by what the registry shows, so they must hear at once of room that has become free.
      const takesRoom = definition.rules.requires !== undefined;
      if (!takesRoom && this.host.instanceOf(id)?.isOpen) registry.late?.fade(id);
    });
    const facts = { ...announcementOf(definition), ...(definition.publish && { publishes: rng.below(2 ** 30) }) };
    return { config: definition, facts, idle, make: (instance) => this.#make(definition, idle, instance) };
  }

  async #make(definition: Definition, idle: IdleWatch, instance: InstanceContext): Promise<MadeAgent> {
    const { clock, features, agents, verbs, durable, warn, onError } = this.#parts;
    const { id, input, stored, store: record, signal, onDone, onMetadata } = instance;
    const { name: kind, idleMs, metadataSource } = definition;
    // The supervisor may have been asked for a child, or for an agent of the time before the kind was durable.
    if (kindOfId(id) !== kind || !(record instanceof FencedStore)) throw notKeyed(kind, id);
    const sleep = (): void => {
      if (this.host.instanceOf(id) !== undefined || this.kinds.sleeps(kind)) onDone();
    };
    const activity = new Activity({ clock, progressOf: this.#progressOf }, id, idleMs, sleep);
    const keepAwake = (work: PromiseLike<unknown>): void => {
      activity.during(Promise.resolve(work)).catch((error: unknown) => {
        this.lastErrors.note(id, 'keepAwake', error);
        onError(error, `agent ${id}`);
      });
    };
    const memory = new Memory({ kind: definition, record, onMetadata, warn }, stored);
    const members = features.membersOf({ id, signal, token: record.token, keepAwake });
    const awake = await AwakeAgent.wake({ ...members, definition, memory, input, signal, keepAwake, agents, verbs });
    if (!signal.aborted) idle.add(activity);
    signal.addEventListener('abort', () => idle.delete(activity), { once: true });
    return {
      handler: awake.handler(),
      metadata: metadataSource.edition === 0 ? undefined : () => memory.metadata,
      startRunner: () => durable.attach(awake),
    };
  }

  readonly #progressOf = (id: AgentId): MailboxProgress => {
    const mailbox = this.#parts.messaging.progressOf(id);
    const runner = this.#parts.durable.runnerOf(id);
    const isBusy = mailbox.isBusy || this.#parts.messaging.dispatcher.waiting?.has(id) === true;
    return runner
      ? { isBusy: isBusy || runner.isBusy || runner.expectsCall, ended: mailbox.ended + runner.events }
      : mailbox;
  };

  define(kind: SleepingKind): void {
    const { name } = kind.config;
    this.#hosted.set(name, kind);
    this.host.forgetFailures(name);
    if (!this.#isDraining) {
      this.#keepers.set(name, new Map());
      this.#keep(name);
    }
    this.#stopChecking ??= every(this.#parts.clock, checkMs, () => this.#check());
  }

  /** Looks after a kind in those of this node's homes that may have its agents. */
  #keep(kind: string): void {
    const { homes, plugins, records } = this.#parts;
    const keepers = this.#keepers.get(kind) as Map<Home, readonly Keeper[]>;
    const wanted = homes.all(kind);
    for (const home of servedBy(homes)) {
      if (!wanted.includes(home)) {
        for (const keeper of keepers.get(home) ?? []) keeper.stop();
        keepers.delete(home);
      } else if (!keepers.has(home)) {
        const parts = { ...this.#parts, home: home.name, client: home.store.client, records: records.at(home) };
        const orphans = new Orphans({ ...parts, self: this.#self, kinds: this.kinds, waker: this.waker }, kind);
        const isServing = (): boolean => this.#isServing(kind, home);
        const jobs = plugins.flatMap((plugin) => plugin.startJob?.(kind, home, isServing) ?? []);
        const { config } = this.#hosted.get(kind) as SleepingKind;
        keepers.set(home, [orphans, ...jobs, new Indexer({ ...parts, jobs }, config)]);
      }
    }
  }

  #isServing(kind: string, { name }: Home): boolean {
    if (this.reach.lacksQuorum(rootName)) return false;
    const { policies, homes } = this.#parts;
    return (
      (policies.obstacle(kind) ?? homes.obstacle(kind, name) ?? homes.strandingOf(`${kind}/${name}`)) === undefined
    );
  }

  async undefine(kind: HostedKind): Promise<void> {
    const { name } = kind.config;
    if (this.#hosted.get(name) !== kind) return;
    await this.#leave(name, true);
    if (this.#hosted.get(name) === kind) this.#hosted.delete(name);
  }

  /** Wakes no more agents here. Those that no other node could wake fall asleep only if `mustEnd`. */
  async drain(mustEnd: boolean): Promise<void> {
    this.#isDraining = true;
    await Promise.all([...this.#hosted.keys()].map((kind) => this.#leave(kind, mustEnd)));
    if (mustEnd && this.#hosted.size > 0) await this.#linger();
  }

  /** Other nodes send here until their registries catch up. A refusal is safe to repeat, and a closed connection is not. */
  async #linger(): Promise<void> {
    const { clock, entries, membership, registry } = this.#parts;
    registry.late?.gathered.publish();
    const others = entries.nodes().filter((node) => node !== this.#self);
    const rttMs = Math.max(...others.map((node) => membership.get(node)?.rttMs ?? 0));
    if (others.length > 0)
      await pause(drainClockOf(clock), Math.min(longestLingerMs, shortestLingerMs + lingerTrips * rttMs));
  }

  close(): void {
    this.kinds.stop();
    this.#stopFollowingHomes();
    this.#failures.stop();
    this.#storedIds.stop();
    this.#stopChecking?.();
  }

  async #leave(kind: string, mustEnd: boolean): Promise<void> {
    const { messaging, hosts, registry } = this.#parts;
    const clock = drainClockOf(this.#parts.clock);
    for (const keeper of [...(this.#keepers.get(kind)?.values() ?? [])].flat()) keeper.stop();
    this.#keepers.delete(kind);
    const hasOther = (id: AgentId): boolean =>
      hosts.staying(kind, this.reach.homeOrRoot(id)).some((node) => node !== this.#self);
    const { startTimeoutMs, stopTimeoutMs, answerMs } = (this.#hosted.get(kind) as SleepingKind).config;
    const leave = async (id: AgentId): Promise<void> => {
      await this.host.end(id, { why: 'leaving' });
      // The casts that were left in the agent's mailbox must reach its next host.
      if (hasOther(id)) await messaging.sendQueues.handedOver(id);
    };
    const ids = this.host.ids().filter((id) => kindOfId(id) === kind && (mustEnd || hasOther(id)));
    const left = Promise.all(ids.map(leave));
    const lastAt = clock.now() + Math.max(startTimeoutMs, answerMs) + 3 * stopTimeoutMs;
    // Without a quorum, nothing can be released or handed over.
    const isWaitedFor = (id: AgentId): boolean =>
      registry.lookup(id)?.node === this.#self || !this.reach.lacksQuorum(this.reach.homeOrRoot(id));
    while ((await within(clock, checkMs, left)) === undefined && clock.now() < lastAt) {
      if (!ids.some(isWaitedFor)) return;
    }
  }

  #obstacle(id: AgentId): string | undefined {
    const { supervised, policies, homes } = this.#parts;
    if (!this.#keepers.has(kindOfId(id))) return 'it is shutting down';
    // Only an agent of the root can have had a spec.
    const behind = this.reach.homeOrRoot(id) === rootName ? supervised.obstacleOf(kindOfId(id)) : undefined;
    if (behind !== undefined) return behind;
    const ofKind = policies.obstacle(kindOfId(id)) ?? homes.obstacle(kindOfId(id), this.reach.homeOrRoot(id));
    return ofKind ?? (this.#needsSpec(id) ? 'it leaves the agent to the supervisor' : undefined);
  }

  #needsSpec(id: AgentId): boolean {
    return (
      this.reach.homeOrRoot(id) === rootName && (!this.kinds.sleeps(kindOfId(id)) || this.#parts.supervised.has(id))
    );
  }

  #check(): void {
    if (this.#hosted.size === 0) return;
    const awake = new Set([...this.#hosted.keys()].filter((kind) => !this.kinds.sleeps(kind)));
    this.#spreading.noteHosts(this.#hosted.keys());
    for (const id of this.host.ids()) {
      if (!this.#parts.policies.allows(this.#self, kindOfId(id)) || this.#parts.homes.dissolutionOf(id) !== undefined)
        void this.host.end(id, { why: 'lost' });
      else if (this.#parts.homes.strandingOf(id) !== undefined) void this.host.end(id, { why: 'leaving' });
      else if ((awake.has(kindOfId(id)) || this.#parts.supervised.runs(id)) && this.#needsSpec(id))
        void this.host.end(id, { why: 'leaving' });
      else this.#spreading.consider(id);
    }
  }
}

export function notKeyed(kind: string, id: AgentId): QuorateError {
  const text = `The kind '${kind}' is durable, so the ids of its agents are '${kind}/KEY', not '${id}'. Use agents.get('${kind}', key).`;
  return new QuorateError('INVALID_ARGUMENT', text, { id, kind });
}
