/**
 * Tracks which node may probe an agent whose breaker is open in the whole scope, and whether a probe is running. Pure.
 *
 * A node that wants to call becomes a candidate for the round. `ProbeSchedule` assigns each time slot to one candidate.
 */
import type { NodeId } from '../../../base/identity/node-id.ts';
import { ownerOf } from '../../sharing/owner.ts';
import { longestProbeMs, type RecoveryOptions, recoveryMs } from './node-breaker.ts';
import type { Report } from './report.ts';

export interface Probe {
  readonly generation: number;
  readonly round: number;
  readonly slot: number;
  /** When this node became a candidate. Other nodes use it to verify that the slot belonged to this node. */
  readonly since: number;
  readonly until: number;
}

export interface ProbesOptions extends RecoveryOptions {
  readonly self: NodeId;
  /** Uniquely identifies the pair of breaker and agent. */
  readonly name: string;
  /** Returns the reports of the other live nodes in scope. */
  readonly others: () => ReadonlyMap<NodeId, Report>;
}

export class Probes {
  readonly #options: ProbesOptions;
  #generation = 0;
  #round = 0;
  /** Undefined while the breaker is closed. */
  #schedule: ProbeSchedule | undefined;
  #wants: Report['wants'];
  #probe: Probe | undefined;

  constructor(options: ProbesOptions) {
    this.#options = options;
  }

  get startsAt(): number | undefined {
    return this.#schedule?.startsAt;
  }

  get said(): Pick<Report, 'wants' | 'probe'> {
    return { wants: this.#wants, probe: this.#probe };
  }

  /** Records that the breaker has closed, which invalidates all earlier candidacies. */
  close(generation: number): void {
    this.#generation = generation;
    this.#schedule = undefined;
    this.#wants = undefined;
  }

  open(round: number, at: number): void {
    if (this.#schedule === undefined || round !== this.#round) this.#wants = undefined;
    this.#round = round;
    this.#schedule = new ProbeSchedule(
      `${this.#options.name} ${this.#generation} ${round}`,
      at + recoveryMs(round, this.#options),
    );
  }

  /** Returns a probe if it is this node's turn. Either way, it registers this node as a candidate. */
  take(wall: number, until: number): Probe | undefined {
    const schedule = this.#schedule;
    if (schedule === undefined) return undefined;
    this.#wants ??= { round: this.#round, at: wall };
    if (wall < schedule.startsAt || this.#isUnderWay(schedule, wall)) return undefined;
    const slot = schedule.slotAt(wall);
    if (!this.#isMyTurn(schedule, slot, wall)) return undefined;
    const latest = schedule.startOf(slot) + longestProbeMs(this.#options);
    const { round, at: since } = this.#wants;
    this.#probe = { generation: this.#generation, round, slot, since, until: Math.min(until, latest) };
    return this.#probe;
  }

  end(probe: Probe): void {
    if (this.#probe === probe) this.#probe = undefined;
  }

  /** Reports whether the slot belonged to `node`. `since` gives its candidacy if it has moved on to the next round. */
  wasTurnOf(node: NodeId, slot: number, since?: number): boolean {
    const former = since === undefined ? undefined : { node, since };
    return slot >= 0 && this.#schedule?.prober(slot, this.#candidates(former)) === node;
  }

  mayHaveBegun(slot: number, wall: number): boolean {
    return this.#schedule !== undefined && slot <= this.#schedule.slotAt(wall + settleMs);
  }

  /** Clamps the reported end of a probe to the interval that is possible for its slot. */
  clampEnd(slot: number, at: number): number {
    const start = this.#schedule?.startOf(slot) ?? at;
    return Math.min(Math.max(at, start), start + longestProbeMs(this.#options));
  }

  /** Returns the latest time at which a node became a candidate, capped at `latest` because reports may be false. */
  lastWish(latest: number): number {
    let last = Number.NEGATIVE_INFINITY;
    for (const { since } of this.#candidates()) last = Math.max(last, Math.min(since, latest));
    return last;
  }

  nextSlotMs(wall: number): number {
    const schedule = this.#schedule;
    if (schedule === undefined) return 0;
    return (wall < schedule.startsAt ? schedule.startsAt : schedule.startOf(schedule.slotAt(wall) + 1)) - wall;
  }

  *#candidates(former?: Candidate): Iterable<Candidate> {
    if (former !== undefined) yield former;
    if (this.#wants !== undefined) yield { node: this.#options.self, since: this.#wants.at };
    for (const [node, { wants, generation }] of this.#options.others()) {
      if (node === former?.node || wants?.round !== this.#round || generation < this.#generation) continue;
      yield { node, since: wants.at };
    }
  }

  #isMyTurn(schedule: ProbeSchedule, slot: number, wall: number): boolean {
    const { self, others } = this.#options;
    if (others().size === 0) return true;
    if (!this.wasTurnOf(self, slot)) return false;
    // A probe started in the second half of a slot might not be visible to other nodes before the next slot begins.
    return wall < schedule.startOf(slot) + slotMs - settleMs || this.wasTurnOf(self, slot + 1);
  }

  /** Reports whether any node is probing. Another node's probe counts only in its own slot, and for a bounded time. */
  #isUnderWay(schedule: ProbeSchedule, wall: number): boolean {
    if (this.#probe !== undefined && wall < this.#probe.until) return true;
    for (const [node, { probe, generation }] of this.#options.others()) {
      if (probe === undefined || generation < this.#generation || probe.round !== this.#round) continue;
      const until = Math.min(probe.until, schedule.startOf(probe.slot) + longestProbeMs(this.#options));
      if (wall < until && this.mayHaveBegun(probe.slot, wall) && this.wasTurnOf(node, probe.slot)) return true;
    }
    return false;
  }
}

export const slotMs = 500;
/** An estimate of clock skew under NTP plus replication delay (each about 10 ms), with a tenfold margin. */
export const settleMs = 250;

export interface Candidate {
  readonly node: NodeId;
  readonly since: number;
}

/**
 * The probe schedule of one round. It picks one node at a time, without messages. `name` uniquely identifies the round.
 *
 * The time after the recovery time is divided into slots, and each slot belongs to one candidate. A candidacy counts
 * only for slots that begin at least `settleMs` later, so all nodes have received it by then. An unused slot is lost.
 *
 * Invariant: two honest nodes probe concurrently only if clock skew plus replication delay exceeds `settleMs`, or
 * during a partition. Each side of a partition has its own probe.
 */
export class ProbeSchedule {
  readonly startsAt: number;
  readonly name: string;

  constructor(name: string, startsAt: number) {
    this.name = name;
    this.startsAt = startsAt;
  }

  slotAt(time: number): number {
    return Math.floor((time - this.startsAt) / slotMs);
  }

  startOf(slot: number): number {
    return this.startsAt + slot * slotMs;
  }

  /** Returns the node that may probe in the slot, or undefined if no node became a candidate in time. */
  prober(slot: number, candidates: Iterable<Candidate>): NodeId | undefined {
    const latest = this.startOf(slot) - settleMs;
    const inTime = [...candidates].filter(({ since }) => since <= latest);
    return ownerOf(
      `${this.name} ${slot}`,
      inTime.map(({ node }) => node),
    );
  }
}
