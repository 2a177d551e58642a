/** Agents that have something of everything, for the tests of the commands and of the page. */
import { defineAgent, type Mesh, NonRetryableError } from '../../../src/index.ts';

const account = defineAgent({
  name: 'account',
  idleMs: 600_000,
  state: { note: '' },
  actions: {
    async note({ state, lists, alarms, streams, flow }, text: string) {
      state.note = text;
      lists.get<number>('orders').push(1, 2);
      await flow.step('remind', () => alarms.set('remind', { delayMs: 3_600_000, method: 'peek' }));
      await flow.step('tell', () => streams.get('news').append('noted'));
    },
    pay: ({ flow }) => flow.approve('pay', 'tea'),
    charge(_, why: string) {
      throw new NonRetryableError(why);
    },
  },
  queries: {
    peek(_, why: string) {
      throw new Error(why);
    },
  },
});

export const defineAccounts = (mesh: Mesh) => mesh.agents.host(account);
