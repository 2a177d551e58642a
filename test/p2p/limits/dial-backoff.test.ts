import { describe, expect, it } from 'vitest';
import type { NodeId } from '../../../src/base/identity/node-id.ts';
import { DialBackoff } from '../../../src/p2p/limits/dial-backoff.ts';

const hourMs = 3_600_000;
const peers = Array.from({ length: 50 }, (_, n) => `peer ${n}` as NodeId);
const [peer, neighbour] = peers as [NodeId, NodeId];

/** Dials a host every 100 ms for so long; how often it was let. */
function insist(dials: DialBackoff, clock: { time: number }, host: string, forMs: number): number {
  let dialled = 0;
  for (const end = clock.time + forMs; clock.time < end; clock.time += 100) if (dials.begin(host, peer)) dialled += 1;
  return dialled;
}

function setup() {
  const clock = {
    time: 0,
    now: () => clock.time,
    wallNow: () => clock.time,
    after: () => ({ cancel: () => undefined }),
  };
  return { clock, dials: new DialBackoff(clock) };
}

describe('FutileDials', () => {
  it('come less and less often where nobody was ever met', () => {
    const { clock, dials } = setup();
    expect(insist(dials, clock, 'victim', hourMs)).toBeLessThan(50);
    for (let hour = 0; hour < 5; hour++) expect(insist(dials, clock, 'victim', hourMs)).toBeLessThanOrEqual(1);
    expect(dials.begin('another', peer)).toBe(true);
  });

  it('go on at a steady pace where peers were met, so that they are found when they come back', () => {
    const { clock, dials } = setup();
    insist(dials, clock, 'host', hourMs);
    dials.onReached('host', peer);
    for (let minute = 0; minute < 60; minute++) {
      const dialled = insist(dials, clock, 'host', 60_000);
      expect(dialled).toBeGreaterThanOrEqual(299);
      expect(dialled).toBeLessThanOrEqual(400);
    }
  });

  it('that met somebody cost nothing', () => {
    const { dials } = setup();
    dials.onReached('host', peer);
    for (let n = 0; n < 10_000; n++) {
      expect(dials.begin('host', peer)).toBe(true);
      dials.onReached('host', peer);
    }
  });

  it('of one peer leave its neighbours on the host their own', () => {
    const { clock, dials } = setup();
    dials.onReached('host', neighbour);
    for (let second = 0; second < 600; second++) {
      for (let n = 0; n < 1_000; n++) dials.begin('host', peer);
      expect(dials.begin('host', neighbour)).toBe(true);
      clock.time += 1_000;
    }
  });

  it('of a host are bounded, however many peers are said to be there', () => {
    const { clock, dials } = setup();
    dials.onReached('host', neighbour);
    let dialled = 0;
    for (const end = clock.time + 60_000; clock.time < end; clock.time += 100) {
      for (const each of peers) if (dials.begin('host', each)) dialled += 1;
    }
    expect(dialled).toBeLessThanOrEqual(500 + 60 * 25);
  });
});
