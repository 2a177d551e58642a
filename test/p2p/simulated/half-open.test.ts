import { expect, it } from 'vitest';
import { createIdentity } from '../../../src/base/identity/identity.ts';
import { SimulatedWorld } from '../../../src/p2p/simulated/world.ts';

it('a connection that one side drops as silent ends on the other side too', async () => {
  for (let seed = 1; seed <= 50; seed++) {
    // Some packets take longer than the probe of an older connection may.
    const world = new SimulatedWorld({ seed, delay: (rng) => (rng.below(5) === 0 ? 1_500 : 10) });
    const node = () => world.network(createIdentity(world.rng.bytes(32)));
    const [a, b] = [node(), node()];
    const directions = [[a, b] as const, [b, a] as const];
    for (const network of [a, b]) {
      network.handle('/test/1', { maxFrameBytes: 1, maxInboundPerPeer: 1 }, () => undefined);
      await network.start();
    }
    const dials = directions.map(([from, to]) => from.connect(to.addresses()[0] as string, { timeoutMs: 20_000 }));
    await world.settled(Promise.allSettled(dials));
    await world.run(20_000);
    expect(a.isConnected(b.self), `seed ${seed}`).toBe(b.isConnected(a.self));
    for (const [from, to] of directions)
      if (from.isConnected(to.self)) await world.settled(from.open(to.self, '/test/1'));
  }
});
