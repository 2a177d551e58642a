/**
 * One barrier and its generations. A generation is a set of arrivals. After every change, `verdict` decides whether it
 * opens, breaks or continues. It ends exactly once. Later requests are answered from its record, so retries are safe.
 *
 * Invariants:
 * - An arrival counts once per participant, however often and by whichever route it is submitted.
 * - A withdrawn attempt never counts afterwards.
 * - A node can renew or withdraw only its own arrivals. It cannot arrive for a participant whose home is another node.
 * - A participant that renews its lease is not lost, even if other nodes report it.
 * - A participant that never arrived is lost once two nodes report it, so one false report cannot break a barrier.
 *
 * Source: the cyclic barrier for shared memory (Hensgen, Finkel, Manber, 1988), with leases added because participants
 * can fail.
 */
import { hash } from 'node:crypto';
import * as v from 'valibot';
import { sameBytes } from '../../../../base/encoding/byte-fields.ts';
import type { NodeId } from '../../../../base/identity/node-id.ts';
import type { Value } from '../../../../base/value.ts';
import type { Answer } from '../../machine/context.ts';
import { node, row } from '../../machine/shapes.ts';
import { type GenerationRef, nonceSchema, type Outcome, outcomeSchema, participantOf, tagOf } from './commands.ts';
import { Homes } from './homes.ts';
import { refused } from './refusals.ts';
import { type BarrierTerms, expectedOf, nameSchema, shareOf, termsSchema } from './terms.ts';

const maxEnded = 4;
/** Maximum number of names listed when the terms do not name the participants. */
const maxNamesGiven = 64;

export interface Arrival {
  readonly node: NodeId;
  readonly as: string;
  readonly zone: string;
  readonly attempt: number;
  /** The agreed time at which the arrival expires unless it is renewed. */
  until: number;
}

export interface Ended {
  readonly outcome: Outcome;
  /** The attempt number of each participant that had arrived. */
  readonly attended: ReadonlyMap<string, number>;
}

export class Generations {
  readonly id: string;
  readonly terms: BarrierTerms;
  /** A fencing token. A recreated barrier has a higher epoch than its predecessor. */
  readonly epoch: number;
  /** Each arrival names it. It changes whenever the validators change a home. */
  nonce: Uint8Array;
  readonly expected: number;
  generation = 1;
  firstArrivalAt: number | undefined;
  /** Keyed by agent if the terms name the participants, otherwise by node and name. In order of arrival. */
  readonly arrivals = new Map<string, Arrival>();
  /** Participants that arrived and whose lease then expired. */
  readonly lapsed = new Map<string, { readonly as: string; readonly zone: string }>();
  /** Participants that never arrived and that two nodes reported lost. */
  readonly reported = new Set<string>();
  /** For each named participant with a single loss report, the reporting node. */
  readonly reports = new Map<string, string>();
  /** The highest attempt that each participant withdrew in this generation. */
  readonly withdrawn = new Map<string, number>();
  readonly homes = new Homes();
  /** Oldest first. */
  ended: readonly Ended[] = [];
  readonly #named: ReadonlySet<string> | undefined;

  constructor(id: string, terms: BarrierTerms, epoch: number, nonce: Uint8Array) {
    this.id = id;
    this.terms = terms;
    this.epoch = epoch;
    this.nonce = nonce;
    this.expected = expectedOf(terms.who);
    this.#named = terms.who.kind === 'list' ? new Set(terms.who.agents) : undefined;
  }

  get at(): GenerationRef {
    return { id: this.id, epoch: this.epoch, generation: this.generation };
  }

  get deadlineAt(): number | undefined {
    const { deadlineMs } = this.terms;
    return this.firstArrivalAt === undefined || deadlineMs === null ? undefined : this.firstArrivalAt + deadlineMs;
  }

  /** Returns the participant's current arrival, if it came from this node. */
  arrivalOf(node: string, as: string): Arrival | undefined {
    const arrival = this.arrivals.get(this.#keyOf(node, as));
    return arrival?.node === node ? arrival : undefined;
  }

  endedOf(generation: number): Ended | undefined {
    return this.ended.find(({ outcome }) => outcome.generation === generation);
  }

  attended(generation: number, node: string, as: string, attempt: number): boolean {
    return this.endedOf(generation)?.attended.get(participantOf(node, as)) === attempt;
  }

  /** Records an arrival, or returns the refusal. */
  admit(came: Omit<Arrival, 'until'>, time: number): Answer | undefined {
    const { node, as, zone, attempt } = came;
    const about = { id: this.id, agent: as };
    const key = this.#keyOf(node, as);
    const present = this.arrivals.get(key);
    if (this.#named?.has(as) === false) {
      return refused('NOT_PERMITTED', { ...about, reason: 'not-a-participant' });
    }
    if (!this.homes.admits(as, node)) return refused('NOT_PERMITTED', { ...about, reason: 'lives-elsewhere' });
    if (present !== undefined && present.node !== node) {
      return refused('NOT_PERMITTED', { ...about, reason: 'name-in-use' });
    }
    const floor = this.withdrawn.get(participantOf(node, as)) ?? 0;
    const least = present?.attempt ?? floor + 1;
    if (attempt < least)
      return refused('CONFLICT', { ...about, reason: 'attempt', attempt: present?.attempt ?? floor });
    const share = this.#shareOf(zone);
    if (present === undefined && share === undefined) {
      return refused('NOT_PERMITTED', { ...about, zone, reason: 'zone-not-expected' });
    }
    if (present === undefined && this.#arrivedOf(zone) >= (share ?? 0)) {
      return refused('LIMIT_EXCEEDED', { ...about, zone, reason: 'all-arrived' });
    }
    // A duplicate, or a restarted process, keeps its position and the zone in which it was counted.
    this.place({ ...came, zone: present?.zone ?? zone, until: time + this.terms.leaseMs });
    this.firstArrivalAt ??= time;
    this.lapsed.delete(key);
    this.reported.delete(as);
    this.reports.delete(as);
    return undefined;
  }

  isNamed(agent: string): boolean {
    return this.#named?.has(agent) === true;
  }

  /** Returns whether a node other than `home` waits in this participant's name. */
  waitsElsewhere(agent: string, home: string): boolean {
    const present = this.arrivals.get(agent);
    return present !== undefined && tagOf(present.node) !== home;
  }

  /** Sets a participant's home. What another node did in its name no longer counts in this generation. */
  moveHome(agent: string, home: string): void {
    this.homes.recorded.set(agent, home);
    if (this.waitsElsewhere(agent, home)) this.arrivals.delete(agent);
    this.lapsed.delete(agent);
  }

  /** Changes a home as the validators have confirmed. Each node must compare the homes again before it arrives. */
  confirmMove(agent: string, home: string): void {
    this.moveHome(agent, home);
    this.nonce = new Uint8Array(hash('sha256', this.nonce, 'buffer').subarray(0, this.nonce.length));
  }

  /** Returns whether the validators have changed a home since they gave out this nonce. */
  hasMovedSince(nonce: Uint8Array | undefined): boolean {
    return nonce !== undefined && !sameBytes(nonce, this.nonce);
  }

  place(arrival: Arrival): void {
    this.arrivals.set(this.#keyOf(arrival.node, arrival.as), arrival);
  }

  /**
   * Withdraws all attempts up to `attempt`, including those in flight. Returns false if `as` is not a participant. With
   * `replacing`, the oldest withdrawal is evicted to make space.
   */
  withdraw(node: string, as: string, attempt: number, replacing: boolean): boolean {
    if (this.#named !== undefined && !this.#named.has(as)) return false;
    const participant = participantOf(node, as);
    const floor = Math.max(attempt, this.withdrawn.get(participant) ?? 0);
    this.withdrawn.delete(participant);
    // Eviction is safe enough: at worst, a signed arrival that is relayed late counts until its lease expires.
    if (replacing || this.withdrawn.size >= 2 * this.expected + maxNamesGiven) dropOldest(this.withdrawn);
    this.withdrawn.set(participant, floor);
    const present = this.arrivalOf(node, as);
    if (present !== undefined && present.attempt <= attempt) this.arrivals.delete(this.#keyOf(node, as));
    return true;
  }

  report(reporter: string, lost: readonly string[]): void {
    for (const agent of lost) {
      if (this.#named?.has(agent) !== true || this.arrivals.has(agent) || this.reported.has(agent)) continue;
      const first = this.reports.get(agent);
      if (first === undefined) this.reports.set(agent, reporter);
      else if (first !== reporter) this.#lose(agent);
    }
  }

  /** Marks the participants whose lease has expired as lost, and returns their names. */
  lapse(time: number): string[] {
    const lost: string[] = [];
    for (const [key, arrival] of [...this.arrivals]) {
      if (arrival.until > time) continue;
      this.arrivals.delete(key);
      if (this.lapsed.size >= this.expected) dropOldest(this.lapsed);
      this.lapsed.set(key, { as: arrival.as, zone: arrival.zone });
      lost.push(arrival.as);
    }
    return lost;
  }

  nextLapse(): number | undefined {
    let first: number | undefined;
    for (const { until } of this.arrivals.values()) if (first === undefined || until < first) first = until;
    return first;
  }

  /** Returns '' if the generation opens now, the reason if it breaks, or undefined if it continues. */
  verdict(): Outcome['reason'] | undefined {
    const { onLost, minimum } = this.terms;
    const arrived = this.arrivals.size;
    if (onLost === 'break' && this.lapsed.size + this.reported.size > 0) return 'lost';
    if (arrived === 0) return undefined;
    if (arrived === this.expected) return '';
    if (onLost !== 'proceed') return undefined;
    const excused = this.#excused();
    if (this.expected - excused < minimum) return 'below-minimum';
    return arrived + excused === this.expected && arrived >= minimum ? '' : undefined;
  }

  verdictAtDeadline(): Outcome['reason'] {
    const { onLost, minimum } = this.terms;
    return onLost === 'proceed' && this.arrivals.size >= minimum ? '' : 'deadline';
  }

  /** Resets the deadline and the losses. Called when no participant is waiting. */
  forgetLosses(): void {
    this.firstArrivalAt = undefined;
    this.lapsed.clear();
    this.reported.clear();
    this.reports.clear();
  }

  /** Ends the generation and starts the next one. `token` is 0 if the generation broke. */
  end(reason: Outcome['reason'], token: number): Outcome {
    const { generation } = this;
    const counts = { arrived: this.arrivals.size, ...this.missing() };
    const outcome: Outcome = { generation, opened: reason === '', reason, ...counts, token };
    const attended = [...this.arrivals.values()].map(
      ({ node, as, attempt }) => [participantOf(node, as), attempt] as const,
    );
    this.ended = [...this.ended, { outcome, attended: new Map(attended) }].slice(-maxEnded);
    this.generation += 1;
    this.arrivals.clear();
    this.withdrawn.clear();
    this.forgetLosses();
    return outcome;
  }

  missing(): Pick<Outcome, 'missing' | 'missingUnnamed'> {
    const { who } = this.terms;
    if (who.kind === 'list') {
      return { missing: who.agents.filter((agent) => !this.arrivals.has(agent)), missingUnnamed: 0 };
    }
    const count = this.expected - this.arrivals.size;
    const missing = [...this.lapsed.values()].slice(0, Math.min(maxNamesGiven, count)).map(({ as }) => as);
    return { missing, missingUnnamed: count - missing.length };
  }

  lost(): string[] {
    return [...[...this.lapsed.values()].map(({ as }) => as), ...this.reported].slice(0, this.#namesToGive());
  }

  arrived(): string[] {
    return [...this.arrivals.values()].slice(0, this.#namesToGive()).map(({ as }) => as);
  }

  #namesToGive(): number {
    return this.#named === undefined ? maxNamesGiven : this.expected;
  }

  /**
   * Returns how many places may stay empty because their participants are lost. Others may have filled some of them.
   */
  #excused(): number {
    const { who } = this.terms;
    if (who.kind === 'list') return this.lapsed.size + this.reported.size;
    if (who.kind === 'count') return Math.min(this.lapsed.size, this.expected - this.arrivals.size);
    const lost = countByZone(this.lapsed.values());
    const arrived = countByZone(this.arrivals.values());
    return who.zones.reduce((sum, [zone, count]) => {
      return sum + Math.min(lost.get(zone) ?? 0, count - (arrived.get(zone) ?? 0));
    }, 0);
  }

  /**
   * Returns the number of participants expected from this zone, or undefined if none are. Without per-zone terms it
   * returns the total.
   */
  #shareOf(zone: string): number | undefined {
    return this.terms.who.kind === 'zones' ? shareOf(this.terms.who, zone) : this.expected;
  }

  #arrivedOf(zone: string): number {
    if (this.terms.who.kind !== 'zones') return this.arrivals.size;
    return [...this.arrivals.values()].filter((one) => one.zone === zone).length;
  }

  #lose(agent: string): void {
    this.reports.delete(agent);
    // A participant whose lease expired already counts as lost.
    if (!this.lapsed.has(agent)) this.reported.add(agent);
  }

  #keyOf(node: string, as: string): string {
    return this.#named === undefined ? participantOf(node, as) : as;
  }
}

function countByZone(participants: Iterable<{ readonly zone: string }>): Map<string, number> {
  const counts = new Map<string, number>();
  for (const { zone } of participants) counts.set(zone, (counts.get(zone) ?? 0) + 1);
  return counts;
}

function dropOldest(map: Map<string, unknown>): void {
  const [oldest] = map.keys();
  if (oldest !== undefined) map.delete(oldest);
}

/** Serializes a barrier. Lists keep their order, because it is part of the state. */
export function snapshotOfBarrier(barrier: Generations): Value {
  const { recorded, witnessed } = barrier.homes;
  return {
    id: barrier.id,
    terms: barrier.terms,
    epoch: barrier.epoch,
    nonce: barrier.nonce,
    generation: barrier.generation,
    firstArrivalAt: barrier.firstArrivalAt ?? null,
    arrivals: [...barrier.arrivals.values()].map(arrivalRow.pack),
    lapsed: [...barrier.lapsed].map(([key, { as, zone }]) => [key, as, zone]),
    reported: [...barrier.reported],
    reports: [...barrier.reports],
    withdrawn: [...barrier.withdrawn],
    ended: barrier.ended.map(({ outcome, attended }) => ({ outcome, attended: [...attended] })),
    // Omitted if empty, so that a barrier keeps the size that it had in format 4 while an old log is replayed.
    ...(recorded.size > 0 && { homes: [...recorded] }),
    ...(witnessed.size > 0 && { witnessed: [...witnessed].map(([agent, seen]) => [agent, [...seen]]) }),
  };
}

const arrivalRow = row({ node, as: nameSchema, zone: nameSchema, attempt: v.number(), until: v.number() });
const pairs = v.array(v.strictTuple([v.string(), v.number()]));
const tags = v.array(v.strictTuple([v.string(), v.string()]));
const reports = v.array(v.strictTuple([v.string(), v.strictTuple([v.string(), v.number()])]));
const schema = v.array(
  v.strictObject({
    id: nameSchema,
    terms: termsSchema,
    epoch: v.number(),
    nonce: nonceSchema,
    generation: v.number(),
    firstArrivalAt: v.nullable(v.number()),
    arrivals: v.array(arrivalRow.schema),
    lapsed: v.array(v.strictTuple([v.string(), nameSchema, nameSchema])),
    reported: v.array(nameSchema),
    reports: v.array(v.strictTuple([nameSchema, node])),
    withdrawn: pairs,
    ended: v.array(v.strictObject({ outcome: outcomeSchema, attended: pairs })),
    homes: v.optional(tags, []),
    witnessed: v.optional(v.array(v.strictTuple([nameSchema, reports])), []),
  }),
);

/** Restores barriers. Throws if the snapshot was not made by `snapshotOfBarrier`. */
export function barriersFromSnapshot(snapshot: Value): Generations[] {
  return v.parse(schema, snapshot).map((saved) => {
    const barrier = new Generations(saved.id, saved.terms, saved.epoch, saved.nonce);
    barrier.generation = saved.generation;
    barrier.firstArrivalAt = saved.firstArrivalAt ?? undefined;
    for (const arrival of saved.arrivals) barrier.place(arrival);
    for (const [key, as, zone] of saved.lapsed) barrier.lapsed.set(key, { as, zone });
    for (const agent of saved.reported) barrier.reported.add(agent);
    for (const [agent, reporter] of saved.reports) barrier.reports.set(agent, reporter);
    for (const [participant, attempt] of saved.withdrawn) barrier.withdrawn.set(participant, attempt);
    barrier.ended = saved.ended.map(({ outcome, attended }) => ({ outcome, attended: new Map(attended) }));
    for (const [agent, home] of saved.homes) barrier.homes.recorded.set(agent, home);
    for (const [agent, seen] of saved.witnessed) barrier.homes.witnessed.set(agent, new Map(seen));
    return barrier;
  });
}
