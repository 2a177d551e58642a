import { describe, expect, it } from 'vitest';
import type { NodeId } from '../../../src/base/identity/node-id.ts';
import { Allowance, Allowances } from '../../../src/p2p/limits/allowance.ts';

function clockAt() {
  const clock = {
    time: 0,
    now: () => clock.time,
    wallNow: () => clock.time,
    after: () => ({ cancel: () => undefined }),
  };
  return clock;
}

describe('Allowance', () => {
  it('gives a burst, then the rate', () => {
    const clock = clockAt();
    const allowance = new Allowance(clock, 2, 5);
    allowance.take(7);
    expect(allowance.left).toBe(-2);
    expect(allowance.waitFor(1)).toBe(1_500);
    clock.time = 2_000;
    expect(allowance.left).toBe(2);
    expect([allowance.allows(3), allowance.allows(2), allowance.allows()]).toEqual([false, true, false]);
    clock.time = 60_000;
    expect([allowance.left, allowance.waitFor(5)]).toEqual([5, 0]);
  });
});

describe('Allowances', () => {
  const peer = 'peer' as NodeId;

  it('are one for each peer', () => {
    const allowances = new Allowances(clockAt(), 1, 3);
    allowances.of(peer).take(3);
    expect([allowances.of(peer).left, allowances.of('other' as NodeId).left]).toEqual([0, 3]);
    allowances.forget(peer);
    expect(allowances.of(peer).left).toBe(3);
  });

  it('are bounded: the one asked for longest ago is forgotten', () => {
    const allowances = new Allowances(clockAt(), 1, 3);
    allowances.of(peer).take(3);
    for (let n = 0; n < 4_095; n++) allowances.of(`peer ${n}` as NodeId).take(3);
    expect(allowances.of(peer).left).toBe(0);
    allowances.of('one more' as NodeId);
    expect([allowances.of(peer).left, allowances.of('peer 0' as NodeId).left]).toEqual([0, 3]);
  });
});
