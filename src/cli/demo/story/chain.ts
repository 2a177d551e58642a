/** The agents of a shop and its office. None of this code knows whether the shop has a link. */
import { defineAgent, type Mesh } from '../../../index.ts';
import type { Services } from './services.ts';

export type Till = typeof till;
type Ledger = ReturnType<typeof ledgerWith>;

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
    sell({ state, send }, item: string) {
      send<Ledger>('ledger', 'all').count(item);
      return ++state.sold;
    },
  },
  clients: ['sell'],
});

/** All that the shop may do at the office. */
export const grantOfShop = { agents: [{ name: 'ledger/all', methods: ['count'] }] };

export function hostOffice(mesh: Mesh, services: Services): void {
  mesh.agents.host(ledgerWith(services));
}

export function hostShop(mesh: Mesh): void {
  mesh.agents.host(till);
}
