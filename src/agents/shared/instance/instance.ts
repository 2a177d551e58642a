/**
 * One life of an agent in this process: its state is loaded, its kind makes it, it is registered, and later it is
 * drained, disposed of and unregistered. Its owner, the supervisor or the host of sleeping agents, decides when it
 * starts and stops. The instance never stops by itself: it tells its owner what has happened.
 */

import { reportUnless, whenSettled } from '../../../base/catching.ts';
import type { NodeId } from '../../../base/identity/node-id.ts';
import type { OnThrown } from '../../../base/reporting/log.ts';
import { backoffDelay } from '../../../base/runtime/backoff.ts';
import { pause } from '../../../base/runtime/clock.ts';
import { drainClockOf, leftOfStop } from '../../../base/runtime/drain-clock.ts';
import type { Runtime } from '../../../base/runtime/runtime.ts';
import { untilAborted, within } from '../../../base/runtime/waiting.ts';
import { type Thrown, withCauses } from '../../../base/thrown.ts';
import type { AgentId, Value } from '../../../base/value.ts';
import type { AgentMetadata } from '../../../crdt/registry/record.ts';
import type { LocalMessaging } from '../../../protocols/messaging/local.ts';
import type { AgentHandler } from '../../../protocols/messaging/messaging.ts';
import type { LocalRegistry } from '../../../protocols/registry/local-registry.ts';
import type { LostEvent, Registration } from '../../../protocols/registry/registry.ts';
import type { Listing } from '../../../protocols/registry/writes.ts';
import type { CallRunner, HostedKind, InstanceContext, MadeAgent } from '../kinds/hosted-kinds.ts';
import type { StateStore } from '../states/state-store.ts';
import { HandOver } from './hand-over.ts';

export interface InstanceParts extends Pick<Runtime, 'clock' | 'onError'> {
  readonly registry: Pick<LocalRegistry, 'host'>;
  readonly messaging: Pick<LocalMessaging, 'hold' | 'whenIdle' | 'progressOf' | 'dispatcher' | 'sendQueues'>;
  readonly onThrown?: OnThrown | undefined;
}

export interface InstanceOwner {
  /** The timestamp of the registration. The earliest one wins. */
  readonly claim: number;
  /** When other nodes hear of the registration. */
  readonly listing?: Listing;
  /** The instance needs a lease on its id from the validators, before its factory runs. */
  readonly needsLease: boolean;
  /** The instance stays registered after `stop`, until `leave`, so that messages wait for its successor. */
  readonly staysRegistered: boolean;
  /** Resolves with copies of the input and the state, once a store is attached. `token` is that of the lease. */
  open(token: number | undefined, signal: AbortSignal): Promise<readonly [input: Value, state: Value]>;
  /** Returns the pause before a refused registration is tried again, or undefined to give up. Milliseconds. */
  retryMs(error: unknown, tries: number): number | undefined;
  onDone(): void;
  onFailed(error: unknown): void;
  /** A supervised agent has a change that could not be saved. It must start again, which does not count as a failure. */
  onStale?(): void;
  /** Another instance may exist. This one has lost its registration if there is an event, and otherwise its store. */
  onLost(event?: LostEvent): void;
}

export interface StopOptions {
  /** The reason of the agent's signal. */
  readonly reason: Error;
  /** What the agent finishes before its signal aborts: all accepted messages, those that run, or nothing. */
  readonly drain: 'mailbox' | 'calls' | 'none';
  /** The agent is meant to go on, so the calls whose callers wait get `answerMs` more. Default false. */
  readonly isHandOver?: boolean;
  /** Returns, after draining, whether the agent leaves work that a successor must take up unasked. Default: no. */
  readonly isUnfinished?: () => boolean;
  /** The node on which it is meant to go on. */
  readonly next?: NodeId | undefined;
  /** Asked after draining: whether a durable call that only waits may do so without an instance. Default: no. */
  readonly mayPark?: () => boolean;
}

/** How soon an instance that is handed over notices that no caller waits any more. Milliseconds. */
const lookMs = 250;
/** An instance that lives this long resets the count of consecutive failures. Milliseconds. */
export const goodRunMs = 60_000;
/** Returns the pause before the next start, after this many consecutive failures. Milliseconds. */
export const backoffMs = (failures: number): number => backoffDelay(failures - 1, 100, 30_000);
/** Returns a failure as text that fits into a spec or an answer. */
export const failureText = (failure: Thrown): string =>
  withCauses(`${failure.name}: ${failure.message}`, failure).slice(0, 1_024).toWellFormed();

export class AgentInstance {
  readonly id: AgentId;
  readonly kind: HostedKind;
  readonly #parts: InstanceParts;
  readonly #owner: InstanceOwner;
  readonly #abort = new AbortController();
  readonly #stopped = Promise.withResolvers<void>();
  readonly #left = Promise.withResolvers<void>();
  #store: StateStore | undefined;
  #handler: AgentHandler | undefined;
  #metadata: MadeAgent['metadata'];
  #runner: CallRunner | undefined;
  #handOver: HandOver | undefined;
  #registration: Registration | undefined;
  #starting: Promise<void> | undefined;
  /** When the factory was called, and when the agent was registered (`clock.now`). */
  #madeAt: number | undefined;
  #openedAt: number | undefined;
  #isStopping = false;
  #isStoreReleased = false;
  #isHandOver = false;

  constructor(id: AgentId, kind: HostedKind, parts: InstanceParts, owner: InstanceOwner) {
    this.id = id;
    this.kind = kind;
    this.#parts = parts;
    this.#owner = owner;
  }

  get claim(): number {
    return this.#owner.claim;
  }

  get hasOpened(): boolean {
    return this.#registration !== undefined;
  }

  /** Whether the agent takes new messages. A paused process may have lost its lease before any timer says so. */
  get isOpen(): boolean {
    const isClosed = this.#isStopping && this.#handOver?.isOpen !== true;
    return this.hasOpened && !isClosed && this.#store?.isHeld === true;
  }

  get isRegistered(): boolean {
    return this.#registration?.active === true;
  }

  get isStopping(): boolean {
    return this.#isStopping;
  }

  /** How long ago the agent became callable. Milliseconds. */
  get ranMs(): number {
    return this.#openedAt === undefined ? 0 : this.#parts.clock.now() - this.#openedAt;
  }

  /** Resolves when the instance has stopped, whichever caller has asked for that. */
  get stopped(): Promise<void> {
    return this.#stopped.promise;
  }

  /** Resolves when the agent is no longer registered here. */
  get left(): Promise<void> {
    return this.#left.promise;
  }

  /** Gives the instance the store through which it saves. It releases the store when it has stopped. */
  attach(store: StateStore): void {
    this.#store = store;
    if (this.#isStoreReleased) void store.release();
    else if (store.signal?.aborted === true) this.#owner.onLost();
    else store.signal?.addEventListener('abort', () => this.#owner.onLost(), { once: true });
  }

  /** Resolves when the agent is registered. Rejects with the error of the factory or the registry, or if it is stopped. */
  start(): Promise<void> {
    this.#starting = this.#start();
    return this.#starting;
  }

  async #start(): Promise<void> {
    const registration = await this.#register();
    this.#registration = registration;
    this.#openedAt = this.#parts.clock.now();
    registration.onLost((event) => {
      this.#left.resolve();
      this.#owner.onLost(event);
    });
    if (this.#isStopping) void this.#holdMessages();
    // An action may have ended while the registration was checked.
    this.#updateRecord();
  }

  /** The field of the record that follows the agent's state, if its kind has `metadata`. */
  #custom(): Pick<AgentMetadata, 'custom'> | undefined {
    const { custom } = this.kind.config.metadata as AgentMetadata;
    return this.#metadata && { custom: { ...custom, ...this.#metadata() } };
  }

  #updateRecord(): void {
    const changes = this.isRegistered ? this.#custom() : undefined;
    if (changes === undefined) return;
    const report = reportUnless(this.#parts.onError, `the metadata of agent ${this.id}`, 'NOT_REGISTERED', 'STOPPED');
    this.#registration?.update(changes).catch(report);
  }

  async #register(): Promise<Registration> {
    const { clock, registry } = this.#parts;
    const { claim, needsLease, listing } = this.#owner;
    const { startTimeoutMs } = this.kind.config;
    const metadata = (): object => ({ ...this.kind.config.metadata, ...this.#custom() });
    const { signal } = this.#abort;
    let made: Promise<AgentHandler> | undefined;
    const make = (token: number | undefined): Promise<AgentHandler> => (made ??= this.#make(token));
    for (let tries = 0; ; tries++) {
      try {
        return await registry.host(this.id, { metadata, at: claim, isStrong: needsLease, signal, make, listing });
      } catch (error) {
        // The factory runs once: it may have failed, or its agent may have the token of a lease that has ended now.
        const isFinal = signal.aborted || (made !== undefined && (needsLease || this.#handler === undefined));
        const retryMs = isFinal ? undefined : this.#owner.retryMs(error, tries);
        if (retryMs === undefined) throw error;
        await pause(clock, retryMs, signal);
      }
      if (this.#madeAt !== undefined && clock.now() - this.#madeAt >= startTimeoutMs)
        throw new Error(`It took longer than startTimeoutMs (${startTimeoutMs} ms) to start.`);
    }
  }

  async #make(token: number | undefined): Promise<AgentHandler> {
    const { clock } = this.#parts;
    const { config } = this.kind;
    const { signal } = this.#abort;
    // The state is read only now, because it can change while this instance waits for its lease.
    const [input, stored] = await this.#owner.open(token, signal);
    // An agent would wait in vain for the abort of a signal that has aborted already.
    signal.throwIfAborted();
    this.#madeAt = clock.now();
    const late = clock.after(config.startTimeoutMs, () =>
      this.#owner.onFailed(new Error(`Its factory took longer than startTimeoutMs (${config.startTimeoutMs} ms).`)),
    );
    const make = async (): Promise<AgentHandler> => {
      const { handler, metadata, startRunner } = await this.kind.make(this.#context(input, stored));
      // After an abort, nobody waits for this handler any more.
      if (signal.aborted) await this.#dispose(handler);
      else this.#handler = handler;
      if (!this.#isStopping) this.#runner = startRunner?.();
      this.#metadata = metadata;
      return handler;
    };
    try {
      return await untilAborted(make(), signal);
    } catch (error) {
      if (!signal.aborted) this.#parts.onThrown?.(error, `The factory of ${this.id}`);
      throw error;
    } finally {
      late.cancel();
    }
  }

  #context(input: Value, stored: Value): InstanceContext {
    return {
      id: this.id,
      input,
      stored,
      store: this.#store as StateStore,
      signal: this.#abort.signal,
      onDone: () => this.#owner.onDone(),
      onFailed: (error) => this.#owner.onFailed(error),
      onStale: () => {
        if (!this.#isStopping) this.#owner.onStale?.();
      },
      onMetadata: () => this.#updateRecord(),
    };
  }

  /**
   * Resolves when the agent is disposed of, or has had `stopTimeoutMs` for that, and its saves have settled. Unless it
   * `staysRegistered`, another node can then take it. Never rejects. A later call can only cut the draining short.
   */
  stop(options: StopOptions): Promise<void> {
    this.#isHandOver = options.isHandOver === true && (this.#isHandOver || !this.#isStopping);
    if (!this.#isStopping) {
      this.#isStopping = true;
      this.#stopped.resolve(this.#stop(options));
    } else if (options.drain === 'none') void this.#holdMessages();
    if (!this.#isHandOver || options.drain !== 'mailbox') this.#handOver?.close();
    return this.stopped;
  }

  async #stop({ reason, drain, isUnfinished, next, mayPark }: StopOptions): Promise<void> {
    const { messaging } = this.#parts;
    const clock = drainClockOf(this.#parts.clock);
    const { stopTimeoutMs, answerMs } = this.kind.config;
    const answerBy = clock.now() + leftOfStop(this.#parts.clock, answerMs);
    if (this.#isHandOver && drain === 'mailbox' && this.#staysOpen) {
      this.#handOver = new HandOver(this.id, this.#parts);
      await this.#handOver.finishWork(this.#runner, this.kind.config);
      messaging.dispatcher.waiting?.release(this.id);
    }
    if (drain === 'mailbox' && this.isRegistered && messaging.progressOf(this.id).isBusy) await this.#finishMailbox();
    const calls = this.#holdMessages();
    while (calls !== undefined && clock.now() < answerBy && this.#owesAnswer) await within(clock, lookMs, calls);
    if (this.#runner !== undefined) {
      const stepsMs = Math.max(stopTimeoutMs, this.#isHandOver ? answerBy - clock.now() : 0);
      await this.#runner.stop(drain === 'none' ? 0 : stepsMs, mayPark?.() === true);
    }
    const lastAt = clock.now() + stopTimeoutMs;
    if (drain === 'calls' && calls !== undefined) await within(clock, stopTimeoutMs, calls);
    const release = { isUnfinished: isUnfinished?.() === true, next };
    this.#abort.abort(reason);
    // The agent must close what it has opened, even when running calls have used up the time.
    if (isDisposable(this.#handler))
      await within(clock, Math.max(0, lastAt - clock.now()), this.#dispose(this.#handler));
    if (!this.#owner.staysRegistered) {
      await whenSettled(this.#starting);
      await this.unregister().catch((error: unknown) => this.#report(error));
    }
    // A save counts even if the agent has not awaited it.
    await this.#store?.saving;
    this.#isStoreReleased = true;
    const released = this.#store?.release(release);
    // A release takes a quorum. If the instance stays registered, its successor does the waiting.
    if (!this.#owner.staysRegistered) await released;
  }

  /** Whether the agent has work to finish, which new messages cannot prolong or change. */
  get #staysOpen(): boolean {
    const isBusy = this.#runner?.isBusy === true || this.#parts.messaging.progressOf(this.id).isBusy;
    return this.isRegistered && this.kind.config.isDefined && isBusy;
  }

  /** Whether a hand-over still waits for a call. It must not once another instance may run, as after a lost lease. */
  get #owesAnswer(): boolean {
    const isTheOne = this.isRegistered && this.#store?.isHeld === true;
    const isAwaited = this.#handOver?.isAwaited ?? this.#parts.messaging.dispatcher.queues.isAwaited(this.id);
    return this.#isHandOver && isTheOne && isAwaited;
  }

  /** Lets the agent handle what is in its mailbox, for as long as it makes progress. */
  async #finishMailbox(): Promise<void> {
    const { messaging } = this.#parts;
    const clock = drainClockOf(this.#parts.clock);
    const { stopTimeoutMs, startTimeoutMs } = this.kind.config;
    const rested = this.#handOver?.finishQueries() ?? messaging.whenIdle(this.id);
    const lastAt = clock.now() + startTimeoutMs;
    for (let before = -1; clock.now() < lastAt; await within(clock, stopTimeoutMs, rested)) {
      const { ended, isBusy } = messaging.progressOf(this.id);
      if (!isBusy || ended === before || this.#store?.isHeld !== true) return;
      before = ended;
    }
  }

  /** Makes further messages wait until the agent is unregistered. Resolves when none of its handlers is running. */
  #holdMessages(): Promise<void> | undefined {
    return this.isRegistered ? this.#parts.messaging.hold(this.id) : undefined;
  }

  async #dispose(handler: AgentHandler): Promise<void> {
    try {
      if (isDisposable(handler)) await handler[Symbol.asyncDispose]();
    } catch (error) {
      this.#report(error);
    }
  }

  /** Unregisters the agent once a `stop` that is under way has ended. */
  async leave(): Promise<void> {
    if (this.#isStopping) await this.stopped;
    await this.unregister();
  }

  /** Messages that wait follow the agent to its next node, or are rejected. */
  async unregister(): Promise<void> {
    if (this.isRegistered) await this.#registration?.unregister();
    this.#left.resolve();
  }

  #report(error: unknown): void {
    this.#parts.onError(error, `the end of agent ${this.id}`);
  }
}

const isDisposable = (handler: unknown): handler is AgentHandler & AsyncDisposable =>
  (handler as Partial<AsyncDisposable> | undefined)?.[Symbol.asyncDispose] !== undefined;
