/** One real node joins a mesh whose members do not run: a peer serves the feeds that they would have written. */

import type { Identity } from '../../src/base/identity/identity.ts';
import { version } from '../../src/base/version.ts';
import { FeedStore } from '../../src/crdt/feeds/feed-store.ts';
import { entryOfRecord } from '../../src/crdt/registry/record-fields.ts';
import type { Mesh } from '../../src/node/mesh.ts';
import { selfKey, selfValue } from '../../src/protocols/membership/entries.ts';
import { SignatureVerifier } from '../../src/protocols/pbft/driver/verifier.ts';
import { Replication } from '../../src/protocols/replication/replication.ts';
import { heapBytesOf } from '../harness.ts';
import { cpuMsOf, meshName, ScaleWorld } from './world.ts';

const agentsPerMember = 10;

export async function measureOneNode(members: number): Promise<Record<string, number>> {
  const world = new ScaleWorld({ seed: 1 });
  const verifier = new SignatureVerifier({ pool: false });
  const maxAuthors = members + 2;
  const storeOf = (identity: Identity): FeedStore =>
    new FeedStore({ mesh: meshName, identity, epoch: 1, limits: { maxAuthors }, onListenerError: console.error });
  const { mesh: model } = await world.node(undefined, 1, verifier);
  const { record } = await world.settled(model.registry.register('model', () => null, { capabilities: ['work'] }));

  const identity = world.identity();
  const store = storeOf(identity);
  for (let index = 0; index < members; index++) {
    const feeds = storeOf(world.identity());
    const name = `member-${index}`;
    const addresses = [`/dns4/${name}/tcp/4700/p2p/${feeds.self}`];
    const about = { zone: 'default', roles: [], capacity: {}, version, incarnation: 1, startedAt: 1 };
    feeds.set('members', selfKey, selfValue({ name, addresses, ...about }, false));
    for (let agent = 0; agent < agentsPerMember; agent++)
      feeds.set('registry', `${name}-${agent}`, entryOfRecord(record));
    for (const envelope of feeds.flush()) store.receive(envelope, 0);
  }
  const network = world.network(identity, { meshName, epoch: 1 });
  const { clock, rng } = network;
  const replication = new Replication({ meshName, store, network, clock, rng, log: () => undefined });
  await network.start();
  replication.start();

  let mesh!: Mesh;
  let joinCpuMs = 0;
  const heapBytes = await heapBytesOf(async () => {
    joinCpuMs = await cpuMsOf(async () => {
      ({ mesh } = await world.node(network, maxAuthors, verifier));
      for (let index = 0; index < members; index++) {
        await world.until(() => mesh.registry.lookup(`member-${index}-0`) !== undefined, 120_000);
      }
    });
  });
  return { joinCpuMs, joinMB: network.counters.bytesSent / 1e6, heapMB: heapBytes / 1e6 };
}
