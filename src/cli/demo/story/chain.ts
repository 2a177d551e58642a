/** The agents of a shop and its office. None of this code knows which way a message takes. */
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

/** All that a till may do at the office. */
const grant = { agents: [{ name: 'ledger/all', methods: ['count'] }] };

/** Resolves with their invitations. A crew's grant can be empty, because sharing an uplink needs none. */
export async function inviteTills(office: Mesh, sites: readonly string[]): Promise<string[]> {
  await office.links.crews.set('shop', {});
  return Promise.all(sites.map((site) => office.links.invite(site, { grant, crew: 'shop' })));
}

export function hostOffice(mesh: Mesh, services: Services): void {
  mesh.agents.host(ledgerWith(services));
}

export function hostTill(mesh: Mesh): void {
  mesh.agents.host(till);
}
