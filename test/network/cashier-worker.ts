/** Does what the page of examples/shops does, on the host of a till. It sells the item that it is sent, if any. */
import { connect } from 'quorate/client';
import { openDocument } from 'quorate/client-documents';
import type { Till } from '../../examples/shops/agents.ts';

const address = '127.0.0.1:8001';

export interface Shown {
  readonly prices: Readonly<Record<string, number>>;
  readonly teaInStock: number;
}

process.on('message', async ({ item }: { readonly item?: string }) => {
  const { site } = (await (await fetch(`http://${address}/till.json`)).json()) as { site: string };
  using client = connect(`ws://${address}`, { token: () => fetch(`http://${address}/token`, { method: 'POST' }) });
  const entries = await Array.fromAsync(client.map<number>('prices').entries());
  const prices = Object.fromEntries(entries.map(({ key, value }) => [key, value]));
  if (item !== undefined) await client.agents.get<Till>('till', site).sell({ item, price: prices[item] as number });
  const stock = await openDocument(client, 'stock');
  process.send?.({ prices, teaInStock: stock.getCounter('Tea').value } satisfies Shown);
});
process.on('disconnect', () => process.exit());
process.send?.('started');
