/** One run of an agent in this process, from the call of its factory until it is unregistered. */

import { isQuorateError } from '../../base/errors.ts';
import { type Clock, pause } from '../../base/runtime/clock.ts';
import { neverUnhandled } from '../../base/runtime/emitter.ts';
import { Deadline, untilAborted } from '../../base/runtime/waiting.ts';
import type { AgentId, Value } from '../../base/value.ts';
import { isRetryable } from '../../protocols/coordination/client/client.ts';
import type { AgentHandler } from '../../protocols/messaging/messaging.ts';
import type { Hosting } from '../../protocols/registry/local-registry.ts';
import type { LostEvent, Registration, Registry } from '../../protocols/registry/registry.ts';
import type { Agents, RunContext } from '../agents.ts';
import type { RunFactory } from '../context.ts';
import type { RecordHold } from '../states/held-record.ts';
import type { Saved } from '../states/lineage.ts';
import { SaveTurns } from '../states/save-turns.ts';
import type { KindTerms } from './kind-options.ts';
import { claimStamp, type Spec } from './spec.ts';

export interface RunTools {
  readonly clock: Clock;
  readonly registry: { host(id: AgentId, hosting: Hosting): Promise<Registration> } & Pick<Registry, 'lookup'>;
  /** Buffers new messages until the agent is unregistered. */
  readonly hold: (agent: AgentId) => Promise<void>;
  readonly onError: (error: unknown, where: string) => void;
}

export interface RunPort {
  readonly factory: RunFactory;
  readonly terms: KindTerms;
  /** Resolves with copies of the input and of the state to start from, and sets `saved`. */
  open(signal: AbortSignal): Promise<readonly [input: Value, state: Value]>;
  /**
   * Writes the state for the agent's next start. Resolves when it is on disk, if this node has one, and has been sent
   * to other nodes. Throws if this run has been replaced.
   */
  save(state: Value): Promise<void>;
  /** Reports that the run cannot start yet, because the validators have not granted its id. */
  delayed(error: unknown): void;
  /** Reports that the agent finished or failed. */
  ended(error: unknown): void;
  /** Resolves when the end of this run is on disk, if this node has one. Never rejects. */
  noteEnd(): Promise<void>;
  /** Reports that another registration took the id. */
  lost(event: LostEvent): void;
  readonly startChild: Agents['start'];
}

/** Not a failure of the agent: a link to the validators that breaks often must not use up `maxFailures`. */
export const grantEnded: Error = new Error('Its grant has ended.');

/** The first pauses are short: the validators hear of a killed holder at about the same time as this node. Milliseconds. */
export const pauseAfter = (tries: number): number => Math.min(1_000, 25 * 1.5 ** tries);

export class Run {
  readonly id: AgentId;
  readonly kind: string;
  readonly term: number;
  readonly #tools: RunTools;
  readonly #port: RunPort;
  readonly #spec: Spec;
  /** Resolves when the agent is no longer registered here. */
  readonly left: Promise<void>;
  /** When another registration took the id (`clock.now`). */
  lostAt: number | undefined;
  /** The state that the agent started from or saved last in its spec; undefined until its factory is called. */
  saved: Saved | undefined;
  readonly saves: SaveTurns = new SaveTurns();
  /** The token of its grant, if it is strong. */
  token: number | undefined;
  #record: RecordHold | undefined;
  #hasEnded = false;
  /** When the agent became callable (`clock.now`). */
  #calledSince: number | undefined;
  readonly #left = Promise.withResolvers<void>();
  readonly #over = new AbortController();
  #handler: AgentHandler | undefined;
  #registration: Registration | undefined;
  #isMade = false;
  #ending: Promise<void> | undefined;

  constructor(id: AgentId, spec: Spec, tools: RunTools, port: RunPort) {
    this.id = id;
    this.kind = spec.kind;
    this.term = spec.term;
    this.#spec = spec;
    this.#tools = tools;
    this.#port = port;
    this.left = this.#left.promise;
  }

  /** Resolves when the agent can be called. Rejects with the error of the factory or the registry. */
  async start(): Promise<void> {
    const { terms, lost } = this.#port;
    const registration = await this.#register({
      metadata: terms.metadata,
      at: claimStamp(this.#spec),
      isStrong: terms.consistency === 'strong',
      signal: this.#over.signal,
      make: (token) => this.#make(token),
    });
    this.#registration = registration;
    this.#calledSince = this.#tools.clock.now();
    registration.onLost((event) => {
      this.lostAt = this.#tools.clock.now();
      this.#left.resolve();
      lost(event);
    });
    if (!this.#over.signal.aborted) return;
    // The run was ended while it started. `stop` must not resolve before that is on disk.
    await this.#port.noteEnd();
    await registration.unregister();
  }

  /** Registers the agent. An exclusive one retries while an earlier grant lasts or the validators are unreachable. */
  async #register(hosting: Hosting): Promise<Registration> {
    const { clock, registry } = this.#tools;
    for (let tries = 0; ; tries++) {
      try {
        return await registry.host(this.id, hosting);
      } catch (error) {
        const mayPass = isRetryable(error) || isQuorateError(error, 'ALREADY_REGISTERED');
        if (!hosting.isStrong || !mayPass || this.#isMade || this.#over.signal.aborted) throw error;
        this.#port.delayed(error);
        await pause(clock, pauseAfter(tries), this.#over.signal);
      }
    }
  }

  /**
   * Ends the run. New messages wait, and follow the agent to its next node. Resolves when running calls have finished
   * and the agent is disposed of, or after `stopTimeoutMs`. The agent stays registered until `leave` is called.
   */
  async end(reason: Error): Promise<void> {
    this.#ending ??= this.#end(reason);
    await this.#ending;
  }

  /** Undefined unless its saves are fenced. */
  get record(): RecordHold | undefined {
    return this.#record;
  }

  /** Holds the record until the run has ended, and ends the run if the record is lost. */
  keep(record: RecordHold): void {
    this.#record = record;
    const onLost = (): void => {
      if (this.#ending === undefined) this.#port.ended(grantEnded);
    };
    if (this.#hasEnded) void record.release();
    else if (record.signal.aborted) onLost();
    else record.signal.addEventListener('abort', onLost, { once: true });
  }

  /** How long it has been callable. Milliseconds. */
  get ranMs(): number {
    return this.#calledSince === undefined ? 0 : this.#tools.clock.now() - this.#calledSince;
  }

  /** How long its factory may take. Milliseconds. */
  get startTimeoutMs(): number {
    return this.#port.terms.startTimeoutMs;
  }

  /** Unregisters the agent once it has ended. Waiting messages are rejected, unless the agent runs elsewhere. */
  async leave(): Promise<void> {
    await this.#ending;
    if (this.#registration?.active === true) await this.#registration.unregister();
    this.#left.resolve();
  }

  async #make(token: number | undefined): Promise<AgentHandler> {
    this.token = token;
    this.#isMade = true;
    // Only now, because the state can change while this run waits for its grant.
    const [input, state] = await this.#port.open(this.#over.signal);
    // An agent would wait in vain for the abort of a signal that has aborted already.
    this.#over.signal.throwIfAborted();
    const { clock } = this.#tools;
    const { startTimeoutMs } = this.#port.terms;
    const tooLate = () => new Error(`Its factory took longer than startTimeoutMs (${startTimeoutMs} ms).`);
    using late = new Deadline(clock, startTimeoutMs, tooLate);
    const signal = AbortSignal.any([late.signal, this.#over.signal]);
    const made = (async () => this.#port.factory(this.#context(input, state)))();
    try {
      this.#handler = await untilAborted(made, signal);
      return this.#handler;
    } catch (error) {
      // Dispose of an agent that the factory returns too late. If the factory rejects, there is nothing to close.
      if (signal.aborted)
        made
          .then(
            (handler) => this.#dispose(handler),
            () => {},
          )
          .catch((failure) => this.#report(failure));
      throw error;
    }
  }

  #context(input: Value, state: Value): RunContext {
    const { kind } = this.#spec;
    const { ended, startChild } = this.#port;
    const { token } = this;
    return {
      id: this.id,
      kind,
      input,
      state,
      token,
      startChild,
      signal: this.#over.signal,
      save: neverUnhandled((value) => this.#port.save(value)),
      done: () => ended(undefined),
      fail: (error) => ended(error ?? new Error('It gave no reason.')),
    };
  }

  async #end(reason: Error): Promise<void> {
    const { clock, hold } = this.#tools;
    using stopDeadline = new Deadline(clock, this.#port.terms.stopTimeoutMs);
    const waitFor = (work: Promise<void>): Promise<void> =>
      untilAborted(work, stopDeadline.signal).catch((error: unknown) => {
        if (!stopDeadline.signal.aborted) this.#report(error);
      });
    if (this.#registration?.active === true) await waitFor(hold(this.id));
    this.#over.abort(reason);
    // Even when running calls have used up the time: the agent must close what it has opened.
    await waitFor(this.#dispose(this.#handler));
    // A save counts even if the agent has not awaited it.
    await this.saves.last;
    this.#hasEnded = true;
    void this.#record?.release();
  }

  async #dispose(handler: AgentHandler | undefined): Promise<void> {
    await (handler as Partial<AsyncDisposable> | undefined)?.[Symbol.asyncDispose]?.();
  }

  #report(error: unknown): void {
    this.#tools.onError(error, `the end of agent ${this.id}`);
  }
}
