/** Implements `Agents`: validates each request, writes a spec, and waits until the supervisors have carried it out. */

import * as v from 'valibot';
import { checkCall, checked, text as textUpTo } from '../base/checks/arguments.ts';
import { didYouMean } from '../base/checks/known-names.ts';
import { decodeValue, encodeValue } from '../base/encoding/codec.ts';
import { copyPayload } from '../base/encoding/payload-copy.ts';
import { isQuorateError, QuorateError } from '../base/errors.ts';
import type { NodeId } from '../base/identity/node-id.ts';
import { duration } from '../base/reporting/duration.ts';
import { pause, type Rng } from '../base/runtime/clock.ts';
import { openedLater } from '../base/runtime/closable.ts';
import { neverUnhandled } from '../base/runtime/emitter.ts';
import { untilAborted } from '../base/runtime/waiting.ts';
import { reviveThrown, thrownIn } from '../base/thrown.ts';
import type { AgentId, Value } from '../base/value.ts';
import { type Criteria, compileCriteria } from '../crdt/registry/criteria.ts';
import { agentIdProblem } from '../crdt/registry/record.ts';
import { orderingOptions, signalArguments } from '../protocols/coordination/client/arguments.ts';
import type { Infrastructure } from '../protocols/infrastructure/infrastructure.ts';
import type { Membership } from '../protocols/membership/membership.ts';
import type { CallOptions, CastOptions, StreamOptions } from '../protocols/messaging/call-options.ts';
import { type AgentKeeper, againMs } from '../protocols/messaging/kept-agents.ts';
import type { KindLimits } from '../protocols/messaging/limits.ts';
import type { AgentHandler, Messaging } from '../protocols/messaging/messaging.ts';
import { isUndelivered, notBack, notDelivered } from '../protocols/messaging/outcome.ts';
import { copyOptions } from '../protocols/messaging/outgoing.ts';
import { type AgentRef, createRef, type RefTarget } from '../protocols/messaging/ref.ts';
import type { Registry } from '../protocols/registry/registry.ts';
import type {
  AgentFactory,
  AgentKind,
  AgentKindOptions,
  AgentStatus,
  Agents,
  AnyApi,
  RebalanceOptions,
  SavedAgent,
  StartedAgent,
  StartOptions,
  StuckAgents,
} from './agents.ts';
import type { AgentFeatures } from './context.ts';
import type { Placement, Rebalancing } from './placement/placement.ts';
import { rebalance } from './placement/rebalance.ts';
import type { AgentRecords } from './states/agent-records.ts';
import { Archive, type ArchiveParts } from './states/archive.ts';
import { SavedStates, type SavedStatesParts } from './states/saved-states.ts';
import { Fences } from './supervision/earlier-release.ts';
import { type HostedKind, kindTerms } from './supervision/kind-options.ts';
import { type Placed, Placer } from './supervision/placer.ts';
import type { Spec } from './supervision/spec.ts';
import { Supervisor, type SupervisorParts } from './supervision/supervisor.ts';
import { WrittenSpecs } from './supervision/written-specs.ts';
import { makeTeam, type TeamTools } from './teams/make-team.ts';
import type { Team, TeamOptions } from './teams/team.ts';

export interface MeshAgentsParts
  extends Omit<SupervisorParts, 'startChild' | 'specs' | 'states' | 'fences' | 'kinds' | 'place' | 'hasRoom'>,
    Pick<ArchiveParts, 'client' | 'status'>,
    Pick<SavedStatesParts, 'store' | 'peers'> {
  readonly registry: SupervisorParts['registry'] & Pick<Registry, 'lookup' | 'resolve' | 'watch'>;
  readonly rng: Rng;
  readonly records: AgentRecords;
  readonly membership: Pick<Membership, 'get'>;
  readonly messaging: Messaging;
  readonly infrastructure: Infrastructure;
  readonly features: AgentFeatures;
}

type Wanted = Pick<Partial<Spec>, 'input' | 'parent' | 'host' | 'isPinned'>;
type Patience = Pick<StartOptions, 'signal' | 'timeoutMs'>;
type SavedOptions = NonNullable<Parameters<Agents['saved']>[0]>;
type MoveOptions = NonNullable<Parameters<Agents['move']>[1]>;

const kindName = textUpTo(128);
const keyText = 'must be a number, or a string that is not empty';
const getArguments = v.object({
  kind: kindName,
  key: v.union([v.pipe(v.string(), v.nonEmpty(keyText)), v.number(), v.bigint()], keyText),
});
/** `checkStart` validates `id` and `input`. */
const startArguments = v.object({
  kind: kindName,
  id: v.optional(v.unknown()),
  input: v.optional(v.unknown()),
  ...orderingOptions,
});
const shareText = 'must be above 0 and at most 1';
const rebalanceArguments = v.object({
  share: v.optional(v.pipe(v.number(shareText), v.gtValue(0, shareText), v.maxValue(1, shareText)), 0.1),
  dryRun: v.optional(v.boolean('must be true or false'), false),
  ...signalArguments.entries,
});
const savedArguments = v.object({
  prefix: v.optional(v.pipe(v.string('must be a string'), v.maxLength(256, 'must have at most 256 characters')), ''),
  ...signalArguments.entries,
});
const moveArguments = v.object({ to: v.optional(v.string('must be the id of a node')), ...orderingOptions });
const stopArguments = v.object({ id: v.string('must be the id of an agent'), ...orderingOptions });
/** Errors of a single move that do not fail a rebalancing. */
const passing: ReadonlySet<string> = new Set(['NOT_FOUND', 'CONFLICT', 'NO_MATCH']);
const defaultTimeoutMs = 60_000;
/** Encoded bytes. Input and state together fit into one entry. */
const maxInputBytes = 8_192;
const letters = 'abcdefghijkmnpqrstuvwxyz23456789';

export class MeshAgents implements Agents, AgentKeeper {
  readonly #parts: MeshAgentsParts;
  readonly #supervisor: Supervisor;
  readonly #placer: Placer;
  readonly #states: SavedStates;
  readonly #fences: Fences;
  readonly #kinds = new Map<string, HostedKind>();

  constructor(parts: MeshAgentsParts) {
    this.#parts = parts;
    const specs = new WrittenSpecs(parts.entries, parts.clock, parts.hlc, (bytes) => parts.store.putShort(bytes));
    // Peers may ask for what this disk holds.
    parts.store.ready().catch((error: unknown) => parts.onError(error, 'opening the saved states of agents'));
    const archive = new Archive(parts);
    const authorsOf = (id: AgentId): NodeId[] => specs.of(id).map(({ author }) => author);
    const states = new SavedStates({ ...parts, archive, hosts: specs.hosts, authorsOf });
    this.#states = states;
    const kinds = this.#kinds;
    const fences = new Fences(parts.entries, specs, archive);
    this.#fences = fences;
    this.#placer = new Placer(specs, parts.membership, parts.clock, kinds, fences);
    this.#supervisor = new Supervisor({
      ...parts,
      specs,
      states,
      fences,
      kinds,
      place: (wanted) => this.#placer.place(wanted),
      hasRoom: (wanted) => this.#placer.hasRoom(wanted),
      startChild: (parent) => (kind, options) => this.#start(kind, options, { parent }),
    });
  }

  define<Api extends AgentHandler, State = Value, Input = Value>(
    kind: string,
    factory: AgentFactory<Api, State, Input>,
    options: AgentKindOptions<State> = {},
  ): AgentKind<Api> {
    const terms = kindTerms(kind, options);
    if (typeof factory !== 'function') {
      throw new QuorateError('INVALID_ARGUMENT', `The factory of '${kind}' must be a function that returns an agent.`, {
        fields: { factory: 'must be a function' },
      });
    }
    const make = factory as unknown as AgentFactory<AgentHandler, Value, Value>;
    const hosted: HostedKind = {
      terms,
      factory: (run) => {
        const keepAwake = (work: PromiseLike<unknown>): void =>
          void Promise.resolve(work).catch((error: unknown) => this.#parts.onError(error, `agent ${run.id}`));
        const plain = { ...run, keepAwake };
        return make({ ...plain, ...this.#parts.features.membersOf(plain) });
      },
    };
    this.#supervisor.define(hosted);
    return {
      name: kind,
      start: (startOptions) => this.start<Api>(kind, startOptions),
      [Symbol.asyncDispose]: () => this.#supervisor.undefine(hosted),
    };
  }

  start<Api = AnyApi>(kind: string, options?: StartOptions): Promise<StartedAgent<Api>> {
    return this.#start<Api>(kind, options, {});
  }

  async stop(id: AgentId, options: Patience = {}): Promise<boolean> {
    checkCall('stop', stopArguments, options, { id });
    if (this.#isBehind) await this.#until(id, () => !this.#isBehind, options);
    if (!this.#supervisor.specs.end(id, 'stopped')) return false;
    await this.#until(id, () => this.#parts.registry.lookup(id) === undefined, options);
    await this.#parts.settled();
    return true;
  }

  async delete(id: AgentId, options: Patience = {}): Promise<boolean> {
    checkCall('delete', stopArguments, options, { id });
    checkStart(id, undefined);
    const wasRunning = await this.stop(id, options);
    await this.#until(id, () => !this.#isEnding(id), options);
    const hadState = await untilAborted(this.#supervisor.archiver.erase(id), options.signal);
    const had = await Promise.all(this.#parts.features.belongings.map((owned) => owned.delete(id, options)));
    await this.#parts.settled();
    return wasRunning || hadState || had.includes(true);
  }

  async *saved(options: SavedOptions = {}): AsyncGenerator<SavedAgent, void> {
    const { prefix, signal } = checkCall('saved', savedArguments, options);
    yield* this.#states.archive.list(prefix, signal);
  }

  async move(id: AgentId, options: MoveOptions = {}): Promise<void> {
    checkCall('move', moveArguments, options);
    if (this.#isBehind) await this.#until(id, () => !this.#isBehind, options);
    const spec = this.#spec(id);
    if (spec?.host === undefined) {
      throw new QuorateError(
        'NOT_FOUND',
        `Agent '${id}' cannot move: the mesh is not running an agent with that id. See agents.list().`,
        { id },
      );
    }
    const { host, kind, zone } = spec;
    const { to } = options;
    if (to === host) return;
    const isMeant = (node: NodeId): boolean => (to ?? node) === node && node !== host;
    const { node: next, text } = this.#placer.planOne({ id, kind, zone }, isMeant);
    if (next === undefined) {
      const hasHost = this.#supervisor.specs.hosts.of(kind).some(({ node }) => isMeant(node));
      const none =
        to === undefined
          ? `No other live node hosts the kind '${kind}'.`
          : `That node does not host the kind '${kind}', or is not alive.`;
      const why = hasHost ? text : none;
      throw new QuorateError('NO_MATCH', `Agent '${id}' cannot move. ${why}`, { id, kind, to });
    }
    this.#supervisor.specs.write(id, spec, { next });
    const isThere = (): boolean => {
      const now = this.#spec(id);
      const at = this.#parts.registry.lookup(id)?.node;
      if (at === next) return true;
      if (now === undefined) throw new QuorateError('NOT_FOUND', `Agent '${id}' ended before it had moved.`, { id });
      // The agent left its host and was placed there again. Asking again would repeat that in a busy loop.
      const isBack = now.host === host && now.from !== spec.from && now.next === undefined;
      if (now.host === host && now.next !== next && !isBack) {
        if (now.next !== undefined) {
          throw new QuorateError('CONFLICT', `Agent '${id}' was moved to another node at the same moment.`, { id });
        }
        // The host saved a state before it received the request, and so overwrote it.
        this.#supervisor.specs.write(id, now, { next });
      }
      if (at === undefined || (at === host && !isBack) || now.host !== at) return false;
      const text = `Agent '${id}' could not be moved there: one of the two nodes was lost meanwhile. It runs on another one.`;
      throw new QuorateError('NO_MATCH', text, { id, kind, node: at });
    };
    await this.#until(id, isThere, options);
  }

  get<Api = AnyApi>(kind: string, key: string): StartedAgent<Api> {
    checked(getArguments, { kind, key }, 'agents.get needs a key and a kind');
    const id = `${kind}/${key}`;
    checkStart(id, undefined);
    const { messaging } = this.#parts;
    const target: RefTarget = {
      call: <Reply>(_: unknown, message: unknown, options?: CallOptions) =>
        this.#startAndSend(kind, id, message, options, (...sent) => messaging.call<Reply>(id, ...sent)),
      cast: neverUnhandled((_, message, options) =>
        this.#startAndSend(kind, id, message, options, (...sent) => messaging.cast(id, ...sent)),
      ),
      stream: <Item>(_: unknown, message: unknown, options?: StreamOptions) => {
        const copies = [copyPayload(message), copyOptions(options)] as const; // The stream opens when it is read.
        return openedLater(async () => (await open<Item>(...copies))[Symbol.asyncIterator]());
      },
    };
    const open = <Item>(message: unknown, options?: StreamOptions) =>
      this.#startAndSend(kind, id, message, options, async (sent) => messaging.stream<Item>(id, sent, options));
    return withId(createRef<Api>(target, id), id);
  }

  /** Sends a message to the agent of a key. Starts the agent again whenever it finishes before the message arrives. */
  async #startAndSend<Options extends CastOptions, Result>(
    kind: string,
    id: AgentId,
    message: unknown,
    given: Options | undefined,
    send: (message: unknown, options: Options | undefined) => Promise<Result>,
  ): Promise<Result> {
    const { clock } = this.#parts;
    const beganAt = clock.now();
    const copy = copyPayload(message); // The caller may change the message or the options meanwhile.
    const options = copyOptions(given);
    const rest = (): Options | undefined =>
      options?.timeoutMs === undefined
        ? options
        : { ...options, timeoutMs: Math.max(1, Math.ceil(beganAt + options.timeoutMs - clock.now())) };
    const lastTryAt = beganAt + (options?.timeoutMs ?? defaultTimeoutMs) - againMs;
    for (let misses = 0; ; misses++) {
      const waits = misses > 0 || !this.#mayStart(id);
      if (waits) await this.#untilStartable(id, (rest() ?? {}) as Patience);
      this.#want(kind, id, {});
      try {
        return await (waits ? send(copy, rest()) : send(message, options));
      } catch (error) {
        const ending = this.#supervisor.specs.newest(id)?.spec.ending;
        // Another caller may have started it again already.
        if (!isMissed(error) || (ending !== 'done' && ending !== undefined)) throw error;
        // A factory that calls `done` would do so each time.
        const isHopeless = isQuorateError(error.cause, 'AGENT_FAILED') || clock.now() >= lastTryAt;
        if (misses > 0 && isHopeless) throw error;
      }
      // This node may not have heard of the end yet.
      if (misses > 0) await pause(clock, againMs);
    }
  }

  async #untilStartable(id: AgentId, patience: Patience): Promise<void> {
    await this.#until(id, () => this.#mayStart(id), patience).catch((error: unknown) => {
      if (patience.signal?.aborted === true) throw notDelivered(id, 'cancelled');
      throw isQuorateError(error, 'TIMED_OUT') ? notBack(id, error) : error;
    });
  }

  /** Whether other nodes may know agents, or states, that this one does not. */
  get #isBehind(): boolean {
    return !this.#parts.resumption.isCurrent;
  }

  #mayStart(id: AgentId): boolean {
    return !this.#isBehind && !this.#isEnding(id);
  }

  /** Returns whether the last run may still save a state. A new start must wait for that state. */
  #isEnding(id: AgentId): boolean {
    const spec = this.#supervisor.specs.newest(id)?.spec;
    return spec?.ending !== undefined && this.#parts.registry.lookup(id)?.kind === spec.kind;
  }

  team<Reply = Value>(name: string, options: TeamOptions<Reply>): Promise<Team<Reply>> {
    const { self } = this.#parts.entries;
    // Pinned from the start, so that the team ends with this node even if the node dies before the team runs.
    const startHere: TeamTools['startHere'] = (kind, asked) => this.#start(kind, asked, { host: self, isPinned: true });
    return makeTeam({ ...this.#parts, self, startHere, agents: this }, name, options);
  }

  plan(kind: string, count = 1): readonly Placement[] {
    if (!(Number.isInteger(count) && count > 0 && count <= 10_000)) {
      throw new QuorateError('INVALID_ARGUMENT', `count must be a whole number from 1 to 10,000, not ${count}.`, {
        count,
      });
    }
    const wanted: Placed[] = [];
    for (let number = 1; wanted.length < count; number++) {
      const id = `${kind}-${number}`;
      if (this.#spec(id) === undefined) wanted.push({ id, kind });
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
      const grave = failed.find((error) => !isQuorateError(error) || !passing.has(error.code));
      if (grave !== undefined) throw grave;
    }
    return proposed;
  }

  resume(): readonly string[] {
    this.#supervisor.giveUpStates();
    return this.#parts.resumption.force();
  }

  list(): readonly AgentStatus[] {
    const { specs } = this.#supervisor;
    const { obstacle } = this.#parts.resumption;
    return specs
      .ids()
      .toSorted()
      .flatMap((id) => {
        const spec = specs.newest(id)?.spec;
        if (spec === undefined) return [];
        const status = this.#statusOf(id, spec);
        const isHeld = obstacle !== undefined && spec.ending === undefined && status.state !== 'running';
        return [isHeld ? { ...status, state: 'waiting', error: obstacle } : status];
      });
  }

  /** Returns the agents that have been unable to start for a while, and why one of them is. */
  stuck(): StuckAgents | undefined {
    const ids = this.#supervisor.stuck();
    const [id] = ids;
    return id === undefined ? undefined : { count: ids.length, id, why: this.#whyLate(id, this.#spec(id)) };
  }

  /** Moves the agents of this node to other nodes that can run them. */
  drain(): Promise<void> {
    return this.#supervisor.drain(false);
  }

  /** Moves the agents of this node, ends those that cannot move, and stops the supervisor. */
  async close(): Promise<void> {
    this.#parts.resumption.leave();
    try {
      await this.#supervisor.drain(true);
    } finally {
      this.#supervisor.stop();
      await Promise.all([this.#parts.records.stop(), this.#states.archive.stop()]);
    }
  }

  #spec(id: AgentId): Spec | undefined {
    const spec = this.#supervisor.specs.newest(id)?.spec;
    return spec?.ending === undefined ? spec : undefined;
  }

  #statusOf(id: AgentId, { kind, host, ending, error, isWaiting }: Spec): AgentStatus {
    const isHosted = host !== undefined && this.#supervisor.specs.hosts.has(host, kind);
    const alive = this.#isAt(id, host) ? 'running' : isHosted && !isWaiting ? 'starting' : 'waiting';
    const state = ending === undefined ? alive : ending === 'failed' ? 'failed' : 'ended';
    return { id, kind, state, node: host, error: this.#supervisor.problemOf(id) ?? error };
  }

  async #start<Api>(kind: string, options: StartOptions = {}, wanted: Wanted): Promise<StartedAgent<Api>> {
    checkCall('start', startArguments, options, { kind });
    const { id = this.#newId(kind), input } = options;
    checkStart(id, input);
    if (!this.#mayStart(id)) await this.#until(id, () => this.#mayStart(id), options);
    const former = this.#want(kind, id, { input: input as Value, ...wanted });
    try {
      await this.#until(id, () => this.#isRunning(id, kind), options);
    } catch (error) {
      // The caller gives up, so an agent that has never run is not wanted any more.
      const spec = this.#spec(id);
      const isUnknown = options.id === undefined || (former === undefined && spec?.host === undefined);
      if (isUnknown && spec?.kind === kind) this.#supervisor.specs.end(id, 'unwanted');
      throw error;
    }
    await this.#parts.settled();
    return withId(this.#parts.messaging.ref<Api>(id), id);
  }

  /** Writes a spec for the agent, unless it is running. Returns the previous spec. Throws `ALREADY_REGISTERED`. */
  #want(kind: string, id: AgentId, wanted: Wanted): Spec | undefined {
    const former = this.#supervisor.specs.newest(id)?.spec;
    const isOther = former === undefined ? this.#parts.registry.lookup(id) !== undefined : former.kind !== kind;
    if (isOther && former?.ending === undefined) throw otherAgent(id, kind);
    if (former === undefined || former.ending !== undefined) {
      // Only this node has its own round-trip times.
      const host = this.#placer.isNearest(kind) ? this.#placer.place([{ id, kind }])[0] : undefined;
      this.#supervisor.specs.create(id, former, { kind, host, ...wanted });
    }
    return former;
  }

  limitsOf(id: AgentId): KindLimits | undefined {
    return this.#kinds.get(this.#parts.registry.lookup(id)?.kind ?? '')?.terms;
  }

  keeps(id: AgentId): boolean {
    return this.#spec(id) !== undefined;
  }

  awaited(criteria: Criteria, exclude: readonly AgentId[]): AgentId | undefined {
    const { specs } = this.#supervisor;
    const tests = compileCriteria(criteria);
    const isAwaited = (id: AgentId): boolean => {
      const kind = this.#parts.registry.lookup(id) === undefined ? this.#spec(id)?.kind : undefined;
      const host = kind === undefined ? undefined : specs.hosts.of(kind)[0];
      if (kind === undefined || host === undefined) return false;
      const { capabilities } = host;
      return !exclude.includes(id) && tests.every((test) => test.holds({ id, kind, capabilities }));
    };
    // An agent that is not registered is unsettled.
    return [...specs.agents.unsettled].find(({ id }) => isAwaited(id))?.id;
  }

  whenBack(id: AgentId, patience: Patience): Promise<void> {
    const isBack = (): boolean => {
      if (this.#parts.registry.lookup(id) !== undefined) return true;
      const spec = this.#supervisor.specs.newest(id)?.spec;
      if (spec?.ending === 'failed' || (spec?.ending === 'done' && !spec.hasWorked)) throw notRunning(id, spec);
      return this.#spec(id) === undefined;
    };
    return this.#until(id, isBack, patience);
  }

  wake(id: AgentId): void {
    const spec = this.#supervisor.specs.newest(id)?.spec;
    if (spec?.ending !== 'done' || !spec.hasWorked || spec.isDeclared || spec.parent !== undefined) return;
    if (id.startsWith(`${spec.kind}/`)) this.#want(spec.kind, id, {});
  }

  #isRunning(id: AgentId, kind: string): boolean {
    const spec = this.#supervisor.specs.newest(id)?.spec;
    if (spec === undefined) return false;
    // Two nodes started the same id at the same moment, with different kinds. Either may win until one runs.
    if (spec.kind !== kind && (spec.ending !== undefined || this.#isAt(id, spec.host))) throw otherAgent(id, kind);
    // The spec of a run on this node must say that it has begun, before the caller waits for the disk.
    if (spec.ending === undefined)
      return this.#isAt(id, spec.host) && (spec.hasBegun || spec.host !== this.#parts.entries.self);
    if (spec.ending === 'unwanted' && spec.parent === undefined) {
      this.#want(kind, id, { input: spec.input }); // Another caller that waited for it has given up.
      return false;
    }
    throw notRunning(id, spec);
  }

  #isAt(id: AgentId, host: NodeId | undefined): boolean {
    return host !== undefined && this.#parts.registry.lookup(id)?.node === host;
  }

  #newId(kind: string): AgentId {
    const { rng } = this.#parts;
    return `${kind}-${Array.from({ length: 8 }, () => letters[rng.below(letters.length)]).join('')}`;
  }

  /** Resolves when `test` returns true, and rejects if it throws. Calls it after each change of the agent. */
  #until(id: AgentId, test: () => boolean, { signal, timeoutMs = defaultTimeoutMs }: Patience): Promise<void> {
    return this.#supervisor.waiters.until(id, test, { signal, timeoutMs, late: () => this.#late(id, timeoutMs) });
  }

  #late(id: AgentId, timeoutMs: number): QuorateError {
    const spec = this.#supervisor.specs.newest(id)?.spec;
    const text = `Agent '${id}' was not ready within ${duration(timeoutMs)}: ${this.#whyLate(id, spec)}`;
    const hosts = this.#supervisor.specs.hosts.of(spec?.kind ?? '').length;
    return new QuorateError('TIMED_OUT', text, { id, kind: spec?.kind, hosts, error: spec?.error });
  }

  #whyLate(id: AgentId, spec: Spec | undefined): string {
    const { kind = '', host, zone } = spec ?? {};
    const error = this.#supervisor.problemOf(id) ?? spec?.error;
    const { obstacle } = this.#parts.resumption;
    if (obstacle !== undefined) return obstacle.replace(/^T/, 't');
    if (this.#isEnding(id)) return 'its last run has not ended yet.';
    const more = 'See agents.list() for its state.';
    if (this.#supervisor.specs.hosts.of(kind).length === 0) {
      const meant = didYouMean(kind, [...this.#supervisor.specs.hosts.kinds()]);
      return `no live node hosts the kind '${kind}'.${meant} Call agents.define('${kind}', …) in a process of this mesh.`;
    }
    if (this.#supervisor.specs.hosts.of(kind).every(({ node }) => this.#fences.bars(node, kind))) {
      return `only nodes of an earlier release host the kind '${kind}', and they cannot read its saved states. Upgrade them.`;
    }
    if (error !== undefined) return `${withoutStop(error)}. ${more}`;
    if (host !== undefined && this.#supervisor.specs.hosts.has(host, kind))
      return `its node has not started it yet. ${more}`;
    return `${this.#placer.planOne({ id, kind, zone }, () => true).text.replaceAll('\n', ' ')} ${more}`;
  }
}

const isMissed = (error: unknown): error is QuorateError => isQuorateError(error, 'REJECTED') && isUndelivered(error);

const withoutStop = (text: string): string => text.replace(/\.$/, '');

function notRunning(id: AgentId, { kind, ending, error, failure, hasWorked }: Spec): QuorateError {
  const done = hasWorked ? 'it has done its work' : 'its factory called done(), so it ended before it could be called';
  const why = withoutStop(error ?? (ending === 'done' ? done : 'it was stopped'));
  const read = ending === 'failed' && failure !== undefined ? decodeValue(failure) : undefined;
  const cause = read?.ok ? reviveThrown(thrownIn(read.value)) : undefined;
  return new QuorateError('AGENT_FAILED', `Agent '${id}' does not run: ${why}.`, { id, kind, error }, { cause });
}

function otherAgent(id: AgentId, kind: string): QuorateError {
  const text = `Agent '${id}' cannot be started as '${kind}': another agent has that id. Choose another id.`;
  return new QuorateError('ALREADY_REGISTERED', text, { id, kind });
}

/** Returns the reference with its id as a property. */
function withId<Api>(ref: AgentRef<Api>, id: AgentId): StartedAgent<Api> {
  return Object.assign(Object.create(ref as object), { id }) as StartedAgent<Api>;
}

function checkStart(id: unknown, input: unknown): void {
  const problem = agentIdProblem(id);
  if (problem !== undefined) throw new QuorateError('INVALID_ARGUMENT', `The id of an agent ${problem}.`, { id });
  const { length } = input === undefined ? new Uint8Array() : encodeValue(input);
  if (length <= maxInputBytes) return;
  const text = `The input of agent '${id}' takes ${length} bytes, and ${maxInputBytes} is the limit. Give it a reference to large data.`;
  throw new QuorateError('PAYLOAD_TOO_LARGE', text, { id, bytes: length, limit: maxInputBytes });
}
