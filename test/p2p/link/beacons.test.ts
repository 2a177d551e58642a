/** Real multicast is in test/network/beacon.test.ts, because it must stay inside network namespaces. */
import { describe, expect, it } from 'vitest';
import { createIdentity } from '../../../src/base/identity/identity.ts';
import { seededRng } from '../../../src/base/runtime/clock.ts';
import { announcedIn, announcementOf, asksFor, questionOf } from '../../../src/p2p/link/beacon-packets.ts';
import { SimulatedLinkTransport } from '../../../src/p2p/link/simulated-transport.ts';
import { SimulatedWorld } from '../../../src/p2p/simulated/world.ts';

describe('a simulated beacon', () => {
  async function device(world: SimulatedWorld, name: string, group = 'shop') {
    const node = world.network(createIdentity());
    const transport = new SimulatedLinkTransport(world, node);
    await transport.listen([], () => undefined);
    const heard: [string, readonly string[]][] = [];
    const beacon = transport.beacon({ group, name, onHeard: (...other) => heard.push(other) });
    return { node, transport, beacon, heard };
  }
  const passing = (world: SimulatedWorld) => world.settled(new Promise<void>((done) => world.clock.after(5_000, done)));

  it('is silent until it searches, and then meets only its own group', async () => {
    const world = new SimulatedWorld({ seed: 1 });
    const [a, b, other] = [await device(world, 'a'), await device(world, 'b'), await device(world, 'c', 'depot')];
    await passing(world);
    expect(a.transport.counters).toEqual({ bytesSent: 0, bytesReceived: 0 });
    a.beacon.search();
    await passing(world);
    expect(a.heard).toEqual([['b', b.transport.addresses()]]);
    expect(b.heard).toEqual([['a', a.transport.addresses()]]);
    expect(other.heard).toEqual([]);
    expect(b.transport.counters.bytesReceived).toBe(a.transport.counters.bytesSent);
  });

  it('does not reach a device that is cut off, has crashed or has stopped', async () => {
    const world = new SimulatedWorld({ seed: 1 });
    const names = ['searching', 'cut', 'crashed', 'stopped', 'silenced', 'well'];
    const all = await Promise.all(names.map((name) => device(world, name)));
    const [searching, cut, crashed, stopped, silenced] = all;
    world.partition([cut!.node]);
    world.crash(crashed!.node);
    await stopped!.transport.stop();
    silenced!.beacon.stop();
    for (const { beacon } of all.slice(0, -1)) beacon.search();
    await passing(world);
    expect(searching!.heard.map(([name]) => name)).toEqual(['well']);
    expect(all.slice(1, -1).flatMap(({ heard }) => heard)).toEqual([]);
  });
});

describe('the packets of a beacon', () => {
  const self = { group: 'g'.repeat(22), name: 'shop-7.1', id: 'one' };
  const other = { ...self, name: `${'x.'.repeat(31)}_-`, id: 'two' };
  const place = { host: '192.0.2.9', port: 4710, suffix: '' };
  const read = (...given: Parameters<typeof announcementOf>) =>
    announcedIn(self, { questions: [], answers: announcementOf(...given).answers }, '192.0.2.2');

  it('lead to their source, whichever host they name', () => {
    expect(read(other, place)).toEqual({ name: other.name, address: '/ip4/192.0.2.2/tcp/4710' });
    expect(read(other, { ...place, suffix: '/ws' })?.address).toBe('/ip4/192.0.2.2/tcp/4710/ws');
  });

  it('are ignored if they are our own, of another group, or invalid', () => {
    expect(read(self, place)).toBeUndefined();
    expect(read({ ...other, group: 'h'.repeat(22) }, place)).toBeUndefined();
    for (const name of ['', 'a/b', 'x'.repeat(65), 'a\n']) expect(read({ ...other, name }, place)).toBeUndefined();
    expect(read(other, { ...place, port: 0 })).toBeUndefined();
    expect(read(other, { ...place, suffix: '/tls/sni/example.com/ws' })).toBeUndefined();
  });

  it('announce nothing else when records are missing, repeated or mixed with those of others', () => {
    const rng = seededRng(1);
    const third = { ...self, name: 'third', id: 'three' };
    const records = [announcementOf(other, place), announcementOf(third, { ...place, port: 1 })].flatMap(
      ({ answers }) => answers,
    );
    const found = new Set<string>();
    for (let run = 0; run < 500; run++) {
      const answers = [...rng.bytes(10)].map((byte) => records[byte % records.length]!);
      const { name, address } = announcedIn(self, { questions: [], answers }, '192.0.2.2') ?? {};
      if (name !== undefined) found.add(`${name} ${address}`);
    }
    expect(found).toEqual(new Set([`${other.name} /ip4/192.0.2.2/tcp/4710`, 'third /ip4/192.0.2.2/tcp/1']));
  });

  it('ask the others of the group, and not their sender', () => {
    const question = { answers: [], ...questionOf(self) };
    const asked = [self, other, { ...other, group: 'h'.repeat(22) }].map((beacon) => asksFor(beacon, question));
    expect(asked).toEqual([false, true, false]);
  });
});
