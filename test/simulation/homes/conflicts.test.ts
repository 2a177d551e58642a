/** The root refuses a `home` that would hide agents. Checks find that before a deploy, and calls say so after it. */
import { expect, it } from 'vitest';
import { defineAgent, type Mesh } from '../../../src/index.ts';
import { checkDeploy, simulateMesh } from '../../../src/testing.ts';

const till = (home?: 'byKey' | 'spread') =>
  defineAgent({
    name: 'till',
    ...(home && { home }),
    state: { sold: 0 },
    actions: { sell: ({ state }) => ++state.sold },
    queries: { sold: ({ state }) => state.sold },
  });
const [inRoot, inZones] = [till(), till('byKey')];
const officeAndShop = () => simulateMesh({ nodes: [{}, { mode: 'hybrid', zone: 'shop' }], validators: 1 });
const findingOf = (mesh: Mesh) => mesh.health().findings.find(({ check }) => check === 'home rules');
const conflict = (text: RegExp) => ({ code: 'CONFLICT', message: expect.stringMatching(text) });
const problemsOf = async (...args: Parameters<typeof checkDeploy>) =>
  (await checkDeploy(...args)).problems.map(({ message }) => message);

/** The shop has sold once in each of two tills, while `inOffice` has filled the root. */
async function afterCut(inOffice: (office: Mesh) => Promise<unknown>) {
  const sim = await officeAndShop();
  const [office, shop] = sim.nodes;
  await sim.advance(5_000);
  sim.partition([shop]);
  await sim.advance(30_000);
  await inOffice(office);
  const tills = shop.agents.host(inZones);
  expect([await tills.get('shop/1').sell(), await tills.get('shop/2').sell()]).toEqual([1, 1]);
  sim.heal();
  await sim.advance(60_000);
  return sim;
}

async function sellTwice(office: Mesh): Promise<void> {
  const first = office.agents.host(inRoot).get('shop/1');
  expect([await first.sell(), await first.sell()]).toEqual([1, 2]);
}

it('stranded agents fail on every node, and are back when the root has none of their kind', async () => {
  await using sim = await afterCut(sellTwice);
  const [office, shop] = sim.nodes;
  for (const node of sim.nodes) {
    const failure = conflict(/the home 'shop' keeps agents.*Delete what the root keeps/);
    await expect(node.agents.get(inRoot, 'shop/1').sold()).rejects.toMatchObject(failure);
    await expect(node.agents.get(inRoot, 'shop/2').sell()).rejects.toMatchObject(failure);
    expect(findingOf(node)).toMatchObject({ level: 'fail', advice: expect.stringMatching(/homes forget shop/) });
  }
  expect(await office.agents.get(inRoot, 'ada').sell()).toBe(1);
  expect(await office.agents.inspect('till/shop/1')).toMatchObject({ state: { sold: 2 } });
  expect(await problemsOf(office, till('spread'))).toEqual([expect.stringMatching(/home 'shop' keeps agents/)]);

  expect(await office.agents.deleteAll('till')).toBe(2);
  await sim.advance(30_000);
  for (const key of ['shop/1', 'shop/2']) expect(await office.agents.get(inZones, key).sell()).toBe(2);
  expect(findingOf(shop)).toBeUndefined();
});

it("stranded agents can be read and deleted in a cut, which frees the root's", async () => {
  await using sim = await afterCut(sellTwice);
  sim.partition([sim.nodes[1]]);
  const office = await sim.restart(sim.nodes[0]);
  const first = office.agents.host(inRoot).get('shop/1');
  await expect(first.sell()).rejects.toMatchObject(conflict(/keeps agents/));

  const shop = await sim.restart(sim.nodes[1]);
  expect(await shop.agents.host(inZones).get('shop/2').sold()).toBe(1);
  expect(await shop.agents.deleteAll('till')).toBe(2);
  sim.heal();
  await sim.advance(60_000);
  expect([await first.sell(), findingOf(office)]).toEqual([3, undefined]);
});

it('names the stream that is in the way', async () => {
  await using sim = await afterCut((office) => office.streams.get('till/news').append('hi'));
  const [office, shop] = sim.nodes;
  const first = shop.agents.get(inZones, 'shop/1');
  await expect(first.sell()).rejects.toMatchObject(conflict(/the stream 'till\/news'/));
  expect(findingOf(office)?.advice).toMatch(/the stream 'till\/news'/);
  await office.streams.get('till/news').delete();
  await sim.advance(90_000);
  expect([await first.sell(), findingOf(shop), findingOf(office)]).toEqual([2, undefined, undefined]);
});

it.each([
  [undefined, 'byKey', /root keeps agents/],
  ['byKey', 'spread', /never changes/],
  ['spread', 'byKey', /never changes/],
] as const)('a deploy from %s to %s fails the check, and then each call at once', async (before, after, why) => {
  await using sim = await officeAndShop();
  const [office, shop] = sim.nodes;
  await shop.agents.host(till(before)).get('shop/1').sell();
  expect(await problemsOf(office, till(before))).toEqual([]);
  expect(await problemsOf(office, till(after))).toEqual([expect.stringMatching(why)]);
  shop.agents.host(till(after), { replace: true });
  await sim.advance(20_000);
  const call = office.agents.get(inRoot, 'shop/1').sell(undefined, { timeoutMs: 1_000 });
  await expect(call).rejects.toMatchObject(conflict(why));
});

it('a key that begins with a slash names no home', async () => {
  await using sim = await officeAndShop();
  for (const node of sim.nodes) node.agents.host(inZones);
  await sim.advance(8_000);
  const call = sim.nodes[0].agents.get(inZones, '/1').sell(undefined, { timeoutMs: 1_000 });
  await expect(call).rejects.toMatchObject({ code: 'NO_VALIDATORS' });
});

it('a simulated mesh of one node takes any home, as a single process does', async () => {
  await using sim = await simulateMesh({ nodes: 1 });
  const [node] = sim.nodes;
  expect(await node.agents.host(inZones).get('shop/1').sell()).toBe(1);
  expect(await problemsOf(node, inZones)).toEqual([]);
});
