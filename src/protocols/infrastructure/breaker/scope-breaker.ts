/**
 * One node's view of the breaker that all nodes in a scope share. Pure: it maps reports and time to a report and state.
 *
 * Opening. Each node reports its failures. When the votes suffice (tally.ts), each node opens the breaker and reports
 * that. A node that missed the votes opens it when more than `liars` nodes report it open. This is the amplification
 * step of Bracha, "Asynchronous Byzantine agreement protocols", 1987: either all honest nodes open, or none does.
 * The opening time is the (liars + 1)-th earliest reported time, so it is never earlier than an honest node's.
 *
 * Recovery. All nodes derive the same probe schedule from the opening time (probes.ts). A failed probe starts the next
 * round, which is twice as long. Closing starts the next generation, which invalidates all earlier reports.
 *
 * Invariants. Up to `liars` malicious nodes can neither open the breaker for others nor keep it closed. Only one probe
 * runs at a time (see `ProbeSchedule`). A malicious node can waste its own slots (1/n, with n calling nodes) and fail
 * its probe. It can also close the breaker, after which calls fail and reopen it. A closing without a probe is accepted
 * only once per node and recovery time.
 */
import type { NodeId } from '../../../base/identity/node-id.ts';
import { forgottenAfterMs, type RecoveryOptions } from './node-breaker.ts';
import { type Probe, Probes } from './probes.ts';
import { byHand, type Report, silentReport } from './report.ts';
import { highestVouched, lowestVouched, noVote, type Tally, type TallyOptions, tally, type Vote } from './tally.ts';

export interface ScopeOptions extends TallyOptions, RecoveryOptions {
  /** Uniquely identifies the pair of breaker and agent. */
  readonly name: string;
  readonly nameOf: (node: NodeId) => string;
}

/** A closing that is more generations ahead is ignored, so that a malicious node cannot exhaust the numbers. */
const maxGenerationLead = 1_000;
/** How long a closing stays in this node's report. A node that was away for longer closes after its own probe. */
const toldForMs = 60_000;

export class ScopeBreaker {
  readonly self: NodeId;
  readonly #options: ScopeOptions;
  readonly #probes: Probes;
  /** The reports of the other live nodes in scope. Nodes without an entry have `silentReport`. */
  #others: ReadonlyMap<NodeId, Report> = new Map();
  /** Stale votes from earlier generations, identified by their sequence number when this generation began. */
  readonly #void = new Map<NodeId, number>();
  /** For each node that closed the breaker without a probe: the time until which further such closings are ignored. */
  readonly #heeded = new Map<NodeId, number>();
  #generation = 0;
  #open: { readonly round: number; readonly at: number } | undefined;
  #vote: Vote = noVote;
  #sequence: number;
  #failed: Report['failed'];
  #closed: (NonNullable<Report['closed']> & { readonly toldUntil: number }) | undefined;
  /** The end of a manual trip on this node, or 0 if there is none. */
  #trippedUntil = 0;
  #trusted: NodeId | undefined;
  #reason = '';

  /** `firstSequence` must be random, so that no vote has the number of an earlier process's vote. */
  constructor(self: NodeId, options: ScopeOptions, firstSequence: number) {
    this.self = self;
    this.#options = options;
    this.#sequence = firstSequence;
    this.#probes = new Probes({ ...options, self, others: () => this.#others });
  }

  get generation(): number {
    return this.#generation;
  }

  /** Returns a readable reason why the breaker is open or was closed. */
  reason(wall: number): string {
    return this.#tripUntil(wall) === undefined ? this.#reason : 'it was opened by hand';
  }

  /** Whether other nodes report failures of the agent. Only then are this node's successes worth publishing. */
  get isAccused(): boolean {
    for (const [node, report] of this.#others) if (this.#voteOf(node, report).failures > 0) return true;
    return false;
  }

  state(wall: number): 'closed' | 'open' | 'halfOpen' {
    if (this.#tripUntil(wall) !== undefined) return 'open';
    const { startsAt } = this.#probes;
    if (startsAt === undefined) return 'closed';
    return wall < startsAt ? 'open' : 'halfOpen';
  }

  counted(): Tally {
    return tally(this.#votes(), this.#options);
  }

  setVote(vote: Vote): void {
    if (vote.failures === this.#vote.failures && vote.successes === this.#vote.successes) return;
    this.#vote = vote;
    this.#sequence += 1;
  }

  /** Sets the other nodes' reports. `agentNode` may trip the breaker for all, as it could reject all calls anyway. */
  setReports(others: ReadonlyMap<NodeId, Report>, agentNode: NodeId | undefined): void {
    this.#others = others;
    this.#trusted = agentNode;
    for (const node of [...this.#void.keys(), ...this.#heeded.keys()]) {
      if (others.has(node)) continue;
      this.#void.delete(node);
      this.#heeded.delete(node);
    }
  }

  /** Updates the state. Call it after every input and whenever `nextAt` is reached. */
  update(wall: number): void {
    this.#catchUp();
    for (const [node, report] of this.#others) this.#heedClosing(node, report, wall);
    if (this.#open === undefined) this.#openIfTold(wall);
    else this.#followRounds(wall);
    this.#agreeOnStart();
    if (wall >= this.#forgottenAt) this.#begin(this.#generation + 1, 'it has not been called for a long time');
  }

  /** Returns a probe if it is this node's turn. Either way, it registers this node as a candidate for probes. */
  takeProbe(wall: number, until: number): Probe | undefined {
    return this.#tripUntil(wall) === undefined ? this.#probes.take(wall, until) : undefined;
  }

  endProbe(probe: Probe, verdict: 'success' | 'failure' | 'ignore', wall: number): void {
    this.#probes.end(probe);
    const { generation, round, slot, since } = probe;
    if (generation !== this.#generation || this.#open?.round !== round || verdict === 'ignore') return;
    if (verdict === 'success') {
      this.#closed = { generation, round, slot, since, toldUntil: wall + toldForMs };
      this.#begin(generation + 1, 'a probe of this node succeeded');
    } else {
      this.#failed = { round, slot, since, at: wall };
      this.#nextRound(round + 1, this.#probes.clampEnd(slot, wall), 'the probe failed');
    }
    this.#agreeOnStart();
  }

  /** Closes the breaker manually. Other nodes close it when they receive the report. */
  close(wall: number): void {
    const generation = this.#generation;
    this.#closed = { generation, round: this.#open?.round ?? 0, slot: byHand, since: 0, toldUntil: wall + toldForMs };
    this.#trippedUntil = 0;
    this.#begin(generation + 1, 'it was reset');
  }

  /** Opens the breaker manually. It opens for all nodes if this is the agent's node, or if enough nodes trip it. */
  trip(until: number): void {
    this.#trippedUntil = until;
  }

  /** Returns how many more nodes must join this node's trip before all follow it. Undefined without such a trip. */
  tripsMissing(wall: number): number | undefined {
    if (this.#trippedUntil <= wall) return undefined;
    const joined = [...this.#others.values()].filter(
      ({ trippedUntil, generation }) => generation >= this.#generation && trippedUntil > wall,
    );
    return Math.max(0, this.#options.liars - joined.length);
  }

  report(wall: number): Report | undefined {
    const closed = this.#closed !== undefined && wall < this.#closed.toldUntil ? this.#closed : undefined;
    const trippedUntil = this.#trippedUntil > wall ? this.#trippedUntil : 0;
    const { failures, successes } = this.#vote;
    const { wants, probe } = this.#probes.said;
    const says = failures + successes > 0 || this.#open || wants || probe || closed || trippedUntil > 0;
    if (!says) return undefined;
    return {
      ...silentReport,
      generation: this.#generation,
      failures,
      successes,
      sequence: this.#sequence,
      open: this.#open,
      wants,
      probe,
      failed: this.#failed,
      closed,
      trippedUntil,
    };
  }

  /** Returns the next time at which the state changes without any input, or Infinity. */
  nextAt(wall: number): number {
    const times = [this.#probes.startsAt ?? 0, this.#forgottenAt, this.#closed?.toldUntil ?? 0, this.#trippedUntil];
    for (const { trippedUntil } of this.#others.values()) times.push(trippedUntil);
    return Math.min(...times.filter((time) => time > wall));
  }

  /** Returns an estimate of the milliseconds until a call from this node may pass. */
  retryAfterMs(wall: number): number {
    const trip = this.#tripUntil(wall);
    if (trip !== undefined) return Number.isFinite(trip) ? trip - wall : this.#options.recoveryTimeMs;
    return this.#probes.nextSlotMs(wall);
  }

  /**
   * The time at which an open breaker resets for lack of calls. A calling node gets to probe soon, so a round that
   * lasts this long has no callers. A probe request extends the time, but only up to a bound, because it may be false.
   */
  get #forgottenAt(): number {
    const { startsAt } = this.#probes;
    if (startsAt === undefined) return Number.POSITIVE_INFINITY;
    const afterMs = forgottenAfterMs(this.#options);
    return Math.max(startsAt, this.#probes.lastWish(startsAt + afterMs)) + afterMs;
  }

  /** Returns the end of the manual trip in effect: by this node, by the agent's node, or by more than `liars` nodes. */
  #tripUntil(wall: number): number | undefined {
    const ends: number[] = [];
    let end = this.#trippedUntil;
    for (const [node, { trippedUntil, generation }] of this.#others) {
      if (generation < this.#generation) continue;
      ends.push(trippedUntil);
      if (node === this.#trusted) end = Math.max(end, trippedUntil);
    }
    end = Math.max(end, highestVouched(ends, this.#options.liars) ?? 0);
    return end > wall ? end : undefined;
  }

  #voteOf(node: NodeId, report: Report): Vote {
    return this.#void.get(node) === report.sequence ? noVote : report;
  }

  *#votes(): Iterable<readonly [NodeId, Vote]> {
    yield [this.self, this.#vote];
    for (const [node, report] of this.#others) yield [node, this.#voteOf(node, report)];
  }

  #claims(): NonNullable<Report['open']>[] {
    const claims: NonNullable<Report['open']>[] = [];
    for (const { open, generation } of this.#others.values()) {
      if (open !== undefined && generation >= this.#generation) claims.push(open);
    }
    return claims;
  }

  /** Catches up on missed closings if more than `liars` nodes are in a later generation. */
  #catchUp(): void {
    const generations = [...this.#others.values()].map(({ generation }) => generation);
    const vouched = highestVouched(generations, this.#options.liars);
    if (vouched !== undefined && vouched > this.#generation) this.#begin(vouched, 'other nodes have closed it');
  }

  #heedClosing(node: NodeId, { closed }: Report, wall: number): void {
    if (closed === undefined || closed.generation < this.#generation) return;
    if (closed.generation > this.#generation + maxGenerationLead) return;
    const isProbe =
      closed.slot !== byHand &&
      this.#open?.round === closed.round &&
      this.#probes.wasTurnOf(node, closed.slot, closed.since);
    if (!isProbe) {
      if (wall < (this.#heeded.get(node) ?? 0)) return;
      this.#heeded.set(node, wall + this.#options.recoveryTimeMs);
    }
    // Only a manual reset ends a manual trip.
    if (closed.slot === byHand) this.#trippedUntil = 0;
    const how = closed.slot === byHand ? 'it was reset by' : 'a probe succeeded at';
    this.#begin(closed.generation + 1, `${how} node ${this.#options.nameOf(node)}`);
  }

  #begin(generation: number, reason: string): void {
    this.#generation = generation;
    this.#open = undefined;
    this.#probes.close(generation);
    this.#failed = undefined;
    this.#reason = reason;
    this.setVote(noVote);
    this.#void.clear();
    for (const [node, report] of this.#others) {
      if (report.generation < generation) this.#void.set(node, report.sequence);
    }
  }

  /** Returns the latest round that more than `liars` other nodes report as open, and its start time. */
  #toldRound(wall: number): NonNullable<Report['open']> | undefined {
    const { liars } = this.#options;
    const claims = this.#claims();
    const round = highestVouched(
      claims.map((claim) => claim.round),
      liars,
    );
    return round === undefined ? undefined : { round, at: lowestVouched(startsOf(claims, round), liars) ?? wall };
  }

  #openIfTold(wall: number): void {
    const told = this.#toldRound(wall);
    if (told !== undefined) {
      this.#nextRound(told.round, told.at, 'other nodes have opened it');
      return;
    }
    const { opens, failures, reporters } = this.counted();
    if (!opens) return;
    const names = reporters.map(this.#options.nameOf).join(', ');
    const { failureThreshold } = this.#options;
    this.#nextRound(0, wall, `${countOf(failures)} counted (threshold ${failureThreshold}), reported by ${names}`);
  }

  #followRounds(wall: number): void {
    const told = this.#toldRound(wall);
    if (told !== undefined && told.round > (this.#open?.round ?? 0)) {
      this.#nextRound(told.round, told.at, 'probes of other nodes failed');
    }
    for (const [node, { failed, generation }] of this.#others) {
      if (failed === undefined || generation < this.#generation || failed.round !== this.#open?.round) continue;
      const { round, slot, since, at } = failed;
      if (!this.#probes.mayHaveBegun(slot, wall) || !this.#probes.wasTurnOf(node, slot, since)) continue;
      const reason = `the probe of node ${this.#options.nameOf(node)} failed`;
      this.#nextRound(round + 1, this.#probes.clampEnd(slot, at), reason);
    }
  }

  #nextRound(round: number, at: number, reason: string): void {
    this.#open = { round, at };
    this.#reason = reason;
    this.#probes.open(round, at);
  }

  /** Computes the common start time of the round. Malicious nodes cannot make it earlier than all honest reports. */
  #agreeOnStart(): void {
    const open = this.#open;
    if (open === undefined) return;
    const starts = [open.at, ...startsOf(this.#claims(), open.round)];
    this.#probes.open(open.round, lowestVouched(starts, this.#options.liars) ?? open.at);
  }
}

/** Formats a number of failures for messages. */
export function countOf(failures: number): string {
  return failures === 1 ? '1 failure' : `${failures} failures`;
}

function startsOf(claims: readonly NonNullable<Report['open']>[], round: number): number[] {
  return claims.filter((claim) => claim.round === round).map((claim) => claim.at);
}
