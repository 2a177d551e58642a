/** The owner of the instances of sleeping agents in this process: wakes them on request, and makes room for them. */

import { ignoring } from '../../../base/catching.ts';
import { keepNewest } from '../../../base/collections/maps.ts';
import { encodeInOrder } from '../../../base/encoding/codec.ts';
import { isQuorateError, messageOf, QuorateError } from '../../../base/errors.ts';
import type { NodeId } from '../../../base/identity/node-id.ts';
import { fillsHeap } from '../../../base/load/heap.ts';
import { pause } from '../../../base/runtime/clock.ts';
import { OwnContext } from '../../../base/runtime/own-context.ts';
import { firstOf, untilAborted } from '../../../base/runtime/waiting.ts';
import { describeThrown } from '../../../base/thrown.ts';
import type { AgentId, Value } from '../../../base/value.ts';
import { kindOfId } from '../../../base/value.ts';
import type { MailboxProgress } from '../../../protocols/messaging/agent-queues.ts';
import type { LocalRegistry } from '../../../protocols/registry/local-registry.ts';
import { encodeEntry } from '../../../protocols/registry/unlisted.ts';
import type { Store, Trial } from '../../../protocols/store/store.ts';
import { defaultMaxCrashes, graceMs, isExpected, isPoison, isSuspect } from '../../../protocols/store/store.ts';
import type { Homes } from '../../../work/homes/homes.ts';
import type { FailedAgent } from '../../api/agents.ts';
import {
  AgentInstance,
  backoffMs,
  failureText,
  goodRunMs,
  type InstanceOwner,
  type InstanceParts,
} from '../../shared/instance/instance.ts';
import type { HostedKind } from '../../shared/kinds/hosted-kinds.ts';
import { refusalInWords } from '../../shared/placement/explain.ts';
import type { AgentRecords } from '../../shared/states/agent-records.ts';
import type { FencedStore } from '../../shared/states/fenced-store.ts';
import { isNewerState } from '../../shared/states/stored-form.ts';
import type { DurableHost } from '../calls/durable-host.ts';
import type { Definition } from '../definition/definition.ts';
import type { FirstCall } from './first-call.ts';
import type { IdleWatch } from './idle.ts';
import { firstClaim, type WakeAnswer, type WakeRequest } from './requests.ts';
import { isCrowded, type WakePlacer } from './wake-placer.ts';

export interface SleepingKind extends HostedKind {
  readonly config: Definition;
  readonly idle: IdleWatch;
}

export interface HostParts extends InstanceParts, Pick<Store, 'suspects'> {
  readonly durable: DurableHost;
  readonly self: NodeId;
  readonly registry: Pick<LocalRegistry, 'host' | 'usage' | 'late' | 'unlisted' | 'lookup'>;
  readonly records: Pick<AgentRecords, 'take'>;
  readonly homes: Pick<Homes, 'root' | 'schemeOf' | 'conflictOf' | 'strandingOf' | 'dissolutionOf'>;
  readonly placer: WakePlacer;
  /** The durable kinds that this node hosts. */
  readonly hosted: ReadonlyMap<string, SleepingKind>;
  /** Returns why the agent may not wake on this node now. */
  readonly obstacle: (id: AgentId) => string | undefined;
  readonly onFailed: (failed: FailedAgent) => void;
}

/**
 * Why an agent ends on this node.
 * - `idle`: it has no more to do here, or was stopped.
 * - `leaving`: it must go on elsewhere.
 * - `lost`: another instance may exist, or it was deleted. It takes no more messages from its mailbox.
 * - `failed`: likewise, for its own reasons.
 */
type Ending =
  | { readonly why: 'idle' | 'leaving' | 'lost'; readonly next?: NodeId | undefined }
  | { readonly why: 'failed'; readonly error: unknown };

const drains = { idle: 'mailbox', leaving: 'mailbox', failed: 'calls', lost: 'none' } as const;
/** All agents share this error, because its stack costs more than the rest of falling asleep. */
const fallsAsleep = new QuorateError('STOPPED', 'The agent falls asleep.');
const endsHere = new QuorateError('STOPPED', 'The agent ends on this node.');
const isAskedFor = new Error('Somebody waits for the agent.');

interface HomeRequest extends WakeRequest {
  /** The name of the agent's home. */
  readonly home: string;
  readonly first?: FirstCall | undefined;
}

interface Activation {
  /** The instance, once the agent's record is taken. */
  instance: AgentInstance | undefined;
  /** The first reason that was given to end the activation. */
  ending: Ending | undefined;
  /** Set if the agent wakes unasked, as an orphan. It aborts when somebody asks for the agent. */
  readonly unasked: AbortController | undefined;
  /** Resolves with an answer if the agent does not wake. */
  started: Promise<WakeAnswer | undefined>;
  /** Resolves when the agent can wake again, with the answer for those who have waited for that. */
  gone: Promise<WakeAnswer | undefined>;
}

/** Above this part of `maxAgentsPerNode`, a batch of agents falls asleep early. */
const fullShare = 0.9;
const batchShare = 0.05;
/** The shares of the heap up to which agents wake. Stored work leaves room for the agents that its steps call. */
const heapShares = { forStoredWork: 0.5, forMessages: 0.7 };
/** The shortest interval between two searches for idle agents. Milliseconds. */
const searchMs = 20;
/** The longest such interval. It follows a search of many agents that found all at work. Milliseconds. */
const fruitlessSearchMs = 500;
/** The pause before a registration is tried again. Milliseconds. */
const againMs = 50;
/** A message waits this long for an agent that has failed, and is otherwise refused at once. Milliseconds. */
const maxWaitMs = 1_000;
/** How long a host remembers that an agent's state is too new for its code. Milliseconds. */
const tooOldMs = 10_000;
/** About the processor time of a start. Milliseconds. */
const wakeCostMs = 0.5;
const maxBackoffs = 1_000;
const maxFailureBytes = 8_192;

const refused = (why: string): WakeAnswer => ({ is: 'refused', why });

export class Host {
  readonly #parts: HostParts;
  /** Agents start and end in this asynchronous context, and not in that of the message that woke them. */
  readonly #context = new OwnContext();
  readonly #activations = new Map<AgentId, Activation>();
  readonly #backoffs = new Map<
    AgentId,
    { readonly failures: number; readonly until: number; readonly last: WakeAnswer }
  >();
  /** The activations that are not registered yet. */
  #starting = 0;
  #nextSearchAt = Number.NEGATIVE_INFINITY;

  constructor(parts: HostParts) {
    this.#parts = parts;
  }

  get count(): number {
    return this.#activations.size;
  }

  ids(): AgentId[] {
    return [...this.#activations.keys()];
  }

  instanceOf(id: AgentId): AgentInstance | undefined {
    return this.#activations.get(id)?.instance;
  }

  /** Whether an agent of this node takes a message. With `claim`, the message is only for that registration. */
  readonly admits = (id: AgentId, claim: number | undefined): boolean => {
    const instance = this.instanceOf(id);
    if (instance?.hasOpened === true) return instance.isOpen && (claim ?? instance.claim) === instance.claim;
    return claim === undefined || this.#parts.registry.lookup(id)?.claimedAt === claim;
  };

  async wake(request: HomeRequest): Promise<WakeAnswer> {
    const { id } = request;
    for (let hasBegun = false; ;) {
      let activation = this.#activations.get(id);
      if (activation === undefined) {
        if (hasBegun) return refused('it ended as soon as it had woken');
        const begun = this.#context.run(this.#begin, this, request);
        if ('is' in begun) return begun;
        activation = begun;
        hasBegun = true;
      }
      if (!request.isOrphan) activation.unasked?.abort(isAskedFor);
      const answer = await activation.started;
      if (answer === undefined && activation.instance?.isOpen === true) {
        this.#activityOf(id)?.expect();
        return { is: 'awake', claim: activation.instance.claim, ...this.#entryFor(request) };
      }
      const last = (await activation.gone) ?? answer;
      if (last !== undefined && (hasBegun || last.is !== 'absent')) return last;
    }
  }

  #entryFor({ id, takesEntry, keepsEntry }: WakeRequest) {
    const { registry } = this.#parts;
    // A sender that has not heard of the kind's home needs the record in its registry for a stream.
    if (!keepsEntry) registry.unlisted?.list(id);
    if (registry.unlisted?.has(id)) return { unlisted: encodeEntry(registry.lookup(id)) };
    const gathered = registry.late?.gathered;
    if (!takesEntry) gathered?.publish();
    const entry = gathered?.get(id);
    return entry !== undefined && { entry: encodeInOrder(entry) };
  }

  /** Resolves when the agent no longer runs here, with false if it did not. */
  async end(id: AgentId, ending: Ending): Promise<boolean> {
    const activation = this.#activations.get(id);
    if (activation === undefined) return false;
    if (activation.instance === undefined) await activation.started;
    this.#stop(activation, ending);
    await activation.gone;
    return activation.instance !== undefined;
  }

  /** New code need not wait for the pauses after the failures of the old. */
  forgetFailures(kind: string): void {
    for (const id of this.#backoffs.keys()) if (kindOfId(id) === kind) this.#backoffs.delete(id);
  }

  /** Begins to stop an agent. New messages go back to their senders once it has closed. */
  #stop(activation: Activation, ending: Ending): void {
    const { instance } = activation;
    if (instance === undefined) return;
    const { why } = ending;
    const isHandOver = why === 'leaving';
    activation.ending ??= ending;
    if (why !== 'lost') this.#parts.messaging.dispatcher.waiting?.release(instance.id);
    void this.#context.run(instance.stop, instance, {
      reason: why === 'idle' ? fallsAsleep : endsHere,
      drain: drains[why],
      isHandOver,
      next: ending.why === 'failed' ? undefined : ending.next,
      mayPark: () => why === 'idle' && this.#activityOf(instance.id)?.isWorking === false,
      isUnfinished: () => isHandOver && (!instance.hasOpened || this.#activityOf(instance.id)?.isWorking === true),
    });
  }

  #activityOf(id: AgentId) {
    return (this.instanceOf(id)?.kind as SleepingKind | undefined)?.idle.get(id);
  }

  #begin(request: HomeRequest): Activation | WakeAnswer {
    const { id } = request;
    const kind = this.#parts.hosted.get(kindOfId(id));
    if (kind === undefined) return refused('it no longer hosts the kind');
    const backoff = this.#backoffs.get(id);
    const waitMs = (backoff?.until ?? 0) - this.#parts.clock.now();
    if (backoff !== undefined && waitMs > maxWaitMs) return backoff.last;
    const { homes } = this.#parts;
    const conflict = homes.dissolutionOf(id) ?? homes.strandingOf(id) ?? homes.conflictOf(kind.config.name);
    if (conflict !== undefined) return { is: 'refused', why: conflict, isConflict: true };
    if (request.hasChoice && homes.root.store.load?.isBusy) return refused('it is busy');
    const why = this.#parts.obstacle(id) ?? this.#lackOfRoom(id, kind.config.name) ?? this.#lackOfHeap(request);
    if (why !== undefined) return refused(why);
    const unasked = request.isOrphan ? new AbortController() : undefined;
    const activation = { instance: undefined, ending: undefined, unasked } as Activation;
    activation.started = this.#start(activation, kind, request, backoff === undefined ? 0 : waitMs);
    activation.gone = activation.started.then(async () => {
      await activation.instance?.stopped;
      const { ending } = activation;
      this.#activations.delete(id);
      if (ending?.why === 'failed') {
        const failed = this.#failed(id, ending.error);
        // An agent that has taken messages gets another try for those that wait.
        return activation.instance?.hasOpened === true ? undefined : failed;
      }
      return ending?.next === undefined ? undefined : { is: 'elsewhere', node: ending.next };
    });
    this.#activations.set(id, activation);
    return activation;
  }

  async #start(activation: Activation, kind: SleepingKind, request: HomeRequest, waitMs: number) {
    const { self, placer, clock } = this.#parts;
    using _reserved = placer.reserve(self, request.id, kind.config.name);
    this.#starting += 1;
    try {
      if (waitMs > 0) await pause(clock, waitMs);
      const record = await this.#takeInTurn(kind, request);
      if ('is' in record) return record;
      const { keyed } = this.#parts.messaging.dispatcher;
      if (record.hasExpired) keyed.noteExpiry(record.id, record.deletedAt);
      else if (record.deletedAt > 0) keyed.noteDeletion(record.id, record.deletedAt);
      const instance = new AgentInstance(record.id, kind, this.#parts, this.#ownerOf(activation, record));
      activation.instance = instance;
      instance.attach(record);
      await instance.start().catch((error: unknown) => this.#stop(activation, { why: 'failed', error }));
      if (instance.isOpen) this.#parts.durable.runnerOf(record.id)?.beginFirstRun();
      return undefined;
    } finally {
      this.#starting -= 1;
    }
  }

  #ownerOf(activation: Activation, record: FencedStore): InstanceOwner {
    return {
      claim: Math.max(0, firstClaim - record.token),
      needsLease: false, // The record has one holder.
      listing: this.#parts.homes.schemeOf(kindOfId(record.id)) === undefined ? 'late' : 'none',
      staysRegistered: false,
      open: async (_, signal) => {
        const slice = record.store.load?.nextSlice(false, wakeCostMs);
        if (slice !== undefined) await slice;
        await this.#admit(activation, record, signal);
        return record.open();
      },
      retryMs: (error) => {
        if (isQuorateError(error, 'LIMIT_EXCEEDED')) this.#makeRoom(batchShare * this.#parts.registry.usage.agents);
        // The registry may still show a supervised run.
        else if (!isQuorateError(error, 'ALREADY_REGISTERED')) return undefined;
        return againMs;
      },
      onDone: () => this.#stop(activation, { why: 'idle' }),
      onFailed: (error) => this.#stop(activation, { why: 'failed', error }),
      onLost: () => this.#stop(activation, { why: 'lost' }),
    };
  }

  /** Paces wakes, so that no first lease expires in a queue. An orphan has open work, and does not wait. */
  async #takeInTurn(kind: SleepingKind, request: HomeRequest): Promise<FencedStore | WakeAnswer> {
    const { homes, obstacle } = this.#parts;
    const { load } = homes.root.store;
    const take = (): Promise<FencedStore | WakeAnswer> => this.#take(kind, request);
    if (load === undefined || request.isOrphan) return await take();
    const taken = await load.takes.run(request.home, take, () => obstacle(request.id) === undefined);
    return taken ?? refused(obstacle(request.id) ?? 'it is busy');
  }

  async #take(
    { config }: SleepingKind,
    { id, input, isOrphan, first }: HomeRequest,
  ): Promise<FencedStore | WakeAnswer> {
    const { records } = this.#parts;
    try {
      const maxCrashes = isOrphan ? (config.maxFailures ?? defaultMaxCrashes) : undefined;
      const metadata = [config.metadataSource.edition, config.metadataSource.initial] as const;
      const options = { input: input as Value, onlyIfOrphan: isOrphan, merge: config.merge, maxCrashes, metadata };
      const send = first?.sendTake.bind(first, config);
      const taking = await records.take(id, config.name, { ...options, hasOnDelete: !!config.onDelete, send });
      if (taking.outcome === 'taken') return taking.record;
      return taking.outcome === 'held' ? { is: 'elsewhere', node: taking.node } : { is: 'absent' };
    } catch (error) {
      const mayPass = isExpected(error) || isQuorateError(error, 'TIMED_OUT') || isQuorateError(error, 'GRANT_LOST');
      return mayPass && !isQuorateError(error, 'ARCHIVE_UNAVAILABLE')
        ? refused(messageOf(error))
        : this.#failed(id, error);
    }
  }

  /** Gives up an agent that crashes its processes, and puts one on trial that may do so (`suspects.ts`). */
  async #admit(activation: Activation, record: FencedStore, signal: AbortSignal): Promise<void> {
    const { id, crashes } = record;
    if (this.#parts.obstacle(id) !== undefined) return this.#stop(activation, { why: 'leaving' });
    const instance = activation.instance as AgentInstance;
    const { maxFailures } = instance.kind.config;
    if (isPoison(crashes, maxFailures)) {
      throw new Error(
        `Its process ended ${crashes} times in a row while it was at work. Its next message wakes it again.`,
      );
    }
    if (!isSuspect(crashes, maxFailures)) return;
    const { unasked } = activation;
    let trial: Trial | undefined;
    if (unasked !== undefined) {
      const entering = this.#parts.suspects.enterPatiently(crashes, maxFailures, firstOf(signal, unasked.signal));
      trial = await entering.catch(ignoring((error) => error === isAskedFor));
      void instance.stopped.then(() => trial?.[Symbol.dispose]());
      await record.noteTrial('begun');
    }
    this.#acquit(activation, record, trial, signal).catch((error: unknown) => {
      if (!signal.aborted && record.isHeld) this.#parts.onError(error, `the trial of agent ${id}`);
    });
  }

  /**
   * Ends the trial when the process has outlived `local`, the work of `keepAwake` and the first message. A durable
   * call has a trial of its own.
   */
  async #acquit(activation: Activation, record: FencedStore, trial: Trial | undefined, signal: AbortSignal) {
    const { clock, messaging, durable } = this.#parts;
    const { id } = record;
    await activation.started;
    const activity = this.#activityOf(id);
    if (activity === undefined) return;
    let mailbox: MailboxProgress;
    do {
      await untilAborted(activity.rested(), signal);
      trial?.onRest();
      await pause(clock, graceMs, signal);
      mailbox = messaging.progressOf(id);
    } while (activity.isWorking || (mailbox.isBusy && mailbox.ended === 0));
    // An agent that nobody needs falls asleep, so that even a timer of its `local` cannot keep ending processes.
    if (mailbox.ended === 0) {
      if (durable.runnerOf(id)?.isBusy !== true) return activity.sleep();
      activity.idleMs = 0;
    }
    await record.noteTrial('passed');
    trial?.[Symbol.dispose]();
  }

  #failed(id: AgentId, thrown: unknown): WakeAnswer {
    if (isQuorateError(thrown, 'ARCHIVE_UNAVAILABLE')) return { is: 'refused', why: thrown.message, isCold: true };
    const now = this.#parts.clock.now();
    if (isNewerState(thrown)) {
      const last: WakeAnswer = { is: 'refused', why: thrown.message, isTooOld: true };
      keepNewest(this.#backoffs, id, { failures: 0, until: now + tooOldMs, last }, maxBackoffs);
      return last;
    }
    const failure = describeThrown(thrown, maxFailureBytes);
    const why = failureText(failure);
    const last: WakeAnswer = { is: 'failed', why, failure };
    const backoff = this.#backoffs.get(id);
    const failures = backoff === undefined || now > backoff.until + goodRunMs ? 1 : backoff.failures + 1;
    const until = now + backoffMs(failures);
    keepNewest(this.#backoffs, id, { failures, until, last }, maxBackoffs);
    this.#parts.onFailed({ agent: id, kind: kindOfId(id), error: why, failure });
    return last;
  }

  /** Returns why the agent does not fit now. Idle agents make room for it. */
  #lackOfRoom(id: AgentId, kind: string): string | undefined {
    const { self, placer, registry } = this.#parts;
    const refusal = placer.refusalAt(self, id, kind);
    if (refusal !== undefined) {
      const { resource = '', needs } = refusal;
      const isInTheWay = (other: AgentId): boolean =>
        placer.placementOf(kindOfId(other)).requires?.[resource] !== undefined ||
        [other, kindOfId(other)].includes(`${needs}`);
      if (isCrowded(refusal)) this.#makeRoom(1, isInTheWay);
      return refusalInWords(refusal, kind);
    }
    const { agents, maxAgents } = registry.usage;
    const wanted = agents + this.#starting + 1;
    if (wanted > fullShare * maxAgents) this.#makeRoom(wanted - (fullShare - batchShare) * maxAgents);
    return wanted > maxAgents
      ? `it has ${maxAgents} agents, the most that registry.maxAgentsPerNode allows`
      : undefined;
  }

  get awakeCount(): number {
    return this.#activations.size;
  }

  #lackOfHeap({ isOrphan }: WakeRequest): string | undefined {
    const awake = this.#activations.size;
    if (!fillsHeap(awake, isOrphan ? heapShares.forStoredWork : heapShares.forMessages)) return undefined;
    this.#makeRoom(batchShare * awake);
    return 'its agents fill its heap (add hosts, or raise --max-old-space-size)';
  }

  /** Puts the agents to sleep that have been idle longest. Those that are ending already count among them. */
  #makeRoom(count: number, isMeant: (id: AgentId) => boolean = () => true): void {
    const now = this.#parts.clock.now();
    if (now < this.#nextSearchAt) return;
    this.#nextSearchAt = now + searchMs;
    const isLeaving = (instance?: AgentInstance): boolean => instance?.isStopping === true && instance.isRegistered;
    const leaving = new Set(this.ids().filter((id) => isLeaving(this.instanceOf(id)) && isMeant(id)));
    if (leaving.size >= count) return;
    const idle = [...this.#parts.hosted.values()].flatMap((kind) => [...kind.idle.idle()]);
    if (idle.length === 0)
      this.#nextSearchAt = now + Math.min(fruitlessSearchMs, Math.max(searchMs, this.#activations.size / 2));
    const oldest = idle.filter(([{ id }]) => isMeant(id) && !leaving.has(id)).sort(([, a], [, b]) => a - b);
    for (const [activity] of oldest.slice(0, Math.ceil(count - leaving.size))) activity.sleep();
  }
}
