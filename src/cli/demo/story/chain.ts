/** The agents of a shop and its office. None of this code knows whether the shop has a link. */
import { defineAgent, type Mesh } from '../../../index.ts';
import type { Services } from './services.ts';

export type Till = typeof till;
export type Courier = typeof courier;

const ledgerWith = (services: Services) =>
  defineAgent({
    name: 'ledger',
    actions: { count: ({ flow }, item: string) => flow.step('book', () => services.book(item)) },
  });

const till = defineAgent({
  name: 'till',
  home: 'byKey',
  state: { sold: 0 },
  actions: {
    async sell({ state, flow, agents, key: shop }, item: string) {
      await flow.step('hand over', async ({ key }) => {
        await agents.get(courier, shop).report.start(item, { idempotencyKey: key });
      });
      return ++state.sold;
    },
  },
  clients: ['sell'],
});

/** It waits for the office, so that the till need not. */
const courier = defineAgent({
  name: 'courier',
  home: 'byKey',
  state: { reported: 0 },
  actions: {
    async report({ state, flow, agents }, item: string) {
      const ledger = agents.get<ReturnType<typeof ledgerWith>>('ledger', 'all');
      await flow.step('report', ({ key }) => ledger.count(item, { idempotencyKey: key }));
      state.reported += 1;
    },
  },
  queries: { reported: ({ state }) => state.reported },
  clients: ['reported'],
});

export function hostOffice(mesh: Mesh, services: Services): void {
  mesh.agents.host(ledgerWith(services));
}

export function hostShop(mesh: Mesh): void {
  mesh.agents.host(till);
  mesh.agents.host(courier);
}
