/**
 * One barrier and its generations. A generation is a set of arrivals. After every change, `verdict` decides whether it
 * opens, breaks or continues. It ends exactly once. Later requests are answered from its record, so retries are safe.
 *
 * Invariants:
 * - An arrival counts once per participant, however often and by whichever route it is submitted.
 * - A withdrawn attempt never counts afterwards.
 * - A node can renew or withdraw only its own arrivals. It cannot arrive for a participant that lives elsewhere.
 * - The arrival of a run is that of `noNode`. It has no lease, and stays wherever its agent moves.
 * - A participant that renews its lease is not lost, even if other nodes report it.
 * - A participant that never arrived is lost once two nodes report it, so one false report cannot break a barrier.
 *   Only a validator of a group that tolerates no fault is trusted alone.
 *
 * Source: the cyclic barrier for shared memory (Hensgen, Finkel, Manber, 1988), with leases added because participants
 * can fail.
 */
import { hash } from 'node:crypto';
import { sameBytes } from '../../../../base/encoding/byte-fields.ts';
import { type NodeId, noNode } from '../../../../base/identity/node-id.ts';
import { type Answer, never } from '../../../store/declare.ts';
import { type GenerationRef, type Outcome, participantOf, tagOf } from './commands.ts';
import { type BarrierConfig, type ExpectedParticipants, expectedOf } from './config.ts';
import type { LocationReport } from './locations.ts';
import { refused } from './refusals.ts';

/** How many ended generations are kept. */
export const maxEnded = 4;
/** Maximum number of names listed when the config does not name the participants. */
const maxNamesGiven = 64;

/** What the rules need of a `Map`. */
export interface Entries<V> {
  readonly size: number;
  get(key: string): V | undefined;
  has(key: string): boolean;
  set(key: string, value: V): void;
  delete(key: string): void;
  clear(): void;
  /** In the order in which the keys were added. */
  entries(): IteratorObject<readonly [string, V]>;
}

export interface Arrival {
  readonly node: NodeId;
  readonly as: string;
  readonly zone: string;
  readonly attempt: number;
  /** The agreed time at which the arrival expires unless it is renewed. */
  readonly until: number;
}

export type Lapsed = readonly [as: string, zone: string];

export interface Ended {
  readonly outcome: Outcome;
  readonly arrivals: Entries<Arrival>;
}

/** The part of a barrier whose size does not depend on its participants. */
export interface Header extends Pick<BarrierConfig, 'onLost' | 'deadlineMs' | 'minimum' | 'leaseMs'> {
  readonly id: string;
  /** A fencing token. A recreated barrier has a higher epoch than its predecessor. */
  readonly epoch: number;
  readonly kind: ExpectedParticipants['kind'];
  readonly expected: number;
  /** Each arrival names it. It changes whenever the validators change a location. */
  nonce: Uint8Array;
  generation: number;
  firstArrivalAt: number | undefined;
}

export function newHeader(id: string, config: BarrierConfig, epoch: number, nonce: Uint8Array): Header {
  const { who, onLost, deadlineMs, minimum, leaseMs } = config;
  const settings = { kind: who.kind, expected: expectedOf(who), onLost, deadlineMs, minimum, leaseMs };
  return { id, epoch, ...settings, nonce, generation: 1, firstArrivalAt: undefined };
}

/** Returns the entries of `Generations.shares`. */
export function sharesOf(who: ExpectedParticipants): readonly (readonly [string, number])[] {
  if (who.kind === 'list') return who.agents.map((agent) => [agent, 1]);
  return who.kind === 'zones' ? who.zones : [];
}

/** A subclass stores the state. An arrival reads and writes only its own entries, unless it ends the generation. */
export abstract class Generations {
  abstract readonly header: Header;
  /** How many participants are expected, by name or by zone, if the config says so. */
  abstract readonly shares: Entries<number>;
  /** Keyed by agent if the config names the participants, otherwise by node and name. */
  abstract readonly arrivals: Entries<Arrival>;
  /** Participants that arrived and whose lease then expired. */
  abstract readonly lapsed: Entries<Lapsed>;
  /** How many of those two each zone has, if the config has zones. */
  abstract readonly arrivedIn: Entries<number>;
  abstract readonly lapsedIn: Entries<number>;
  /** Participants that never arrived and that two nodes reported lost. */
  abstract readonly reported: Entries<true>;
  /** For each named participant with a single loss report, the reporting node. */
  abstract readonly reports: Entries<string>;
  /** The highest attempt that each participant withdrew in this generation. */
  abstract readonly withdrawn: Entries<number>;
  /** The tag of each participant's node. A name that no node knows as an agent has none. */
  abstract readonly locations: Entries<string>;
  /** By participant: the other locations that validators have seen. */
  abstract readonly locationReports: Entries<readonly LocationReport[]>;

  /** May take time in proportion to the participants. */
  abstract config(): BarrierConfig;
  abstract endedOf(generation: number): Ended | undefined;
  /** Returns the time at which the first lease expires. */
  abstract nextLapse(): number | undefined;
  /** Returns the arrivals whose lease has expired, in order of arrival. */
  protected abstract expired(time: number): readonly Arrival[];
  /** Moves the arrivals to the ended generations, and keeps the last `maxEnded` of those. */
  abstract archive(outcome: Outcome): void;

  get at(): GenerationRef {
    const { id, epoch, generation } = this.header;
    return { id, epoch, generation };
  }

  get deadlineAt(): number | undefined {
    const { firstArrivalAt, deadlineMs } = this.header;
    return firstArrivalAt === undefined || deadlineMs === null ? undefined : firstArrivalAt + deadlineMs;
  }

  /** Returns the participant's arrival, if it came from this node. */
  arrivalOf(node: string, as: string, arrivals = this.arrivals): Arrival | undefined {
    const arrival = arrivals.get(this.keyOf(node, as));
    return arrival?.node === node ? arrival : undefined;
  }

  wasCounted(generation: number, node: string, as: string, attempt: number): boolean {
    const ended = this.endedOf(generation);
    return ended !== undefined && this.arrivalOf(node, as, ended.arrivals)?.attempt === attempt;
  }

  /** Records an arrival, or returns the refusal. */
  admit({ node, as, zone, attempt }: Omit<Arrival, 'until'>, time: number): Answer | undefined {
    const { header } = this;
    const about = { id: header.id, agent: as };
    if (!this.#mayTakePart(as)) return refused('NOT_PERMITTED', { ...about, reason: 'not-a-participant' });
    const location = this.locations.get(as);
    if (location !== undefined && node !== noNode && location !== tagOf(node)) {
      return refused('NOT_PERMITTED', { ...about, reason: 'lives-elsewhere' });
    }
    const key = this.keyOf(node, as);
    const present = this.arrivals.get(key);
    if (present !== undefined && present.node !== node) {
      return refused('NOT_PERMITTED', { ...about, reason: 'name-in-use' });
    }
    const known = present?.attempt ?? this.withdrawn.get(participantOf(node, as)) ?? 0;
    if (attempt < (present === undefined ? known + 1 : known)) {
      return refused('CONFLICT', { ...about, reason: 'attempt', attempt: known });
    }
    if (present === undefined) {
      const free = this.#freeIn(zone);
      if (free === undefined) return refused('NOT_PERMITTED', { ...about, zone, reason: 'zone-not-expected' });
      if (free <= 0) return refused('LIMIT_EXCEEDED', { ...about, zone, reason: 'all-arrived' });
      this.count(this.arrivedIn, zone, 1);
    }
    // A duplicate, or a restarted process, keeps its position and the zone in which it was counted.
    this.arrivals.set(key, {
      node,
      as,
      zone: present?.zone ?? zone,
      attempt,
      until: node === noNode ? never : time + header.leaseMs,
    });
    header.firstArrivalAt ??= time;
    this.#removeLapsed(key);
    this.reported.delete(as);
    this.reports.delete(as);
    return undefined;
  }

  renew(arrival: Arrival, time: number): void {
    this.arrivals.set(this.keyOf(arrival.node, arrival.as), { ...arrival, until: time + this.header.leaseMs });
  }

  isNamed(agent: string): boolean {
    return this.header.kind === 'list' && this.shares.has(agent);
  }

  /** Returns whether a node other than `location` waits in this participant's name. */
  waitsElsewhere(agent: string, location: string): boolean {
    const present = this.arrivals.get(agent);
    return present !== undefined && present.node !== noNode && tagOf(present.node) !== location;
  }

  /** Sets a participant's location. What another node did in its name no longer counts in this generation. */
  moveLocation(agent: string, location: string): void {
    this.locations.set(agent, location);
    if (this.waitsElsewhere(agent, location)) this.arrivals.delete(agent);
    this.lapsed.delete(agent);
  }

  /** Changes a location as the validators have confirmed. Each node must compare them again before it arrives. */
  confirmMove(agent: string, location: string): void {
    this.moveLocation(agent, location);
    this.header.nonce = new Uint8Array(
      hash('sha256', this.header.nonce, 'buffer').subarray(0, this.header.nonce.length),
    );
  }

  /** Returns whether the validators have changed a location since they gave out this nonce. */
  hasMovedSince(nonce: Uint8Array | undefined): boolean {
    return nonce !== undefined && !sameBytes(nonce, this.header.nonce);
  }

  /**
   * Withdraws all attempts up to `attempt`, including those in flight. Returns false if `as` is not a participant. With
   * `replacing`, the oldest withdrawal is evicted to make space.
   */
  withdraw(node: string, as: string, attempt: number, replacing: boolean): boolean {
    if (!this.#mayTakePart(as)) return false;
    const { withdrawn } = this;
    const participant = participantOf(node, as);
    const floor = Math.max(attempt, withdrawn.get(participant) ?? 0);
    withdrawn.delete(participant);
    // Eviction is safe enough: at worst, a signed arrival that is relayed late counts until its lease expires.
    if (replacing || withdrawn.size >= 2 * this.header.expected + maxNamesGiven) withdrawn.delete(oldestIn(withdrawn));
    withdrawn.set(participant, floor);
    const present = this.arrivalOf(node, as);
    if (present !== undefined && present.attempt <= attempt) this.#removeArrival(present);
    return true;
  }

  report(reporter: string, lost: readonly string[], isTrusted = false): void {
    for (const agent of lost) {
      if (!this.isNamed(agent) || this.arrivals.has(agent) || this.reported.has(agent)) continue;
      const first = this.reports.get(agent);
      if (isTrusted || (first !== undefined && first !== reporter)) {
        this.reports.delete(agent);
        // A participant whose lease expired already counts as lost.
        if (!this.lapsed.has(agent)) this.reported.set(agent, true);
      } else if (first === undefined) this.reports.set(agent, reporter);
    }
  }

  /** Marks the participants whose lease has expired as lost, and returns their names. */
  lapse(time: number): string[] {
    return this.expired(time).map((arrival) => {
      this.lose(arrival);
      return arrival.as;
    });
  }

  lose(arrival: Arrival): void {
    const { node, as, zone } = arrival;
    this.#removeArrival(arrival);
    if (this.lapsed.size >= this.header.expected) this.#removeLapsed(oldestIn(this.lapsed));
    this.lapsed.set(this.keyOf(node, as), [as, zone]);
    this.count(this.lapsedIn, zone, 1);
  }

  /** Returns '' if the generation opens now, the reason if it breaks, or undefined if it continues. */
  verdict(): Outcome['reason'] | undefined {
    const { onLost, minimum, expected } = this.header;
    const arrived = this.arrivals.size;
    if (onLost === 'break' && this.lapsed.size + this.reported.size > 0) return 'lost';
    if (arrived === 0) return undefined;
    if (arrived === expected) return '';
    if (onLost !== 'proceed') return undefined;
    const excused = this.#excused();
    if (expected - excused < minimum) return 'below-minimum';
    return arrived + excused === expected && arrived >= minimum ? '' : undefined;
  }

  verdictAtDeadline(): Outcome['reason'] {
    const { onLost, minimum } = this.header;
    return onLost === 'proceed' && this.arrivals.size >= minimum ? '' : 'deadline';
  }

  /** Resets the deadline and the losses. Called when no participant is waiting. */
  forgetLosses(): void {
    this.header.firstArrivalAt = undefined;
    for (const losses of [this.lapsed, this.lapsedIn, this.reported, this.reports]) losses.clear();
  }

  /** Ends the generation and starts the next one. `token` is 0 if the generation broke. */
  end(reason: Outcome['reason'], token: number): Outcome {
    const generation = this.header.generation++;
    const counts = { arrived: this.arrivals.size, ...this.missing() };
    const outcome: Outcome = { generation, opened: reason === '', reason, ...counts, token };
    this.archive(outcome);
    this.arrivedIn.clear();
    this.withdrawn.clear();
    this.forgetLosses();
    return outcome;
  }

  missing(): Pick<Outcome, 'missing' | 'missingUnnamed'> {
    const count = this.header.expected - this.arrivals.size;
    if (count === 0) return { missing: [], missingUnnamed: 0 };
    const { who } = this.config();
    if (who.kind === 'list') {
      return { missing: who.agents.filter((agent) => !this.arrivals.has(agent)), missingUnnamed: 0 };
    }
    const missing = firstIn(this.lapsed, Math.min(maxNamesGiven, count)).map(([, [as]]) => as);
    return { missing, missingUnnamed: count - missing.length };
  }

  lost(): string[] {
    const most = this.#namesToGive();
    const lapsed = firstIn(this.lapsed, most).map(([, [as]]) => as);
    return [...lapsed, ...firstIn(this.reported, most - lapsed.length).map(([agent]) => agent)];
  }

  arrived(): string[] {
    return firstIn(this.arrivals, this.#namesToGive()).map(([, { as }]) => as);
  }

  protected keyOf(node: string, as: string): string {
    return this.header.kind === 'list' ? as : participantOf(node, as);
  }

  protected count(byZone: Entries<number>, zone: string, change: number): void {
    if (this.header.kind === 'zones') byZone.set(zone, (byZone.get(zone) ?? 0) + change);
  }

  #namesToGive(): number {
    return this.header.kind === 'list' ? this.header.expected : maxNamesGiven;
  }

  #mayTakePart(as: string): boolean {
    return this.header.kind !== 'list' || this.shares.has(as);
  }

  /** Returns how many participants need not arrive because they are lost. Others may have arrived in their stead. */
  #excused(): number {
    const { kind, expected } = this.header;
    if (kind === 'list') return this.lapsed.size + this.reported.size;
    if (kind === 'count') return Math.min(this.lapsed.size, expected - this.arrivals.size);
    return this.lapsedIn.entries().reduce((sum, [zone, lost]) => sum + Math.min(lost, this.#freeIn(zone) ?? 0), 0);
  }

  /** Returns how many more participants may arrive from this zone, or undefined if the config expects none from it. */
  #freeIn(zone: string): number | undefined {
    if (this.header.kind !== 'zones') return this.header.expected - this.arrivals.size;
    const share = this.shares.get(zone);
    return share === undefined ? undefined : share - (this.arrivedIn.get(zone) ?? 0);
  }

  #removeArrival({ node, as, zone }: Arrival): void {
    this.arrivals.delete(this.keyOf(node, as));
    this.count(this.arrivedIn, zone, -1);
  }

  #removeLapsed(key: string): void {
    const lapsed = this.lapsed.get(key);
    if (lapsed === undefined) return;
    this.lapsed.delete(key);
    this.count(this.lapsedIn, lapsed[1], -1);
  }
}

const firstIn = <V>(all: Entries<V>, count: number): (readonly [string, V])[] => all.entries().take(count).toArray();
/** No entry has the key ''. */
const oldestIn = (all: Entries<unknown>): string => firstIn(all, 1)[0]?.[0] ?? '';
