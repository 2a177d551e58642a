/** What messages cost between agents that are awake. Node 0 validates, and nodes 1 and 2 host one kind each. */
import { expect, it } from 'vitest';
import { defineAgent } from '../../../src/index.ts';
import { simulateMesh } from '../../../src/testing.ts';
import { count } from './count.ts';

const counter = defineAgent({ name: 'counter', state: { count: 0 }, actions: { add: ({ state }) => ++state.count } });
const sender = defineAgent({
  name: 'sender',
  eager: true,
  actions: {
    send: ({ send }) => send(counter, 'a').add(),
    sendNow: ({ flow }) => flow.send(counter, 'a').add(),
    async call({ flow }, times: number) {
      for (let left = times; left > 0; left--) await flow.call(counter, 'a').add();
    },
  },
});

it('a message and a result each take one commit and no read', async () => {
  await using mesh = await simulateMesh({ nodes: 3, validators: 1, latency: 1, seed: 1 });
  mesh.nodes[2].agents.host(counter);
  const agent = mesh.nodes[1].agents.host(sender).get('a');
  await mesh.advance(5_000);
  const costOf = async (job: () => Promise<unknown>) => {
    const { commands, queries } = await count(() => job().then(() => mesh.advance(10)));
    return { ...commands, ...queries };
  };
  await agent.call(1);
  await agent.send();
  await mesh.advance(200);
  // The receiver's end is a `states.write`.
  expect(await costOf(() => agent.send())).toEqual({ 'journal.record': 1, 'states.write': 1 });
  expect(await costOf(() => agent.sendNow())).toEqual({ 'journal.start': 1, 'journal.append': 2, 'states.write': 1 });
  expect(await costOf(() => agent.call(5))).toEqual({ 'journal.start': 1, 'journal.append': 6, 'states.write': 5 });
});
