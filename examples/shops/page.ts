// The page of a till. It talks only to its own device.
import { connect } from 'quorate/client';
import { openDocument } from 'quorate/client-documents';
import type { Till } from './agents.ts';
import { isPrice } from './price.ts';

const get = (id: string): HTMLElement => document.getElementById(id) as HTMLElement;
const { site } = await (await fetch('till.json')).json();
const token = () => fetch('token', { method: 'POST' });
const client = connect(`ws://${location.host}`, { token, keepTrying: true });
let problem: string | undefined;
client.onStatus((_, error) => {
  // A connection that comes back clears only its own note, and not that of a sale.
  if (client.phase === 'refused' || get('note').textContent === problem) get('note').textContent = error?.message ?? '';
  problem = error?.message;
});

/** The till refuses the sale if its price is no longer the one that the cashier has seen. */
async function sell(item: string, price: number): Promise<void> {
  get('note').textContent = 'Selling…';
  try {
    await client.agents.get<Till>('till', site).sell({ item, price });
    get('note').textContent = `${item} is sold.`;
  } catch (error) {
    get('note').textContent = (error as Error).message;
  }
}

const stock = await openDocument(client, 'stock');
get('site').textContent = site;

// Until the till has a delivery, that exists only in this page.
async function receive(item: string): Promise<void> {
  stock.getCounter(item).add(10);
  get('saved').textContent = 'A delivery is not saved yet. Keep this page open.';
  try {
    await stock.saved();
    if (stock.isSaved) get('saved').textContent = '';
  } catch (error) {
    get('saved').textContent = `A delivery is not saved. ${(error as Error).message}`;
  }
}
addEventListener('beforeunload', (event) => stock.isSaved || event.preventDefault());

const button = (textContent: string, onclick?: () => void): HTMLButtonElement =>
  Object.assign(document.createElement('button'), { textContent, onclick, disabled: onclick === undefined });

function shelfOf(item: string): HTMLElement {
  const shelf = document.createElement('div');
  const left = document.createElement('span');
  const show = (value: number) => left.replaceChildren(`${value} ${item} in stock`);
  show(stock.getCounter(item).value);
  stock.getCounter(item).observe(show);
  shelf.append(
    left,
    button('Receive 10', () => receive(item)),
  );
  return shelf;
}

const offerOf = (item: string, price: unknown): HTMLButtonElement =>
  isPrice(price) ? button(`${item} €${price}`, () => sell(item, price)) : button(`${item} has no valid price`);

async function followPrices(): Promise<void> {
  const shown = new Map<string, { offer: HTMLElement; shelf: HTMLElement }>();
  for await (const { key: item, value, deleted } of client.map('prices').watch()) {
    if (deleted) shown.delete(item);
    else shown.set(item, { offer: offerOf(item, value), shelf: shown.get(item)?.shelf ?? shelfOf(item) });
    const sorted = [...shown].sort(([a], [b]) => a.localeCompare(b));
    get('items').replaceChildren(...sorted.map(([, { offer }]) => offer));
    get('stock').replaceChildren(...sorted.map(([, { shelf }]) => shelf));
  }
}

async function followSales(): Promise<void> {
  for await (const { sold, counted } of client.agents.watch<{ sold: number; counted: number }>(`till/${site}`)) {
    get('sold').textContent = `${sold}`;
    get('counted').textContent = `${counted}`;
  }
}

await Promise.all([followPrices(), followSales()]).catch((error) => {
  get('note').textContent = `This page is out of date, so reload it. ${error.message}`;
});
