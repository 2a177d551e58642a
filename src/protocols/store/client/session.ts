/**
 * The client's side of a session (`machine/sessions.ts`): it renews all holdings with one lease length, in rounds.
 *
 * A round is one command, unless many holdings are new or gone. A release that fails needs no care: the next round
 * detaches the holding, and it expires. On a bad link an answer may take most of the lease and still be useful. So each
 * round waits until its answer would be too late, and further rounds begin meanwhile.
 */

import * as v from 'valibot';
import { encodePayload } from '../../../base/encoding/payload.ts';
import { isQuorateError } from '../../../base/errors.ts';
import { Alarm } from '../../../base/runtime/alarm.ts';
import type { Clock, Rng } from '../../../base/runtime/clock.ts';
import type { Answer } from '../machine/context.ts';
import { maxCommandBytes } from '../machine/limits.ts';
import { maxChanges, maxEnded } from '../machine/sessions.ts';
import type { OrderingOptions } from '../options.ts';
import { answerIn, parseReply, unwrap } from './answers.ts';
import { type CommandClient, isRetryable } from './client.ts';
import { type Lease, type LossReason, leaseFromNow, leftOf, lossReasonOf } from './lease.ts';
import type { Sent } from './ordering.ts';

/** Something that this process holds at the validators, and keeps while it is alive. */
export interface Holding {
  /** For reports of errors. */
  readonly what: string;
  readonly leaseMs: number;
  /** Counted from before the command that acquired it was sent. */
  readonly lease: Lease;
  /** How much earlier than usual the lease ends here. Default 0. */
  readonly marginMs?: number;
  /** True if its reducer has `leases`: its renewal is then sent only once. Otherwise each round carries it. */
  readonly attaches?: boolean;
  /** True if another is likely to follow it at once. The session then keeps its timer for that one. */
  readonly isOneOfSeries?: boolean;
  /** Returns the command that renews it alone. It may end the holding instead. */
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

interface SessionParts {
  readonly client: CommandClient;
  readonly clock: Clock;
  readonly rng: Rng;
  readonly onError: (error: unknown, where: string) => void;
}

/** The sessions of a process with one group: one for each lease length, while it holds something. */
export class Sessions {
  readonly #parts: SessionParts;
  readonly #open = new Map<number, Session>();

  constructor(parts: SessionParts) {
    this.#parts = parts;
  }

  /** Renews the holding until it is ended or lost. */
  keep(holding: Holding): KeptLease {
    const { leaseMs, marginMs = 0 } = holding;
    const key = leaseMs + marginMs / leaseMs;
    let session = this.#open.get(key);
    if (session === undefined) {
      session = new Session(this.#parts, holding, () => this.#open.delete(key));
      this.#open.set(key, session);
    }
    return session.add(holding);
  }

  /** Call it when a series of holdings has ended, so that no timer is left. */
  closeIdle(): void {
    for (const session of this.#open.values()) session.closeIfEmpty();
  }
}

class Member implements KeptLease {
  readonly holding: Holding;
  readonly handle: number;
  lease: Lease;
  /** The number of the session that it is attached to, or 0. Undefined until that was first tried. */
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

type Renewal = readonly [Member, Sent];

interface Round extends OrderingOptions {
  readonly number: number;
  readonly lease: Lease;
  readonly signal: AbortSignal;
}

/** Rounds per lease; twice as many while unanswered. So a round may take six tenths of the lease. */
const rounds = 4;
/** Nobody sees it. Without a reason, each abort would capture a stack. */
const ended = new Error('The session is not renewed any more.');

const answers = v.array(v.unknown());
const reply = v.union([
  v.tuple([answers, v.tuple([v.number(), v.number(), v.array(v.tuple([v.number(), v.string()]))]), v.boolean()]),
  v.strictTuple([answers]),
]);

class Session {
  readonly clock: Clock;
  readonly #parts: SessionParts;
  readonly #leaseMs: number;
  readonly #usableMs: number;
  readonly #onClose: () => void;
  readonly #members = new Map<number, Member>();
  /** The handles of ended members that may be attached. */
  readonly #detached = new Set<number>();
  readonly #alarm: Alarm;
  /** Made by the first round. Most sessions end before that. */
  #renewing: { readonly id: string; readonly over: AbortController } | undefined;
  #seen: readonly [number: number, version: number] = [0, 0];
  #isClosed = false;
  #lastHandle = 0;
  #lastRound = 0;
  #lastRoundAt = Number.NEGATIVE_INFINITY;
  #nextRoundAt = Number.POSITIVE_INFINITY;

  constructor(parts: SessionParts, first: Holding, onClose: () => void) {
    this.clock = parts.clock;
    this.#parts = parts;
    this.#leaseMs = first.leaseMs;
    this.#usableMs = first.leaseMs - (first.marginMs ?? 0);
    this.#onClose = onClose;
    this.#alarm = new Alarm(parts.clock, () => this.#wake());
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

  closeIfEmpty(): void {
    if (this.#members.size > 0 || this.#isClosed) return;
    this.#isClosed = true;
    this.#alarm.cancel();
    this.#renewing?.over.abort(ended);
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
    this.#renewing ??= { id: Buffer.from(this.#parts.rng.bytes(8)).toString('hex'), over: new AbortController() };
    const { id, over } = this.#renewing;
    const lease = leaseFromNow(this.clock, this.#usableMs);
    const round = { number: ++this.#lastRound, lease, signal: over.signal, timeoutMs: lease.endsAt - lease.beganAt };
    this.#lastRoundAt = lease.beganAt;
    const renewals = this.#renewalsAt(lease.beganAt);
    this.#plan();
    if (round.signal.aborted) return;
    const sent = batchesOf(renewals, [...this.#detached]).map((batch) => this.#send(id, batch, round));
    const hasMore = await Promise.all(sent.map((one) => one.catch((error: unknown) => this.#fail(error, round))));
    if (round.signal.aborted) return;
    if (hasMore.includes(true)) await this.#renew();
    else this.#plan();
  }

  /** Young holdings wait for the next round: most of them end before it. */
  #renewalsAt(now: number): Renewal[] {
    return [...this.#members.values()].flatMap((member): Renewal[] => {
      const isYoung = member.holding.attaches === true && now - member.lease.beganAt < this.#periodMs / 2;
      const isAttached = (member.attachedTo ?? 0) > 0;
      const command = isAttached || isYoung || member.isOver ? undefined : member.holding.renewal();
      return command === undefined ? [] : [[member, command]];
    });
  }

  /** Returns true if more holdings have ended than the answer can name. */
  async #send(id: string, { attach, carry, detach }: Batch, round: Round): Promise<boolean> {
    for (const [member] of attach) member.attachedTo ??= 0;
    const command = {
      kind: 'sessions.renew',
      id,
      round: round.number,
      seen: this.#seen,
      leaseMs: this.#leaseMs,
      attach: attach.map(([{ handle }, renewal]) => [handle, renewal]),
      carry: carry.map(([, renewal]) => renewal),
      detach,
    };
    const answer = await this.#parts.client.submit(command, round);
    const [answered, session, areAttached] = parseReply(reply, unwrap(answer));
    const [number, version = 0, endings = []] = session ?? [];
    for (const [handle, reason] of endings) this.#members.get(handle)?.lose(lossReasonOf(reason));
    for (const [at, [member]] of [...attach, ...carry].entries()) {
      const isRenewed = this.#read(member, answerIn(answered[at]), round);
      if (isRenewed && areAttached && at < attach.length) member.attachedTo = number;
    }
    if (number === undefined) return false;
    if (number > 0 && (number !== this.#seen[0] || version > this.#seen[1])) this.#seen = [number, version];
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
      this.#parts.onError(error, `renewing ${what}`);
      return false;
    }
  }

  #fail(error: unknown, { signal }: Round): undefined {
    if (signal.aborted || isRetryable(error)) return;
    if (isQuorateError(error, 'STOPPED')) for (const member of [...this.#members.values()]) member.lose('stopped');
    else this.#parts.onError(error, 'renewing what this node holds');
  }
}

const lossIn = (answer: Answer): LossReason | undefined =>
  answer.ok ? undefined : lossReasonOf(answer.data['reason']);

interface Batch {
  readonly attach: Renewal[];
  readonly carry: Renewal[];
  readonly detach: number[];
}

/** Leaves room for the handles and the other fields. */
const maxRenewalBytes = maxCommandBytes - 2_048;

/** Divides a round into commands. There is at least one. */
function batchesOf(renewals: readonly Renewal[], detached: number[]): Batch[] {
  const next = (): Batch => ({ attach: [], carry: [], detach: detached.splice(0, maxChanges) });
  let [batch, bytes] = [next(), 0];
  const batches = [batch];
  for (const renewal of renewals) {
    const [{ holding }, command] = renewal;
    const size = encodePayload(command, maxCommandBytes).length;
    const isFull = holding.attaches
      ? batch.attach.length === maxChanges
      : batch.carry.some(([, { kind }]) => kind === command.kind);
    if (isFull || bytes + size > maxRenewalBytes) {
      [batch, bytes] = [next(), 0];
      batches.push(batch);
    }
    batch[holding.attaches ? 'attach' : 'carry'].push(renewal);
    bytes += size;
  }
  while (detached.length > 0) batches.push(next());
  return batches;
}
