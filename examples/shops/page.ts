// The page of a till. It talks only to its own device.
import { connect } from 'quorate/client';
import { openDocument } from 'quorate/client-documents';
import type { Till } from './agents.ts';

const get = (id: string): HTMLElement => document.getElementById(id) as HTMLElement;
const { site, prices } = await (await fetch('till.json')).json();
const token = () => fetch('token', { method: 'POST' });
const client = connect(`ws://${location.host}`, { token, keepTrying: true });
let problem: string | undefined;
client.onStatus((_, error) => {
  // A connection that comes back clears only its own note, and not that of a sale.
  if (client.phase === 'refused' || get('note').textContent === problem) get('note').textContent = error?.message ?? '';
  problem = error?.message;
});

async function sell(item: string): Promise<void> {
  get('note').textContent = 'Selling…';
  try {
    await client.agents.get<Till>('till', site).sell(item);
    get('note').textContent = `${item} is sold.`;
  } catch (error) {
    get('note').textContent = `${error}`;
  }
}

const button = (textContent: string, onclick: () => void): HTMLButtonElement =>
  Object.assign(document.createElement('button'), { textContent, onclick });

const stock = await openDocument(client, 'stock');
get('site').textContent = site;
for (const [item, price] of prices) {
  get('items').append(button(`${item} €${price}`, () => sell(item)));

  const counter = stock.getCounter(item);
  const left = document.createElement('span');
  const show = (value: number) => left.replaceChildren(`${value} ${item} in stock`);
  show(counter.value);
  counter.observe(show);
  const shelf = document.createElement('div');
  shelf.append(
    left,
    button('Receive 10', () => counter.add(10)),
  );
  get('stock').append(shelf);
}

for await (const { sold, counted } of client.agents.watch<{ sold: number; counted: number }>(`till/${site}`)) {
  get('sold').textContent = `${sold}`;
  get('counted').textContent = `${counted}`;
}
