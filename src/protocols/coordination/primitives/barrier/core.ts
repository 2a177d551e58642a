/**
 * The commands and queries of barriers. Generations are in `generations.ts`. A command for an ended generation changes
 * nothing, and returns the outcome if that is still stored. An aggregator (`barrier.relay`) can only add arrivals that
 * the participant's node has signed for this exact generation, and only around the time of signing.
 */
import { encodeValue } from '../../../../base/encoding/codec.ts';
import { type NodeId, noNode } from '../../../../base/identity/node-id.ts';
import type { Value } from '../../../../base/value.ts';
import { maxFaulty } from '../../../pbft/group.ts';
import { type Answer, type Context, done } from '../../../store/declare.ts';
import { isPerson } from '../voices.ts';
import {
  arrivalBytes,
  arrivalTag,
  type BarrierCommand,
  type BarrierQuery,
  disputeTopic,
  type GenerationRef,
  maxDisputed,
  type Outcome,
  participantOf,
  type RelayedArrival,
  topicOf,
} from './commands.ts';
import type { BarrierConfig } from './config.ts';
import { type Arrival, Generations } from './generations.ts';
import { addReport } from './locations.ts';
import { refused } from './refusals.ts';

/** A barrier without waiting participants is removed after this time. */
const forgetAfterMs = 3_600_000;
/** Checking a signature takes about as long as changing this many items. */
const workOfSignature = 40;

/** Returns whether `signature` is the node's signature of `bytes`. Must give the same result on every replica. */
export type VerifySignature = (node: NodeId, bytes: Uint8Array, signature: Uint8Array) => boolean;

/** The deadline of the generation, the first lease to expire, and the time to forget an idle barrier. */
export const timers = ['d', 'l', 'f'] as const;
export type Timer = (typeof timers)[number];
/** Returns the key of a timer's deadline. */
export const timerKey = (timer: Timer, id: string): string => `${timer}/${id}`;

export type CommandOf<Kind extends BarrierCommand['kind']> = Extract<BarrierCommand, { kind: Kind }>;

/** Handles one command or deadline. A subclass stores the barriers. */
export abstract class BarrierCore<Stored extends Generations> {
  protected abstract readonly context: Pick<Context, 'time' | 'validators' | 'worked' | 'nextToken' | 'emit'>;
  /** True if a store with a limit of its own has reached it. */
  protected abstract readonly isFull: boolean;
  readonly #verify: VerifySignature;

  constructor(verify: VerifySignature) {
    this.#verify = verify;
  }

  protected abstract find(id: string): Stored | undefined;
  protected abstract create(command: CommandOf<'barrier.open'>, epoch: number, client: NodeId): Stored | Answer;
  protected abstract remove(barrier: Stored): void;
  /** Replaces the time of a timer; undefined cancels it. */
  protected abstract schedule(barrier: Stored, timer: Timer, at: number | undefined): void;

  apply(command: BarrierCommand, client: NodeId): Answer {
    if (command.kind === 'barrier.open') return this.#open(command, client);
    const barrier = inEpoch(this.find(command.at.id), command.at);
    if (barrier === undefined) return refused('NOT_FOUND', { id: command.at.id });
    const { generation } = barrier.header;
    if (command.at.generation > generation) {
      return refused('INVALID_ARGUMENT', { reason: 'future-generation', generation });
    }
    switch (command.kind) {
      case 'barrier.arrive':
        return this.#arrive(barrier, command, client);
      case 'barrier.enter':
        return this.#enter(barrier, command);
      case 'barrier.relay':
        return this.#relay(barrier, command, client);
      case 'barrier.witness':
        if (this.context.validators.includes(client)) return this.reportLocations(barrier, command, client);
        return refused('NOT_PERMITTED', { id: command.at.id, reason: 'not-a-validator' });
      case 'barrier.renew':
        return this.#renew(barrier, command, client);
      case 'barrier.report':
        return this.#report(barrier, command, client);
      case 'barrier.withdraw':
        return this.#withdraw(barrier, command, client);
    }
  }

  /** `key` is a `timerKey`. */
  expire(key: string): void {
    const barrier = this.find(key.slice(2));
    if (barrier === undefined) return;
    if (key.startsWith('f/')) this.remove(barrier);
    else if (key.startsWith('d/')) this.end(barrier, barrier.verdictAtDeadline());
    else {
      this.lapse(barrier);
      this.endOrSchedule(barrier);
    }
  }

  #open(command: CommandOf<'barrier.open'>, client: NodeId): Answer {
    const { id, terms: config, homes: locations } = command;
    const { time } = this.context;
    const found = this.find(id);
    const existing = found?.config();
    if (existing !== undefined && !sameConfig(existing, config)) {
      return refused('ALREADY_EXISTS', { id, existing, wanted: config });
    }
    const barrier = found ?? this.create(command, this.context.nextToken(), client);
    if (!(barrier instanceof Generations)) return barrier;
    if (barrier.arrivals.size === 0) this.schedule(barrier, 'f', time + forgetAfterMs);
    const { epoch, nonce, generation } = barrier.header;
    if (locations === undefined) return done({ epoch, nonce, generation });
    const agents = config.who.kind === 'list' ? config.who.agents : [];
    return done({ epoch, nonce, generation, time, disputed: this.noteLocations(barrier, agents, locations, client) });
  }

  /** Records the locations that are new. Returns the number of those that differ from the record afterwards. */
  protected noteLocations(
    barrier: Stored,
    agents: readonly string[],
    locations: readonly string[],
    by: NodeId,
  ): number {
    const { time, worked, emit } = this.context;
    const disputed: [agent: string, recorded: string][] = [];
    for (const [index, agent] of agents.entries()) {
      const location = locations[index] ?? '';
      if (location === '') continue;
      const recorded = barrier.locations.get(agent);
      if (location === recorded) continue;
      worked(1);
      // Only the validators may remove an arrival, or use the space that is left.
      const isFree = recorded === undefined && !barrier.waitsElsewhere(agent, location) && !this.isFull;
      if (isFree) barrier.moveLocation(agent, location);
      else disputed.push([agent, recorded ?? '']);
    }
    if (disputed.length > 0) emit(disputeTopic, { at: barrier.at, by, time, homes: disputed.slice(0, maxDisputed) });
    return disputed.length;
  }

  protected reportLocations(
    barrier: Stored,
    { time, homes: locations }: CommandOf<'barrier.witness'>,
    client: NodeId,
  ): Answer {
    const { locationReports } = barrier;
    this.context.worked(locations.length);
    for (const [agent, location] of locations) {
      if (location === '' || !barrier.isNamed(agent)) continue;
      const seen = addReport(
        locationReports.get(agent) ?? [],
        [client, location, time],
        barrier.locations.get(agent),
        this.context,
      );
      if (seen === 'proved' || seen.length === 0) locationReports.delete(agent);
      else locationReports.set(agent, seen);
      if (seen === 'proved') barrier.confirmMove(agent, location);
    }
    this.endOrSchedule(barrier);
    return done();
  }

  #arrive(barrier: Stored, command: CommandOf<'barrier.arrive'>, client: NodeId): Answer {
    const { at, as, zone, attempt } = command;
    if (at.generation < barrier.header.generation) {
      // This may be a retry of an arrival that was already counted.
      if (barrier.wasCounted(at.generation, client, as, attempt)) return stateOf(barrier, at.generation);
      return refused('CONFLICT', { reason: 'generation', generation: barrier.header.generation });
    }
    // An arrival that is counted already must stay in this generation. Its renewals tell it of the change.
    if (barrier.hasMovedSince(command.nonce) && barrier.arrivalOf(client, as) === undefined) {
      return refused('CONFLICT', { reason: 'homes' });
    }
    const refusal = this.admit(barrier, { node: client, as, zone, attempt });
    if (refusal !== undefined) return refusal;
    this.endOrSchedule(barrier);
    return stateOf(barrier, at.generation);
  }

  #enter(barrier: Stored, { at, as }: CommandOf<'barrier.enter'>): Answer {
    // A name with a location belongs to an agent, whatever it looks like.
    if (!isPerson(as) || !barrier.isNamed(as) || barrier.locations.has(as))
      return refused('NOT_PERMITTED', { id: at.id, agent: as, reason: 'not-a-participant' });
    if (at.generation === barrier.header.generation && barrier.arrivalOf(noNode, as) === undefined) {
      // Only a barrier that names nobody counts by zones.
      const refusal = this.admit(barrier, { node: noNode, as, zone: 'default', attempt: this.context.nextToken() });
      if (refusal !== undefined) return refusal;
      this.endOrSchedule(barrier);
    }
    return stateOf(barrier, at.generation);
  }

  #relay(barrier: Stored, command: CommandOf<'barrier.relay'>, client: NodeId): Answer {
    const { at, zone, arrivals } = command;
    if (at.generation < barrier.header.generation) {
      return done({ ...stateValue(barrier, at.generation), refused: arrivals.map((_, index) => index) });
    }
    const rejected: number[] = [];
    for (const [index, arrival] of arrivals.entries()) {
      // The command's own signature covers the client's arrivals, but not the nonce, which matters with locations.
      const isCovered = arrival.node === client && barrier.locations.size === 0;
      const signed = isCovered || this.#isFreshlySigned(barrier, zone, arrival);
      const { node, as, attempt } = arrival;
      if (!signed || this.admit(barrier, { node, as, zone, attempt }) !== undefined) rejected.push(index);
    }
    this.endOrSchedule(barrier);
    return done({ ...stateValue(barrier, at.generation), refused: rejected });
  }

  #isFreshlySigned(barrier: Stored, zone: string, { node, as, attempt, time, signature }: RelayedArrival): boolean {
    // The window is shorter than a lease, so a repeated arrival cannot bring back a participant that it let lapse.
    if (time !== undefined && Math.abs(this.context.time - time) >= barrier.header.leaseMs / 2) return false;
    this.context.worked(workOfSignature);
    const statement = arrivalBytes({ at: barrier.at, nonce: barrier.header.nonce, zone, as, attempt, time });
    return this.#verify(node, statement, signature);
  }

  #renew(barrier: Stored, command: CommandOf<'barrier.renew'>, client: NodeId): Answer {
    const { at, as, attempt, lost } = command;
    if (at.generation < barrier.header.generation) return stateOf(barrier, at.generation);
    const arrival = barrier.arrivalOf(client, as);
    if (arrival === undefined || arrival.attempt < attempt) return done({ state: 'absent' });
    barrier.renew(arrival, this.context.time);
    barrier.report(client, lost);
    this.endOrSchedule(barrier);
    return done({
      ...stateValue(barrier, at.generation),
      ...(barrier.hasMovedSince(command.nonce) && { moved: true }),
    });
  }

  #report(barrier: Stored, { at, lost, areDeleted }: CommandOf<'barrier.report'>, client: NodeId): Answer {
    const { validators } = this.context;
    // Ignore reports until a participant is waiting.
    if (at.generation === barrier.header.generation && barrier.arrivals.size > 0) {
      const isWitnessed = areDeleted === true && validators.includes(client);
      barrier.report(client, lost, isWitnessed && maxFaulty(validators.length) === 0);
      if (isWitnessed && this.isBrokenByDeletion(barrier, lost)) this.end(barrier, 'lost');
      else this.endOrSchedule(barrier);
    }
    return stateOf(barrier, at.generation);
  }

  #withdraw(barrier: Stored, command: CommandOf<'barrier.withdraw'>, client: NodeId): Answer {
    const { at, as, attempt } = command;
    if (at.generation < barrier.header.generation) return stateOf(barrier, at.generation);
    if (!barrier.withdraw(client, as, attempt, this.isFull)) {
      return refused('NOT_PERMITTED', { id: at.id, agent: as, reason: 'not-a-participant' });
    }
    this.endOrSchedule(barrier);
    return done({ state: 'withdrawn' });
  }

  protected isBrokenByDeletion(_barrier: Stored, _deleted: readonly string[]): boolean {
    return false;
  }

  protected admit(barrier: Stored, arrival: Omit<Arrival, 'until'>): Answer | undefined {
    return barrier.admit(arrival, this.context.time);
  }

  protected lapse(barrier: Stored): readonly string[] {
    return barrier.lapse(this.context.time);
  }

  protected endOrSchedule(barrier: Stored): void {
    const verdict = barrier.verdict();
    if (verdict !== undefined) this.end(barrier, verdict);
    else {
      if (barrier.arrivals.size === 0) barrier.forgetLosses();
      this.#setTimers(barrier);
    }
  }

  protected end(barrier: Stored, reason: Outcome['reason']): Outcome {
    const { id, epoch } = barrier.header;
    const outcome = barrier.end(reason, reason === '' ? this.context.nextToken() : 0);
    this.#setTimers(barrier);
    this.context.emit(topicOf(id), { id, epoch, outcome });
    return outcome;
  }

  #setTimers(barrier: Stored): void {
    this.schedule(barrier, 'd', barrier.deadlineAt);
    this.schedule(barrier, 'l', barrier.nextLapse());
    this.schedule(barrier, 'f', barrier.arrivals.size === 0 ? this.context.time + forgetAfterMs : undefined);
  }
}

type Find = (id: string) => Generations | undefined;

export function answerQuery(query: BarrierQuery, find: Find, dateOf = (time: number) => time): Answer {
  const id = 'id' in query ? query.id : query.at.id;
  const barrier = 'id' in query ? find(id) : inEpoch(find(id), query.at);
  if (barrier === undefined) return refused('NOT_FOUND', { id });
  if (query.kind === 'barrier.status') return done(statusOf(barrier, dateOf));
  if (query.kind === 'barrier.terms') return done({ terms: barrier.config(), at: barrier.at });
  return query.kind === 'barrier.counted' ? done(finalResult(query, find)) : stateOf(barrier, query.at.generation);
}

/** Returns what a certificate states: the outcome of an ended generation, and the arrivals that it counted. */
export function finalResult(query: BarrierQuery, find: Find): Value | undefined {
  if (query.kind !== 'barrier.counted') return undefined;
  const ended = inEpoch(find(query.at.id), query.at)?.endedOf(query.at.generation);
  if (ended === undefined) return undefined;
  const tags = ended.arrivals.entries().map(([, one]) => arrivalTag(participantOf(one.node, one.as), one.attempt));
  return { outcome: ended.outcome, counted: tags.toArray() };
}

const inEpoch = <Stored extends Generations>(barrier: Stored | undefined, at: GenerationRef): Stored | undefined =>
  barrier?.header.epoch === at.epoch ? barrier : undefined;

function stateValue(barrier: Generations, generation: number): { [key: string]: Value } {
  if (generation >= barrier.header.generation) return { state: 'gathering' };
  const ended = barrier.endedOf(generation);
  return ended === undefined ? { state: 'forgotten' } : { state: 'over', outcome: ended.outcome };
}

const stateOf = (barrier: Generations, generation: number): Answer => done(stateValue(barrier, generation));

function statusOf(barrier: Generations, dateOf: (time: number) => number): Value {
  const { epoch, generation, expected, firstArrivalAt = null } = barrier.header;
  return {
    epoch,
    generation,
    expected,
    arrivedCount: barrier.arrivals.size,
    arrived: barrier.arrived(),
    ...barrier.missing(),
    lost: barrier.lost(),
    firstArrivalAt: firstArrivalAt === null ? null : dateOf(firstArrivalAt),
    deadlineAt: barrier.deadlineAt === undefined ? null : dateOf(barrier.deadlineAt),
    last: barrier.endedOf(generation - 1)?.outcome ?? null,
  };
}

export const sameConfig = (a: BarrierConfig, b: BarrierConfig): boolean =>
  Buffer.compare(encodeValue(a), encodeValue(b)) === 0;
