// The twin of host.py.
import { defineAgent } from 'quorate';

export default function register(mesh) {
  const report = (what, round) => mesh.call('witness', `ts ${what} ${round}`, { timeoutMs: 170_000 });
  mesh.agents.host(
    defineAgent({
      name: 'ts',
      idleMs: 60_000,
      state: { rounds: [] },
      actions: {
        async add({ state, flow }, round) {
          await flow.step('once', () => report('method', round));
          state.rounds.push(round);
          await flow.step('hold', () => report('hold', round));
          return state.rounds;
        },
      },
    }),
  );
  mesh.workflows.define('ts', async (flow, round) => {
    await flow.step('once', () => report('workflow', round));
    return flow.step('call', ({ key }) => mesh.agents.get('py', 'a').add(round, { idempotencyKey: key }));
  });
}
