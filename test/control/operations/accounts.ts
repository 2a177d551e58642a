/** Agents that have something of everything, for the tests of the commands and of the page. */
import { durable, type Mesh, NonRetryableError } from '../../../src/index.ts';

export const defineAccounts = (mesh: Mesh) =>
  mesh.agents.define(
    'account',
    ({ state, lists, alarms, streams }) => ({
      note: durable(async (flow, text: string) => {
        state.note = text;
        lists.get<number>('orders').push(1, 2);
        await flow.step('remind', () => alarms.set('remind', { delayMs: 3_600_000, method: 'peek' }));
        await flow.step('tell', () => streams.get('news').append('noted'));
      }),
      pay: durable((flow) => flow.approve('pay', 'tea')),
      charge: durable(async (_, why: string) => {
        throw new NonRetryableError(why);
      }),
      peek(why: string) {
        throw new Error(why);
      },
    }),
    { idleMs: 600_000, initialState: { note: '' } },
  );
