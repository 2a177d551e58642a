/** One waking period of an agent in this process: from the record that was taken for it, until that is released. */

import { isQuorateError, QuorateError } from '../../base/errors.ts';
import type { NodeId } from '../../base/identity/node-id.ts';
import { type Clock, pause } from '../../base/runtime/clock.ts';
import { neverUnhandled } from '../../base/runtime/emitter.ts';
import { untilAborted, within } from '../../base/runtime/waiting.ts';
import type { AgentId } from '../../base/value.ts';
import type { LocalMessaging } from '../../protocols/messaging/local.ts';
import type { AgentHandler } from '../../protocols/messaging/messaging.ts';
import type { LocalRegistry } from '../../protocols/registry/local-registry.ts';
import type { Registration } from '../../protocols/registry/registry.ts';
import type { RunContext } from '../agents.ts';
import type { HeldRecord } from '../states/records.ts';
import type { HostedKind } from '../supervision/kind-options.ts';
import { firstClaim } from './requests.ts';

/** The pause before a registration is tried again. Milliseconds. */
const againMs = 50;
/** Shared, because the stack of an error costs more than the rest of falling asleep. */
const fallsAsleep = new QuorateError('STOPPED', 'The agent falls asleep.');
const endsHere = new QuorateError('STOPPED', 'The agent ends on this node.');

export interface AwakeRunParts {
  readonly clock: Clock;
  readonly registry: Pick<LocalRegistry, 'host'>;
  readonly messaging: Pick<LocalMessaging, 'hold' | 'rest' | 'progressOf'>;
  /** Puts idle agents to sleep, because the registry is full. */
  readonly makeRoom: () => void;
  readonly isWorking: (id: AgentId) => boolean;
  readonly onError: (error: unknown, where: string) => void;
}

/**
 * - `idle`: it has no more to do here, or was stopped.
 * - `leaving`: it must go on elsewhere.
 * - `lost`: another run may exist, or it was deleted. It takes no more messages from its mailbox.
 * - `failed`: likewise, for its own reasons.
 */
export type Ending =
  | { readonly why: 'idle' | 'leaving' | 'lost'; readonly next?: NodeId | undefined }
  | { readonly why: 'failed'; readonly error: unknown };

export class AwakeRun {
  readonly claim: number;
  /** Resolves when the record is released. Never rejects. */
  readonly gone: Promise<Ending>;
  readonly #parts: AwakeRunParts;
  readonly #kind: HostedKind;
  readonly #record: HeldRecord;
  readonly #over = new AbortController();
  readonly #gone = Promise.withResolvers<Ending>();
  #ending: Ending | undefined;
  #handler: AgentHandler | undefined;
  #registration: Registration | undefined;
  #starting: Promise<void> | undefined;

  constructor(parts: AwakeRunParts, kind: HostedKind, record: HeldRecord) {
    this.#parts = parts;
    this.#kind = kind;
    this.#record = record;
    this.claim = Math.max(0, firstClaim - record.token);
    this.gone = this.#gone.promise;
  }

  /** Whether it takes new messages. A process that was paused may have lost its lease before any timer says so. */
  get isOpen(): boolean {
    return this.#ending === undefined && this.#registration !== undefined && this.#record.isHeld;
  }

  /** Whether it is ending, and still takes up room. */
  get isLeaving(): boolean {
    return this.#ending !== undefined && this.#registration?.active === true;
  }

  get hasOpened(): boolean {
    return this.#registration !== undefined;
  }

  /** Resolves when the run is open or ending. The factory runs once `admit` has resolved. Never rejects. */
  start(admit: (signal: AbortSignal) => Promise<void>): Promise<void> {
    const { signal } = this.#record;
    signal.addEventListener('abort', () => this.end({ why: 'lost' }), { once: true });
    this.#starting = this.#start(admit).catch((error: unknown) => this.end({ why: 'failed', error }));
    if (signal.aborted) this.end({ why: 'lost' });
    return this.#starting;
  }

  async #start(admit: (signal: AbortSignal) => Promise<void>): Promise<void> {
    const { clock } = this.#parts;
    const { terms, factory } = this.#kind;
    const { signal } = this.#over;
    await admit(signal);
    signal.throwIfAborted();
    const tooLate = () => new Error(`It took longer than startTimeoutMs (${terms.startTimeoutMs} ms) to start.`);
    const late = clock.after(terms.startTimeoutMs, () => this.end({ why: 'failed', error: tooLate() }));
    try {
      const made = (async () => {
        const handler = await factory(this.#context());
        // Nobody waits for this one any more.
        if (signal.aborted) await this.#dispose(handler);
        else this.#handler = handler;
        return handler;
      })();
      this.#registration = await this.#register(await untilAborted(made, signal));
      this.#registration.onLost(() => this.end({ why: 'lost' }));
    } finally {
      late.cancel();
    }
  }

  async #register(handler: AgentHandler): Promise<Registration> {
    const { registry, clock, makeRoom } = this.#parts;
    const { signal } = this.#over;
    const { metadata } = this.#kind.terms;
    const hosting = { metadata, at: this.claim, isStrong: false, signal, make: async () => handler };
    for (;;) {
      try {
        return await registry.host(this.#record.id, hosting);
      } catch (error) {
        if (isQuorateError(error, 'LIMIT_EXCEEDED')) makeRoom();
        // The registry may still show a supervised run.
        else if (!isQuorateError(error, 'ALREADY_REGISTERED')) throw error;
        await pause(clock, againMs, signal);
      }
    }
  }

  #context(): RunContext {
    const record = this.#record;
    const { id, kind, token } = record;
    const [input, state] = record.open();
    return {
      id,
      kind,
      input,
      state,
      token,
      signal: this.#over.signal,
      save: neverUnhandled((value) => record.save(value)),
      done: () => this.end({ why: 'idle' }),
      fail: (error) => this.end({ why: 'failed', error: error ?? new Error('It gave no reason.') }),
      startChild: refuseChild,
    };
  }

  /** From now on, new messages go back to their senders. */
  end(ending: Ending): void {
    if (this.#ending !== undefined) {
      if (ending.why === 'lost' && this.#registration?.active === true)
        void this.#parts.messaging.hold(this.#record.id);
      return;
    }
    this.#ending = ending;
    void this.#end(ending).finally(() => this.#gone.resolve(ending));
  }

  async #end(ending: Ending): Promise<void> {
    const { clock, messaging, isWorking, onError } = this.#parts;
    const { id } = this.#record;
    const { stopTimeoutMs } = this.#kind.terms;
    const isOrderly = ending.why === 'idle' || ending.why === 'leaving';
    if (this.#registration?.active === true && messaging.progressOf(id).isBusy) {
      if (isOrderly) await this.#workOff();
      const held = messaging.hold(id);
      if (ending.why === 'failed') await within(clock, stopTimeoutMs, held);
    }
    const isUnfinished = ending.why === 'leaving' && (this.#registration === undefined || isWorking(id));
    this.#over.abort(ending.why === 'idle' ? fallsAsleep : endsHere);
    await this.#starting;
    if (isDisposable(this.#handler)) await within(clock, stopTimeoutMs, this.#dispose(this.#handler));
    await this.#registration?.unregister().catch((error: unknown) => onError(error, `the end of agent ${id}`));
    await this.#record.release({ isUnfinished });
  }

  /** Lets it handle what is in its mailbox, for as long as it makes progress. */
  async #workOff(): Promise<void> {
    const { clock, messaging } = this.#parts;
    const { id } = this.#record;
    const { stopTimeoutMs, startTimeoutMs } = this.#kind.terms;
    const rested = messaging.rest(id);
    const lastAt = clock.now() + startTimeoutMs;
    for (let before = -1; clock.now() < lastAt; await within(clock, stopTimeoutMs, rested)) {
      const { ended, isBusy } = messaging.progressOf(id);
      if (!isBusy || ended === before || !this.#record.isHeld) return;
      before = ended;
    }
  }

  async #dispose(handler: AgentHandler): Promise<void> {
    try {
      if (isDisposable(handler)) await handler[Symbol.asyncDispose]();
    } catch (error) {
      this.#parts.onError(error, `the end of agent ${this.#record.id}`);
    }
  }
}

const isDisposable = (handler: unknown): handler is AgentHandler & AsyncDisposable =>
  (handler as Partial<AsyncDisposable> | undefined)?.[Symbol.asyncDispose] !== undefined;

export async function refuseChild(kind: string): Promise<never> {
  const text = `An agent with idleMs cannot start a child of the kind '${kind}': it would end whenever its parent falls asleep. Use agents.get or agents.start.`;
  throw new QuorateError('NOT_PERMITTED', text, { kind });
}
