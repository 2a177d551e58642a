/** The agent of the durable calls. As a program, it hosts that agent in the mesh that its argument names. */
import { createMesh, defineAgent } from '../../src/index.ts';

export const counter = defineAgent({
  name: 'counter',
  eager: true,
  state: { count: 0 },
  actions: {
    async add({ state, flow }) {
      state.count += await flow.step('one', () => 1);
      return state.count;
    },
    addPlain({ state }) {
      state.count += 1;
      return state.count;
    },
  },
});

if (import.meta.main) {
  process.on('disconnect', () => process.exit(1));
  const mesh = await createMesh({ mode: 'cluster', ...JSON.parse(process.argv[2] ?? '') });
  await mesh.agents.host(counter).get('ready').add();
  process.send?.('ready');
}
