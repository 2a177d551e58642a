/** An office, or a till that finds the others by mDNS. It must run only on a host of `hosts.ts`. */
import { networkInterfaces } from 'node:os';
import { mdns } from '@libp2p/mdns';
import { createMesh, defineAgent } from 'quorate';

const [address = '', invitation] = process.argv.slice(2);
const outer = Object.values(networkInterfaces()).flatMap(
  (all) => all?.filter((one) => !one.internal && one.family === 'IPv4') ?? [],
);
if (!outer.some((one) => one.address.startsWith('11.77.0.')) || outer.length !== 2)
  throw new Error('Not on a host of the test.');

const ledger = defineAgent({
  name: 'ledger',
  state: { sales: [] as string[] },
  actions: { note: ({ state }, sale: string) => state.sales.push(sale) },
  queries: { sales: ({ state }) => state.sales },
});
const till = defineAgent({
  name: 'till',
  home: 'byKey',
  state: {},
  actions: { sell: ({ send }, sale: string) => void send(ledger, 'shop').note(sale) },
});

type Answer = (request: { readonly sale?: string; readonly keep?: string }) => Promise<object>;

async function openOffice(): Promise<Answer> {
  const mesh = await createMesh({ mode: 'cluster', acceptLinks: [`${address}:4710`], logLevel: 'silent' });
  const books = mesh.agents.host(ledger).get('shop');
  const grant = { agents: [{ name: 'ledger/shop', methods: ['note'] }] };
  const line = await mesh.links.invite('shop', { grant });
  return async () => ({ invitation: line, sales: await books.sales() });
}

async function openTill(link: string): Promise<Answer> {
  const libp2p = { peerDiscovery: [mdns({ interval: 1_000 })] };
  const mesh = await createMesh({
    link,
    listen: [`/ip4/${address}/tcp/4700`],
    networkKey: false,
    libp2p,
    logLevel: 'silent',
  });
  const own = mesh.agents.host(till).get(`shop/${address}`);
  return async ({ sale, keep }) => {
    if (sale !== undefined) await own.sell(sale, { timeoutMs: 60_000 });
    if (keep !== undefined) await mesh.coordination.validators.follow(keep);
    const { group, rival } = mesh.coordination.status().zone ?? {};
    return { group, rival: rival?.group ?? null, ready: mesh.health().ready };
  };
}

const answer = await (invitation === undefined ? openOffice() : openTill(invitation));
process.on('message', async (request: Parameters<Answer>[0]) => process.send?.(await answer(request)));
process.on('disconnect', () => process.exit());
process.send?.('started');
