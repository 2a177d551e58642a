import { expect, it } from 'vitest';
import { defineAgent } from '../../../src/index.ts';
import { simulateMesh } from '../../../src/testing.ts';

const log = defineAgent({
  name: 'log',
  state: { items: [] as number[] },
  actions: { add: ({ state }, item: number) => state.items.push(item) },
  queries: { all: ({ state }) => state.items },
});
const writer = defineAgent({
  name: 'writer',
  actions: {
    async write({ flow, send }, count: number) {
      await flow.send(log, 'a').add(-2);
      const length = await flow.call(log, 'a').add(-1);
      for (let item = 0; item < count; item++) send(log, 'a').add(item);
      return length;
    },
  },
});

it('calls and messages run in order', async () => {
  await using mesh = await simulateMesh({ nodes: 2, validators: 1, seed: 1 });
  mesh.nodes[0].agents.host(log);
  const agent = mesh.nodes[1].agents.host(writer).get('w');
  expect(await agent.write(2)).toBe(2);
  expect(await agent.write(40)).toBe(6);
  expect(await agent.write(0)).toBe(48);
});
