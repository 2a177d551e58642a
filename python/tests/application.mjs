// What the tests of calling find in the shared node.
import { defineAgent } from 'quorate';

export default async function register(mesh) {
  mesh.agents.host(
    defineAgent({
      name: 'ts-account',
      state: { total: 0 },
      actions: { pay: ({ state }, amount = 1) => (state.total += amount) },
      queries: {
        async *count(_, to) {
          for (let n = 0; n < to; n++) yield n;
        },
        fail() {
          throw new Error('overdrawn');
        },
      },
      clients: ['pay', 'count', 'fail'],
      publish: ({ total }) => total,
    }),
  );
  mesh.agents.host(
    defineAgent({
      name: 'ts-reviewer',
      capabilities: ['review'],
      state: { team: '' },
      metadata: ({ team }) => ({ team }),
      actions: { join: ({ state }, team) => void Object.assign(state, { team }), award: (_, { lot }) => lot },
      answers: { 'best draft': () => ({ ranking: ['B', 'A'] }), jobs: () => ({ price: 9.5, capacity: 1 }) },
      vote: (_, plan) => plan.pages < 10,
      bid: () => 600,
    }),
  );
  mesh.agents.host(
    defineAgent({
      name: 'ts-relay',
      state: {},
      clients: ['echo'],
      serverOnly: ['relay'],
      actions: {
        echo: (_, message) => message,
        relay: ({ flow }, { kind, action, message }) => flow.call(kind, 'all')[action](message),
        refuse() {
          throw Object.assign(new Error('overdrawn'), { account: 'of another user' });
        },
      },
    }),
  );
  mesh.variables.float('ts-boldness', { min: 0, max: 1, default: 0.5, learn: true });
  mesh.workflows.define('ts-review', async (flow, text) => (await flow.approve('go', text)).note);
  mesh.variables.float('ts-temperature', { min: 0, max: 2, default: 1, outOfRange: 'reject' });
  await mesh.registry.register('ts-grant', (grant) => mesh.access.grant(grant));
}
