/** The agents that the mesh keeps running. A request writes a spec, and waits until some supervisor has acted on it. */

import { ignoring } from '../../base/catching.ts';
import { didYouMean } from '../../base/checks/known-names.ts';
import { decodeValue, encodeLarge } from '../../base/encoding/codec.ts';
import { copyPayload } from '../../base/encoding/payload-copy.ts';
import { isQuorateError, QuorateError } from '../../base/errors.ts';
import type { NodeId } from '../../base/identity/node-id.ts';
import { duration } from '../../base/reporting/figures.ts';
import { withoutStop } from '../../base/reporting/printable.ts';
import { pause, type Rng } from '../../base/runtime/clock.ts';
import type { HybridClock } from '../../base/runtime/hlc.ts';
import { reviveThrown, thrownIn } from '../../base/thrown.ts';
import type { AgentId, Value } from '../../base/value.ts';
import { type Criteria, compileCriteria } from '../../crdt/registry/criteria.ts';
import type { Membership } from '../../protocols/membership/membership.ts';
import type { CastOptions } from '../../protocols/messaging/call-options.ts';
import { type AgentManager, resendMs } from '../../protocols/messaging/managed-agents.ts';
import { isUndelivered, notBack, notDelivered } from '../../protocols/messaging/outcome.ts';
import { copyOptions } from '../../protocols/messaging/outgoing.ts';
import type { NamedValue } from '../../protocols/replication/feed-journal.ts';
import type { OrderingOptions } from '../../protocols/store/options.ts';
import { type Home, widestOf } from '../../work/homes/homes.ts';
import type { AgentStatus, Agents, StuckAgents } from '../api/agents.ts';
import type { Placement, Rebalancing } from '../api/placement.ts';
import type { StartOptions } from '../api/starting.ts';
import { type PlacementRequest, Placer } from './placement/placer.ts';
import { rebalance } from './placement/rebalance.ts';
import { inlineOf } from './saves/inline.ts';
import { OrderedStates, type OrderedStatesParts } from './saves/ordered-states.ts';
import { SavedStates, type SavedStatesParts } from './saves/saved-states.ts';
import type { Spec } from './specs/spec.ts';
import { SpecStore } from './specs/spec-store.ts';
import { Supervisor, type SupervisorParts } from './supervisor/supervisor.ts';

export interface SupervisedAgentsParts
  extends Omit<SupervisorParts, 'specs' | 'states' | 'placer'>,
    Pick<OrderedStatesParts, 'client' | 'status'>,
    Pick<SavedStatesParts, 'store' | 'peers'> {
  readonly hlc: HybridClock;
  readonly rng: Rng;
  readonly membership: Membership;
  /** Whether a message to this id wakes its agent. */
  readonly mayWake: (id: AgentId) => boolean;
  readonly isClaimOfWake: (claimedAt: number) => boolean;
}

export type StartRequest = Pick<Partial<Spec>, 'input' | 'parent' | 'host' | 'isPinned'>;
export type WaitOptions = Pick<StartOptions, 'signal' | 'timeoutMs'>;
export type MoveOptions = NonNullable<Parameters<Agents['move']>[1]>;

const defaultTimeoutMs = 60_000;
const momentMs = 1_000;

export class SupervisedAgents implements Omit<AgentManager, 'limitsOf' | 'wakeable'> {
  readonly supervisor: Supervisor;
  readonly #parts: SupervisedAgentsParts;
  readonly #specs: SpecStore;
  readonly #states: SavedStates;
  readonly #placer: Placer;

  constructor(parts: SupervisedAgentsParts) {
    const specs = new SpecStore(
      parts.entries,
      parts.clock,
      parts.hlc,
      (bytes) => parts.store.putShort(bytes),
      parts.rng,
    );
    // Peers may ask for what this disk holds.
    parts.store.ready().catch((error: unknown) => parts.onError(error, 'opening the saved states of agents'));
    this.#parts = parts;
    this.#specs = specs;
    this.#states = new SavedStates({
      ...parts,
      orderedStates: new OrderedStates(
        parts.homes.hasRoot ? parts : { ...parts, ...validatorsOf(widestOf(parts.homes)) },
      ),
      storers: () => specs.storers(),
      authorsOf: (id) => specs.of(id).map(({ author }) => author),
    });
    this.#placer = new Placer({ ...parts, specs });
    this.supervisor = new Supervisor({ ...parts, specs, states: this.#states, placer: this.#placer });
  }

  close(): Promise<void> {
    this.supervisor.stop();
    return this.#states.orderedStates.stop();
  }

  /** Returns the states and inputs that specs name by reference, for a continuous backup of the feeds. */
  namedValues(): NamedValue[] {
    const { isReachable } = this.#states.orderedStates;
    return [...this.#specs.agents.referring].flatMap(({ id, current }) => {
      if (current === undefined) return [];
      const { author, spec, references } = current;
      const fetch = this.#states.chunksOf({ id, kind: spec.kind });
      return references.map((value) => {
        // With a quorum, hosts bring states to the validators. Inputs never go there.
        const isKept = isReachable && value.hash !== spec.storedInput?.hash;
        return { value, fetch, isAtRisk: !isKept && (this.#states.store.has(value) || this.#specs.isLive(author)) };
      });
    });
  }

  async start(kind: string, id: AgentId, options: StartOptions, wanted: StartRequest): Promise<void> {
    const { input } = options;
    if (!this.#mayStart(id)) await this.#until(id, () => this.#mayStart(id), options);
    const former = this.#want(kind, id, { input: input as Value, ...wanted });
    try {
      await this.#until(id, () => this.#isRunning(id, kind), options);
    } catch (error) {
      // The caller gives up, so an agent that has never run is not wanted any more.
      const spec = this.#spec(id);
      const isUnknown = options.id === undefined || (former === undefined && spec?.host === undefined);
      if (isUnknown && spec?.kind === kind) this.#specs.end(id, 'unwanted');
      throw error;
    }
    await this.#parts.settled();
  }

  /** Whether the agent runs under a spec, or has ended with a state that only its spec has. */
  needsSpec(id: AgentId): boolean {
    const spec = this.#specs.newest(id)?.spec;
    return spec !== undefined && (spec.ending === undefined || spec.archivedAt !== spec.savedAt);
  }

  /** Starts an agent whose kind cannot sleep now. Returns what delays it for more than a moment. Throws `AGENT_FAILED`. */
  async startAwake(kind: string, id: AgentId, input: Value): Promise<string | undefined> {
    // The run that is registered without a spec is about to end.
    if (!this.#mayStart(id) || (!this.keeps(id) && this.#parts.registry.lookup(id) !== undefined))
      return this.#parts.resumption.obstacle ?? 'its last run has not ended yet';
    this.#want(kind, id, { input });
    try {
      await this.whenBack(id, { timeoutMs: momentMs });
      return undefined;
    } catch (error) {
      if (!isQuorateError(error, 'TIMED_OUT')) throw error;
      return this.#whyLate(id, this.#spec(id));
    }
  }

  async stop(id: AgentId, options: WaitOptions): Promise<boolean> {
    if (this.#isBehind) await this.#until(id, () => !this.#isBehind, options);
    if (!this.#specs.end(id, 'stopped')) return false;
    await this.#until(id, () => this.#parts.registry.lookup(id) === undefined, options);
    await this.#parts.settled();
    return true;
  }

  /** Resolves when the last run of an agent that has ended can save no more. */
  untilEnded(id: AgentId, options: WaitOptions): Promise<void> {
    return this.#until(id, () => !this.#isEnding(id), options);
  }

  async move(id: AgentId, options: MoveOptions): Promise<void> {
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
      const hasHost = this.#parts.hosts.of(kind).some(({ node }) => isMeant(node));
      const none =
        to === undefined
          ? `No other live node hosts the kind '${kind}'.`
          : `That node does not host the kind '${kind}', or is not alive.`;
      const why = hasHost ? text : none;
      throw new QuorateError('NO_MATCH', `Agent '${id}' cannot move. ${why}`, { id, kind, to });
    }
    this.#specs.write(id, spec, { next });
    const isThere = (): boolean => {
      const now = this.#spec(id);
      const at = this.#parts.registry.lookup(id)?.node;
      // The registration can arrive before the spec, from which the next move starts.
      if (at === next) return now?.host !== host;
      if (now === undefined) throw new QuorateError('NOT_FOUND', `Agent '${id}' ended before it had moved.`, { id });
      // The agent left its host and was placed there again. Asking again would repeat that in a busy loop.
      const isBack = now.host === host && now.from !== spec.from && now.next === undefined;
      if (now.host === host && now.next !== next && !isBack) {
        if (now.next !== undefined) {
          throw new QuorateError('CONFLICT', `Agent '${id}' was moved to another node at the same moment.`, { id });
        }
        // The host saved a state before it received the request, and so overwrote it.
        this.#specs.write(id, now, { next });
      }
      if (at === undefined || (at === host && !isBack) || now.host !== at) return false;
      const text = `Agent '${id}' could not be moved there: one of the two nodes was lost meanwhile. It runs on another one.`;
      throw new QuorateError('NO_MATCH', text, { id, kind, node: at });
    };
    await this.#until(id, isThere, options);
  }

  plan(kind: string, count: number): readonly Placement[] {
    const wanted: PlacementRequest[] = [];
    for (let number = 1; wanted.length < count; number++) {
      const id = `${kind}-${number}`;
      if (!this.keeps(id)) wanted.push({ id, kind });
    }
    return this.#placer.plan(wanted);
  }

  async rebalance({
    share,
    dryRun,
    signal,
  }: { share: number; dryRun: boolean } & OrderingOptions): Promise<Rebalancing> {
    const proposed = rebalance(this.#placer.view(), { share });
    if (dryRun) return proposed;
    const moves = proposed.moves.map(async ({ agent, to }) => {
      this.#parts.policies.require(agent);
      // An agent may have ended or moved in the meantime. The other moves still stand.
      await this.move(agent, { to, ...(signal && { signal }) }).catch(ignoring('NOT_FOUND', 'CONFLICT', 'NO_MATCH'));
    });
    for (const move of await Promise.allSettled(moves)) if (move.status === 'rejected') throw move.reason;
    return proposed;
  }

  /** Sends a message to the agent of a key. Starts the agent again whenever it finishes before the message arrives. */
  async startAndSend<Options extends CastOptions, Result>(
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
    const lastTryAt = beganAt + (options?.timeoutMs ?? defaultTimeoutMs) - resendMs;
    for (let misses = 0; ; misses++) {
      const waits = misses > 0 || !this.#mayStart(id);
      if (waits) await this.#untilStartable(id, (rest() ?? {}) as WaitOptions);
      // This node may have learnt of the kind only now.
      if (this.#parts.mayWake(id)) return send(copy, rest());
      this.#want(kind, id, {});
      try {
        return await (waits ? send(copy, rest()) : send(message, options));
      } catch (error) {
        const ending = this.#specs.newest(id)?.spec.ending;
        // Another caller may have started it again already.
        if (!isMissed(error) || (ending !== 'done' && ending !== undefined)) throw error;
        // A factory that calls `done` would do so each time.
        const isHopeless = isQuorateError(error.cause, 'AGENT_FAILED') || clock.now() >= lastTryAt;
        if (misses > 0 && isHopeless) throw error;
      }
      // This node may not have heard of the end yet.
      if (misses > 0) await pause(clock, resendMs);
    }
  }

  async #untilStartable(id: AgentId, wait: WaitOptions): Promise<void> {
    const maySend = (): boolean => this.#mayStart(id) || (this.#isBehind && this.#parts.mayWake(id));
    await this.#until(id, maySend, wait).catch((error: unknown) => {
      if (wait.signal?.aborted === true) throw notDelivered(id, 'cancelled');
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
    const spec = this.#specs.newest(id)?.spec;
    return spec?.ending !== undefined && this.#parts.registry.lookup(id)?.kind === spec.kind;
  }

  list(): readonly AgentStatus[] {
    const { obstacle } = this.#parts.resumption;
    return this.#specs
      .ids()
      .toSorted()
      .flatMap((id) => {
        const spec = this.#specs.newest(id)?.spec;
        if (spec === undefined) return [];
        const status = this.#statusOf(id, spec);
        const isHeld = obstacle !== undefined && spec.ending === undefined && status.state !== 'running';
        return [isHeld ? { ...status, state: 'waiting', error: obstacle } : status];
      });
  }

  /** Returns the agents that have been unable to start for a while, and why one of them is. */
  stuck(): StuckAgents | undefined {
    const ids = this.supervisor.stuck();
    const [id] = ids;
    return id === undefined ? undefined : { count: ids.length, id, why: this.#whyLate(id, this.#spec(id)) };
  }

  get freeableBytes(): number {
    return this.#specs.freeableBytes;
  }

  #spec(id: AgentId): Spec | undefined {
    const spec = this.#specs.newest(id)?.spec;
    return spec?.ending === undefined ? spec : undefined;
  }

  #statusOf(id: AgentId, { kind, host, ending, error, isWaiting }: Spec): AgentStatus {
    const isHosted = host !== undefined && this.#parts.hosts.has(host, kind);
    const alive = this.#isAt(id, host) ? 'running' : isHosted && !isWaiting ? 'starting' : 'waiting';
    const state = ending === undefined ? alive : ending === 'failed' ? 'failed' : 'ended';
    return { id, kind, state, node: host, error: this.supervisor.problemOf(id) ?? error };
  }

  /** Writes a spec for the agent, unless it is running. Returns the previous spec. Throws `ALREADY_REGISTERED`. */
  #want(kind: string, id: AgentId, wanted: StartRequest): Spec | undefined {
    const former = this.#specs.newest(id)?.spec;
    const record = this.#parts.registry.lookup(id);
    // One that has woken gives way to a spec.
    const hasWoken = record?.kind === kind && this.#parts.isClaimOfWake(record.claimedAt);
    const isOther = former === undefined ? record !== undefined && !hasWoken : former.kind !== kind;
    if (isOther && former?.ending === undefined) throw otherAgent(id, kind);
    if (former === undefined || former.ending !== undefined) {
      const input = inlineOf(encodeLarge(`The input of agent '${id}'`, wanted.input));
      // Only this node has its own round-trip times.
      const host = this.#placer.isNearest(kind) ? this.#placer.place([{ id, kind }])[0] : undefined;
      this.#specs.create(id, former, { kind, host, ...wanted, input });
    }
    return former;
  }

  /** Whether the agent has a spec, even one that has ended. */
  knows(id: AgentId): boolean {
    return this.#specs.newest(id) !== undefined;
  }

  keeps(id: AgentId): boolean {
    return this.#spec(id) !== undefined;
  }

  kindOf(id: AgentId): string | undefined {
    return this.#spec(id)?.kind;
  }

  awaited(criteria: Criteria, exclude: readonly AgentId[]): AgentId | undefined {
    const tests = compileCriteria(criteria);
    const isAwaited = (id: AgentId): boolean => {
      const kind = this.#parts.registry.lookup(id) === undefined ? this.#spec(id)?.kind : undefined;
      const host = kind === undefined ? undefined : this.#parts.hosts.of(kind)[0];
      if (kind === undefined || host === undefined) return false;
      const { capabilities } = host;
      return !exclude.includes(id) && tests.every((test) => test.holds({ id, kind, capabilities }));
    };
    // An agent that is not registered is unsettled.
    return [...this.#specs.agents.unsettled].find(({ id }) => isAwaited(id))?.id;
  }

  replicasOf(kind: string): AgentId[] {
    const { declared } = this.#specs.agents;
    return [...declared].flatMap(({ id, current }) => (current?.spec.kind === kind ? [id] : []));
  }

  whenBack(id: AgentId, wait: WaitOptions): Promise<void> {
    const isBack = (): boolean => {
      if (this.#parts.registry.lookup(id) !== undefined) return true;
      const spec = this.#specs.newest(id)?.spec;
      if (spec?.ending === 'failed' || (spec?.ending === 'done' && !spec.hasWorked)) throw notRunning(id, spec);
      return this.#spec(id) === undefined;
    };
    return this.#until(id, isBack, wait);
  }

  wake(id: AgentId): void {
    const spec = this.#specs.newest(id)?.spec;
    if (spec?.ending !== 'done' || !spec.hasWorked || spec.isDeclared || spec.parent !== undefined) return;
    if (id.startsWith(`${spec.kind}/`)) this.#want(spec.kind, id, {});
  }

  #isRunning(id: AgentId, kind: string): boolean {
    const spec = this.#specs.newest(id)?.spec;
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

  /** Resolves when `test` returns true, and rejects if it throws. Calls it after each change of the agent. */
  #until(id: AgentId, test: () => boolean, { signal, timeoutMs = defaultTimeoutMs }: WaitOptions): Promise<void> {
    return this.supervisor.waiters.until(id, test, { signal, timeoutMs, late: () => this.#late(id, timeoutMs) });
  }

  #late(id: AgentId, timeoutMs: number): QuorateError {
    const spec = this.#specs.newest(id)?.spec;
    const text = `Agent '${id}' was not ready within ${duration(timeoutMs)}: ${this.#whyLate(id, spec)}`;
    const hosts = this.#parts.hosts.of(spec?.kind ?? '').length;
    return new QuorateError('TIMED_OUT', text, { id, kind: spec?.kind, hosts, error: spec?.error });
  }

  #whyLate(id: AgentId, spec: Spec | undefined): string {
    const { kind = '', host, zone } = spec ?? {};
    const error = this.supervisor.problemOf(id) ?? spec?.error;
    const { obstacle } = this.#parts.resumption;
    if (obstacle !== undefined) return obstacle.replace(/^T/, 't');
    if (this.#isEnding(id)) return 'its last run has not ended yet.';
    const more = 'See agents.list() for its state.';
    if (this.#parts.hosts.of(kind).length === 0) {
      const meant = didYouMean(kind, [...this.#parts.hosts.kinds()]);
      return `no live node hosts the kind '${kind}'.${meant} Call agents.define('${kind}', …) in a process of this mesh.`;
    }
    if (error !== undefined) return `${withoutStop(error)}. ${more}`;
    if (host !== undefined && this.#parts.hosts.has(host, kind)) return `its node has not started it yet. ${more}`;
    return `${this.#placer.planOne({ id, kind, zone }, () => true).text.replaceAll('\n', ' ')} ${more}`;
  }
}

const validatorsOf = ({ store, coordination }: Home): Pick<OrderedStatesParts, 'client' | 'status'> => ({
  client: store.client,
  status: () => coordination.status(),
});

const isMissed = (error: unknown): error is QuorateError => isQuorateError(error, 'REJECTED') && isUndelivered(error);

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
