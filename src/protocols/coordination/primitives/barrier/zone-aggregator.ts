/**
 * The aggregator of a zone. It collects the arrivals of one generation, submits them in one command, and forwards the
 * outcome. It makes no decisions: each arrival is signed by its node, and after any error the participants contact the
 * validators directly.
 */

import { QuorateError } from '../../../../base/errors.ts';
import type { NodeId } from '../../../../base/identity/node-id.ts';
import { Alarm } from '../../../../base/runtime/alarm.ts';
import type { Timer } from '../../../../base/runtime/clock.ts';
import { Allowances } from '../../../../p2p/limits/allowance.ts';
import { encodeCertificate } from '../../../store/certificates/certificate-codec.ts';
import type { Store } from '../../../store/store.ts';
import {
  endedOf,
  type GenerationRef,
  keyOf,
  maxRelayedArrivals,
  type Outcome,
  type RelayedArrival,
} from './commands.ts';
import type { GroupClient } from './group-client.ts';
import { type ArriveFrame, maxZoneMessageBytes, type ZoneFrame } from './zone-frames.ts';

/** Maximum number of generations aggregated at once. Further arrivals are refused. */
const maxBatches = 1_000;
/** Maximum number of participants per node in one generation. */
const maxPerNode = 256;
/**
 * Rate limit per node for arrivals that were repeated, or relayed in vain. Honest nodes cause some too, so a node that
 * exceeds it is not banned. Its participants contact the validators directly, at their own cost.
 */
const refusalsPerSecond = 5;
/** Rate limit per node for the commands that it causes. They count against this node's share at the validators. */
const commandsPerSecond = 50;
/**
 * A generation is dropped after this time, in milliseconds. Participants then learn the outcome from their renewals.
 */
const forgetMs = 600_000;

interface Batch {
  readonly at: GenerationRef;
  /** The latest attempt of each participant, by node and name. */
  readonly entries: Map<string, RelayedArrival>;
  /** The keys of the entries that are not submitted yet. */
  readonly unsent: Set<string>;
  /** The number of relay commands that have no reply yet. */
  inFlight: number;
  outcome: Outcome | undefined;
  /** True once the aggregator has begun to forward the outcome. */
  isConcluded: boolean;
  share: number;
  /** The participant with the shortest delay sets this alarm, so that no node can make the others wait. */
  readonly flush: Alarm;
  readonly forget: Timer;
  readonly unsubscribe: () => void;
}

/** Maximum size of a certificate. It leaves room in the message for the names of the missing participants. */
const maxCertificateBytes = maxZoneMessageBytes - 64 * 1024;

export interface AggregatorParts {
  readonly store: Store;
  readonly group: GroupClient;
  readonly send: (to: NodeId, frame: ZoneFrame) => boolean;
}

export class ZoneAggregator {
  readonly #parts: AggregatorParts;
  readonly #batches = new Map<string, Batch>();
  readonly #refusals: Allowances;
  readonly #commands: Allowances;

  constructor(parts: AggregatorParts) {
    this.#parts = parts;
    this.#refusals = new Allowances(parts.store.clock, refusalsPerSecond, maxPerNode);
    this.#commands = new Allowances(parts.store.clock, commandsPerSecond, maxPerNode);
  }

  onArrive(from: NodeId, frame: ArriveFrame): void {
    const batch = this.#admit(from, frame);
    const { at, as, attempt, time, signature } = frame;
    if (batch === undefined) {
      this.#parts.group.counters.refused += 1;
      this.#parts.send(from, { t: 'refused', at, as, attempt });
      return;
    }
    const key = `${from}/${as}`;
    if (batch.entries.has(key)) this.#refusals.of(from).take(1);
    batch.entries.set(key, { node: from, as, attempt, time, signature: new Uint8Array(signature) });
    batch.unsent.add(key);
    batch.share = Math.max(batch.share, frame.share);
    this.#parts.send(from, { t: 'taken', at, as, attempt });
    if (batch.share > 0 && batch.entries.size >= batch.share) this.#flush(batch);
    else batch.flush.setBy(this.#parts.store.clock.now() + frame.patienceMs);
  }

  stop(): void {
    for (const batch of [...this.#batches.values()]) this.#drop(batch);
  }

  #admit(from: NodeId, frame: ArriveFrame): Batch | undefined {
    if (frame.zone !== this.#parts.store.zone || this.#refusals.of(from).left < 1) return undefined;
    const known = this.#batches.get(keyOf(frame.at));
    // Further arrivals could hold the outcome back without end, or be mistaken for ones that it counted.
    if (known?.outcome !== undefined) return undefined;
    if (known === undefined && this.#batches.size >= maxBatches) return undefined;
    if (known !== undefined && !known.entries.has(`${from}/${frame.as}`)) {
      const ofNode = [...known.entries.values()].filter(({ node }) => node === from).length;
      if (ofNode >= maxPerNode) return undefined;
    }
    // The first arrival that is not submitted yet causes a command. Later ones join it.
    const isFirst = known === undefined || known.unsent.size === 0;
    if (isFirst && from !== this.#parts.store.self && !this.#commands.of(from).allows()) return undefined;
    // The channel authenticates the node. The validators check the signature; a bad one does not affect other arrivals.
    return known ?? this.#begin(frame.at);
  }

  #begin(at: GenerationRef): Batch {
    const { store, group } = this.#parts;
    const batch: Batch = {
      at,
      entries: new Map(),
      unsent: new Set(),
      inFlight: 0,
      outcome: undefined,
      isConcluded: false,
      share: 0,
      flush: new Alarm(store.clock, () => this.#flush(batch)),
      forget: store.clock.after(forgetMs, () => this.#drop(batch)),
      unsubscribe: group.subscribe(at.id, {
        onEnd: (ended) => {
          if (endedOf(ended) === keyOf(at)) void this.#conclude(batch, ended.outcome);
        },
        onGap: () => void this.#queryOutcome(batch),
      }),
    };
    this.#batches.set(keyOf(at), batch);
    return batch;
  }

  #flush(batch: Batch): void {
    batch.flush.cancel();
    const keys = [...batch.unsent];
    batch.unsent.clear();
    for (let from = 0; from < keys.length; from += maxRelayedArrivals) {
      void this.#submit(batch, keys.slice(from, from + maxRelayedArrivals));
    }
  }

  async #submit(batch: Batch, keys: readonly string[]): Promise<void> {
    const { at, entries } = batch;
    const { zone } = this.#parts.store;
    const arrivals = keys.flatMap((key) => entries.get(key) ?? []);
    this.#parts.group.counters.relayCommands += 1;
    this.#parts.group.counters.relayed += arrivals.length;
    batch.inFlight += 1;
    try {
      const { status, refused } = await this.#parts.group.relay({ at, zone, arrivals });
      if (status.state === 'over') batch.outcome = status.outcome;
      for (const index of refused) this.#refuse(batch, arrivals[index]);
    } catch (error) {
      if (!(error instanceof QuorateError)) this.#parts.store.onError(error, 'relaying arrivals at a barrier');
      for (const arrival of arrivals) this.#refuse(batch, arrival);
    }
    batch.inFlight -= 1;
    if (batch.outcome !== undefined) await this.#conclude(batch, batch.outcome);
  }

  #refuse(batch: Batch, arrival: RelayedArrival | undefined): void {
    if (arrival === undefined) return;
    this.#refusals.of(arrival.node).take(1);
    const key = `${arrival.node}/${arrival.as}`;
    if (batch.entries.get(key) !== arrival) return;
    batch.entries.delete(key);
    const { node, as, attempt } = arrival;
    this.#parts.send(node, { t: 'refused', at: batch.at, as, attempt });
    if (batch.entries.size === 0) this.#drop(batch);
  }

  async #queryOutcome(batch: Batch): Promise<void> {
    const ended = await this.#parts.group.counted(batch.at);
    if (ended !== undefined) await this.#conclude(batch, ended.outcome);
  }

  /**
   * Forwards the outcome, once it is known which arrivals the validators have counted. All other arrivals are refused
   * first, so that their participants arrive at the next generation instead of passing with this one.
   */
  async #conclude(batch: Batch, outcome: Outcome): Promise<void> {
    batch.outcome = outcome;
    const isDropped = this.#batches.get(keyOf(batch.at)) !== batch;
    if (batch.inFlight > 0 || batch.isConcluded || isDropped) return;
    batch.isConcluded = true;
    for (const key of batch.unsent) this.#refuse(batch, batch.entries.get(key));
    batch.unsent.clear();
    const { store, send } = this.#parts;
    const nodes = new Set([...batch.entries.values()].map(({ node }) => node));
    const frame = { t: 'over', at: batch.at, outcome } as const;
    // This node received the outcome from the validators, so it needs no certificate for itself.
    if (nodes.delete(store.self)) send(store.self, { ...frame, certificate: null });
    if (nodes.size > 0) {
      const certificate = await this.#certificate(batch.at);
      for (const node of nodes) send(node, { ...frame, certificate });
    }
    // Only now, so that arrivals are refused until the outcome is sent.
    this.#drop(batch);
  }

  /**
   * Returns the encoded certificate, or null if it is unavailable or too large. Participants then query the validators.
   */
  async #certificate(at: GenerationRef): Promise<Uint8Array | null> {
    try {
      const certificate = encodeCertificate(await this.#parts.group.certify(at));
      return certificate.length > maxCertificateBytes ? null : certificate;
    } catch (error) {
      if (!(error instanceof QuorateError)) this.#parts.store.onError(error, 'certifying the end of a barrier');
      return null;
    }
  }

  #drop(batch: Batch): void {
    batch.flush.cancel();
    batch.forget.cancel();
    batch.unsubscribe();
    if (this.#batches.get(keyOf(batch.at)) === batch) this.#batches.delete(keyOf(batch.at));
  }
}
