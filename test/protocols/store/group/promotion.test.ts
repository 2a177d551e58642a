import { describe, expect, test } from 'vitest';
import { createIdentity } from '../../../../src/base/identity/identity.ts';
import type { NodeId } from '../../../../src/base/identity/node-id.ts';
import { foundingGroup } from '../../../../src/protocols/pbft/group.ts';
import {
  faultyOf,
  type KnownCandidate,
  nextValidators,
  Promotion,
  validatorsWithout,
} from '../../../../src/protocols/store/group/promotion.ts';
import { ManualClock } from '../local-store.ts';

const ids = Array.from({ length: 6 }, (_, index) => createIdentity(new Uint8Array(32).fill(index + 1)).id);
const group = foundingGroup(ids.slice(0, 3), 0);
const candidate = (index: number, startedAt: number, aliveMs = 60_000, isHome = false): KnownCandidate => ({
  id: ids[index] as NodeId,
  startedAt,
  aliveMs,
  isHome,
  isListed: false,
  namesake: undefined,
});
const listed = (index: number, aliveMs = 1_000): KnownCandidate => ({
  ...candidate(index, index, aliveMs),
  isListed: true,
});

const whole = { missing: new Map<NodeId, number>(), isComplete: true };
const missed = (ms: number) => ({ missing: new Map([[ids[1] as NodeId, ms]]), isComplete: false });
const everybody = () => true;

describe('promotion', () => {
  test('takes the member that has run longest, never one that has just come, never beyond the target', () => {
    const candidates = [candidate(3, 200), candidate(4, 100), candidate(5, 50, 1_000), candidate(0, 1)];
    const next = (upTo: number, from: readonly KnownCandidate[]) =>
      nextValidators(group, { upTo, candidates: from, ...whole });
    expect(next(5, candidates)).toEqual([...group.validators, ids[4]]);
    expect(next(5, [...candidates].reverse())).toEqual([...group.validators, ids[4]]);
    expect(next(3, candidates)).toBeUndefined();
    expect(next(5, [candidate(5, 50, 1_000)])).toBeUndefined();
  });

  test('adds nobody while a validator is away', () => {
    const next = { upTo: 4, candidates: [candidate(4, 1)], ...whole };
    expect(nextValidators(group, next)).toHaveLength(4);
    expect(nextValidators(group, { ...next, isComplete: false })).toBeUndefined();
  });

  test('one validator becomes three at once: two could lose neither', () => {
    const alone = foundingGroup(ids.slice(0, 1), 0);
    const next = (upTo: number, ...candidates: KnownCandidate[]) =>
      nextValidators(alone, { upTo, candidates, ...whole });
    expect(next(4, candidate(1, 1))).toBeUndefined();
    expect(next(4, candidate(2, 2), candidate(1, 1), candidate(3, 3))).toEqual(ids.slice(0, 3));
    expect(next(2, candidate(2, 2), candidate(1, 1))).toBeUndefined();
  });

  test('a server that was restarted gets back what it left to a laptop', () => {
    const alone = foundingGroup(ids.slice(0, 1), 0);
    const next = (...candidates: KnownCandidate[]) => nextValidators(alone, { upTo: 4, candidates, ...whole });
    const laptop = candidate(0, 1);
    expect(next(laptop, candidate(1, 2, 60_000, true))).toEqual([ids[1]]);
    expect(next(laptop, candidate(1, 2, 5_000, true))).toBeUndefined();
    expect(next(laptop, candidate(1, 2))).toBeUndefined();
    expect(next(candidate(0, 1, 60_000, true), candidate(1, 2, 60_000, true))).toBeUndefined();
  });

  test('fills the place of one that is gone, also in a full group', () => {
    const gone = missed(180_000);
    expect(nextValidators(group, { upTo: 3, candidates: [candidate(4, 1)], ...gone })).toEqual([
      ids[0],
      ids[4],
      ids[2],
    ]);
    expect(nextValidators(group, { upTo: 3, candidates: [], ...gone })).toBeUndefined();
  });

  test('listed hosts become three validators within seconds, and a fourth only after it has proved steady', () => {
    const alone = foundingGroup(ids.slice(0, 1), 0);
    expect(nextValidators(alone, { upTo: 4, candidates: [listed(1), listed(2)], ...whole })).toEqual(ids.slice(0, 3));
    expect(nextValidators(alone, { upTo: 4, candidates: [listed(1), listed(2, 0)], ...whole })).toBeUndefined();
    expect(nextValidators(group, { upTo: 4, candidates: [listed(3)], ...whole })).toBeUndefined();
  });

  test('a host that lost its disk takes its own place at once', () => {
    const replaced = [ids[0], ids[4], ids[2]];
    expect(nextValidators(group, { upTo: 4, candidates: [listed(4)], ...missed(1_000) })).toEqual(replaced);
    expect(nextValidators(group, { upTo: 4, candidates: [listed(4)], ...missed(0) })).toBeUndefined();
    // In a full group, a spare waits for a validator that may only be restarting.
    const spare = listed(3, 60_000);
    expect(nextValidators(group, { upTo: 3, candidates: [spare], ...missed(60_000) })).toBeUndefined();
    const candidates = [spare, { ...listed(4), namesake: ids[1] }];
    expect(nextValidators(group, { upTo: 3, candidates, ...missed(1_000) })).toEqual(replaced);
  });

  test('listed hosts keep three validators when one leaves', () => {
    const [a, b, c, d] = ids as [NodeId, NodeId, NodeId, NodeId];
    const without = (validators: NodeId[], ...staying: number[]) =>
      validatorsWithout({ validators }, a, {
        candidates: staying.map((index) => listed(index)),
        isAlive: (id) => staying.includes(ids.indexOf(id)),
      });
    expect(without([a, b, c], 1)).toBeUndefined();
    expect(without([a, b, c], 1, 3)).toEqual([b, d, a]);
    expect(without([a, b, c, d], 1, 2)).toEqual([b, c, a]);
    expect(without([a, b, c, d], 1)).toBeUndefined();
    // These never had a third copy.
    expect(without([a], 1)).toEqual([b]);
    expect(without([a, b], 1)).toEqual([b]);
  });

  test('who leaves is followed by those that can go on without it', () => {
    const [a, b, c, d, e] = ids as [NodeId, NodeId, NodeId, NodeId, NodeId];
    const without = (validators: NodeId[], isAlive: (id: NodeId) => boolean, ...candidates: KnownCandidate[]) =>
      validatorsWithout({ validators }, a, { candidates, isAlive });
    expect(without([a, b, c, d], everybody)).toEqual([b, c, d]);
    expect(without([a, b, c], everybody)).toEqual([b]);
    expect(without([a, b, c], (id) => id !== b)).toEqual([c]);
    expect(without([a], everybody, candidate(0, 0), candidate(4, 2), candidate(3, 1))).toEqual([d]);
    expect(without([a], everybody, candidate(0, 0))).toBeUndefined();
    expect(without([a, b], () => false, candidate(4, 1))).toEqual([e]);
  });

  test('four bear a liar, unless the group chose to bear none', () => {
    expect(faultyOf(group, ids.slice(0, 4))).toBe(1);
    expect(faultyOf(foundingGroup(ids.slice(0, 4), 0), ids.slice(0, 5))).toBe(0);
    expect(faultyOf(foundingGroup(ids.slice(0, 4), 1), ids.slice(0, 3))).toBe(0);
  });

  test('a validator that was not seen for minutes is replaced, one that restarts is not', async () => {
    const clock = new ManualClock();
    const proposed: (readonly NodeId[])[] = [];
    let missing: NodeId | undefined = ids[1];
    const promotion = new Promotion({
      clock,
      upTo: 3,
      candidates: () => [candidate(4, 1)],
      isAlive: (id) => id !== missing,
      isPresent: everybody,
      group: () => group,
      leads: () => true,
      propose: async (validators) => void proposed.push(validators),
      onError: (error) => expect.unreachable(String(error)),
    });
    await clock.advance(120_000);
    missing = undefined;
    await clock.advance(10_000);
    missing = ids[1];
    await clock.advance(120_000);
    expect(proposed).toEqual([]);
    await clock.advance(80_000);
    expect(proposed[0]).toEqual([ids[0], ids[4], ids[2]]);
    promotion.stop();
  });

  test('a node that is primary again does not replace a validator that has only just gone', async () => {
    const clock = new ManualClock();
    const proposed: (readonly NodeId[])[] = [];
    let leading = true;
    let missing: NodeId | undefined;
    const promotion = new Promotion({
      clock,
      upTo: 3,
      candidates: () => [candidate(4, 1)],
      isAlive: (id) => id !== missing,
      isPresent: everybody,
      group: () => group,
      leads: () => leading,
      propose: async (validators) => void proposed.push(validators),
      onError: (error) => expect.unreachable(String(error)),
    });
    await clock.advance(10_000);
    leading = false;
    await clock.advance(200_000);
    [leading, missing] = [true, ids[1]];
    await clock.advance(120_000);
    expect(proposed).toEqual([]);
    await clock.advance(80_000);
    expect(proposed[0]).toEqual([ids[0], ids[4], ids[2]]);
    promotion.stop();
  });

  test('only the primary proposes; what fails is told and tried again', async () => {
    const clock = new ManualClock();
    const proposed: (readonly NodeId[])[] = [];
    const errors: unknown[] = [];
    let leading = false;
    const promotion = new Promotion({
      clock,
      upTo: 4,
      candidates: () => [candidate(3, 1)],
      isAlive: everybody,
      isPresent: everybody,
      group: () => group,
      leads: () => leading,
      propose: async (validators, f) => {
        expect(f).toBe(1);
        proposed.push(validators);
        if (proposed.length === 1) throw new Error('no quorum');
      },
      onError: (error) => void errors.push(error),
    });
    await clock.advance(20_000);
    expect(proposed).toEqual([]);
    leading = true;
    await clock.advance(4_000);
    expect(proposed).toEqual([ids.slice(0, 4), ids.slice(0, 4)]);
    expect(errors.length).toBe(1);
    promotion.stop();
    await clock.advance(60_000);
    expect(proposed.length).toBe(2);
    expect(clock.timers).toBe(0);
  });
});
