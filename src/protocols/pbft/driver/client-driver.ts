/**
 * Runs the client core on a real clock and network, and exposes its outcomes as promises. Every promise settles by its
 * deadline, and reports whether the command has run, has not run, or may have run.
 */

import { asError, QuorateError, stopped } from '../../../base/errors.ts';
import type { NodeId, SignatureClaim } from '../../../base/identity/node-id.ts';
import { duration } from '../../../base/reporting/figures.ts';
import { Alarm } from '../../../base/runtime/alarm.ts';
import { type Clock, pause, type Rng } from '../../../base/runtime/clock.ts';
import { stepClient } from '../client.ts';
import type { ClientInput, CommandOutcome } from '../client-contract.ts';
import { drawNumbers } from '../client-numbers.ts';
import { type ClientSetup, type ClientState, createClient } from '../client-state.ts';
import { type Packet, type SendPacket, sendPackets } from '../encoding.ts';
import { type Group, quorumOf, weakQuorumOf } from '../group.ts';
import type { CheckpointProof } from '../messages.ts';
import { decodeProofs, proofsQuery } from '../proof-records.ts';
import { type Anchor, groupAt, listensTo, type Succession, shortened } from '../succession.ts';
import { type Accepted, inspect, type Verdict } from '../validate.ts';
import type { SignatureVerifier } from './verifier.ts';

type NameOf = (node: NodeId) => string;

export interface ClientDriverParts extends Pick<ClientSetup, 'self' | 'sign' | 'context' | 'group'> {
  readonly clock: Clock;
  readonly rng: Rng;
  readonly verifier: SignatureVerifier;
  /** Returns a node's display name. */
  readonly nameOf: NameOf;
  /** Returns why the validator of this process does not answer, if that is known. */
  readonly ownFailure?: () => QuorateError | undefined;
  readonly send: SendPacket;
  readonly onRefused: (from: NodeId, verdict: Verdict) => void;
  /** Called when the validators change. */
  readonly onGroup: (group: Group) => void;
  /** Runs a function after the current turn of the event loop. Default `setImmediate`. */
  readonly defer?: ((run: () => void) => void) | undefined;
}

export interface ClientRequestOptions {
  readonly timeoutMs: number;
  readonly signal?: AbortSignal | undefined;
}

/** An input that a caller waits for. */
type Call = Extract<ClientInput, { type: 'submit' | 'read' | 'reconfigure' }>;

interface Waiting extends ClientRequestOptions {
  readonly since: number;
  /** Returns the caller's value, or throws its error. */
  read(outcome: CommandOutcome, asked: () => RequestContext): unknown;
  resolve(value: unknown): void;
  reject(error: unknown): void;
}

const voteAgainMs = 50;

export class ClientDriver {
  readonly #parts: ClientDriverParts;
  readonly #state: ClientState;
  readonly #waiting = new Map<number, Waiting>();
  /** The waiting calls by their signals. Many share one, and a listener is costly. */
  readonly #bySignal = new Map<AbortSignal, Set<number>>();
  readonly #wakeBatches: WakeBatches;
  #nextId = 1;
  readonly #alarm: Alarm;
  #stopped = false;
  #flushing = false;
  readonly #gathered: Call[] = [];
  readonly #defer: (run: () => void) => void;

  constructor(parts: ClientDriverParts) {
    this.#parts = parts;
    this.#defer = parts.defer ?? ((run) => void setImmediate(run));
    this.#wakeBatches = new WakeBatches(parts.clock, this.#defer);
    this.#alarm = new Alarm(parts.clock, () => this.#feed({ type: 'wake' }));
    this.#state = createClient({
      self: parts.self,
      sign: parts.sign,
      context: parts.context,
      group: parts.group,
      numbers: drawNumbers(parts.clock.wallNow(), parts.rng),
    });
  }

  /** The validators as far as this client knows. */
  get group(): Group {
    return this.#state.group;
  }

  /** Returns the validators of an epoch, if this client has a proof of it. */
  groupAt(epoch: number): Group | undefined {
    return groupAt(this.succession, epoch);
  }

  get succession(): Succession {
    return this.#state.context.succession;
  }

  /** Trusts an anchor, if it is later than the validators that this client knows. */
  adopt(anchor: Anchor): void {
    this.#feed({ type: 'anchor', anchor });
  }

  /** Forgets all but the recent changes. Only for a group that records its proofs. */
  shorten(): void {
    this.#state.context.succession = shortened(this.succession);
  }

  /** Reads up to a page of the proofs that follow an epoch, as far as they are recorded. Rejects like `read`. */
  async recordedProofs(
    after: number,
    limit: number,
    options: ClientRequestOptions,
    former?: string,
  ): Promise<readonly CheckpointProof[]> {
    return decodeProofs(await this.read(proofsQuery(after, limit, former), undefined, options));
  }

  /** The number of unanswered commands. */
  get pending(): number {
    return this.#waiting.size;
  }

  /** How long the oldest unanswered command has waited. */
  get waitingMs(): number {
    const [oldest] = this.#waiting.values();
    return oldest === undefined ? 0 : this.#parts.clock.now() - oldest.since;
  }

  /**
   * Orders a command and returns its result. Rejects with `NO_QUORUM` (never sent), `UNKNOWN_OUTCOME`, `REJECTED`
   * (overloaded, or the validators could not run it), `PAYLOAD_TOO_LARGE`, `STOPPED`, or the reason of the signal.
   * An urgent command overtakes those that wait here.
   */
  submit(command: Uint8Array, options: ClientRequestOptions, isUrgent?: boolean): Promise<Uint8Array> {
    const { timeoutMs } = options;
    return this.#ask({ type: 'submit', id: this.#nextId++, command, timeoutMs, isUrgent }, options, resultOf);
  }

  /**
   * Reads without ordering if a quorum agrees, and otherwise submits `ordered`. Without `ordered`, the answer may be
   * stale. Rejects like `submit`, but never with `UNKNOWN_OUTCOME`, because a read changes nothing.
   */
  read(query: Uint8Array, ordered: Uint8Array | undefined, options: ClientRequestOptions): Promise<Uint8Array> {
    const { timeoutMs } = options;
    const more = ordered === undefined ? {} : { ordered };
    return this.#ask({ type: 'read', id: this.#nextId++, query, timeoutMs, ...more }, options, readingOf);
  }

  /** Votes for new validators. Returns the sequence after which they take over, or 0 while votes are missing. */
  async reconfigure(validators: readonly NodeId[], f: number, options: ClientRequestOptions): Promise<number> {
    const { clock } = this.#parts;
    const until = clock.now() + options.timeoutMs;
    for (let { timeoutMs } = options; timeoutMs > 0; timeoutMs = until - clock.now()) {
      const effective = await this.#vote(validators, f, { ...options, timeoutMs });
      if (effective !== undefined) return effective;
      await pause(clock, voteAgainMs);
    }
    throw new QuorateError(
      'REJECTED',
      'The vote for other validators was not counted, because the validators are still recording earlier changes. Try again.',
      { reason: 'early' },
    );
  }

  /** Returns undefined if the vote must be repeated. */
  #vote(validators: readonly NodeId[], f: number, options: ClientRequestOptions): Promise<number | undefined> {
    const { timeoutMs } = options;
    return this.#ask(
      { type: 'reconfigure', id: this.#nextId++, validators, f, timeoutMs },
      options,
      (outcome, asked) => {
        if (outcome.kind === 'voted') return outcome.effective;
        if (outcome.kind === 'early') return undefined;
        if (outcome.kind !== 'refused') throw withoutResult(outcome, asked());
        throw new QuorateError(
          'NOT_PERMITTED',
          'The vote for other validators was not counted: this node is not a validator, the new list of validators is not valid, or another change is under way. Check `coordination.validators.list()`.',
          { reason: 'refused', validators, f },
        );
      },
    );
  }

  /** Records that a channel to the peer was opened, or could not be opened. */
  onLink(peer: NodeId, isOpen: boolean): void {
    if (this.#state.unreachable.has(peer) === isOpen) this.#feed({ type: 'link', peer, isOpen });
  }

  /** Handles a peer's message to this client. Never throws. */
  receive(from: NodeId, packet: Packet): void {
    if (this.#stopped) return;
    const inspected = inspect(packet, from, this.#state.context);
    if (!inspected.ok) {
      this.#parts.onRefused(from, inspected.verdict);
      return;
    }
    const { accepted, claims } = inspected;
    const { message } = accepted;
    if (message.type !== 'catchUp') this.#feed({ type: 'message', accepted });
    else if (message.checkpoint.head.group.epoch > this.#state.group.epoch && listensTo(this.#state, from)) {
      void this.#learn(from, accepted, claims);
    }
  }

  /** Verifies a proof in the thread pool, because a chain of many epochs has many signatures. */
  async #learn(from: NodeId, accepted: Accepted, claims: readonly SignatureClaim[]): Promise<void> {
    const good = await this.#parts.verifier.verifyAll(claims);
    if (this.#stopped) return;
    if (good) this.#feed({ type: 'message', accepted });
    else this.#parts.onRefused(from, 'bad-signature');
  }

  stop(): void {
    this.#stopped = true;
    this.#alarm.cancel();
    this.#wakeBatches.runAll();
    const error = new QuorateError(
      'STOPPED',
      'This mesh has stopped; commands that were in flight may still have run.',
    );
    for (const id of [...this.#waiting.keys()]) this.#take(id)?.reject(error);
  }

  #ask<T>(
    input: Call,
    { signal, timeoutMs }: ClientRequestOptions,
    read: (outcome: CommandOutcome, asked: () => RequestContext) => T,
  ): Promise<T> {
    if (signal?.aborted) return Promise.reject(signal.reason);
    if (this.#stopped) return Promise.reject(stopped());
    return new Promise<T>((resolve, reject) => {
      this.#waiting.set(input.id, { since: this.#parts.clock.now(), signal, timeoutMs, read, resolve, reject });
      if (signal !== undefined) this.#watchSignal(signal, input.id);
      this.#gather(input);
    });
  }

  #watchSignal(signal: AbortSignal, id: number): void {
    const ids = this.#bySignal.get(signal) ?? new Set();
    if (ids.size === 0) signal.addEventListener('abort', this.#onAbort);
    this.#bySignal.set(signal, ids.add(id));
  }

  readonly #onAbort = ({ target }: Event): void => {
    const signal = target as AbortSignal;
    const inputs = [...(this.#bySignal.get(signal) ?? [])].map((id) => ({ type: 'forget', id }) as const);
    for (const { id } of inputs) this.#take(id)?.reject(signal.reason);
    this.#feed({ type: 'together', inputs });
  };

  /** Ends the wait of a call, and returns it unless it had ended. */
  #take(id: number): Waiting | undefined {
    const waiting = this.#waiting.get(id);
    this.#waiting.delete(id);
    if (waiting?.signal === undefined) return waiting;
    const { signal } = waiting;
    const ids = this.#bySignal.get(signal);
    if (ids?.delete(id) === true && ids.size === 0) {
      this.#bySignal.delete(signal);
      signal.removeEventListener('abort', this.#onAbort);
    }
    return waiting;
  }

  /** Bundles the commands of one event-loop turn under one signature. Callers woken by one reply submit together. */
  #gather(input: Call): void {
    this.#gathered.push(input);
    if (this.#flushing) return;
    this.#flushing = true;
    this.#defer(() => {
      this.#flushing = false;
      this.#wakeBatches.onSending(this.#parts.self, this.#state.group.validators);
      // Skip the commands that were aborted meanwhile.
      const inputs = this.#gathered.splice(0).filter(({ id }) => this.#waiting.has(id));
      try {
        this.#feed({ type: 'together', inputs });
      } catch (error) {
        // It would otherwise be uncaught, and end the process.
        for (const { id } of inputs) this.#take(id)?.reject(asError(error));
      }
    });
  }

  #feed(input: ClientInput): void {
    if (this.#stopped) return;
    const { clock, self, send } = this.#parts;
    const now = { monotonicMs: clock.now(), wallMs: clock.wallNow() };
    const { group } = this.#state;
    for (const effect of stepClient(this.#state, input, now)) {
      if (effect.type === 'send') sendPackets(self, effect.to, effect.message, send);
      else if (effect.type === 'wake') this.#alarm.set(effect.atMs);
      else this.#wakeBatches.add(() => this.#settle(effect.id, effect.outcome));
    }
    if (this.#state.group !== group) this.#parts.onGroup(this.#state.group);
  }

  #settle(id: number, outcome: CommandOutcome): void {
    const waiting = this.#take(id);
    if (waiting === undefined) return;
    const asked = (): RequestContext => {
      const { nameOf, ownFailure } = this.#parts;
      return { group: this.#state.group, nameOf, failure: ownFailure?.()?.message, afterMs: waiting.timeoutMs };
    };
    try {
      waiting.resolve(waiting.read(outcome, asked));
    } catch (error) {
      waiting.reject(error);
    }
  }
}

/** The context of a request, for error messages. */
interface RequestContext {
  readonly group: Group;
  readonly nameOf: NameOf;
  readonly failure: string | undefined;
  readonly afterMs: number;
}

/** Returns the result of a command or read, or throws an error that describes its outcome. */
function resultOf(outcome: CommandOutcome, asked: () => RequestContext): Uint8Array {
  if (outcome.kind !== 'result') throw withoutResult(outcome, asked());
  if (outcome.result.ok) return outcome.result.value;
  const { reason } = outcome.result;
  if (reason === 'too-large') {
    const message = 'The command has run, but its result is larger than the validators may send. Make it return less.';
    throw new QuorateError('PAYLOAD_TOO_LARGE', message, { hasRun: true });
  }
  throw new QuorateError('REJECTED', 'The validators could not run this command; it changed nothing.', { reason });
}

function withoutResult(outcome: CommandOutcome, asked: RequestContext): QuorateError {
  const { group, nameOf, failure, afterMs } = asked;
  switch (outcome.kind) {
    case 'unsent':
      return new QuorateError(
        'NO_QUORUM',
        `Too few validators could be reached within ${duration(afterMs)}: ${quorumOf(group)} of ${group.validators.length} are needed (f = ${group.f}). ${whoWasSilent(outcome.silent, nameOf, failure)} The command was not sent and has not run; sending it again is safe.`,
        missing(asked, outcome.silent),
      );
    case 'unknown':
      return new QuorateError(
        'UNKNOWN_OUTCOME',
        `The command was sent to the validators, and ${equalAnswers(weakQuorumOf(group))} did not come within ${duration(afterMs)}. ${whoWasSilent(outcome.silent, nameOf, failure)} It may have run, or may still. Read the state before you repeat it.`,
        { reason: 'no-quorum', ...missing(asked, outcome.silent) },
      );
    case 'forgotten':
      return new QuorateError(
        'UNKNOWN_OUTCOME',
        'The validators dropped the session of this node to make room for other nodes, or its reply after minutes without contact. The command may have run before that. Read the state before you repeat it.',
        { reason: 'session-forgotten', validators: group.validators, f: group.f },
      );
    case 'overloaded':
      return new QuorateError(
        'REJECTED',
        'Too many commands of this node are waiting for the validators. Retry later.',
        {
          reason: 'overloaded',
        },
      );
    default:
      return new QuorateError('WRONG_VERSION', `The validators answered a command with '${outcome.kind}'.`);
  }
}

function readingOf(outcome: CommandOutcome, context: () => RequestContext): Uint8Array {
  if (outcome.kind !== 'unknown' && outcome.kind !== 'forgotten') return resultOf(outcome, context);
  const asked = context();
  const silent = outcome.kind === 'unknown' ? outcome.silent : [];
  throw new QuorateError(
    'NO_QUORUM',
    `Too few validators gave the same answer within ${duration(asked.afterMs)}. ${whoWasSilent(silent, asked.nameOf, asked.failure)} A read changes nothing; asking again is safe.`,
    missing(asked, silent),
  );
}

const equalAnswers = (needed: number): string => (needed === 1 ? 'an answer' : `${needed} equal answers`);

/** Names the silent validators and the next step. `failure` is why the local validator does not answer, if known. */
export const whoWasSilent = (ids: readonly NodeId[], nameOf: NameOf, failure?: string): string =>
  failure !== undefined
    ? failure
    : ids.length === 0
      ? 'All validators are responding: raise timeoutMs.'
      : `Nothing was heard from ${ids.map(nameOf).join(', ')}: check that they are running. Run 'quorate doctor' for details.`;

function missing({ group, afterMs }: RequestContext, silent: readonly NodeId[]): Record<string, unknown> {
  const answering = group.validators.filter((id) => !silent.includes(id));
  return { validators: group.validators, f: group.f, needed: quorumOf(group), answering, silent, afterMs };
}

/** A batch is a multiple of this many callers, so that no request is tiny. */
const leastCallers = 32;
/** How long a batch keeps this thread busy at least, in milliseconds. About twice what a request costs both sides. */
const batchMs = 1;

/**
 * Wakes the callers of a client in batches, so that client and validator work at the same time.
 *
 * Intuition: callers that one reply wakes submit their next commands together. So they move as one, and each side
 * is idle while the other works. If they keep this thread busy for longer than another request costs, only some
 * are woken. Their commands leave before the next batch is woken.
 *
 * This pays only with one validator, in another process. With several, each request costs a round among them all.
 */
export class WakeBatches {
  readonly #clock: Pick<Clock, 'now'>;
  readonly #defer: (run: () => void) => void;
  readonly #held: (() => void)[] = [];
  #woken = 0;
  #beganAt = 0;
  /** Moving average of the time from the start of a batch until its commands leave, for each caller. */
  #callerMs = 0;
  #size = Number.POSITIVE_INFINITY;

  /** `defer` runs a function after the current turn of the event loop. */
  constructor(clock: Pick<Clock, 'now'>, defer: (run: () => void) => void) {
    this.#clock = clock;
    this.#defer = defer;
  }

  /** Runs `wake` now or in a later turn, in the order of the calls. It must not throw. */
  add(wake: () => void): void {
    if (this.#held.length === 0 && this.#woken < this.#size) this.#run(wake);
    else if (this.#held.push(wake) === 1) this.#runLater();
  }

  /** Ends the batch, because its commands leave. */
  onSending(self: NodeId, validators: readonly NodeId[]): void {
    if (validators.length > 1 || validators[0] === self) this.#size = Number.POSITIVE_INFINITY;
    else if (this.#woken >= leastCallers) {
      // Callers may have waited for something else. Such a batch must not outweigh many others.
      const callerMs = Math.min((this.#clock.now() - this.#beganAt) / this.#woken, (2 * batchMs) / leastCallers);
      this.#callerMs += (callerMs - this.#callerMs) / 4;
      this.#size = leastCallers * Math.ceil(batchMs / (leastCallers * this.#callerMs));
    }
    this.#woken = 0;
  }

  runAll(): void {
    for (const wake of this.#held.splice(0)) wake();
  }

  #run(wake: () => void): void {
    if (this.#woken++ === 0) this.#beganAt = this.#clock.now();
    wake();
  }

  /** Defers twice, because the callers that were just woken have not yet asked for their turn. */
  #runLater(): void {
    this.#defer(() =>
      this.#defer(() => {
        this.#woken = 0;
        for (const wake of this.#held.splice(0, this.#size)) this.#run(wake);
        if (this.#held.length > 0) this.#runLater();
      }),
    );
  }
}
