/**
 * The participant's side of the zone protocol. It sends arrivals to the aggregator, and trusts an outcome only if it is
 * certified or comes directly from the validators, and has counted the arrival.
 */

import * as v from 'valibot';
import { QuorateError } from '../../../../base/errors.ts';
import type { NodeId } from '../../../../base/identity/node-id.ts';
import type { Clock } from '../../../../base/runtime/clock.ts';
import type { Value } from '../../../../base/value.ts';
import type { Certificate } from '../../../store/certificates/certificate.ts';
import { decodeCertificate } from '../../../store/certificates/certificate-codec.ts';
import type { BarrierView } from './barrier-view.ts';
import {
  arrivalBytes,
  arrivalTag,
  atSchema,
  type Counted,
  countedSchema,
  type GenerationRef,
  keyOf,
  type Outcome,
  participantOf,
} from './commands.ts';
import type { Attempt, AttemptWithNonce } from './group-client.ts';
import { Mailbox } from './mailbox.ts';
import type { NetworkZoneLink } from './network-zone-link.ts';
import type { AggregatorParts } from './zone-aggregator.ts';
import type { OverFrame, ZoneFrame } from './zone-frames.ts';

/**
 * An aggregator that has not replied within this time is bypassed. A few round trips within a zone, in milliseconds.
 */
const answerMs = 250;
/** An aggregator that accepted an arrival and did not relay it is bypassed for this long, in milliseconds. */
const distrustMs = 60_000;
/** How long the aggregator waits for more arrivals if the expected number is unknown, in milliseconds. */
const unknownShareMs = 5;
const maxBatchDelayMs = 1_000;
const maxRemembered = 64;

/** `verifyCertificate` with the mesh's trust. Returns what a certificate proves, or throws `CERTIFICATE_INVALID`. */
export type CheckCertificate = (certificate: Certificate) => { readonly query: Value; readonly statement: Value };

/** The outcome, `taken` (the aggregator accepted the arrival), or `bypass` (contact the validators directly). */
export type AggregatorReply = Outcome | 'taken' | 'bypass';

/** An attempt that was sent to an aggregator. */
export interface RelayedAttempt extends Attempt {
  readonly by: NodeId;
  readonly mailbox: Mailbox<AggregatorReply>;
  /** True once the aggregator has accepted the arrival. */
  isTaken: boolean;
}

export interface ParticipantParts extends AggregatorParts {
  readonly link: Pick<NetworkZoneLink, 'aggregator'>;
  readonly check: CheckCertificate;
}

export class ZoneParticipant {
  readonly #parts: ParticipantParts;
  readonly #clock: Clock;
  readonly #waiting = new Set<RelayedAttempt>();
  readonly #distrusted = new Map<NodeId, number>();
  readonly #suspected = new Set<NodeId>();
  readonly #asking = new Set<string>();

  constructor(parts: ParticipantParts) {
    this.#parts = parts;
    this.#clock = parts.store.clock;
  }

  isAggregator(node: NodeId, barrier: string): boolean {
    return this.#parts.link.aggregator(barrier) === node;
  }

  /** Notes that an aggregator did not forward an outcome. The first time is tolerated: it may have been in flight. */
  suspect(node: NodeId): void {
    if (this.#suspected.delete(node)) this.distrust(node);
    else if (this.#suspected.size < maxRemembered) this.#suspected.add(node);
  }

  distrust(node: NodeId): void {
    // There is one aggregator at a time, so the table only fills up if the zone's membership keeps changing.
    if (this.#distrusted.size >= maxRemembered) this.#distrusted.clear();
    this.#distrusted.set(node, this.#clock.now() + distrustMs);
  }

  /** Sends the arrival to the aggregator. Returns undefined if the aggregator does not accept it promptly. */
  async arrive(
    arrival: AttemptWithNonce,
    barrier: BarrierView,
    signal: AbortSignal,
  ): Promise<RelayedAttempt | undefined> {
    const by = this.#parts.link.aggregator(arrival.at.id);
    if ((this.#distrusted.get(by) ?? 0) > this.#clock.now()) return undefined;
    const relayed: RelayedAttempt = { ...arrival, by, mailbox: new Mailbox(this.#clock), isTaken: false };
    this.#waiting.add(relayed);
    let isTaken = false;
    try {
      const isSent = this.#parts.send(by, this.#frame(arrival, barrier));
      const reply = isSent ? await relayed.mailbox.next(answerMs, signal) : undefined;
      if (typeof reply === 'object') relayed.mailbox.put(reply);
      isTaken = reply !== undefined && reply !== 'bypass';
      return isTaken ? relayed : undefined;
    } finally {
      if (!isTaken) this.leave(relayed);
    }
  }

  leave(relayed: RelayedAttempt): void {
    this.#waiting.delete(relayed);
  }

  onAnswer(from: NodeId, { t, at, as, attempt }: Extract<ZoneFrame, { t: 'taken' | 'refused' }>): void {
    for (const waiting of this.#waiting) {
      if (waiting.by !== from || waiting.as !== as || waiting.attempt !== attempt || keyOf(waiting.at) !== keyOf(at))
        continue;
      waiting.isTaken = t === 'taken';
      waiting.mailbox.put(t === 'taken' ? 'taken' : 'bypass');
      // An outcome that follows is for the node's other participants. It must not replace the refusal.
      if (t === 'refused') this.leave(waiting);
    }
  }

  onOver(from: NodeId, frame: OverFrame): void {
    // The outcome is only for the arrivals that this aggregator took before. Others may have come after the end.
    const concerned = [...this.#waiting].filter(({ at, by, isTaken }) => {
      return isTaken && by === from && keyOf(at) === keyOf(frame.at);
    });
    if (concerned.length === 0) return;
    // If this node is the aggregator, the outcome came directly from the validators.
    if (from === this.#parts.store.self) {
      this.#suspected.delete(from);
      for (const { mailbox } of concerned) mailbox.put(frame.outcome);
      return;
    }
    const ended = this.#certified(frame);
    if (ended === undefined) {
      void this.#ask(frame.at, concerned);
      return;
    }
    this.#suspected.delete(from);
    this.#deliverOutcome(concerned, ended);
  }

  onGone(node: NodeId): void {
    for (const { by, mailbox } of this.#waiting) if (by === node) mailbox.put('bypass');
  }

  #frame(arrival: AttemptWithNonce, barrier: BarrierView): ZoneFrame {
    const { store } = this.#parts;
    const { time } = barrier;
    const signature = store.sign(arrivalBytes({ ...arrival, zone: store.zone, time }));
    const share = barrier.shareOf(store.zone);
    // Short enough that the arrival is relayed before its first renewal.
    const patienceMs = share === 0 ? unknownShareMs : Math.min(maxBatchDelayMs, Math.floor(barrier.renewMs / 4));
    return { t: 'arrive', ...arrival, zone: store.zone, time, signature, share, patienceMs };
  }

  #certified({ at, certificate }: OverFrame): Counted | undefined {
    const { check, group } = this.#parts;
    if (certificate === null) return undefined;
    try {
      const { query, statement } = check(decodeCertificate(certificate));
      const asked = v.safeParse(askedSchema, query);
      const said = v.safeParse(countedSchema, statement);
      if (asked.success && said.success && keyOf(asked.output.at) === keyOf(at)) return said.output;
    } catch (error) {
      if (!(error instanceof QuorateError)) throw error;
    }
    group.counters.refused += 1;
    return undefined;
  }

  async #ask(at: GenerationRef, concerned: readonly RelayedAttempt[]): Promise<void> {
    const key = keyOf(at);
    if (this.#asking.has(key)) return;
    this.#asking.add(key);
    const ended = await this.#parts.group.counted(at);
    this.#asking.delete(key);
    if (ended !== undefined) this.#deliverOutcome(concerned, ended);
  }

  /** An arrival that was not counted goes to the validators directly, and so to a later generation. */
  #deliverOutcome(concerned: readonly RelayedAttempt[], { outcome, counted }: Counted): void {
    const tags = new Set(counted);
    for (const waiting of concerned) {
      if (!this.#waiting.has(waiting)) continue;
      const tag = arrivalTag(participantOf(this.#parts.store.self, waiting.as), waiting.attempt);
      waiting.mailbox.put(tags.has(tag) ? outcome : 'bypass');
    }
  }
}

const askedSchema = v.strictObject({ kind: v.literal('barrier.counted'), at: atSchema });
