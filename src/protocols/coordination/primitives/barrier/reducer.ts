/**
 * The barrier reducer. The rules for generations are in `generations.ts`. A command for an ended generation changes
 * nothing, and returns the outcome if that is still stored. An aggregator (`barrier.relay`) can only add arrivals that
 * the participant's node has signed for this exact generation, and only around the time of signing.
 */
import { encodeValue } from '../../../../base/encoding/codec.ts';
import type { NodeId } from '../../../../base/identity/node-id.ts';
import type { Value } from '../../../../base/value.ts';
import { type Answer, type CommandContext, type Context, done } from '../../machine/context.ts';
import type { Reducer } from '../../machine/reducer.ts';
import {
  arrivalBytes,
  arrivalTag,
  type BarrierCommand,
  type BarrierQuery,
  commandSchema,
  disputeTopic,
  type GenerationRef,
  maxDisputed,
  type Outcome,
  querySchema,
  type RelayedArrival,
  topicOf,
} from './commands.ts';
import { type Arrival, barriersFromSnapshot, Generations, snapshotOfBarrier } from './generations.ts';
import { refused, tooMany } from './refusals.ts';
import type { BarrierTerms } from './terms.ts';

const maxBarriers = 10_000;
/** Maximum number of participants across all barriers. Each takes up to about a kilobyte. */
const maxPlaces = 50_000;
/** A barrier without waiting participants is removed after this time. */
const forgetAfterMs = 3_600_000;
/** Checking a signature takes about as long as changing this many items. */
const workOfSignature = 40;
/** Scanning this many participants or barriers takes about as long as changing one item. */
const scannedPerItem = 32;

/** Returns whether `signature` is the node's signature of `bytes`. Must give the same result on every replica. */
export type VerifySignature = (node: NodeId, bytes: Uint8Array, signature: Uint8Array) => boolean;

type CommandOf<Kind extends BarrierCommand['kind']> = Extract<BarrierCommand, { kind: Kind }>;

export class BarrierReducer implements Reducer<BarrierCommand, BarrierQuery> {
  readonly name = 'barrier';
  readonly maxStateBytes = 8 << 20;
  readonly commands = commandSchema;
  readonly queries = querySchema;
  readonly #verify: VerifySignature;
  readonly #barriers = new Map<string, Generations>();
  #places = 0;

  constructor(verify: VerifySignature) {
    this.#verify = verify;
  }

  apply(command: BarrierCommand, context: CommandContext): Answer {
    if (command.kind === 'barrier.open') return this.#open(command, context);
    const barrier = this.#find(command.at);
    if (barrier === undefined) return refused('NOT_FOUND', { id: command.at.id });
    if (command.at.generation > barrier.generation) {
      return refused('INVALID_ARGUMENT', { reason: 'future-generation', generation: barrier.generation });
    }
    switch (command.kind) {
      case 'barrier.arrive':
        return this.#arrive(barrier, command, context);
      case 'barrier.relay':
        return this.#relay(barrier, command, context);
      case 'barrier.witness':
        return this.#witness(barrier, command, context);
      case 'barrier.renew':
        return this.#renew(barrier, command, context);
      case 'barrier.report':
        return this.#report(barrier, command, context);
      case 'barrier.withdraw':
        return this.#withdraw(barrier, command, context);
    }
  }

  query(query: BarrierQuery): Answer {
    if (query.kind === 'barrier.status') {
      const barrier = this.#barriers.get(query.id);
      return barrier === undefined ? refused('NOT_FOUND', { id: query.id }) : done(statusOf(barrier));
    }
    const barrier = this.#find(query.at);
    if (barrier === undefined) return refused('NOT_FOUND', { id: query.at.id });
    return query.kind === 'barrier.counted' ? done(this.settled(query)) : stateOf(barrier, query.at.generation);
  }

  settled(query: BarrierQuery): Value | undefined {
    if (query.kind !== 'barrier.counted') return undefined;
    const ended = this.#find(query.at)?.endedOf(query.at.generation);
    if (ended === undefined) return undefined;
    return { outcome: ended.outcome, counted: [...ended.attended].map(([who, attempt]) => arrivalTag(who, attempt)) };
  }

  expire(key: string, context: Context): void {
    const barrier = this.#barriers.get(key.slice(2));
    if (barrier === undefined) return;
    if (key.startsWith('f/')) this.#forget(barrier);
    else if (key.startsWith('d/')) {
      this.#end(barrier, barrier.verdictAtDeadline(), context);
    } else {
      // A lost participant takes more space than a waiting one.
      context.grew(namesBytes(barrier.lapse(context.time)));
      this.#endOrSchedule(barrier, context);
    }
  }

  snapshot(): Value {
    const sorted = [...this.#barriers.values()].sort((a, b) => (a.id < b.id ? -1 : 1));
    return sorted.map(snapshotOfBarrier);
  }

  restore(snapshot: Value): void {
    this.#barriers.clear();
    this.#places = 0;
    for (const barrier of barriersFromSnapshot(snapshot)) {
      this.#barriers.set(barrier.id, barrier);
      this.#places += barrier.expected;
    }
  }

  #find(at: GenerationRef): Generations | undefined {
    const barrier = this.#barriers.get(at.id);
    return barrier?.epoch === at.epoch ? barrier : undefined;
  }

  #open({ id, terms, nonce, homes }: CommandOf<'barrier.open'>, context: CommandContext): Answer {
    let barrier = this.#barriers.get(id);
    if (barrier !== undefined && !sameTerms(barrier.terms, terms)) {
      return refused('ALREADY_EXISTS', { id, existing: barrier.terms, wanted: terms });
    }
    if (barrier === undefined) {
      const made = new Generations(id, terms, context.nextToken(), nonce);
      if (this.#barriers.size >= maxBarriers || this.#places + made.expected > maxPlaces) {
        return tooMany('barriers', maxBarriers, { id, places: maxPlaces });
      }
      if (context.isFull && !this.#makeRoom(context)) return tooMany('barrier-bytes', context.maxBytes, { id });
      barrier = made;
      this.#barriers.set(id, barrier);
      this.#places += barrier.expected;
    }
    if (barrier.arrivals.size === 0) context.schedule(`f/${id}`, context.time + forgetAfterMs);
    const opened = { epoch: barrier.epoch, nonce: barrier.nonce, generation: barrier.generation };
    return done(
      homes === undefined
        ? opened
        : { ...opened, time: context.time, disputed: this.#noteHomes(barrier, homes, context) },
    );
  }

  /** Records the homes that are new. Returns the number of those that differ from the record afterwards. */
  #noteHomes(barrier: Generations, homes: readonly string[], context: CommandContext): number {
    const { who } = barrier.terms;
    const { recorded } = barrier.homes;
    const disputed: [agent: string, recorded: string][] = [];
    scanned(homes.length, context);
    for (const [index, agent] of (who.kind === 'list' ? who.agents : []).entries()) {
      const home = homes[index] ?? '';
      if (home === '' || home === recorded.get(agent)) continue;
      context.worked(1);
      // Only the validators may remove an arrival, or use the space that is left.
      const isFree = !recorded.has(agent) && !barrier.waitsElsewhere(agent, home) && !context.isFull;
      if (isFree) barrier.moveHome(agent, home);
      else disputed.push([agent, recorded.get(agent) ?? '']);
    }
    if (disputed.length > 0) {
      context.emit(disputeTopic, {
        at: barrier.at,
        by: context.client,
        time: context.time,
        homes: disputed.slice(0, maxDisputed),
      });
    }
    return disputed.length;
  }

  #witness(barrier: Generations, { time, homes }: CommandOf<'barrier.witness'>, context: CommandContext): Answer {
    const { client, validators } = context;
    if (!validators.includes(client)) return refused('NOT_PERMITTED', { id: barrier.id, reason: 'not-a-validator' });
    if (context.isFull && !this.#makeRoom(context, barrier)) {
      return tooMany('barrier-bytes', context.maxBytes, { id: barrier.id });
    }
    context.worked(homes.length);
    for (const [agent, home] of homes) {
      if (home === '' || !barrier.isNamed(agent)) continue;
      if (barrier.homes.witness(agent, client, [home, time], context)) barrier.confirmMove(agent, home);
    }
    this.#endOrSchedule(barrier, context);
    return done();
  }

  #arrive(barrier: Generations, command: CommandOf<'barrier.arrive'>, context: CommandContext): Answer {
    const { at, as, zone, attempt } = command;
    const { client } = context;
    if (at.generation < barrier.generation) {
      // This may be a retry of an arrival that was already counted.
      if (barrier.attended(at.generation, client, as, attempt)) return stateOf(barrier, at.generation);
      return refused('CONFLICT', { reason: 'generation', generation: barrier.generation });
    }
    // An arrival that is counted already must stay in this generation. Its renewals tell it of the change.
    if (barrier.hasMovedSince(command.nonce) && barrier.arrivalOf(client, as) === undefined) {
      return refused('CONFLICT', { reason: 'homes' });
    }
    const refusal = this.#admit(barrier, { node: client, as, zone, attempt }, context);
    if (refusal !== undefined) return refusal;
    this.#endOrSchedule(barrier, context);
    return stateOf(barrier, at.generation);
  }

  #relay(barrier: Generations, command: CommandOf<'barrier.relay'>, context: CommandContext): Answer {
    const { at, zone, arrivals } = command;
    const { client } = context;
    if (at.generation < barrier.generation) {
      return done({ ...stateValue(barrier, at.generation), refused: arrivals.map((_, index) => index) });
    }
    const turnedAway: number[] = [];
    for (const [index, arrival] of arrivals.entries()) {
      // The command's own signature covers the client's arrivals, but not the nonce, which matters if there are homes.
      const isCovered = arrival.node === client && barrier.homes.recorded.size === 0;
      const signed = isCovered || this.#isFreshlySigned(barrier, zone, arrival, context);
      const { node, as, attempt } = arrival;
      if (!signed || this.#admit(barrier, { node, as, zone, attempt }, context) !== undefined) turnedAway.push(index);
    }
    this.#endOrSchedule(barrier, context);
    return done({ ...stateValue(barrier, at.generation), refused: turnedAway });
  }

  #admit(barrier: Generations, came: Omit<Arrival, 'until'>, context: Context): Answer | undefined {
    const { node, as, zone } = came;
    const adds = barrier.arrivalOf(node, as) === undefined;
    if (context.isFull && adds && !this.#makeRoom(context, barrier)) {
      return tooMany('barrier-bytes', context.maxBytes, { id: barrier.id, agent: as, zone });
    }
    if (barrier.terms.who.kind === 'zones') scanned(barrier.arrivals.size, context);
    return barrier.admit(came, context.time);
  }

  /** Evicts the older half of the barriers without waiting participants. Returns false if there are none. */
  #makeRoom(context: Context, except?: Generations): boolean {
    scanned(this.#barriers.size, context);
    const resting = [...this.#barriers.values()].filter((one) => one.arrivals.size === 0 && one !== except);
    // Sort by epoch, because the map has a different order after a restore.
    resting.sort((a, b) => a.epoch - b.epoch);
    for (const barrier of resting.slice(0, Math.ceil(resting.length / 2))) {
      this.#forget(barrier);
      context.schedule(`f/${barrier.id}`, undefined);
    }
    return resting.length > 0;
  }

  #forget(barrier: Generations): void {
    this.#barriers.delete(barrier.id);
    this.#places -= barrier.expected;
  }

  #isFreshlySigned(
    barrier: Generations,
    zone: string,
    { node, as, attempt, time, signature }: RelayedArrival,
    context: Context,
  ): boolean {
    // The window is shorter than a lease, so a repeated arrival cannot bring back a participant that it let lapse.
    if (time !== undefined && Math.abs(context.time - time) >= barrier.terms.leaseMs / 2) return false;
    context.worked(workOfSignature);
    const statement = arrivalBytes({ at: barrier.at, nonce: barrier.nonce, zone, as, attempt, time });
    return this.#verify(node, statement, signature);
  }

  #renew(barrier: Generations, command: CommandOf<'barrier.renew'>, context: CommandContext): Answer {
    const { at, as, attempt, lost } = command;
    if (at.generation < barrier.generation) return stateOf(barrier, at.generation);
    const arrival = barrier.arrivalOf(context.client, as);
    if (arrival === undefined || arrival.attempt < attempt) return done({ state: 'absent' });
    arrival.until = context.time + barrier.terms.leaseMs;
    barrier.report(context.client, lost);
    this.#endOrSchedule(barrier, context);
    return done({
      ...stateValue(barrier, at.generation),
      ...(barrier.hasMovedSince(command.nonce) && { moved: true }),
    });
  }

  #report(barrier: Generations, { at, lost }: CommandOf<'barrier.report'>, context: CommandContext): Answer {
    // Ignore reports until a participant is waiting.
    if (at.generation === barrier.generation && barrier.arrivals.size > 0) {
      barrier.report(context.client, lost);
      this.#endOrSchedule(barrier, context);
    }
    return stateOf(barrier, at.generation);
  }

  #withdraw(barrier: Generations, command: CommandOf<'barrier.withdraw'>, context: CommandContext): Answer {
    const { at, as, attempt } = command;
    if (at.generation < barrier.generation) return stateOf(barrier, at.generation);
    if (!barrier.withdraw(context.client, as, attempt, context.isFull)) {
      return refused('NOT_PERMITTED', { id: barrier.id, agent: as, reason: 'not-a-participant' });
    }
    this.#endOrSchedule(barrier, context);
    return done({ state: 'withdrawn' });
  }

  #endOrSchedule(barrier: Generations, context: Context): void {
    scanned(barrier.arrivals.size + barrier.lapsed.size, context);
    const verdict = barrier.verdict();
    if (verdict !== undefined) {
      this.#end(barrier, verdict, context);
      return;
    }
    if (barrier.arrivals.size === 0) {
      barrier.forgetLosses();
      this.#rest(barrier, context);
      return;
    }
    context.schedule(`f/${barrier.id}`, undefined);
    context.schedule(`d/${barrier.id}`, barrier.deadlineAt);
    context.schedule(`l/${barrier.id}`, barrier.nextLapse());
  }

  #end(barrier: Generations, reason: Outcome['reason'], context: Context): void {
    const outcome = barrier.end(reason, reason === '' ? context.nextToken() : 0);
    context.grew(namesBytes(outcome.missing));
    this.#rest(barrier, context);
    context.emit(topicOf(barrier.id), announcement(barrier, outcome));
  }

  #rest(barrier: Generations, context: Context): void {
    context.schedule(`d/${barrier.id}`, undefined);
    context.schedule(`l/${barrier.id}`, undefined);
    context.schedule(`f/${barrier.id}`, context.time + forgetAfterMs);
  }
}

/** Charges the client for a scan, so that its budget limits how long one batch blocks the validators. */
const scanned = (count: number, context: Context): void => context.worked(Math.floor(count / scannedPerItem));

const namesBytes = (names: readonly string[]): number =>
  names.reduce((sum, name) => sum + 256 + Buffer.byteLength(name), 0);

const announcement = (barrier: Generations, outcome: Outcome): Value => ({
  id: barrier.id,
  epoch: barrier.epoch,
  outcome,
});

function stateValue(barrier: Generations, generation: number): { [key: string]: Value } {
  if (generation >= barrier.generation) return { state: 'gathering' };
  const ended = barrier.endedOf(generation);
  return ended === undefined ? { state: 'forgotten' } : { state: 'over', outcome: ended.outcome };
}

const stateOf = (barrier: Generations, generation: number): Answer => done(stateValue(barrier, generation));

function statusOf(barrier: Generations): Value {
  return {
    epoch: barrier.epoch,
    generation: barrier.generation,
    expected: barrier.expected,
    arrivedCount: barrier.arrivals.size,
    arrived: barrier.arrived(),
    ...barrier.missing(),
    lost: barrier.lost(),
    firstArrivalAt: barrier.firstArrivalAt ?? null,
    deadlineAt: barrier.deadlineAt ?? null,
    last: barrier.ended.at(-1)?.outcome ?? null,
  };
}

const sameTerms = (a: BarrierTerms, b: BarrierTerms): boolean => Buffer.compare(encodeValue(a), encodeValue(b)) === 0;
