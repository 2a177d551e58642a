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

it('the probe of a connection to a former process ends no connection to the present one', async () => {
  for (let seed = 1; seed <= 50; seed++) {
    const world = new SimulatedWorld({ seed, delay: { minMs: 1, maxMs: 100 } });
    const identity = createIdentity(world.rng.bytes(32));
    const [a, former] = [world.network(createIdentity(world.rng.bytes(32))), world.network(identity, { epoch: 1 })];
    const dial = (from: typeof a, to: typeof a) => from.connect(to.addresses()[0] as string, { timeoutMs: 20_000 });
    for (const network of [a, former]) await network.start();
    await world.settled(dial(a, former));
    // Its goodbye is lost, so `a` probes the old connection when the new process dials. It ends during the probe.
    world.forgetConnections([a], [former]);
    await world.settled(former.stop());
    const present = world.network(identity, { epoch: 2 });
    const lost: string[] = [];
    present.on('peer:disconnected', ({ peer }) => lost.push(peer));
    await present.start();
    const first = Promise.allSettled([dial(present, a)]);
    await world.run(500);
    a.hangUp(former.self);
    await world.settled(Promise.all([first, Promise.allSettled([dial(a, present)])]));
    await world.run(5_000);
    expect([lost, present.isConnected(a.self)], `seed ${seed}`).toEqual([[], true]);
  }
});
