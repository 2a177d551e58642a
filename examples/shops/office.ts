// The office: the hub that the devices dial, and the host of the ledgers and the stock.
import { createMesh } from 'quorate';
import { serveControl } from 'quorate/admin';
import { crewGrant, ledger, pricesIn } from './agents.ts';

const { OFFICE = '127.0.0.1:4710' } = process.env;
const mesh = await createMesh({ mode: 'cluster', mesh: 'example-office', name: 'office', acceptLinks: [OFFICE] });
mesh.agents.host(ledger);
await mesh.links.crews.set('north', crewGrant);
await serveControl(mesh); // For `quorate enrolment` and `quorate map set`.

const prices = { Tea: 3, Coffee: 4, Cake: 5 };
const stock = await mesh.documents.open('stock', { durable: true });
const items = Object.keys(prices).map((item) => stock.getCounter(item));
// Only the first start fills the stock.
if (stock.listCounters().length === 0) for (const item of items) item.add(20);
await stock.saved();

// Version 0 means that the item has no price yet.
for (const [item, price] of Object.entries(prices)) await pricesIn(mesh).compareAndSet(item, 0, price);

console.log('The office is open.');
for (const item of items) item.observe((left) => console.log(`${left} ${item.name} in stock`));
