/** An office, or a device of its shop. It uses multicast, so it must run only on a host of `hosts.ts`. */
import { networkInterfaces } from 'node:os';
import { createMesh, defineAgent } from 'quorate';

const [invitation] = process.argv.slice(2);
const outer = Object.values(networkInterfaces()).flatMap(
  (all) => all?.filter((one) => !one.internal && one.family === 'IPv4') ?? [],
);
if (outer.length !== 1 || !outer[0]?.address.startsWith('11.77.0.')) throw new Error('Not on a host of the test.');

const ledger = defineAgent({
  name: 'ledger',
  state: { sales: [] as string[] },
  actions: { note: ({ state }, sale: string) => state.sales.push(sale) },
  queries: { sales: ({ state }) => state.sales },
});
const kitchen = defineAgent({
  name: 'kitchen',
  home: 'byKey',
  state: { sales: [] as string[] },
  actions: { cook: ({ state }, sale: string) => state.sales.push(sale) },
  queries: { sales: ({ state }) => state.sales },
});
const till = defineAgent({
  name: 'till',
  home: 'byKey',
  state: {},
  actions: {
    sell({ send }, sale: string) {
      send(kitchen, 'kitchen').cook(sale);
      send(ledger, 'shop').note(sale);
    },
    greet: ({ subject }) => subject,
  },
});

type Answer = (request: { readonly sell?: string; readonly greet?: string }) => Promise<object>;

async function openOffice(): Promise<Answer> {
  const mesh = await createMesh({ mode: 'cluster', acceptLinks: ['0.0.0.0:4710'], logLevel: 'error' });
  const books = mesh.agents.host(ledger).get('shop');
  await mesh.links.crews.set('shop', {
    agents: [
      { prefix: 'kitchen/', methods: ['cook'], can: ['call'] },
      { prefix: 'till/', methods: ['greet'], can: ['call'] },
    ],
  });
  const terms = { grant: { agents: [{ name: 'ledger/shop', methods: ['note'] }] }, crew: 'shop' };
  const invitations = await Promise.all(['till-1', 'till-2', 'kitchen'].map((name) => mesh.links.invite(name, terms)));
  return async () => ({ invitations, sales: await books.sales() });
}

async function openDevice(line: string): Promise<Answer> {
  const mesh = await createMesh({ link: { invitation: line, neighbours: true }, logLevel: 'error' });
  const site = mesh.links.site as string;
  const tills = mesh.agents.host(till);
  const cook = site === 'kitchen' ? mesh.agents.host(kitchen).get(site) : undefined;
  return async ({ sell, greet }) => {
    if (sell !== undefined) await tills.get(site).sell(sell);
    const seenAs = greet && (await tills.get(greet).greet(undefined, { timeoutMs: 1_000 }).catch(String));
    const [hub] = await mesh.links.list();
    return { seenAs, route: hub?.state === 'online' ? (hub.via ?? 'own') : 'none', sales: await cook?.sales() };
  };
}

const answer = await (invitation === undefined ? openOffice() : openDevice(invitation));
process.on('message', async (request: Parameters<Answer>[0]) => process.send?.(await answer(request)));
process.on('disconnect', () => process.exit());
process.send?.('started');
