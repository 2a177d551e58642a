/** Nodes that listen on nothing, so that nobody can dial them. */
import { describe, expect, it } from 'vitest';
import { relayOf } from '../../src/base/identity/relayed-address.ts';
import type { Mesh } from '../../src/node/mesh.ts';
import { addressOf, beside, directory, failure, meet, node, socketOf } from './mesh-nodes.ts';
import { pollUntil } from './poll.ts';

const relaysOf = (mesh: Mesh): (string | undefined)[] => mesh.status().addresses.map(relayOf);
const isConnected = (mesh: Mesh, other: Mesh): boolean => mesh.status().peers.some(({ id }) => id === other.id);

/** Has the second node know where the first one is reached. */
async function found(mesh: Mesh, by: Mesh): Promise<void> {
  await pollUntil(() => mesh.status().addresses.length > 0);
  const addresses = mesh.status().addresses.join();
  await pollUntil(() => by.membership.get(mesh.id)?.addresses.join() === addresses);
}

describe('two nodes that nobody can dial', () => {
  it('call each other, stream and share locks through a member', async () => {
    const relay = await node({ coordination: { validators: ['self'], durable: false } });
    const [a, b] = [await beside([relay], { listen: [] }), await beside([relay], { listen: [] })];
    await meet(relay, a, b);
    await found(b, a);
    expect(relaysOf(b)).toEqual([relay.id]);
    await b.registry.register('echo', {
      say: (message) => message,
      async *count(to) {
        for (let each = 0; each < Number(to); each++) yield each;
      },
    });
    await pollUntil(() => a.registry.lookup('echo') !== undefined);
    const large = 'x'.repeat(3_000_000);
    expect(await a.call('echo', large, { method: 'say' })).toBe(large);
    expect(isConnected(a, b)).toBe(true);
    const counted: unknown[] = [];
    for await (const each of a.stream('echo', 1_000, { method: 'count' })) counted.push(each);
    expect(counted).toHaveLength(1_000);
    const lock = await a.coordination.lock('it');
    await failure(b.coordination.lock('it', { wait: false }), 'TIMED_OUT');
    await lock.release();
  });

  it('store and load large values, although one of them is the validator', async () => {
    const relay = await node();
    const a = await beside([relay], { listen: [], coordination: { validators: ['self'], durable: false } });
    const b = await beside([relay], { listen: [] });
    await meet(relay, a, b);
    await found(a, b);
    const large = Array.from({ length: 300_000 }, (_, index) => index).join();
    await b.coordination.map('m').set('k', large);
    expect((await b.coordination.map('m').get('k'))?.value === large).toBe(true);
  });

  it('find another relay when one is lost, and the same when it is back', async () => {
    const [dataDir, mesh] = [await directory(), 'lost-relay'];
    const first = await node({ mesh, dataDir });
    const second = await beside([first], { mesh });
    const all = { mesh, listen: [], bootstrap: [first, second].map(addressOf) };
    const [a, b] = [await node(all), await node(all)];
    await meet(first, second, a, b);
    await pollUntil(() => relaysOf(b).length === 2);
    await found(b, a);
    await b.registry.register('echo', (message) => message);
    await pollUntil(() => a.registry.lookup('echo') !== undefined);
    expect(await a.call('echo', 1)).toBe(1);
    const listen = [socketOf(first)];
    await first.stop();
    await pollUntil(() => relaysOf(b).join() === second.id);
    await found(b, a);
    expect(await a.call('echo', 2)).toBe(2);
    const again = await node({ mesh, dataDir, listen });
    await second.stop();
    await pollUntil(() => relaysOf(b).join() === again.id);
    await found(b, a);
    expect(await a.call('echo', 3)).toBe(3);
  });

  it('are reached after any number of reconnects', async () => {
    const relay = await node();
    const a = await beside([relay], { listen: [] });
    for (let time = 0; time < 12; time++) {
      const b = await beside([relay], { listen: [] });
      await found(b, a);
      await b.registry.register(`echo-${time}`, (message) => message);
      await pollUntil(() => a.registry.lookup(`echo-${time}`) !== undefined);
      expect(await a.call(`echo-${time}`, time)).toBe(time);
      await b.stop();
    }
  });
});
