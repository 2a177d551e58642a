/** How the sites of a crew find each other, and what crosses between them without the hub. */
import { expect, it } from 'vitest';
import { until } from '../links/bare-link.ts';
import { agent, till } from '../links/mail.ts';
import { device, grant, notesOf, reaches, shop, tell } from './shop.ts';

it('neighbours call and message each other while the hub is off, as the link of their site', async () => {
  await using world = await shop();
  const { sim, office, devices } = world;
  const [a, b] = devices;
  sim.crash(office);
  await tell(a, 'till/b', 1, 2, 3);
  await world.untilNoted(b, 'till/b', [1, 2, 3]);
  expect(await agent(a, 'till/b').notes()).toEqual([1, 2, 3]);
  expect(await agent(b, 'till/a/x').who()).toBe('link:b');
  expect(await agent(a, 'till/a').ask({ to: 'till/b', method: 'who' })).toBe('link:a');
  expect(await agent(a, 'till/a').ask({ to: 'till/b', method: 'secret' })).toBe('NOT_PERMITTED');
  await expect(agent(a, 'till/b').secret(1)).rejects.toMatchObject({ code: 'NOT_PERMITTED' });
});

it("an agent of the hub whose key is a neighbour's name stays the hub's", async () => {
  await using world = await shop();
  await tell(world.devices[0], 'ledger/b', 1);
  await world.untilNoted(world.office, 'ledger/b', [1]);
});

it("a site's offer narrows the crew's grant", async () => {
  const offer = { agents: [{ name: 'till/b', methods: ['who', 'secret'] }] };
  await using world = await shop(['a', device('b', { offer })]);
  const ask = (to: string, method: string) => agent(world.devices[0], 'till/a').ask({ to, method });
  expect(await ask('till/b', 'who')).toBe('link:a');
  for (const [to, method] of [
    ['till/b', 'note'],
    ['till/b', 'secret'],
    ['till/b/x', 'who'],
  ] as const)
    expect(await ask(to, method)).toBe('NOT_PERMITTED');
});

it('without multicast, one configured address leads to all, and they are remembered', async () => {
  const quiet = (addresses: string[] = []) => ({ neighbours: { multicast: false, addresses } });
  const first = ['/memory/node2'];
  await using world = await shop([device('a', quiet()), device('b', quiet(first)), device('c', quiet(first))]);
  const { sim, office, devices } = world;
  const [a, b, c] = devices;
  await until(sim, () => reaches(b, 'c'));
  for (const node of [office, a, b, c]) await node.stop();
  await sim.restart(b);
  const again = await sim.restart(c);
  await sim.advance(2_000);
  expect(reaches(again, 'b')).toBe(true);
});

it('a neighbour that returns after a power cut is found within a second, and after a partition within a minute', async () => {
  await using world = await shop();
  const { sim, devices } = world;
  const [a, b] = devices;
  world.split();
  sim.crash(b);
  sim.heal();
  const again = world.deploy(await sim.restart(b));
  await sim.advance(1_000);
  expect(await agent(again, 'till/a').who()).toBe('link:b');
  expect(await agent(a, 'till/b').who()).toBe('link:a');

  world.split();
  await sim.advance(3_600_000);
  expect(reaches(a, 'b')).toBe(false);
  sim.heal();
  await sim.advance(60_000);
  expect(reaches(a, 'b')).toBe(true);
});

it('each device of a site has its own connection, so a neighbour outlives any one', async () => {
  await using world = await shop(['a', 'b', 'b', 'b']);
  const { sim, office, devices } = world;
  const [a, ...ofB] = devices;
  await sim.advance(30_000);
  sim.crash(office);
  for (const [at, lost] of ofB.entries()) {
    sim.crash(lost);
    await tell(a, 'till/b', at);
    await world.untilNoted(ofB[(at + 1) % 3] as typeof a, 'till/b', [0, 1, 2].slice(0, at + 1));
    ofB[at] = world.deploy(await sim.restart(lost));
    await sim.advance(30_000);
  }
});

it('what a device sends before it has reached its hub, or to a site that joins later, waits and stays in order', async () => {
  await using world = await shop(['a']);
  const { sim, office } = world;
  const link = await office.links.invite('b', { grant, crew: 'shop' });
  const [a] = world.devices;
  sim.partition([office]);
  const b = world.deploy(await sim.add({ link: { invitation: link, neighbours: true } }));
  await tell(b, 'till/a', 1);
  await tell(b, 'ledger/a', 1);
  await tell(a, 'till/c', 1);
  await sim.advance(360_000);
  expect(a.health().findings.find(({ check }) => check === 'zone channels')?.advice).toMatch(
    /The crew has no site 'c'/,
  );
  sim.heal();
  await world.untilNoted(a, 'till/a', [1]);
  await world.untilNoted(office, 'ledger/a', [1]);

  const c = await sim.add(device('c'));
  await tell(a, 'till/c', 2);
  c.agents.host(till);
  await world.untilNoted(c, 'till/c', [1, 2]);
  expect(await notesOf(a, 'till/a')).toEqual([1]);
});

it('a message leaves as soon as its link returns, also if it has only just been sent', async () => {
  await using world = await shop();
  const { sim, office, devices } = world;
  const [a, b] = devices;
  for (const node of [office, b]) await node.stop();
  await sim.advance(60_000);
  await tell(a, 'till/b', 1);
  const again = world.deploy(await sim.restart(b));
  await sim.advance(800);
  expect(await notesOf(again, 'till/b')).toEqual([1]);
});
