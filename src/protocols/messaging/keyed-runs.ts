/**
 * Runs messages with the same idempotency key only once. The first message starts a separate run. Repeats join that run
 * while it is in progress, and receive its stored outcome afterwards.
 *
 * A lost connection does not abort the run, because the retry will need its result. The run's deadline is the latest
 * deadline of its callers.
 */

import { keepNewest } from '../../base/collections/maps.ts';
import { decodeHeld, encodeHeld } from '../../base/encoding/codec.ts';
import { QuorateError } from '../../base/errors.ts';
import type { AgentId } from '../../base/value.ts';
import { type DedupEntry, DedupWindow } from './dedup.ts';
import { Invocation, type InvocationHost, senderOf, type TimedHeader, via } from './invocation.ts';
import type { MessagingLimits } from './limits.ts';
import { handlerFailed, rejected } from './outcome.ts';
import { type HandlerOutcome, lastingKey, type Receipts, readTicket } from './receipts.ts';

/** The dispatcher, which also starts runs. */
export interface RunHost extends InvocationHost {
  submit(invocation: Invocation, direct: boolean): void;
}

/** A stored outcome. Replies are stored encoded, because a decoded value can use 200 times as much memory. */
type Kept = { readonly reply: Uint8Array } | { readonly error: QuorateError };
/** `deletedAt` is that of the agent when the run began. */
type KeptOutcome = Kept & { readonly deletedAt: number };

/** Estimated size of a stored outcome, excluding its reply. */
const entryBytes = 256;

export class KeyedRuns {
  readonly #window: DedupWindow<KeyedRun, KeptOutcome>;
  readonly #dispatcher: RunHost;
  readonly #limits: MessagingLimits;
  /** When each agent was last deleted. The outcomes from before that are not repeated. */
  readonly #deletedAt = new Map<AgentId, number>();
  /** When each agent last expired. That is part of its keys, so it begins with none. */
  readonly #expiredAt = new Map<AgentId, number>();
  readonly #receipts: Receipts | undefined;

  constructor(dispatcher: RunHost, limits: MessagingLimits, receipts?: Receipts) {
    this.#limits = limits;
    this.#receipts = receipts;
    this.#dispatcher = dispatcher;
    this.#window = new DedupWindow(limits);
  }

  noteDeletion(agent: AgentId, at: number): void {
    keepNewest(this.#deletedAt, agent, at, this.#limits.dedupEntries);
  }

  noteExpiry(agent: AgentId, at: number): void {
    keepNewest(this.#expiredAt, agent, at, this.#limits.dedupEntries);
  }

  #repeat(invocation: Invocation, outcome: KeptOutcome): void {
    const { agent, method } = invocation;
    if (outcome.deletedAt < (this.#deletedAt.get(agent) ?? 0)) {
      const text = `Agent '${agent}' was deleted, and with it the answer to this call. A new call needs a new key.`;
      invocation.fail(handlerFailed(agent, method, new QuorateError('NOT_FOUND', text, { agent })));
      return;
    }
    if ('error' in outcome) {
      invocation.fail(outcome.error);
      return;
    }
    const read = decodeHeld(outcome.reply);
    if (!read.ok) throw new Error(`A reply that was kept cannot be read: ${read.reason}`);
    invocation.reply(read.value);
  }

  /** Handles a message that has a key. Returns false only for a `KeyedRun`, which the dispatcher must run normally. */
  take(invocation: Invocation, direct: boolean): boolean {
    if (invocation instanceof KeyedRun) return false;
    const caller = senderOf(invocation.callerNode);
    const expiredAt = this.#expiredAt.get(invocation.agent) ?? '';
    const key = `${invocation.agent}\n${expiredAt}\n${lastingKey(invocation.idempotencyKey ?? '')}`;
    const known = this.#window.find(caller, key, this.#dispatcher.clock.now());
    // A repeat's payload is not needed, because the run uses that of the first message.
    if (known.kind !== 'unknown') invocation.dropMessage();
    if (known.kind === 'settled') {
      this.#repeat(invocation, known.outcome);
      return true;
    }
    if (known.kind === 'running') {
      known.run.join(invocation);
      return true;
    }
    const ended = this.#receipts?.find(invocation);
    if (ended !== undefined) {
      invocation.dropMessage();
      if ('error' in ended) invocation.fail(ended.error);
      else invocation.reply(ended.value);
      return true;
    }
    const run = new KeyedRun(this.#dispatcher, invocation, this);
    run.entry = this.#window.begin(caller, key, run);
    if (run.entry === undefined) {
      run.dropMessage();
      invocation.fail(rejected(invocation.agent, 'overloaded', { detail: 'too many idempotency keys under way' }));
      return true;
    }
    run.deletedAt = this.#deletedAt.get(invocation.agent) ?? 0;
    run.join(invocation);
    this.#dispatcher.submit(run, direct);
    return true;
  }

  /** Stores a snapshot of the outcome, because the handler may modify the returned object later. */
  keep(run: KeyedRun, outcome: HandlerOutcome): void {
    this.#receipts?.keep(run, outcome);
    if (run.entry === undefined) return;
    let kept: Kept;
    try {
      kept = 'value' in outcome ? { reply: encodeHeld(outcome.value, this.#limits.dedupBytes) } : outcome;
    } catch (error) {
      kept = { error: handlerFailed(run.agent, run.method, error) };
    }
    const bytes = entryBytes + ('reply' in kept ? kept.reply.length : 0);
    this.#window.settle(run.entry, { ...kept, deletedAt: run.deletedAt }, bytes, this.#dispatcher.clock.now());
  }

  abandon(run: KeyedRun): void {
    if (run.entry !== undefined) this.#window.abandon(run.entry);
    run.entry = undefined;
  }
}

/** Returns the header for a run. If the ticket names an owner, the sender only forwards the message. */
function headerOf(first: TimedHeader): TimedHeader {
  const isForwarded = readTicket(first.idempotencyKey)?.owner !== undefined;
  return isForwarded ? { ...first, callerNode: via(senderOf(first.callerNode)) } : first;
}

export class KeyedRun extends Invocation {
  deletedAt = 0;
  entry: DedupEntry<KeyedRun, KeptOutcome> | undefined;
  /** The invocation that started the run. It owns the memory quota of the message. */
  readonly #first: Invocation;
  readonly #waiters = new Set<Invocation>();
  readonly #runs: KeyedRuns;

  constructor(dispatcher: InvocationHost, first: Invocation, runs: KeyedRuns) {
    super(dispatcher, first.agent, first.message, first.deadlineAt, headerOf(first));
    this.#first = first;
    this.nested = first.nested;
    this.expectsReply = first.expectsReply;
    this.#runs = runs;
  }

  /** Adds a caller. It waits for the result until its own deadline, and extends the run's deadline if necessary. */
  join(waiter: Invocation): void {
    this.#waiters.add(waiter);
    waiter.joined = this;
    waiter.phase = 'running';
    waiter.arm();
    if (waiter.deadlineAt <= this.deadlineAt) return;
    this.deadlineAt = waiter.deadlineAt;
    if (this.isTimed) this.arm();
  }

  /** Removes a caller that stopped waiting. Aborts the run if the last caller cancelled explicitly. */
  leave(waiter: Invocation, error: QuorateError): void {
    this.#waiters.delete(waiter);
    if (this.#waiters.size === 0 && error.data['reason'] === 'cancelled') this.giveUp('cancelled');
  }

  override get memoryBytes(): number {
    return this.#first.memoryBytes;
  }

  override dropMessage(): void {
    super.dropMessage();
    this.#first.dropMessage();
  }

  override handlerEnded(outcome: HandlerOutcome): void {
    // A host that is lost remembers no keys, and neither does a lost client that served the agent.
    if ('error' in outcome && outcome.error.data['reason'] === 'agent-gone') this.#runs.abandon(this);
    else this.#runs.keep(this, outcome);
  }

  protected override sendReply(value: unknown): void {
    for (const waiter of this.#waiters) waiter.reply(value);
    this.#waiters.clear();
  }

  protected override sendFailure(error: QuorateError): void {
    // The run never started, so there is no outcome to store. The next message with this key is a first attempt.
    // So it is after a query was cut short in order to run again.
    if (this.phase !== 'running' || error.data['reason'] === 'moved') this.#runs.abandon(this);
    for (const waiter of this.#waiters) waiter.fail(error);
    this.#waiters.clear();
  }
}
