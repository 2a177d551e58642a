import { describe, expect, it } from 'vitest';
import type { NodeId } from '../../../src/base/identity/node-id.ts';
import { HeldEnvelopes } from '../../../src/protocols/replication/held-envelopes.ts';

const peers = ['p0', 'p1', 'p2', 'p3', 'p4', 'p5'] as NodeId[];
const [peer] = peers as [NodeId];

describe('HeldEnvelopes', () => {
  it('gives back what fits, once, and keeps a bounded number', () => {
    const held = new HeldEnvelopes();
    for (let seq = 1; seq <= 300; seq++) held.hold(peer, 'registry', 1, seq, new Uint8Array(10));
    expect(held.count).toBe(256);
    expect(held.take(peer, 'registry', 1, 1)).toBeUndefined();
    expect(held.take(peer, 'registry', 1, 300)).toHaveLength(10);
    expect(held.take(peer, 'registry', 1, 300)).toBeUndefined();
    for (let seq = 1; seq <= 100; seq++) held.hold(peer, 'members', 1, seq, new Uint8Array(60_000));
    expect(held.count).toBeLessThanOrEqual(17);
    held.hold(peer, 'members', 1, 999, new Uint8Array(2_000_000));
    expect(held.take(peer, 'members', 1, 999)).toBeUndefined();
  });
});
