/**
 * The client's side of a session (`machine/sessions.ts`): it renews all holdings with one lease length, in rounds.
 *
 * A round is one command, unless many holdings are new or gone. A release that fails needs no care: the next round
 * detaches the holding, and it expires. On a bad link an answer may take most of the lease and still be useful. So each
 * round waits until its answer would be too late, and further rounds begin meanwhile.
 */

import * as v from 'valibot';
import { encodePayload } from '../../../base/encoding/codec.ts';
import { isQuorateError, QuorateError } from '../../../base/errors.ts';
import { duration } from '../../../base/reporting/figures.ts';
import { Alarm } from '../../../base/runtime/alarm.ts';
import type { Clock } from '../../../base/runtime/clock.ts';
import type { Runtime } from '../../../base/runtime/runtime.ts';
import type { Answer } from '../machine/context.ts';
import { maxCommandBytes } from '../machine/limits.ts';
import { maxChanges, maxEnded } from '../machine/sessions.ts';
import type { OrderingOptions } from '../options.ts';
import { answerIn, parseReply, unwrap } from './answers.ts';
import { type CommandClient, isRetryable } from './client.ts';
import type { CommandOptions, Sent } from './ordering.ts';

/**
 * A lease, as its holder counts it. It expires here before the validators can grant the resource to another node.
 *
 * The holder counts from before it sent the renewal, and stops a tenth early, because agreed time can run that much
 * faster (`pbft/agreed-time.ts`). The monotonic clock stops while the machine is suspended, and the wall clock can be
 * set. So the lease ends as soon as either clock shows it expired. Fencing tokens protect against a malicious primary.
 */
export interface Lease {
  /** `beganAt` and `endsAt` are on the monotonic clock. */
  readonly beganAt: number;
  readonly endsAt: number;
  readonly wallEndsAt: number;
}

const marginShare = 0.1;

export function leaseFromNow(clock: Clock, leaseMs: number): Lease {
  const usableMs = leaseMs * (1 - marginShare);
  const beganAt = clock.now();
  return { beganAt, endsAt: beganAt + usableMs, wallEndsAt: clock.wallNow() + usableMs };
}

/** Returns an equally long lease that began `agreedMs` later in agreed time, and not after now. */
export function leaseAfter(lease: Lease, agreedMs: number, clock: Clock): Lease {
  return later(lease, Math.min(agreedMs * (1 - marginShare), clock.now() - lease.beganAt));
}

function later({ beganAt, endsAt, wallEndsAt }: Lease, ms: number): Lease {
  return { beganAt: beganAt + ms, endsAt: endsAt + ms, wallEndsAt: wallEndsAt + ms };
}

export const isOver = (lease: Lease, clock: Clock): boolean => leftOf(lease, clock) <= 0;

export function leftOf(lease: Lease, clock: Clock): number {
  return Math.min(lease.endsAt - clock.now(), lease.wallEndsAt - clock.wallNow());
}

/** Returns the options of a command that only renews a place in a line, by its `waitMs`. */
export const asRenewal = (signal: AbortSignal): CommandOptions => ({ signal, isRenewal: true });

export type LossReason = 'released' | 'lease-ended' | 'expired' | 'withdrawn' | 'waiting' | 'unknown' | 'stopped';

const lossTexts: Readonly<Record<LossReason, string>> = {
  released: 'it was released',
  'lease-ended': 'its lease ended before it could be renewed, perhaps because this process was paused',
  expired: 'its lease ran out in agreed time',
  withdrawn: 'it was withdrawn',
  waiting: 'it has since been granted again',
  unknown: 'the validators no longer have a record of it',
  stopped: 'the mesh has stopped, so that it cannot be renewed',
};

export const lossReasonOf = (reason: unknown): LossReason =>
  typeof reason === 'string' && Object.hasOwn(lossTexts, reason) ? (reason as LossReason) : 'unknown';

export function grantLost(name: string, token: number, reason: LossReason): QuorateError {
  return new QuorateError(
    'GRANT_LOST',
    `'${name}' (token ${token}) is not held any more: ${lossTexts[reason]}. Stop what it protected, and acquire it again.`,
    { name, token, reason },
  );
}

/** Starts work under a lease. Calls `onBlocked` if it blocks the event loop, and so renewals, for half the lease. */
export function underLease<T>(
  work: () => T,
  what: string,
  leaseMs: number,
  { clock }: { readonly clock: Clock },
  onBlocked: (error: QuorateError) => void,
): T {
  const begunAt = clock.now();
  const working = work();
  const afterMs = clock.now() - begunAt;
  if (afterMs >= leaseMs / 2) {
    // On macOS the monotonic clock also runs during sleep, and nothing tells that apart from a blocking call.
    const text = `${what} blocked the event loop of its process for ${duration(afterMs)}, unless its machine slept meanwhile. Other nodes may consider it dead, and repeat its work. Use a worker thread, or functions that do not block ('exec', not 'execSync').`;
    onBlocked(new QuorateError('TIMED_OUT', text, { afterMs }));
  }
  return working;
}

/** Something that this process holds at the validators, and keeps while it is alive. */
export interface Holding {
  /** Names the holding in reports of errors. */
  readonly what: string;
  readonly leaseMs: number;
  /** The first lease, counted from before the acquiring command was sent. */
  readonly lease: Lease;
  /** How much earlier than usual the lease ends here. Default 0. */
  readonly marginMs?: number;
  /** True if the holding's reducer has `leases`. The renewal is then sent once, instead of in every round. */
  readonly attaches?: boolean;
  /** True if another holding is likely to follow at once. The empty session then keeps its timer. */
  readonly isOneOfSeries?: boolean;
  /** Returns the command that renews this holding alone, or ends the holding and returns undefined. */
  renewal(): Sent | undefined;
  /** Reads the answer to `renewal`, and returns why the holding is lost, if it is. Default: if it is a refusal. */
  onAnswer?(answer: Answer): LossReason | undefined;
  onLost(reason: LossReason): void;
}

export interface KeptLease {
  readonly leftMs: number;
  /** Checks the clocks for expiry. In a process that was just resumed, no timer has fired yet. */
  check(): void;
  /** Stops renewing. */
  end(): void;
}

/**
 * The lease of what should outlast a restart of the validators. A malicious primary can advance agreed time by
 * `maxClockSkewMs`, so it ends that much earlier here.
 */
export const longLease = { leaseMs: 30_000, marginMs: 5_000 } as const;

/** The sessions of a process with one group: one for each lease length, while it holds something. */
export class Sessions {
  readonly #client: CommandClient;
  readonly #runtime: Runtime;
  readonly #open = new Map<number, Session>();

  constructor({ client, ...runtime }: Runtime & { readonly client: CommandClient }) {
    this.#client = client;
    this.#runtime = runtime;
  }

  /** Renews the holding until it is ended or lost. */
  keep(holding: Holding): KeptLease {
    const { leaseMs, marginMs = 0 } = holding;
    const key = leaseMs + marginMs / leaseMs;
    const begin = (): Session => new Session(this.#client, this.#runtime, holding, () => this.#open.delete(key));
    return this.#open.getOrInsertComputed(key, begin).add(holding);
  }

  /** Call it when the process follows another group. That counts its tokens anew, so its numbers may look like the old. */
  loseAll(): void {
    for (const session of [...this.#open.values()]) session.loseAll('unknown');
  }

  /** Closes the empty sessions. Call it after a series of holdings, so that no timer is left. */
  closeIdle(): void {
    for (const session of this.#open.values()) session.closeIfEmpty();
  }
}

class Member implements KeptLease {
  readonly holding: Holding;
  readonly handle: number;
  lease: Lease;
  /** The number of the session that the holding is attached to, or 0. It is undefined before the first attempt. */
  attachedTo: number | undefined;
  isOver = false;
  readonly #session: Session;

  constructor(session: Session, holding: Holding, handle: number) {
    this.#session = session;
    this.holding = holding;
    this.handle = handle;
    this.lease = holding.lease;
  }

  get leftMs(): number {
    return this.isOver ? 0 : Math.max(0, leftOf(this.lease, this.#session.clock));
  }

  check(): void {
    if (this.leftMs === 0) this.lose('lease-ended');
  }

  end(): void {
    if (this.isOver) return;
    this.isOver = true;
    this.#session.remove(this);
  }

  lose(reason: LossReason): void {
    if (this.isOver) return;
    this.end();
    this.holding.onLost(reason);
  }

  extend(lease: Lease): void {
    if (lease.beganAt > this.lease.beganAt) this.lease = lease;
  }
}

interface Renewal {
  readonly member: Member;
  readonly command: Sent;
}

interface Round extends OrderingOptions {
  readonly number: number;
  readonly lease: Lease;
  readonly signal: AbortSignal;
}

/** A lease has this many rounds, and twice as many while unanswered. So a round may take six tenths of the lease. */
const rounds = 4;
/** All sessions share this abort reason, which no caller sees. Without one, each abort would capture a stack. */
const ended = new Error('The session is not renewed any more.');

const answers = v.array(v.unknown());
const reply = v.union([
  v.tuple([answers, v.tuple([v.number(), v.number(), v.array(v.tuple([v.number(), v.string()]))]), v.boolean()]),
  v.strictTuple([answers]),
]);

class Session {
  readonly clock: Clock;
  readonly #client: CommandClient;
  readonly #runtime: Runtime;
  readonly #leaseMs: number;
  readonly #usableMs: number;
  readonly #onClose: () => void;
  readonly #members = new Map<number, Member>();
  /** The handles of ended members that may be attached. */
  readonly #detached = new Set<number>();
  readonly #alarm: Alarm;
  readonly #leaveLeaps: (() => void) | undefined;
  /** The first round creates the id and the controller, because most sessions end before it. */
  #renewing: { readonly id: string; readonly over: AbortController } | undefined;
  #seen = { number: 0, version: 0 };
  #isClosed = false;
  #lastHandle = 0;
  #lastRound = 0;
  #openRounds = 0;
  #lastRoundAt = Number.NEGATIVE_INFINITY;
  #nextRoundAt = Number.POSITIVE_INFINITY;

  constructor(client: CommandClient, runtime: Runtime, first: Holding, onClose: () => void) {
    this.clock = runtime.clock;
    this.#client = client;
    this.#runtime = runtime;
    this.#leaseMs = first.leaseMs;
    this.#usableMs = first.leaseMs - (first.marginMs ?? 0);
    this.#onClose = onClose;
    this.#alarm = new Alarm(runtime.clock, () => this.#wake());
    this.#leaveLeaps = runtime.clock.leaps?.join({
      renew: () => void this.#renew(),
      isRenewing: () => this.#openRounds > 0,
      hasRenewed: (since) => this.#members.values().every(({ lease }) => lease.beganAt >= since),
      onLeap: (ms) => {
        for (const member of this.#members.values()) member.extend(later(member.lease, ms));
      },
    });
  }

  add(holding: Holding): Member {
    const member = new Member(this, holding, ++this.#lastHandle);
    this.#members.set(member.handle, member);
    this.#planFor(member);
    return member;
  }

  /** An empty session is not renewed, so all that it leaves behind expires. */
  remove({ handle, attachedTo, holding }: Member): void {
    this.#members.delete(handle);
    if (attachedTo !== undefined) this.#detached.add(handle);
    if (!holding.isOneOfSeries || this.#renewing !== undefined) this.closeIfEmpty();
  }

  loseAll(reason: LossReason): void {
    for (const member of [...this.#members.values()]) member.lose(reason);
  }

  closeIfEmpty(): void {
    if (this.#members.size > 0 || this.#isClosed) return;
    this.#isClosed = true;
    this.#alarm.cancel();
    this.#renewing?.over.abort(ended);
    this.#leaveLeaps?.();
    this.#onClose();
  }

  get #periodMs(): number {
    return this.#usableMs / rounds;
  }

  #planFor({ lease }: Member): void {
    const dueAt = Math.max(lease.beganAt + this.#periodMs, this.#lastRoundAt + this.#periodMs / 2);
    this.#nextRoundAt = Math.min(this.#nextRoundAt, dueAt);
    this.#alarm.setBy(Math.min(this.#nextRoundAt, lease.endsAt));
  }

  #plan(): void {
    this.#nextRoundAt = Number.POSITIVE_INFINITY;
    this.#alarm.set(Number.POSITIVE_INFINITY);
    for (const member of this.#members.values()) this.#planFor(member);
  }

  #wake(): Promise<void> | undefined {
    for (const member of [...this.#members.values()]) member.check();
    this.closeIfEmpty();
    this.#plan();
    return this.clock.now() >= this.#nextRoundAt ? this.#renew() : undefined;
  }

  async #renew(): Promise<void> {
    this.#renewing ??= { id: this.#runtime.rng.bytes(8).toHex(), over: new AbortController() };
    const { id, over } = this.#renewing;
    const lease = leaseFromNow(this.clock, this.#usableMs);
    const round = { number: ++this.#lastRound, lease, signal: over.signal, timeoutMs: lease.endsAt - lease.beganAt };
    this.#lastRoundAt = lease.beganAt;
    const renewals = this.#renewalsAt(lease.beganAt);
    this.#plan();
    if (round.signal.aborted) return;
    this.#openRounds += 1;
    const sent = batchesOf(renewals, [...this.#detached]).map((batch) => this.#send(id, batch, round));
    const hasMore = await Promise.all(sent.map((one) => one.catch((error: unknown) => this.#fail(error, round))));
    this.#openRounds -= 1;
    if (round.signal.aborted) return;
    if (hasMore.includes(true)) await this.#renew();
    else this.#plan();
  }

  /** Young holdings wait for the next round: most of them end before it. */
  #renewalsAt(now: number): Renewal[] {
    const youthMs = this.clock.leaps?.aheadMs === undefined ? this.#periodMs / 2 : 0;
    return [...this.#members.values()].flatMap((member): Renewal[] => {
      const isYoung = member.holding.attaches === true && now - member.lease.beganAt < youthMs;
      const isAttached = (member.attachedTo ?? 0) > 0;
      const command = isAttached || isYoung || member.isOver ? undefined : member.holding.renewal();
      return command === undefined ? [] : [{ member, command }];
    });
  }

  /** Returns true if more holdings have ended than the answer can name. */
  async #send(id: string, { attach, carry, detach }: Batch, round: Round): Promise<boolean> {
    for (const { member } of attach) member.attachedTo ??= 0;
    const command = {
      kind: 'sessions.renew',
      id,
      round: round.number,
      seen: [this.#seen.number, this.#seen.version],
      leaseMs: this.#leaseMs,
      attach: attach.map(({ member, command }) => [member.handle, command]),
      carry: carry.map(({ command }) => command),
      detach,
    };
    const answer = await this.#client.submit(command, { ...round, isUrgent: true, isRenewal: true });
    const [answered, session, areAttached] = parseReply(reply, unwrap(answer));
    const [number, version = 0, endings = []] = session ?? [];
    for (const [handle, reason] of endings) this.#members.get(handle)?.lose(lossReasonOf(reason));
    for (const [at, { member }] of [...attach, ...carry].entries()) {
      const isRenewed = this.#read(member, answerIn(answered[at]), round);
      if (isRenewed && areAttached && at < attach.length) member.attachedTo = number;
    }
    if (number === undefined) return false;
    if (number > 0 && (number !== this.#seen.number || version > this.#seen.version)) this.#seen = { number, version };
    if (number > 0) for (const handle of detach) this.#detached.delete(handle);
    for (const member of this.#members.values()) {
      if (!member.attachedTo) continue;
      // Another number means that the session had ended. The holding's own renewal tells whether it is still there.
      if (member.attachedTo === number) member.extend(round.lease);
      else member.attachedTo = 0;
    }
    return endings.length === maxEnded && round.number === this.#lastRound;
  }

  /** Returns true if the holding was renewed. */
  #read(member: Member, answer: Answer, { lease }: Round): boolean {
    if (member.isOver) return false;
    const { onAnswer = lossIn, what } = member.holding;
    try {
      const lost = onAnswer(answer);
      if (lost !== undefined) member.lose(lost);
      else member.extend(lease);
      return lost === undefined;
    } catch (error) {
      this.#runtime.onError(error, `renewing ${what}`);
      return false;
    }
  }

  #fail(error: unknown, { signal }: Round): undefined {
    if (signal.aborted || isRetryable(error)) return;
    if (isQuorateError(error, 'STOPPED')) this.loseAll('stopped');
    else this.#runtime.onError(error, 'renewing what this node holds');
  }
}

const lossIn = (answer: Answer): LossReason | undefined =>
  answer.ok ? undefined : lossReasonOf(answer.data['reason']);

interface Batch {
  readonly attach: Renewal[];
  readonly carry: Renewal[];
  readonly detach: number[];
}

/** The renewals of one command leave room for the handles and the other fields. */
const maxRenewalBytes = maxCommandBytes - 2_048;

/** Divides a round into commands. There is at least one. */
function batchesOf(renewals: readonly Renewal[], detached: number[]): Batch[] {
  const next = (): Batch => ({ attach: [], carry: [], detach: detached.splice(0, maxChanges) });
  let [batch, bytes] = [next(), 0];
  const batches = [batch];
  for (const renewal of renewals) {
    const { member, command } = renewal;
    const { holding } = member;
    const size = encodePayload(command, maxCommandBytes).length;
    const isFull = holding.attaches
      ? batch.attach.length === maxChanges
      : batch.carry.some((other) => other.command.kind === command.kind);
    if (isFull || bytes + size > maxRenewalBytes) {
      batch = next();
      bytes = 0;
      batches.push(batch);
    }
    batch[holding.attaches ? 'attach' : 'carry'].push(renewal);
    bytes += size;
  }
  while (detached.length > 0) batches.push(next());
  return batches;
}
