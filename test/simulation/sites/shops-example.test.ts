/** The example imports the package, so it runs in a process of its own. `test/network` has it on real links. */
import { execFile } from 'node:child_process';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { expect, it } from 'vitest';
import { execArgv } from '../../programs.ts';

const program = `
import { simulateMesh } from 'quorate/testing';
import { ledger, pricesIn, tillIn } from './agents.ts';
import grant from './grant.json' with { type: 'json' };

const sim = await simulateMesh({ nodes: [{ acceptLinks: true }, { zone: 'member', mode: 'hybrid' }] });
const [office, member] = sim.nodes;
const site = await sim.add({ zone: 'site', link: await office.links.enrolment.createKey('shops', { grant, maxSites: 1 }) });
office.agents.host(ledger);
await pricesIn(office).set('Tea', 3);
const stock = await office.documents.open('stock', { durable: true });
stock.getCounter('Tea').add(20);
await sim.advance(5_000);
const left = (copy) => copy.getCounter('Tea').value;
async function start(shop) {
  shop.documents.keep({ prefix: 'stock' });
  const copy = await shop.documents.open('stock');
  return { copy, till: shop.agents.host(tillIn(shop, copy)).get(shop.status().home) };
}
const shops = [];
for (const shop of [site, member]) {
  const { copy, till } = await start(shop);
  shops.push({ copy, till });
  await till.sell('Tea');
  await sim.advance(20_000);
  console.log(till.id, (await shop.agents.inspect(till.id)).state.counted, left(copy), left(stock));
}

const misuses = {
  'books for another': () => site.agents.get(ledger, 'member').count(1),
  'watches another': () => Array.fromAsync(site.agents.watch('ledger/member')),
  'inspects another': () => site.agents.inspect('ledger/member'),
  'sells at another': () => site.agents.get('till', 'member').sell('Tea'),
  'sets a price': () => pricesIn(site).set('Tea', 0),
};
for (const [what, misuse] of Object.entries(misuses)) console.log(what, await misuse().catch(({ code }) => code));

// The shop is offline, and dies when a sale is in its stock but the step has not ended.
sim.partition([site]);
const [{ copy, till }] = shops;
const saved = copy.saved;
await new Promise((resolve) => {
  copy.saved = () => saved().then(() => new Promise(() => resolve()));
  till.sell('Tea').catch(() => {});
});
await sim.crash(site);
const restarted = await sim.restart(site);
const again = await start(restarted);
await again.till.sell('Tea');
console.log('offline', (await restarted.agents.inspect(till.id)).state.sold, left(again.copy), left(stock));
stock.getCounter('Tea').add(10);
sim.heal();
await sim.advance(90_000);
console.log('online', left(again.copy), left(shops[1].copy), left(stock));
await sim.stop();
`;

it('runs the agents of examples/shops at a linked site and at a hybrid member, keeps the site to its own ledger, and takes each sale from the stock once', async () => {
  const cwd = join(import.meta.dirname, '../../../examples/shops');
  const printed = await promisify(execFile)(process.execPath, [...execArgv, '--input-type=module', '-e', program], {
    cwd,
  });
  expect(printed.stderr).toBe('');
  expect(printed.stdout.trim().split('\n')).toEqual([
    'site: 1 sold for €3',
    'till/site 1 19 19',
    'member: 1 sold for €3',
    'till/member 1 18 18',
    'books for another NOT_PERMITTED',
    'watches another NOT_PERMITTED',
    'inspects another NOT_PERMITTED',
    'sells at another NOT_PERMITTED',
    'sets a price NOT_PERMITTED',
    'offline 3 16 18',
    'site: 2 sold for €6',
    'site: 3 sold for €9',
    'online 26 26 26',
  ]);
});
