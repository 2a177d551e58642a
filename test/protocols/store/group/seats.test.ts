import * as fc from 'fast-check';
import { describe, expect, test } from 'vitest';
import type { NodeId } from '../../../../src/base/identity/node-id.ts';
import { maxFaulty, quorum, resilienceProblem } from '../../../../src/protocols/pbft/group.ts';
import { PrimaryRecord } from '../../../../src/protocols/store/group/primary-watch.ts';
import {
  forgoesFourthSeat,
  nextSeats,
  type Seat,
  type Seating,
  type Spare,
  stays,
  unreliable,
} from '../../../../src/protocols/store/group/seats.ts';

const longMs = 600_000;
type Traits = Partial<Seat & Spare>;

const machine = (id: string, traits?: Traits): Seat & Spare => ({
  id: id as NodeId,
  zone: undefined,
  home: undefined,
  isFounder: false,
  isListed: true,
  isIntermittent: false,
  state: 'present',
  absentMs: 0,
  hasReturned: true,
  isNamed: false,
  startedAt: 0,
  aliveMs: longMs,
  isReplacement: false,
  namesake: undefined,
  ...traits,
});

/** Each letter is a machine. Those after the `+` are spares. */
function seatingOf(layout: string, traits: Record<string, Traits> = {}, rest: Partial<Seating> = {}): Seating {
  const [seats = [], spares = []] = layout.split('+').map((ids) => [...ids].map((id) => machine(id, traits[id])));
  return {
    seats,
    spares,
    f: maxFaulty(seats.length),
    upTo: 4,
    keepAtLeast: 1,
    mayShrink: false,
    askedF: 0,
    wholeMs: longMs,
    ...rest,
  };
}

const leaving: Traits = { state: 'leaving' };
const retiring: Traits = { state: 'leaving', hasReturned: false };
const left = (absentMs: number): Traits => ({ state: 'left', absentMs });
const missing = (absentMs: number): Traits => ({ state: 'missing', absentMs });
const laptop: Traits = { isListed: false, isIntermittent: true };
const x: Traits = { zone: 'x' };
const shard: Traits = { home: 's' };

test.each<[string, string, string | undefined, Record<string, Traits>?, Partial<Seating>?]>([
  ['one does not become two', 'a+b', undefined],
  ['one becomes three within seconds', 'a+bc', 'abc', { c: { aliveMs: 1_000 } }],
  ['a laptop must prove steady', 'a+bc', undefined, { c: { aliveMs: 1_000, isListed: false } }],
  ['so must a fourth', 'abc+d', undefined, { d: { aliveMs: 1_000 } }],
  ['the oldest spare comes first', 'abc+de', 'abce', { d: { startedAt: 1 } }],
  ['promoteUpTo holds', 'a+bc', undefined, {}, { upTo: 2 }],
  ['nobody is added while one joins', 'abc+d', undefined, { c: { state: 'joining' } }],
  ['the founder takes its seat back', 'a+b', 'b', { b: { isFounder: true } }],
  ['a crashed one is replaced while there is room', 'abc+d', 'acd', { b: missing(1_000) }],
  ['a full group waits for a reboot', 'abcd+e', undefined, { b: missing(120_000) }],
  ['but not for ever', 'abcd+e', 'acde', { b: missing(180_000) }],
  ['nor with a namesake', 'abcd+ef', 'acdf', { b: missing(1_000), f: { namesake: 'b' as NodeId } }],
  ['nor with a replacement', 'abcd+ef', 'acdf', { b: missing(1_000), f: { isReplacement: true } }],
  ['a restart changes nothing', 'abcd+e', undefined, { a: leaving }],
  ['nor does its pause', 'abc+d', undefined, { a: left(5_000) }],
  ['a fourth that stays away is dropped', 'abcd', 'bcd', { a: left(10_000) }],
  ['unless f was asked for', 'abcd', undefined, { a: left(longMs) }, { askedF: 1 }],
  ['or it was named', 'abcd', undefined, { a: { ...left(longMs), isNamed: true } }],
  ['a third is kept', 'abc', undefined, { a: left(longMs) }],
  ['a first stop gives the seat up', 'abcd', 'bcd', { a: retiring }],
  ['the only one hands over', 'a+bc', 'b', { a: leaving }],
  ['three do not shrink to one', 'abc', undefined, { a: leaving, b: { isListed: false }, c: leaving }],
  ['unless all ask for that', 'abc', 'b', { a: leaving, b: { isListed: false }, c: leaving }, { mayShrink: true }],
  ['and listed hosts never', 'abc', undefined, { a: leaving, c: leaving }, { mayShrink: true }],
  ['two that an operator has left become one', 'ab', 'a', { b: leaving }],
  ['one that comes and goes is no third', 'a+bc', undefined, { c: laptop }],
  ['nor a fourth', 'abc+d', undefined, { d: laptop }],
  ['unless it is listed', 'abc+d', 'abcd', { d: { isIntermittent: true } }],
  ['it gives its seat to one that stays', 'abc+d', 'abd', { c: laptop }],
  ['it gives a fourth seat up', 'abcd', 'abc', { d: laptop }],
  ['but not a third', 'abc', undefined, { b: laptop, c: laptop }],
  ['it is the last choice for a lost seat', 'abc+de', 'ace', { b: missing(longMs), d: laptop }],
  ['but better than none', 'abc+d', 'acd', { b: missing(longMs), d: laptop }],
  ['four that keep four drop none', 'abcd', undefined, { a: left(longMs) }, { keepAtLeast: 4 }],
  ['a shard that asks for three gets them', 'a+bc', 'abc', { b: shard, c: shard }, { keepAtLeast: 3 }],
  ['two that stay keep a third disk', 'abcd', 'bca', { a: leaving, d: leaving }],
  ['a shard gets no quorum', 'a+bc', undefined, { b: shard, c: shard }],
  ['two shards get a seat each', 'a+bcd', 'abd', { b: shard, c: shard, d: { home: 't' } }],
  ['three zones get no fourth seat', 'abc+d', undefined, { a: x, b: { zone: 'y' }, c: { zone: 'z' }, d: x }],
  ['but keep one that they have', 'abcd', undefined, { a: x, b: { zone: 'y' }, c: { zone: 'z' }, d: x }],
  ['seats move to new zones', 'abc+de', 'ade', { a: x, b: x, c: x, d: { zone: 'y' }, e: { zone: 'z' } }],
])('%s', (_, layout, expected, traits, rest) => {
  expect(nextSeats(seatingOf(layout, traits, rest))?.validators.join('')).toBe(expected);
});

test.each<[string, string, string, string, Partial<Seating>?]>([
  ['two that hold the quorum of three', 'abc', 'bc', 'bc'],
  ['or that of four', 'abcd', 'bc', 'bc'],
  ['not one of three', 'abc', 'b', ''],
  ['not devices that were chosen', 'abc', 'bc', '', { keepAtLeast: 3 }],
  ['one for lack of which there is one copy', 'a+bc', 'c', 'c'],
  ['not where one copy was asked for', 'a+bc', 'c', '', { upTo: 1 }],
  ['nor where there are only two machines', 'a+b', 'b', ''],
])('of the machines that come and go, health names %s', (_, layout, laptops, expected, rest) => {
  const traits = Object.fromEntries([...laptops].map((id) => [id, laptop]));
  expect(unreliable(seatingOf(layout, traits, rest)).join('')).toBe(expected);
});

test('four tolerate a liar, unless the group chose to tolerate none', () => {
  expect(nextSeats(seatingOf('abc+d'))?.f).toBe(1);
  expect(nextSeats(seatingOf('abcd+e', {}, { f: 0, upTo: 5 }))?.f).toBe(0);
});

describe('for any machines', () => {
  const place = fc.constantFrom(undefined, 'x', 'y', 'z');
  const time = fc.constantFrom(0, 1_000, 10_000, longMs);
  const rarely = fc.constantFrom(false, false, false, true);

  function seatings(states: readonly Seat['state'][], fixed: Traits = {}): fc.Arbitrary<Seating> {
    const traits = fc.record({
      zone: place,
      home: place,
      isFounder: rarely,
      isListed: fc.boolean(),
      isIntermittent: rarely,
      state: fc.constantFrom(...states),
      absentMs: time,
      aliveMs: time,
      hasReturned: fc.boolean(),
      isNamed: rarely,
      isReplacement: rarely,
    });
    const machines = (prefix: string, minLength: number) =>
      fc
        .array(traits, { minLength, maxLength: 7 })
        .map((all) => all.map((one, at) => machine(prefix + at, { ...one, ...fixed })));
    return fc
      .record({
        seats: machines('v', 1),
        spares: machines('s', 0),
        f: fc.nat(2),
        askedF: fc.constantFrom(0, 0, 1, 2),
        upTo: fc.constantFrom(3, 4, 7),
        keepAtLeast: fc.constantFrom(1, 1, 3, 4),
      })
      .map((one) => ({ ...one, f: Math.min(one.f, maxFaulty(one.seats.length)), mayShrink: false, wholeMs: longMs }));
  }
  const steady = { home: undefined, isIntermittent: false };
  const any = seatings(['present', 'present', 'present', 'present', 'joining', 'leaving', 'left', 'missing']);
  const holds = (from: fc.Arbitrary<Seating>, check: (seating: Seating) => void) =>
    fc.assert(fc.property(from, check), { numRuns: 500 });
  const marginOf = ({ seats, f }: Seating): number => seats.filter(stays).length - quorum(seats.length, f);
  const survives = (seating: Seating, domain: 'home' | 'zone'): boolean =>
    [...'xyz'].every((name) => seating.seats.filter((seat) => seat[domain] === name).length <= marginOf(seating));

  function changed(seating: Seating): Seating {
    const change = nextSeats(seating);
    if (change === undefined) return seating;
    const promoted = seating.spares.map((one) => machine(one.id, { ...one, state: 'present', isNamed: false }));
    const all = [...seating.seats.map((one) => machine(one.id, one)), ...promoted];
    const seats = change.validators.map((id) => all.find((one) => one.id === id)!);
    return { ...seating, f: change.f, seats, spares: all.filter((one) => stays(one) && !seats.includes(one)) };
  }

  function settled(seating: Seating, stepsLeft = 8): Seating {
    expect(stepsLeft).toBeGreaterThan(0);
    const next = changed(seating);
    return next === seating ? seating : settled(next, stepsLeft - 1);
  }

  test('a change is a valid group that can decide, and keeps what was asked for', () =>
    holds(any, (before) => {
      const after = changed(before);
      if (after === before) return;
      const ids = after.seats.map(({ id }) => id);
      expect(new Set(ids).size).toBe(ids.length);
      expect(resilienceProblem(ids.length, after.f)).toBeUndefined();
      expect(ids.length).toBeLessThanOrEqual(Math.max(before.upTo, before.seats.length));
      expect(stays(after.seats[0]!)).toBe(true);
      expect(marginOf(after)).toBeGreaterThanOrEqual(Math.max(0, Math.min(1, marginOf(before))));
      expect(after.f).toBeGreaterThanOrEqual(Math.min(before.f, before.askedF));
      if (before.seats.length >= 3)
        expect(ids.length).toBeGreaterThanOrEqual(Math.min(before.keepAtLeast, before.seats.length));
      if (before.seats.length >= 3) expect(ids.length).toBeGreaterThanOrEqual(3);
      if (marginOf(before) < 0) return;
      expect(ids.length).toBeGreaterThanOrEqual(Math.min(3, before.seats.length));
      for (const seat of before.seats) if (seat.isNamed && stays(seat)) expect(ids).toContain(seat.id);
    }));

  test('the order of the offers does not matter', () =>
    holds(any, (seating) => {
      expect(nextSeats({ ...seating, spares: seating.spares.toReversed() })).toEqual(nextSeats(seating));
    }));

  test('changes come to an end', () => holds(any, (seating) => void settled(seating)));

  test('three running machines come to survive a crash, whoever has left', () =>
    holds(
      seatings(['present', 'present', 'left'], { ...steady, absentMs: longMs, aliveMs: longMs, isNamed: false }),
      (seating) => {
        fc.pre(marginOf(seating) >= 0 && seating.seats.filter(stays).length + seating.spares.length >= 3);
        expect(marginOf(settled({ ...seating, askedF: 0, upTo: 7, keepAtLeast: 3 }))).toBeGreaterThan(0);
      },
    ));

  test('a root that survives the outage of any home goes on doing so', () =>
    holds(seatings(['present']), (seating) => {
      fc.pre(survives(seating, 'home'));
      expect(survives(settled({ ...seating, askedF: 0, keepAtLeast: 1 }), 'home')).toBe(true);
    }));

  test('no group lowers its f for the sake of zones', () =>
    holds(seatings(['present'], steady), (seating) => {
      expect(settled(seating).f).toBeGreaterThanOrEqual(seating.f);
    }));

  test('machines in three zones come to survive the outage of any', () =>
    holds(seatings(['present'], { ...steady, aliveMs: longMs, isNamed: false }), (seating) => {
      const zones = new Set([...seating.seats, ...seating.spares].map(({ zone }) => zone));
      fc.pre(zones.size >= 3 && seating.seats.length <= 4 && seating.f === 0);
      expect(survives(settled({ ...seating, askedF: 0, upTo: 4, keepAtLeast: 1 }), 'zone')).toBe(true);
    }));
});

describe('a primary that is timed each second', () => {
  function viewsInTenMinutes(primaryMs: (second: number) => number, quorumMs: number): number {
    const record = new PrimaryRecord();
    let view = 0;
    for (let second = 0; second < 600; second++) {
      if (record.note(`${view}`, primaryMs(second), quorumMs, second * 1_000)) view++;
    }
    return view;
  }

  test('stays after single stalls, and if the others are slow too', () => {
    expect(viewsInTenMinutes((second) => (second % 5 === 0 ? 3_000 : 1), 1)).toBe(0);
    expect(viewsInTenMinutes(() => 900, 400)).toBe(0);
  });

  test('is changed ever more rarely if each next one is slow too', () => {
    expect(viewsInTenMinutes(() => 500, 1)).toBe(7);
  });
});

test.each<[string, string, Partial<Seating>, boolean]>([
  ['abc+d', 'x', {}, true],
  ['abc+d', 'w', {}, false],
  ['abc', 'x', {}, false],
  ['abcd', 'x', {}, false],
  ['abc+d', 'x', { askedF: 1 }, false],
  ['abc+d', 'x', { upTo: 3 }, false],
])('%s, with d in the zone %s and %o, forgoes a fourth seat: %s', (layout, zone, rest, forgoes) => {
  const zones = { a: x, b: { zone: 'y' }, c: { zone: 'z' }, d: { zone, aliveMs: 0 } };
  expect(forgoesFourthSeat(seatingOf(layout, zones, rest))).toBe(forgoes);
});
