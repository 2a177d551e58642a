/** The example imports the package, so it runs in a process of its own. `test/network` has it on real links. */
import { execFile } from 'node:child_process';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { expect, it } from 'vitest';
import { execArgv } from '../../programs.ts';

const program = `
import { simulateMesh } from 'quorate/testing';
import { crewGrant, kitchen, ledger, pricesIn, tillIn } from './agents.ts';
import grant from './grant.json' with { type: 'json' };

const sim = await simulateMesh({ nodes: [{ acceptLinks: true }], crews: { north: crewGrant } });
const [office] = sim.nodes;
office.agents.host(ledger);
await pricesIn(office).set('Tea', 3);
await pricesIn(office).set('Cake', '4,50');
const stock = await office.documents.open('stock', { durable: true });
stock.getCounter('Tea').add(20);
const invitation = await office.links.enrolment.createKey('north', { grant, crew: 'north', maxSites: 3 });
const add = (zone) => sim.add({ zone, link: { invitation, neighbours: true } });
const tea = { item: 'Tea', price: 3 };
const left = (copy) => copy.getCounter('Tea').value;
async function start(mesh) {
  mesh.documents.keep({ prefix: 'stock' });
  const copy = await mesh.documents.open('stock');
  return { mesh, copy, till: mesh.agents.host(tillIn(mesh, copy)).get(mesh.links.site) };
}
(await add('north.kitchen')).agents.host(kitchen);
const [first, second] = [await start(await add('north.1')), await start(await add('north.2'))];
await sim.advance(5_000);
await first.till.sell(tea);
await sim.advance(5_000);
console.log('counted', (await first.mesh.agents.inspect(first.till.id)).state.counted, left(second.copy), left(stock));

for (const sale of [{ item: 'Tea', price: 2 }, { item: 'Cake', price: '4,50' }])
  await first.till.sell(sale).catch(({ cause }) => console.log(cause.message, first.copy.getCounter(sale.item).value));

const { agents } = first.mesh;
const misuses = {
  'books for another': () => agents.get(ledger, 'north.2').count(1),
  'watches another': () => Array.fromAsync(agents.watch('ledger/north.2')),
  'inspects another': () => agents.inspect('ledger/north.2'),
  'sells at another': () => agents.get('till', 'north.2').sell(tea),
  'sets a price': () => pricesIn(first.mesh).set('Tea', 0),
};
for (const [what, misuse] of Object.entries(misuses)) console.log(what, await misuse().catch(({ code }) => code));

// The till is alone, and dies when a sale is in its stock but the step has not ended.
sim.partition([office]);
sim.partition([first.mesh]);
const saved = first.copy.saved;
await new Promise((resolve) => {
  first.copy.saved = () => saved().then(() => new Promise(() => resolve()));
  first.till.sell(tea).catch(() => {});
});
await sim.crash(first.mesh);
const again = await start(await sim.restart(first.mesh));
await again.till.sell(tea);
console.log('alone', (await again.mesh.agents.inspect(again.till.id)).state.sold, left(again.copy), left(second.copy));
stock.getCounter('Tea').add(10);
sim.heal();
sim.partition([office]);
await sim.advance(60_000);
console.log('in the shop', left(again.copy), left(second.copy), left(stock));
sim.heal();
await sim.advance(90_000);
console.log('online', left(again.copy), left(second.copy), left(stock));
await sim.stop();
`;

it('runs the agents of examples/shops in a crew, keeps each till to its own ledger, and takes each sale from the stock once', async () => {
  const cwd = join(import.meta.dirname, '../../../examples/shops');
  const printed = await promisify(execFile)(process.execPath, [...execArgv, '--input-type=module', '-e', program], {
    cwd,
  });
  expect(printed.stderr).toBe('');
  // The first order and the first count race each other.
  const [one, other, ...later] = printed.stdout.trim().split('\n');
  expect([one, other].sort()).toEqual(['Order 1: Tea', 'north.1: 1 sold for €3']);
  expect(later).toEqual([
    'counted 1 19 19',
    'Tea costs €3 now. Nothing was sold. 19',
    'Cake has no valid price. The office must set a number, such as 4.5. 0',
    'books for another NOT_PERMITTED',
    'watches another NOT_PERMITTED',
    'inspects another NOT_PERMITTED',
    'sells at another NOT_PERMITTED',
    'sets a price NOT_PERMITTED',
    'alone 3 17 19',
    'Order 2: Tea',
    'Order 3: Tea',
    'in the shop 17 17 29',
    'north.1: 2 sold for €6',
    'north.1: 3 sold for €9',
    'online 27 27 27',
  ]);
});
