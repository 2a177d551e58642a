/**
 * Runs a replica on a real disk, clock and network. Carries out the core's effects in the order that effects.ts
 * requires.
 *
 * A message or event is released only when the records that it depends on are on disk. An error in the core or a disk
 * failure stops only this replica: its votes stay in its log, and it sends nothing more.
 */

import { messageOf, QuorateError } from '../../../base/errors.ts';
import type { NodeId, SignatureClaim } from '../../../base/identity/node-id.ts';
import { Alarm } from '../../../base/runtime/alarm.ts';
import type { Clock } from '../../../base/runtime/clock.ts';
import { maxSlewedMs } from '../agreed-time.ts';
import type { Effect, Input, Now, Outward, ReplicaEvent, Timing } from '../effects.ts';
import { bytesOf, type Packet, type SendPacket, sendPackets } from '../encoding.ts';
import { isValidator, primaryOf } from '../group.ts';
import type { Message } from '../messages.ts';
import { batchesToCheckpoint } from '../pacing.ts';
import { restore } from '../recovery.ts';
import { step } from '../replica.ts';
import { executedBy, isSilent, type ReplicaSetup, type ReplicaState } from '../state.ts';
import { behind } from '../status.ts';
import { estimatedTime } from '../timekeeping.ts';
import { isNeeded } from '../triage.ts';
import { type Accepted, inspect, type Verdict } from '../validate.ts';
import { type Position, positionOf, voteIn } from '../vote-history.ts';
import type { CheckpointStore } from './checkpoint-store.ts';
import { DiskGate } from './disk-gate.ts';
import type { SignatureVerifier } from './verifier.ts';
import type { WriteAheadLog } from './write-ahead-log.ts';

export interface ReplicaDriverParts {
  readonly setup: ReplicaSetup;
  readonly log: WriteAheadLog;
  /** Needed if the application's snapshots have references. */
  readonly checkpoints?: CheckpointStore;
  readonly clock: Clock;
  readonly verifier: SignatureVerifier;
  /** Sends with best effort. Peers request lost messages again. */
  readonly send: SendPacket;
  /** While this returns false, messages and events wait as they do for the disk. Call `release` when that ends. */
  readonly mayRelease?: (() => boolean) | undefined;
  /** Called for each event, in order, once the records that it depends on are on disk. */
  readonly onEvent: (event: ReplicaEvent) => void;
  /** Called with a position that is in the log of a validator. For this one, that comes before the vote is sent. */
  readonly onVote?: ((voter: NodeId, vote: Position) => void) | undefined;
  readonly onRefused: (from: NodeId, verdict: Verdict | 'overloaded' | 'foreign-request') => void;
  /** Called once, when the replica has stopped permanently. */
  readonly onFailed: (error: QuorateError) => void;
}

export interface ReplicaStatus {
  readonly epoch: number;
  readonly view: number;
  readonly primary: NodeId;
  /** False while the group changes its view. */
  readonly active: boolean;
  readonly executed: number;
  /** How many batches this replica lags behind, according to its peers. */
  readonly behind: number;
  readonly stable: number;
  readonly logBytes: number;
}

/** More signatures than this at once are checked in the thread pool. */
const maxOnThread = 6;
/** Limits on one peer's messages queued behind a verification. They fit the largest message and a few more. */
const maxWaiting = 256;
const maxWaitingBytes = 32 << 20;
/** The most messages and events that wait for `mayRelease`. */
const maxHeld = 1_024;
/** The commands before a stable checkpoint leave the disk after this time. */
const compactMs = 60_000;
/** The core bounds one input, but after a restart one read of a socket brings the votes for a hundred batches. */
const turnMs = 25;

const nextTurn = (): Promise<void> => new Promise((resolve) => setImmediate(resolve));

interface WaitingMessages {
  readonly messages: Uint8Array[];
  bytes: number;
}

/**
 * Returns true for a request sent by its own client. If its signature is bad, it was most likely signed for another
 * group: the channel is authenticated, so no other peer can have forged it.
 */
const isOwnRequest = (from: NodeId, message: Message): boolean => message.type === 'request' && message.client === from;

export class ReplicaDriver {
  readonly #parts: ReplicaDriverParts;
  readonly #state: ReplicaState;
  readonly #alarm: Alarm;
  readonly #compacting: Alarm;
  #running = false;
  /** Position in the log of the last record written. */
  #written: number;
  readonly #gate = new DiskGate((position) => position <= this.#parts.log.durable && !this.#isHeld);
  /** Messages queued behind a verification in the pool, by peer, so that each peer's messages stay in order. */
  readonly #waiting = new Map<NodeId, WaitingMessages>();
  #handling = false;
  #executingMs = 0;
  readonly #inputs: Input[] = [];
  #fetch: AbortController | undefined;

  /** Restores what the log holds. Throws `DATA_DIR_UNUSABLE`, or what the application throws. */
  constructor(parts: ReplicaDriverParts) {
    this.#parts = parts;
    const { checkpoints } = parts;
    this.#state = restore(
      parts.setup,
      parts.log.recovered,
      checkpoints && ((reference) => checkpoints.isIntact(reference)),
    );
    checkpoints?.onStable(this.#state.log.low, this.#state.stable.snapshot.reference);
    parts.log.releaseRecovered();
    this.#written = parts.log.durable;
    this.#alarm = new Alarm(parts.clock, () => {
      if (this.#running) this.#feed({ type: 'wake' });
    });
    this.#compacting = new Alarm(parts.clock, () => {
      if (parts.log.compact()) this.#compactSoon();
    });
    parts.log.listen({
      onDurable: () => this.release(),
      onFailed: (error) => this.fail(error),
    });
  }

  start(): void {
    this.#running = true;
    this.#feed({ type: 'start' });
  }

  /** Stops sending and handling messages. The owner of the log must close it. */
  stop(): void {
    this.#running = false;
    this.#alarm.cancel();
    this.#compacting.cancel();
    this.#fetch?.abort();
    this.#gate.clear();
    this.#inputs.length = 0;
    this.#waiting.clear();
  }

  /** Handles a message from an authenticated peer. Never throws. */
  receive(from: NodeId, packet: Packet): void {
    if (!this.#running || this.#isBackedUp) return;
    const queue = this.#waiting.get(from);
    if (queue === undefined) {
      this.#admit(from, packet);
      return;
    }
    const bytes = bytesOf(packet);
    if (queue.messages.length < maxWaiting && queue.bytes + bytes.length <= maxWaitingBytes) {
      queue.messages.push(bytes);
      queue.bytes += bytes.length;
    } else {
      this.#parts.onRefused(from, 'overloaded');
    }
  }

  /** Reports that a peer is down. If it is the primary, this saves waiting for a timeout. */
  suspect(peer: NodeId): void {
    const { group, view } = this.#state;
    if (this.#running && primaryOf(group, view) === peer) this.#feed({ type: 'unreachable', peer });
  }

  /**
   * Reports that other nodes consider a peer down. This counts only if the peer has been silent here for longer than an
   * idle validator would be, because stale reports still arrive after a partition heals.
   */
  suspectIfSilent(peer: NodeId): void {
    const { peers, options } = this.#state;
    const quietMs = this.#parts.clock.now() - (peers.get(peer)?.heardAt ?? Number.NEGATIVE_INFINITY);
    if (quietMs > 1.5 * options.idleStatusMs) this.suspect(peer);
  }

  /** Makes a primary reach the next checkpoint with null batches, which share their writes to the disk. */
  fill(): void {
    if (this.#running) this.#feed({ type: 'fill' });
  }

  /** Writes the decisions so far to the log. The event `noted` follows. */
  noteDecisions(): void {
    if (this.#running) this.#feed({ type: 'note' });
  }

  noteTiming(timing: Timing): void {
    if (this.#running) this.#feed({ type: 'timed', ...timing });
  }

  /** Returns the validators that have missed several status messages. */
  unheard(): NodeId[] {
    const state = this.#state;
    const now = this.#now();
    return state.group.validators.filter((id) => id !== state.self && isSilent({ state, now }, id));
  }

  /** Calls `run` once the current state is on disk, or never if this replica stops first. Callbacks run in order. */
  whenDurable(run: () => void): void {
    this.#gate.after(this.#written, run);
  }

  /** This replica's estimate of the current agreed time, in milliseconds since 1970. */
  get time(): number {
    return this.#estimate().time;
  }

  /** This replica's estimate of the agreed date. */
  get date(): number {
    const { time, dateOffset } = this.#estimate();
    return time + dateOffset;
  }

  /** True if the wall clocks have left the agreed date, and no batch has corrected it yet. */
  get isDateStale(): boolean {
    return Math.abs(this.#estimate().dateOffset - (this.#state.replicated.application.dateOffset ?? 0)) >= maxSlewedMs;
  }

  #estimate(): ReturnType<typeof estimatedTime> {
    return estimatedTime(this.#state, this.#now());
  }

  #now(): Now {
    const { clock } = this.#parts;
    return { monotonicMs: clock.now(), wallMs: clock.wallNow() };
  }

  get state(): Readonly<ReplicaState> {
    return this.#state;
  }

  status(): ReplicaStatus {
    const { group, view, active, log } = this.#state;
    return {
      epoch: group.epoch,
      view,
      primary: primaryOf(group, view),
      active,
      executed: executedBy(this.#state),
      behind: behind(this.#state),
      stable: log.low,
      logBytes: this.#parts.log.bytes,
    };
  }

  #admit(from: NodeId, packet: Packet): void {
    const inspected = inspect(packet, from, this.#state.context);
    if (!inspected.ok) {
      this.#parts.onRefused(from, inspected.verdict);
      return;
    }
    const { accepted, claims } = inspected;
    if (!this.#mayPassOn(from, accepted.message)) {
      this.#parts.onRefused(from, 'not-a-member');
      return;
    }
    this.#noteVote(from, accepted.message);
    // Triage only saves verifications, and where no validator lies, most messages need none.
    if (claims.length > 0 && !isNeeded(this.#state, accepted.message)) return;
    if (claims.length > maxOnThread) void this.#admitLater(from, accepted, claims);
    else if (claims.every((claim) => this.#parts.verifier.verify(claim))) this.#feed({ type: 'message', accepted });
    else this.#parts.onRefused(from, isOwnRequest(from, accepted.message) ? 'foreign-request' : 'bad-signature');
  }

  #noteVote(from: NodeId, message: Message): void {
    const vote = voteIn(message);
    const { group, self } = this.#state;
    if (vote?.epoch === group.epoch && from !== self && isValidator(group, from) && isValidator(group, self))
      this.#parts.onVote?.(from, vote);
  }

  /**
   * Returns false for a request that comes from neither its client nor a validator. Keys are free, so one peer could
   * otherwise pose as any number of clients, and evict the sessions of others.
   */
  #mayPassOn(from: NodeId, message: Message): boolean {
    if (message.type !== 'request' || message.client === from) return true;
    const { base, proofs } = this.#state.context.succession;
    return isValidator(base, from) || proofs.some(({ head }) => isValidator(head.group, from));
  }

  async #admitLater(from: NodeId, accepted: Accepted, claims: readonly SignatureClaim[]): Promise<void> {
    const queue: WaitingMessages = { messages: [], bytes: 0 };
    this.#waiting.set(from, queue);
    const good = await this.#parts.verifier.verifyAll(claims);
    if (!this.#running || this.#waiting.get(from) !== queue) return;
    this.#waiting.delete(from);
    if (good) this.#feed({ type: 'message', accepted });
    else this.#parts.onRefused(from, 'bad-signature');
    // A queued message may need the pool too. `receive` then queues the later ones behind it.
    for (const bytes of queue.messages) this.receive(from, bytes);
  }

  /** Handles one input at a time. An input caused by an effect, such as a message to this node, is queued. */
  #feed(input: Input): void {
    this.#inputs.push(input);
    if (this.#handling) return;
    this.#handling = true;
    try {
      for (let next = this.#inputs.shift(); next !== undefined; next = this.#inputs.shift()) {
        const { clock } = this.#parts;
        const now = this.#now();
        const executed = executedBy(this.#state);
        for (const effect of step(this.#state, next, now)) this.#carryOut(effect);
        if (this.#state.fetching === undefined) this.#endFetch();
        if (executedBy(this.#state) > executed) this.#relieve(clock.now() - now.monotonicMs);
      }
    } catch (error) {
      this.fail(error);
    } finally {
      this.#handling = false;
    }
  }

  #carryOut(effect: Effect): void {
    switch (effect.type) {
      case 'persist': {
        this.#written = this.#parts.log.append(effect.record);
        const { onVote } = this.#parts;
        const vote = positionOf(effect.record);
        if (onVote !== undefined) this.whenDurable(() => onVote(this.#state.self, vote));
        break;
      }
      case 'send':
      case 'event':
        if (effect.type === 'event' || !this.#isBackedUp)
          this.#gate.after(this.#written - (effect.overtakes ?? 0), () => this.#emit(effect));
        break;
      case 'wake':
        this.#alarm.set(effect.atMs);
        break;
      case 'store':
        this.#feedAfter(this.#checkpoints.store(effect), () => ({ ...effect, type: 'stored' }));
        break;
      case 'fetch': {
        this.#endFetch();
        this.#fetch = new AbortController();
        const { signal } = this.#fetch;
        const { seq, reference, from } = effect;
        const copying = this.#checkpoints.fetch(effect, from, signal);
        this.#feedAfter(copying, (isComplete) => ({ type: 'fetched', seq, reference, isComplete }), signal);
        break;
      }
    }
  }

  get #checkpoints(): CheckpointStore {
    const { checkpoints } = this.#parts;
    if (checkpoints === undefined)
      throw new Error('A snapshot refers to more state, and this replica has no store for it.');
    return checkpoints;
  }

  #endFetch(): void {
    this.#fetch?.abort();
    this.#fetch = undefined;
  }

  /** Suspends execution while the store catches up, or until the event loop has had a turn. */
  #relieve(tookMs: number): void {
    if (!this.#running) return;
    this.#executingMs += tookMs;
    const writing = this.#parts.checkpoints?.relieve(batchesToCheckpoint(this.#state));
    const rest = writing ?? (this.#executingMs < turnMs ? undefined : nextTurn());
    if (rest === undefined) return;
    this.#executingMs = 0;
    this.#inputs.unshift({ type: 'congestion', isCongested: true });
    this.#feedAfter(rest, () => ({ type: 'congestion', isCongested: false }));
  }

  /** Feeds the outcome of the checkpoint store's work, unless `signal` has aborted by then. */
  #feedAfter<T>(work: Promise<T>, inputOf: (result: T) => Input, signal?: AbortSignal): void {
    work.then(
      (result) => {
        if (this.#running && signal?.aborted !== true) this.#feed(inputOf(result));
      },
      (error: unknown) => {
        if (signal?.aborted !== true) this.fail(error);
      },
    );
  }

  /** A replica that is held for long drops messages in both directions, as a network may. */
  get #isBackedUp(): boolean {
    return this.#gate.size >= maxHeld && this.#isHeld;
  }

  get #isHeld(): boolean {
    return this.#parts.mayRelease?.() === false;
  }

  /** Sends and reports what has waited, as far as the disk and `mayRelease` allow. */
  release(): void {
    try {
      this.#gate.release();
    } catch (error) {
      this.fail(error);
    }
  }

  #emit(effect: Outward): void {
    if (!this.#running) return;
    if (effect.type === 'event') {
      const { event } = effect;
      if (event.kind === 'stable') {
        this.#parts.checkpoints?.onStable(event.seq, event.reference);
        this.#compactSoon();
      }
      this.#parts.onEvent(event);
      return;
    }
    sendPackets(this.#state.self, effect.to, effect.message, this.#parts.send);
  }

  #compactSoon(): void {
    this.#compacting.setBy(this.#parts.clock.now() + compactMs);
  }

  /** Stops this replica because of an error, and reports that. */
  fail(cause: unknown): void {
    if (!this.#running) return;
    this.stop();
    const known = cause instanceof QuorateError ? cause : undefined;
    const why = messageOf(cause);
    this.#parts.onFailed(
      new QuorateError(
        'VALIDATOR_FAILED',
        `The validator of this process has stopped: ${why} Its earlier votes remain valid.`,
        { reason: why, ...known?.data, ...(known === undefined ? {} : { code: known.code }) },
        { cause },
      ),
    );
  }
}
