/** A site that is cut off from the office goes on with its own agents. */
import { expect, it } from 'vitest';
import { defineAgent, type Mesh } from '../../../src/index.ts';
import { simulateMesh } from '../../../src/testing.ts';

it('keeps its calls, children, lists, streams and alarms through a crash, without the office', async () => {
  const charged: string[] = [];
  const till = defineAgent({
    name: 'till',
    home: 'byKey',
    state: { sold: 0, rang: 0 },
    actions: {
      async sell({ state, flow, lists, streams, alarms }, item: string) {
        await flow.step('charge', () => void charged.push(item));
        await flow.sleep(5_000);
        lists.get<string>('items').push(String(await flow.child('wrap', item)));
        await flow.step('show', () => streams.get('display').append(item));
        await alarms.set('ring', { delayMs: 60_000 });
        return ++state.sold;
      },
      ring: ({ state }) => ++state.rang,
    },
    queries: { all: async ({ state, lists }) => ({ ...state, items: await Array.fromAsync(lists.get('items')) }) },
  });
  const open = (mesh: Mesh) => {
    mesh.workflows.define('wrap', (_, item: string) => `wrapped ${item}`);
    return mesh.agents.host(till).get('shop/1');
  };
  await using sim = await simulateMesh({ nodes: [{}, { mode: 'hybrid', zone: 'shop' }], validators: 1 });
  await sim.advance(5_000);
  sim.partition([sim.nodes[1]]);
  const { id } = await open(sim.nodes[1]).sell.start('tea');
  await sim.advance(1_000);
  sim.crash(sim.nodes[1]);
  const shop = await sim.restart(sim.nodes[1]);
  const one = open(shop);
  expect(await shop.workflows.get(id).result()).toBe(1);
  await sim.advance(120_000);
  expect([await one.all(), charged]).toEqual([{ sold: 1, rang: 1, items: ['wrapped tea'] }, ['tea']]);
  expect(await shop.streams.get('till/shop/1/display').info()).toMatchObject({ items: 1 });
});
