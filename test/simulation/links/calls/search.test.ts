import { expect, it } from 'vitest';
import type { Mesh } from '../../../../src/index.ts';
import { fleetOf, ledger, till } from './fleet.ts';

async function paged(mesh: Mesh, limit: number, criteria = {}): Promise<string[]> {
  const ids: string[] = [];
  let after: string | undefined;
  do {
    const page = await mesh.agents.find(criteria, { limit, after });
    expect(page.absent).toBeUndefined();
    ids.push(...page.agents.map(({ id }) => id));
    after = page.next;
  } while (after !== undefined);
  return ids;
}

const idsOf = (all: AsyncIterable<{ readonly id: string }>) => Array.fromAsync(all, ({ id }) => id);

it('a hub finds and lists the agents of its sites in order, and names those that are away', async () => {
  // The ids of 'a-b' lie between those of 'a'.
  const names = ['a', 'a-b', 'c'];
  await using fleet = await fleetOf(names);
  const { office, shops, sim } = fleet;
  const keys = names.flatMap((name) => [name, `${name}/1`, `${name}/2`]).sort();
  for (const key of [...keys, 'c/1']) await office.agents.get(till, key).add(1);
  await office.agents.get(ledger, 'all').add(1);
  const tills = keys.map((key) => `till/${key}`);
  for (const limit of [1, 2, 100]) expect(await paged(office, limit)).toEqual(['ledger/all', ...tills]);
  expect(await paged(office, 1, { 'custom.count': 2 })).toEqual(['till/c/1']);
  expect(await idsOf(office.agents.all('till'))).toEqual(tills);

  await fleet.cutOff(shops[1]);
  expect(await office.agents.find({ kind: 'till' })).toMatchObject({ agents: { length: 6 }, absent: ['a-b'] });
  expect(await paged(office, 9, { kind: 'ledger' })).toEqual(['ledger/all']);
  expect(await paged(office, 9, { zone: 'c' })).toHaveLength(3);
  await expect(idsOf(office.agents.all('till'))).rejects.toMatchObject({ data: { absent: ['a-b'] } });
  const absent: string[] = [];
  expect(await idsOf(office.agents.all('till', { onAbsent: (name) => absent.push(name) }))).toHaveLength(6);
  expect(absent).toEqual(['a-b']);

  const run = await office.workflows
    .define('count', async (flow) => (await flow.find({ kind: 'till' })).length)
    .start(null);
  await sim.advance(5_000);
  const before = shops[0].status().traffic.bytesSent;
  await sim.advance(20_000);
  expect(shops[0].status().traffic.bytesSent - before).toBeLessThan(300);
  sim.heal();
  expect(await run.result()).toBe(9);
});

it('a site finds what it may read at the hub, and its own agents without it', async () => {
  const agents = ['ledger/all', { prefix: 'ledger/north/' }, { name: 'ledger/blind', can: ['call'] }] as const;
  await using fleet = await fleetOf(['north'], { grant: { agents } });
  const [shop] = fleet.shops;
  for (const key of ['all', 'all2', 'blind', 'north/1', 'north/2', 'south/1'])
    await fleet.office.agents.get(ledger, key).add(1);
  await shop.agents.get(till, 'north').add(1);
  const granted = ['ledger/all', 'ledger/north/1', 'ledger/north/2'];
  for (const limit of [1, 100]) expect(await paged(shop, limit)).toEqual([...granted, 'till/north']);
  expect(await paged(shop, 9, { id: 'ledger/north/1' })).toEqual(['ledger/north/1']);
  expect(await idsOf(shop.agents.all('ledger'))).toEqual(granted);

  await fleet.cutOff(shop);
  expect(await shop.agents.find()).toMatchObject({ agents: [{ id: 'till/north' }], absent: ['hub'] });
  expect(await paged(shop, 9, { kind: 'till' })).toEqual(['till/north']);
  expect(await idsOf(shop.agents.all('till'))).toEqual(['till/north']);
});
