/**
 * The aggregator of a zone. It collects the arrivals of one generation, submits them in one command, and forwards the
 * outcome. It makes no decisions: each arrival is signed by its node, and after any error the participants contact the
 * validators directly.
 */

import { QuorateError } from '../../../../base/errors.ts';
import type { NodeId } from '../../../../base/identity/node-id.ts';
import type { Timer } from '../../../../base/runtime/clock.ts';
import { Allowances } from '../../../../p2p/limits/allowance.ts';
import { encodeCertificate } from '../../certificates/certificate-codec.ts';
import type { CoordinationTools } from '../../client/tools.ts';
import type { Counting } from './barrier.ts';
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
const maxGatherings = 1_000;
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

interface Gathering {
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
  timer: Timer | undefined;
  /** When `timer` is due. */
  flushAt: number;
  readonly forget: Timer;
  readonly unsubscribe: () => void;
}

/** Maximum size of a certificate. It leaves room in the message for the names of the missing participants. */
const maxCertificateBytes = maxZoneMessageBytes - 64 * 1024;

export interface AggregatorParts {
  readonly tools: CoordinationTools;
  readonly group: GroupClient;
  readonly counters: Counting;
  readonly send: (to: NodeId, frame: ZoneFrame) => boolean;
}

export class ZoneAggregator {
  readonly #parts: AggregatorParts;
  readonly #gatherings = new Map<string, Gathering>();
  readonly #refusals: Allowances;
  readonly #commands: Allowances;

  constructor(parts: AggregatorParts) {
    this.#parts = parts;
    this.#refusals = new Allowances(parts.tools.clock, refusalsPerSecond, maxPerNode);
    this.#commands = new Allowances(parts.tools.clock, commandsPerSecond, maxPerNode);
  }

  onArrive(from: NodeId, frame: ArriveFrame): void {
    const gathering = this.#admit(from, frame);
    const { at, as, attempt, time, signature } = frame;
    if (gathering === undefined) {
      this.#parts.counters.refused += 1;
      this.#parts.send(from, { t: 'refused', at, as, attempt });
      return;
    }
    const key = `${from}/${as}`;
    if (gathering.entries.has(key)) this.#refusals.of(from).take(1);
    gathering.entries.set(key, { node: from, as, attempt, time, signature: new Uint8Array(signature) });
    gathering.unsent.add(key);
    gathering.share = Math.max(gathering.share, frame.share);
    this.#parts.send(from, { t: 'taken', at, as, attempt });
    if (gathering.share > 0 && gathering.entries.size >= gathering.share) this.#flush(gathering);
    else this.#flushWithin(gathering, frame.patienceMs);
  }

  stop(): void {
    for (const gathering of [...this.#gatherings.values()]) this.#drop(gathering);
  }

  #admit(from: NodeId, frame: ArriveFrame): Gathering | undefined {
    if (frame.zone !== this.#parts.tools.zone || this.#refusals.of(from).left < 1) return undefined;
    const known = this.#gatherings.get(keyOf(frame.at));
    // Further arrivals could hold the outcome back without end, or be mistaken for ones that it counted.
    if (known?.outcome !== undefined) return undefined;
    if (known === undefined && this.#gatherings.size >= maxGatherings) return undefined;
    if (known !== undefined && !known.entries.has(`${from}/${frame.as}`)) {
      const ofNode = [...known.entries.values()].filter(({ node }) => node === from).length;
      if (ofNode >= maxPerNode) return undefined;
    }
    // The first arrival that is not submitted yet causes a command. Later ones join it.
    const isFirst = known === undefined || known.unsent.size === 0;
    if (isFirst && from !== this.#parts.tools.self && !this.#commands.of(from).allows()) return undefined;
    // The channel authenticates the node. The validators check the signature; a bad one does not affect other arrivals.
    return known ?? this.#begin(frame.at);
  }

  #begin(at: GenerationRef): Gathering {
    const { tools, group } = this.#parts;
    const gathering: Gathering = {
      at,
      entries: new Map(),
      unsent: new Set(),
      inFlight: 0,
      outcome: undefined,
      isConcluded: false,
      share: 0,
      timer: undefined,
      flushAt: 0,
      forget: tools.clock.after(forgetMs, () => this.#drop(gathering)),
      unsubscribe: group.hear(at.id, {
        onEnd: (ended) => {
          if (endedOf(ended) === keyOf(at)) void this.#conclude(gathering, ended.outcome);
        },
        onDoubt: () => void this.#look(gathering),
      }),
    };
    this.#gatherings.set(keyOf(at), gathering);
    return gathering;
  }

  /** The least patient participant sets the time, so that no node can make the others wait. */
  #flushWithin(gathering: Gathering, patienceMs: number): void {
    const { clock } = this.#parts.tools;
    const flushAt = clock.now() + patienceMs;
    if (gathering.timer !== undefined && gathering.flushAt <= flushAt) return;
    gathering.timer?.cancel();
    gathering.flushAt = flushAt;
    gathering.timer = clock.after(patienceMs, () => this.#flush(gathering));
  }

  #flush(gathering: Gathering): void {
    gathering.timer?.cancel();
    gathering.timer = undefined;
    const keys = [...gathering.unsent];
    gathering.unsent.clear();
    for (let from = 0; from < keys.length; from += maxRelayedArrivals) {
      void this.#submit(gathering, keys.slice(from, from + maxRelayedArrivals));
    }
  }

  async #submit(gathering: Gathering, keys: readonly string[]): Promise<void> {
    const { at, entries } = gathering;
    const { zone } = this.#parts.tools;
    const arrivals = keys.flatMap((key) => entries.get(key) ?? []);
    this.#parts.counters.relayCommands += 1;
    this.#parts.counters.relayed += arrivals.length;
    gathering.inFlight += 1;
    try {
      const { standing, refused } = await this.#parts.group.relay({ at, zone, arrivals });
      if (standing.state === 'over') gathering.outcome = standing.outcome;
      for (const index of refused) this.#refuse(gathering, arrivals[index]);
    } catch (error) {
      if (!(error instanceof QuorateError)) this.#parts.tools.onError(error, 'relaying arrivals at a barrier');
      for (const arrival of arrivals) this.#refuse(gathering, arrival);
    }
    gathering.inFlight -= 1;
    if (gathering.outcome !== undefined) await this.#conclude(gathering, gathering.outcome);
  }

  #refuse(gathering: Gathering, arrival: RelayedArrival | undefined): void {
    if (arrival === undefined) return;
    this.#refusals.of(arrival.node).take(1);
    const key = `${arrival.node}/${arrival.as}`;
    if (gathering.entries.get(key) !== arrival) return;
    gathering.entries.delete(key);
    const { node, as, attempt } = arrival;
    this.#parts.send(node, { t: 'refused', at: gathering.at, as, attempt });
    if (gathering.entries.size === 0) this.#drop(gathering);
  }

  async #look(gathering: Gathering): Promise<void> {
    const ended = await this.#parts.group.counted(gathering.at);
    if (ended !== undefined) await this.#conclude(gathering, ended.outcome);
  }

  /**
   * Forwards the outcome, once it is known which arrivals the validators have counted. All other arrivals are refused
   * first, so that their participants arrive at the next generation instead of passing with this one.
   */
  async #conclude(gathering: Gathering, outcome: Outcome): Promise<void> {
    gathering.outcome = outcome;
    const isDropped = this.#gatherings.get(keyOf(gathering.at)) !== gathering;
    if (gathering.inFlight > 0 || gathering.isConcluded || isDropped) return;
    gathering.isConcluded = true;
    for (const key of gathering.unsent) this.#refuse(gathering, gathering.entries.get(key));
    gathering.unsent.clear();
    const { tools, send } = this.#parts;
    const nodes = new Set([...gathering.entries.values()].map(({ node }) => node));
    const frame = { t: 'over', at: gathering.at, outcome } as const;
    // This node received the outcome from the validators, so it needs no certificate for itself.
    if (nodes.delete(tools.self)) send(tools.self, { ...frame, certificate: null });
    if (nodes.size > 0) {
      const certificate = await this.#certificate(gathering.at);
      for (const node of nodes) send(node, { ...frame, certificate });
    }
    // Only now, so that arrivals are refused until the outcome is sent.
    this.#drop(gathering);
  }

  /**
   * Returns the encoded certificate, or null if it is unavailable or too large. Participants then query the validators.
   */
  async #certificate(at: GenerationRef): Promise<Uint8Array | null> {
    try {
      const certificate = encodeCertificate(await this.#parts.group.certify(at));
      return certificate.length > maxCertificateBytes ? null : certificate;
    } catch (error) {
      if (!(error instanceof QuorateError)) this.#parts.tools.onError(error, 'certifying the end of a barrier');
      return null;
    }
  }

  #drop(gathering: Gathering): void {
    gathering.timer?.cancel();
    gathering.timer = undefined;
    gathering.forget.cancel();
    gathering.unsubscribe();
    if (this.#gatherings.get(keyOf(gathering.at)) === gathering) this.#gatherings.delete(keyOf(gathering.at));
  }
}
