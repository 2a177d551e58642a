import { describe, expect, it } from 'vitest';
import type { NodeId } from '../../../src/base/identity/node-id.ts';
import { seededRng } from '../../../src/base/runtime/clock.ts';
import { SimulatedWorld } from '../../../src/p2p/simulated/world.ts';
import { PeerDigests } from '../../../src/protocols/replication/peer-digests.ts';

const peers = ['p0', 'p1', 'p2', 'p3', 'p4', 'p5'] as NodeId[];
const [peer] = peers as [NodeId];

describe('PeerDigests', () => {
  function digests() {
    const world = new SimulatedWorld({ seed: 1 });
    const differing: NodeId[] = [];
    const each = new PeerDigests(world.clock, seededRng(1), Uint8Array.of(0), (which) => differing.push(which));
    return { world, differing, each };
  }

  it('tells of a difference only when it lasts', async () => {
    const { world, differing, each } = digests();
    each.heard(peer, Uint8Array.of(0));
    each.heard(peer, Uint8Array.of(1));
    await world.run(100);
    each.ownChanged(Uint8Array.of(1));
    await world.run(1_000);
    expect(differing).toEqual([]);
    each.heard(peer, Uint8Array.of(2));
    expect(each.behind).toBe(1);
    await world.run(299);
    expect(differing).toEqual([]);
    await world.run(101);
    expect(differing).toEqual([peer]);
  });

  it.each([0, 1])('does not count a peer as behind for writes that came after its digest %i', async (digest) => {
    const { world, each } = digests();
    each.heard(peer, Uint8Array.of(digest));
    each.ownChanged(Uint8Array.of(1));
    each.ownChanged(Uint8Array.of(2));
    await world.run(1_000);
    expect(each.behind).toBe(0);
    each.heard(peer, Uint8Array.of(digest));
    expect(each.behind).toBe(1);
  });

  it('takes a digest that was ours a moment ago for a message under way, but not for long', async () => {
    const { world, differing, each } = digests();
    each.ownChanged(Uint8Array.of(1));
    each.heard(peer, Uint8Array.of(0));
    await world.run(1_000);
    expect(differing).toEqual([]);
    each.heard(peer, Uint8Array.of(0));
    await world.run(1_000);
    expect(differing).toEqual([peer]);
    each.heard(peer, Uint8Array.of(9));
    each.drop(peer);
    await world.run(1_000);
    expect(differing).toEqual([peer]);
  });
});
