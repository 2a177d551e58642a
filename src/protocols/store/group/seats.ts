/**
 * Decides who should be the validators, in the root and in every home. Pure. A *seat* is one validator's place.
 *
 * The first of these steps that applies gives the next change:
 * 1. Hand over: validators that stop give up their seats, if the rest need that or their machines may never return.
 * 2. Repair: the seat of an absent validator goes to a spare, or is dropped if it only raises the quorum.
 * 3. Improve: a whole group grows, and spreads over homes and zones.
 *
 * Invariants:
 * - The members that stay are a quorum of the next validators.
 * - No change goes below the f or the seats that the options ask for, nor below three unless `mayShrink`.
 * - Each improvement raises `worth`, so changes end when the members stay as they are.
 *
 * A restart moves no seat, because a successor would have to copy the whole state.
 */

import type { NodeId } from '../../../base/identity/node-id.ts';
import { type Group, maxFaulty, quorum } from '../../pbft/group.ts';

export interface Machine {
  readonly id: NodeId;
  /** Undefined if the member does not say where it is. */
  readonly zone: string | undefined;
  /** The home whose outage would take this member along. Undefined within that home's own group. */
  readonly home: string | undefined;
  readonly isFounder: boolean;
  /** True if the member is meant to stay, unlike a laptop or a job: it lists several hosts, or has `keepAtLeast`. */
  readonly isListed: boolean;
  /** True if it is known to come and go (`attendance.ts`). It gets a seat only where another would stay empty. */
  readonly isIntermittent: boolean;
}

export interface Seat extends Machine {
  /** A `joining` validator runs without the state. One that has `left` stopped cleanly, and a `missing` one did not. */
  readonly state: 'present' | 'joining' | 'leaving' | 'left' | 'missing';
  readonly absentMs: number;
  /** True if the validator has come back from a stop before. Its next stop then counts as a restart. */
  readonly hasReturned: boolean;
  /** True if the options name it. It keeps its seat until it is lost, or the quorum needs a hand-over. */
  readonly isNamed: boolean;
}

/** A live member that volunteers to take a seat. */
export interface Spare extends Machine {
  /** When the member started, on its wall clock, in milliseconds since 1970. */
  readonly startedAt: number;
  /** How long its candidacy has been seen without interruption. */
  readonly aliveMs: number;
  /** True for a new machine that found a validator absent, and is not ready until that is mended. */
  readonly isReplacement: boolean;
  /** The validator that has this member's name. A host that lost its disk returns under its old name. */
  readonly namesake: NodeId | undefined;
}

export interface Seating extends Pick<Group, 'f'> {
  readonly seats: readonly Seat[];
  readonly spares: readonly Spare[];
  /** As `coordination.promoteUpTo`. */
  readonly upTo: number;
  /** The highest `coordination.keepAtLeast` that a running validator sets, or 1. */
  readonly keepAtLeast: number;
  /** True if all running validators set that option to 1. */
  readonly mayShrink: boolean;
  /** How many malicious validators the options ask to tolerate. */
  readonly askedF: number;
  /** For how long these validators have all been present. */
  readonly wholeMs: number;
}

export type SeatChange = Pick<Group, 'validators' | 'f'>;

/** The fewest validators that survive the loss of one. */
export const fewest = 3;
/** The wait while one more failure would stop the group or lose its data. */
const urgentMs = 1_000;
/** A guess: long enough for a process to restart, and to reveal a restart loop. */
const restartMs = 10_000;
/** A validator unseen for this long counts as lost. A guess: longer than most machines take to reboot. */
export const goneMs = 180_000;

/** Returns the change to vote for, or undefined if the seats should stay as they are for now. */
export function nextSeats(seating: Seating): SeatChange | undefined {
  const isHandOver = seating.seats.some(({ state }) => state === 'leaving');
  const next = isHandOver ? handOver(seating) : (repair(seating) ?? improve(seating));
  return next && { validators: next.map(({ id }) => id), f: faultyOf(seating, next.length) };
}

/** Returns true if a group tolerates no malicious validator only because the seat for that would crowd a zone or home. */
export function forgoesFourthSeat(seating: Seating): boolean {
  if (seating.seats.length !== fewest) return false;
  // Only validators keep these times.
  const spares = seating.spares.map((spare) => ({ ...spare, aliveMs: Number.POSITIVE_INFINITY }));
  const growsWith = (askedF: number): boolean => (improve({ ...seating, askedF, spares })?.length ?? 0) > fewest;
  return growsWith(1) && !growsWith(seating.askedF);
}

/** Returns the machines that come and go, if they hold the quorum, or would if they were not denied seats. */
export function unreliable(seating: Seating): NodeId[] {
  const { seats, spares, upTo, keepAtLeast } = seating;
  // With that option, the operator has chosen these machines, however often they are off.
  if (keepAtLeast > 1) return [];
  const denied = spares.filter((spare) => !isSteady(spare));
  const machines = seats.length + spares.length;
  if (seats.length < fewest && upTo >= fewest && machines >= fewest && machines - denied.length < fewest)
    return denied.map(({ id }) => id);
  const away = seats.filter(({ isIntermittent, isNamed }) => isIntermittent && !isNamed);
  return seats.length - away.length < quorum(seats.length, seating.f) ? away.map(({ id }) => id) : [];
}

export const stays = ({ state }: Seat): boolean => state === 'present' || state === 'joining';
export const isAbsent = ({ state }: Pick<Seat, 'state'>): boolean => state === 'left' || state === 'missing';

/** No time enters a hand-over, so all validators that stop together vote for the same one. */
function handOver(seating: Seating): readonly Machine[] | undefined {
  const { seats, spares, f, mayShrink } = seating;
  const staying = seats.filter(stays);
  const leaving = seats.filter(({ state }) => state === 'leaving');
  if (staying.length >= quorum(seats.length, f)) {
    const retiring = leaving.filter(({ hasReturned, isNamed }) => !hasReturned && !isNamed);
    return vacate(seating, (seat) => (retiring.includes(seat) ? spares : []), retiring);
  }
  const size = fewestFor(seating);
  const heirs = fill(staying, inOrder(spares), size);
  const [first] = heirs;
  if (first === undefined) return undefined;
  if (seats.length < fewest) return [first];
  if (heirs.length >= size) return heirs;
  // One validator acknowledges what only its own disk holds. Listed hosts never do that.
  if (mayShrink && !first.isListed && size === fewest) return [first];
  const padded = [...heirs, ...leaving].slice(0, size);
  return padded.length === size && heirs.length >= quorumAt(seating, size) ? padded : undefined;
}

function repair(seating: Seating): readonly Machine[] | undefined {
  const { seats, spares, upTo, f } = seating;
  if (seats.filter(stays).length < quorum(seats.length, f)) return undefined;
  const hasLasted = ({ absentMs, isNamed }: Seat, waitMs: number): boolean => absentMs >= (isNamed ? goneMs : waitMs);
  const lost = seats.filter((seat) => isAbsent(seat) && hasLasted(seat, seat.state === 'left' ? restartMs : goneMs));
  const successorsOf = (seat: Seat): readonly Spare[] => {
    if (!isAbsent(seat) || seat.absentMs < urgentMs) return [];
    const namesakes = spares.filter(({ namesake, aliveMs }) => namesake === seat.id && aliveMs >= urgentMs);
    if (namesakes.length > 0) return namesakes;
    // While there is room, a crashed validator that returns can get another seat.
    const isFree =
      lost.includes(seat) || (seat.state === 'missing' && seats.length < upTo && hasLasted(seat, urgentMs));
    return spares.filter((spare) => isAtHand(spare) && (isFree || (spare.isReplacement && !seat.isNamed)));
  };
  const droppable = lost.filter(({ isNamed }) => !isNamed);
  return vacate(seating, successorsOf, droppable);
}

/**
 * Gives seats to their successors, and drops the `droppable` ones that have none. Those that stay come first, because
 * the first validator is the next primary.
 */
function vacate(
  seating: Seating,
  successorsOf: (seat: Seat) => readonly Spare[],
  droppable: readonly Seat[],
): readonly Machine[] | undefined {
  const { seats } = seating;
  const away = seats.filter((seat) => !stays(seat));
  const kept: Seat[] = [];
  let running: readonly Machine[] = seats.filter(stays);
  let size = seats.length;
  for (const seat of away) {
    const filled = fill(running, inOrder(successorsOf(seat)), running.length + 1);
    const mayDrop = droppable.includes(seat) && size > fewestFor(seating);
    const isHarmful = mayDrop && fatal(seating, filled, 'home') > fatal(seating, running, 'home');
    if (filled.length > running.length && !isHarmful) running = filled;
    else if (mayDrop) size--;
    else kept.push(seat);
  }
  return kept.length === away.length ? undefined : [...running, ...kept];
}

function improve(seating: Seating): readonly Machine[] | undefined {
  const { seats, upTo } = seating;
  // Adding a validator raises the quorum, which is risky while another is down. More than `upTo` are an operator's.
  if (seats.some(({ state }) => state !== 'present') || seats.length > upTo) return undefined;
  let best: readonly Machine[] = seats;
  for (const choice of seats.length < fewest ? firstChoices(seating) : laterChoices(seating)) {
    if (isAbove(worth(seating, choice), worth(seating, best))) best = choice;
  }
  return best === seats ? undefined : best;
}

/** Two validators need each other, so one grows straight to three. */
function* firstChoices(seating: Seating): Generator<readonly Machine[]> {
  const { seats, upTo, wholeMs } = seating;
  const spares = inOrder(seating.spares);
  const three = fill(seats, spares.filter(isAtHand).filter(isSteady), fewest);
  // A home that holds the seat for a restarting server must not take the quorum meanwhile.
  const awaitsFounder =
    !seats.some(({ isFounder }) => isFounder) && wholeMs < goneMs && fatal(seating, three, 'home') > 0;
  if (three.length === fewest && upTo >= fewest && !awaitsFounder) yield three;
  // A restarted server takes the seat back from the laptop that it handed it to.
  const founder = spares.find(({ isFounder, aliveMs }) => isFounder && aliveMs >= restartMs);
  if (seats.length === 1 && seats[0]?.isNamed === false && founder !== undefined) yield [founder];
}

/** Of equal choices the first wins, so those that move no seat come first. */
function* laterChoices(seating: Seating): Generator<readonly Machine[]> {
  const { seats, upTo } = seating;
  const spares = inOrder(seating.spares).filter(({ aliveMs }) => aliveMs >= restartMs);
  const machines = [...seats, ...spares.filter(isSteady)];
  const named = seats.filter(({ isNamed }) => isNamed);
  const steady = machines.filter((one) => isSteady(one) || named.includes(one as Seat));
  for (const [kept, pool] of [
    [seats, machines],
    [named, machines],
    [named, steady],
  ] as const) {
    for (let size = fewestFor(seating); size <= Math.min(upTo, pool.length); size++) yield fill(kept, pool, size);
  }
}

/** Returns what a set of running validators is good for. An earlier number outweighs all later ones. */
function worth(seating: Seating, machines: readonly Machine[]): readonly number[] {
  const size = machines.length;
  return [
    Math.min(seating.keepAtLeast, size),
    Math.min(seating.askedF, faultyOf(seating, size)),
    -fatal(seating, machines, 'home'),
    machines.filter(isSteady).length - size,
    Math.min(seating.f, faultyOf(seating, size)),
    size - quorumAt(seating, size),
    -fatal(seating, machines, 'zone'),
    size,
    Number(size === 1 && machines[0]?.isFounder),
  ];
}

function isAbove(one: readonly number[], other: readonly number[]): boolean {
  const gains = one.map((value, index) => value - (other[index] ?? 0));
  return (gains.find((gain) => gain !== 0) ?? 0) > 0;
}

type Domain = 'home' | 'zone';

/** Counts the homes or zones whose outage would leave these validators without a quorum. */
function fatal(seating: Seating, machines: readonly Machine[], domain: Domain): number {
  const margin = machines.length - quorumAt(seating, machines.length);
  const crowded = machines.filter((one) => sharing(machines, one, domain) > margin);
  return new Set(crowded.map((one) => one[domain])).size;
}

const sharing = (machines: readonly Machine[], one: Machine, domain: Domain): number =>
  one[domain] === undefined ? 0 : machines.filter((other) => other[domain] === one[domain]).length;

/** Adds machines from `pool` up to `size`: each time the first of those whose home and zone have the fewest seats. */
function fill(kept: readonly Machine[], pool: readonly Machine[], size: number): readonly Machine[] {
  const chosen = [...kept];
  const compare = (a: Machine, b: Machine, domain: Domain): number =>
    sharing(chosen, a, domain) - sharing(chosen, b, domain);
  while (chosen.length < size) {
    const free = pool.filter((one) => !chosen.includes(one));
    const [next] = free.sort((a, b) => compare(a, b, 'home') || compare(a, b, 'zone'));
    if (next === undefined) break;
    chosen.push(next);
  }
  return chosen;
}

/** Sorts spares: the founder's machine first, then those that stay, then those without a home, then by longest uptime. */
const inOrder = (spares: readonly Spare[]): Spare[] =>
  spares.toSorted(
    (a, b) =>
      Number(b.isFounder) - Number(a.isFounder) ||
      Number(a.isIntermittent) - Number(b.isIntermittent) ||
      Number(b.home === undefined) - Number(a.home === undefined) ||
      a.startedAt - b.startedAt ||
      (a.id < b.id ? -1 : 1),
  );

/** A listed host was chosen by the operator, so its absences only make health warn. */
const isSteady = ({ isIntermittent, isListed }: Machine): boolean => isListed || !isIntermittent;

const isAtHand = ({ aliveMs, isListed }: Spare): boolean => aliveMs >= (isListed ? urgentMs : restartMs);

/** Returns the fewest seats that keep what the options, or an operator who added seats, have asked for. */
function fewestFor({ seats, upTo, f, askedF, keepAtLeast }: Seating): number {
  const kept = seats.length > upTo ? f : Math.min(f, askedF);
  return Math.max(fewest, 3 * kept + 1, Math.min(keepAtLeast, seats.length));
}

/** Returns how many malicious validators this many seats tolerate: the most, unless the group has chosen fewer. */
function faultyOf({ seats, f }: Seating, size: number): number {
  return f < maxFaulty(seats.length) ? Math.min(f, maxFaulty(size)) : maxFaulty(size);
}

const quorumAt = (seating: Seating, size: number): number => quorum(size, faultyOf(seating, size));
