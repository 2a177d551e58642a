/** Searches, handles and first calls in a crew. */
import { expect, it, vi } from 'vitest';
import type { CrewGrant, Mesh } from '../../../src/index.ts';
import { seam, until } from '../links/bare-link.ts';
import { clientOf, kindNamed } from '../links/calls/fleet.ts';
import { agent } from '../links/mail.ts';
import { device, grant, reaches, shop, siteOf } from './shop.ts';

const oven = kindNamed('oven', 'byKey');
const methods = ['add', 'ask', 'notes'];
const onOvens: CrewGrant = { agents: [{ prefix: 'oven/', methods, can: ['call', 'read', 'cancel', 'approve'] }] };

/** The first device hosts no oven. Each other has two. */
async function kitchen(devices: Parameters<typeof shop>[0], crewGrant = onOvens) {
  const world = await shop(devices, { crews: { shop: crewGrant } });
  for (const mesh of world.devices.slice(1)) {
    mesh.agents.host(oven);
    for (const key of [siteOf(mesh), `${siteOf(mesh)}/2`]) await mesh.agents.get(oven, key).add(key);
  }
  return world;
}

async function found({ agents }: Mesh, ...search: Parameters<Mesh['agents']['find']>) {
  const page = await agents.find(...search);
  return { ids: page.agents.map(({ id }) => id), absent: page.absent };
}

it("a search has the neighbours' agents in order, and names those who are absent without waiting for them", async () => {
  await using world = await kitchen(['a', 'b', 'b.1', 'c']);
  const { sim } = world;
  const [a, b, b1] = world.devices;
  world.split([a, b, b1]);
  await until(sim, () => !reaches(a, 'c') && !reaches(a, 'hub'));
  const ids = ['oven/b', 'oven/b.1', 'oven/b.1/2', 'oven/b/2'];
  const began = sim.now;
  expect(await found(a, { kind: 'oven' })).toEqual({ ids, absent: ['c'] });
  expect(await found(b, { custom: { count: 1 } })).toEqual({ ids, absent: ['hub', 'c'] });
  expect(sim.now - began).toBeLessThan(2_000);
  expect((await a.agents.find({ id: 'oven/b' })).agents).toMatchObject([{ kind: 'oven', zone: 'b' }]);

  const paged: string[] = [];
  let after: string | undefined;
  do {
    const page = await a.agents.find({ kind: 'oven' }, { limit: 1, after });
    paged.push(...page.agents.map(({ id }) => id));
    after = page.next;
  } while (after !== undefined);
  expect(paged).toEqual(ids);

  const absent: string[] = [];
  const listed = await Array.fromAsync(b.agents.all('oven', { onAbsent: (site) => absent.push(site) }), ({ id }) => id);
  expect([listed, absent]).toEqual([ids, ['c']]);
  await expect(Array.fromAsync(a.agents.all('oven'))).rejects.toMatchObject({ data: { absent: ['c'] } });
});

it("a search asks only those who can match, and finds only what the crew's grant and the offer show", async () => {
  const offer = { agents: ['oven/c'] };
  const readable = {
    agents: ['oven/b/2', 'oven/c', { prefix: 'oven/c/' }, { prefix: 'oven/', can: ['call' as const] }],
  };
  await using world = await kitchen(['a', 'b', device('c', { offer }), 'd'], readable);
  const [a] = world.devices;
  await world.office.links.invite('c.1', { grant, crew: 'shop' });
  await until(world.sim, () => seam(a).has('c.1'));
  const ask = vi.spyOn(seam(a), 'ask');
  async function search(...asked: Parameters<Mesh['agents']['find']>) {
    ask.mockClear();
    const { ids, absent } = await found(a, ...asked);
    expect(absent).toBeUndefined();
    return [ask.mock.calls.flatMap(([peer, { name }]) => (name === 'agents.search' ? peer : [])), ids];
  }
  const all = ['oven/b/2', 'oven/c'];
  expect(await search()).toEqual([['hub', 'b', 'c'], all]);
  expect(await search({ kind: 'oven' })).toEqual([['b', 'c'], all]);
  expect(await search({ kind: 'ledger' })).toEqual([['hub'], []]);
  expect(await search({ kind: 'till' })).toEqual([[], []]);
  for (const narrowed of [[{ zone: 'c' }], [{ id: 'oven/c' }], [{}, { home: 'c' }], [{}, { prefix: 'oven/c' }]])
    expect(await search(...(narrowed as []))).toEqual([['c'], ['oven/c']]);
});

it("with a grant of all kinds, a search finds the neighbours' agents of a kind that this site does not host", async () => {
  await using world = await kitchen(['a', 'b'], { agents: [{ prefix: '' }] });
  await agent(world.office, 'ledger/b').note(1);
  expect((await found(world.devices[0])).ids).toEqual(['ledger/b', 'oven/b', 'oven/b/2']);
});

it("deleting all agents of a kind at a site deletes its own, and a neighbour's are refused by its name", async () => {
  await using world = await kitchen(['a', 'b', 'c']);
  const [a, b] = world.devices;
  const refusal = { code: 'NOT_PERMITTED', data: { reason: 'across-link', link: 'c' } };
  for (const mesh of [a, b]) {
    await expect(mesh.agents.deleteAll('oven', { prefix: 'c/' })).rejects.toMatchObject(refusal);
    await expect(mesh.agents.inspect('oven/c')).rejects.toMatchObject(refusal);
    await expect(mesh.rounds.export('oven/c/run/round-1')).rejects.toMatchObject(refusal);
  }
  expect(await b.agents.deleteAll('oven')).toBe(2);
  expect((await found(a, { kind: 'oven' })).ids).toEqual(['oven/c', 'oven/c/2']);
});

it("a neighbour's agent can be watched, and its calls followed, approved and cancelled, across a cut", async () => {
  await using world = await kitchen(['a', 'b']);
  const { sim } = world;
  const [a, b] = world.devices;
  world.split([a, b]);
  const remote = a.agents.get(oven, 'b');
  const views = a.agents.watch('oven/b')[Symbol.asyncIterator]();
  expect((await views.next()).value).toEqual(['b']);
  const [approved, cancelled] = [await remote.ask.start('Bake?'), await remote.ask.start('Again?')];
  const result = approved.result();

  world.split();
  await until(sim, () => !reaches(a, 'b'));
  await expect(approved.status()).rejects.toMatchObject({ code: 'NOT_DELIVERED', data: { link: 'b' } });
  world.split([a, b]);
  await until(sim, () => reaches(a, 'b'));
  await cancelled.cancel();
  await approved.approve('go', { approved: true, by: 'ada' });
  expect(await result).toBe('link:a/ada');
  expect((await cancelled.status()).state).toBe('cancelled');
  for (const _ of [1, 2]) expect(await remote.add('once', { idempotencyKey: 'k' })).toBe(2);
  expect((await views.next()).value).toEqual(['b', 'once']);
  await views.return?.();
});

it("a site's client reaches a neighbour within its own grant, and follows only its own calls", async () => {
  await using world = await kitchen(['a', 'b', 'c'], { agents: [{ prefix: 'oven/', methods }] });
  const [a, b, c] = world.devices;
  world.split([a, b, c]);
  const clientNamed = (subject: string) => clientOf(a, subject, { agents: ['oven/b'] });
  const [ada, bob] = [await clientNamed('ada'), await clientNamed('bob')];
  const call = { agent: 'oven/b', method: 'add', key: 'k' };
  expect(await ada('agents call', { ...call, message: 1 })).toEqual({ result: 2 });
  const run = (await ada('agents attach', call)) as { id: string };
  expect(await ada('workflows result', run)).toEqual({ result: 2 });
  await expect(bob('workflows result', run)).rejects.toMatchObject({ code: 'NOT_FOUND' });
  await expect(c.workflows.get(run.id).result()).rejects.toMatchObject({ code: 'NOT_FOUND' });
  await expect(ada('agents call', { ...call, agent: 'oven/c' })).rejects.toMatchObject({ code: 'NOT_PERMITTED' });
});

it('a call that waits for an unknown site fails without the hub, once a roster says that the site is forgotten', async () => {
  await using world = await shop(['a', 'b']);
  const { sim, office } = world;
  const [a] = world.devices;
  world.split([office]);
  const asking = agent(a, 'till/a').ask({ to: 'till/c', method: 'who' });
  const c = await sim.add(device('c'));
  world.split([office, c]);
  await until(sim, () => reaches(office, 'c'));
  sim.crash(c);
  await until(sim, () => !reaches(office, 'c'));
  await office.homes.forget('c');
  world.split([office, world.devices[1]]);
  await until(sim, () => seam(world.devices[1]).isForgotten('c'));
  sim.crash(office);
  sim.heal();
  expect(await asking).toBe('NOT_FOUND');
});

it('what a device asks right after its first start, or after a restart without the hub, reaches its neighbour', async () => {
  await using world = await kitchen(['a', 'b']);
  const { sim, office } = world;
  const firstView = async ({ agents }: Mesh) => {
    for await (const view of agents.watch('oven/b/2')) return view;
    return undefined;
  };
  const askAll = (mesh: Mesh) =>
    Promise.all([
      mesh.agents.get(oven, 'b/2').notes(),
      mesh.call('oven/b/2', undefined, { method: 'notes' }),
      firstView(mesh),
      mesh.agents.get(oven, 'b').add(1, { idempotencyKey: 'k' }),
      found(mesh, { kind: 'oven' }, { home: 'b' }),
    ]);
  const answers = [['b/2'], ['b/2'], ['b/2'], 2, { ids: ['oven/b', 'oven/b/2'], absent: undefined }];
  const invitation = await office.links.invite('c', { grant, crew: 'shop' });
  const c = await sim.add({ link: { invitation, neighbours: true } });
  expect(seam(c).crew).toBeUndefined();
  expect(await askAll(c)).toEqual(answers);

  sim.crash(office);
  sim.crash(c);
  expect(await askAll(await sim.restart(c))).toEqual(answers);
});

it('a device that has never reached its hub says so, and its patient calls reach the neighbour later', async () => {
  await using world = await kitchen(['a', 'b']);
  const { sim, office } = world;
  const invitation = await office.links.invite('c', { grant, crew: 'shop' });
  sim.pause(office);
  const c = await sim.add({ link: { invitation, neighbours: true } });
  const remote = c.agents.get(oven, 'b');
  const adding = remote.add(1, { idempotencyKey: 'k', timeoutMs: 600_000 });
  expect(await found(c, { kind: 'oven' })).toEqual({ ids: [], absent: ['hub'] });
  await expect(remote.notes()).rejects.toMatchObject({ code: 'NOT_DELIVERED', data: { link: 'hub' } });
  sim.resume(office);
  expect(await adding).toBe(2);
  await expect(c.agents.get(oven, 'z').notes()).rejects.toThrow(/The crew has no site 'z'/);
});
