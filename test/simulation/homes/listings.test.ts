/** Listings merge the homes, and name those that do not answer. */
import { describe, expect, it } from 'vitest';
import { type Criteria, createMesh, defineAgent, type Mesh } from '../../../src/index.ts';
import { type Rule, rules, twoHomes } from './two-homes.ts';

interface Search {
  readonly criteria: Criteria;
  readonly scope?: 'zone';
}

const tillOf = (home: Rule) =>
  defineAgent({
    name: 'till',
    home,
    idleMs: 2_000,
    capabilities: ['sell'],
    state: { sold: 0 },
    actions: {
      async sell({ state, flow, streams, alarms }) {
        await flow.step('show', () => streams.get('display').append('tea'));
        await alarms.set('sell', { delayMs: 86_400_000 });
        return ++state.sold;
      },
      search: async ({ flow }, { criteria, scope }: Search) =>
        (await flow.find(criteria, { scope })).map(({ id }) => id),
    },
    queries: { name: ({ id }) => id },
    metadata: ({ sold }) => ({ sold }),
  });

/** Three agents in each home, whose runs alternate. */
async function stocked(rule: Rule) {
  const till = tillOf(rule);
  const all = await twoHomes(rule, till);
  const [ofEast, ofWest] = [await all.unitIn('east'), await all.unitIn('west')];
  const keys = [1, 2, 3].flatMap((at) => [`${ofWest}/${at}`, `${ofEast}/${at}`]);
  for (const key of keys) {
    await all.office.agents.get(till, key).sell();
    await all.sim.advance(1_000);
  }
  await all.sim.advance(10_000);
  const ids = keys.map((key) => `till/${key}`);
  const inEast = ids.filter((id) => id.startsWith(`till/${ofEast}/`));
  return Object.assign(all, { till, ids, inEast, ofEast, ofWest });
}

type Options = { readonly onAbsent?: (home: string) => void };
const agentOf = (name: string): string => /till\/\w+\/\d/.exec(name)?.[0] ?? name;
const listings = {
  all: (mesh: Mesh, options: Options) => Array.fromAsync(mesh.agents.all('till', options), ({ id }) => id),
  saved: (mesh: Mesh, options: Options) => Array.fromAsync(mesh.agents.saved(options), ({ id }) => id),
  streams: (mesh: Mesh, options: Options) => Array.fromAsync(mesh.streams.list(options), ({ name }) => agentOf(name)),
  alarms: (mesh: Mesh, options: Options) =>
    Array.fromAsync(mesh.schedules.list({ prefix: 'quorate/alarms/', ...options }), ({ name }) => agentOf(name)),
  runs: async (mesh: Mesh, options: Options) =>
    (await mesh.workflows.list(options)).map(({ id }) => agentOf(id)).sort(),
};

describe.each(rules)("with home: '%s'", (rule) => {
  it('listings have all homes, in their order and across pages', async () => {
    await using all = await stocked(rule);
    const { office, ids } = all;
    const sorted = ids.toSorted();
    for (const [name, list] of Object.entries(listings)) expect(await list(office, {}), name).toEqual(sorted);
    const after = (sorted[1] as string).slice('till/'.length);
    expect(await Array.fromAsync(office.agents.all('till', { after }), ({ id }) => id)).toEqual(sorted.slice(2));
    expect((await office.workflows.list({ limit: 3 })).map(({ id }) => agentOf(id))).toEqual(ids.slice(-3).reverse());
    expect(await office.agents.kinds()).toEqual([{ kind: 'till', agents: 6, awake: 0 }]);
    for (const limit of [1, 2, 4]) {
      const found: string[] = [];
      let after: string | undefined;
      do {
        const page = await office.agents.find({ custom: { sold: 1 } }, { limit, after });
        expect(page.absent).toBeUndefined();
        found.push(...page.agents.map(({ id }) => id));
        after = page.next;
      } while (after !== undefined);
      expect(found).toEqual(sorted);
    }
    expect((await office.agents.find({}, { home: 'east' })).agents.map(({ id }) => id)).toEqual(all.inEast);
    await expect(office.agents.find({}, { home: 'north' })).rejects.toMatchObject({ code: 'NOT_FOUND' });

    const awake = await office.agents.get(all.till, `${all.ofWest}/1`).name();
    expect((await office.agents.find({ node: all.west.id })).agents).toMatchObject([{ id: awake }]);
    expect(await office.agents.deleteAll('till')).toBe(6);
    for (const [name, list] of Object.entries(listings)) expect(await list(office, {}), name).toEqual([]);
  });

  it('a listing names the home that does not answer, and deleteAll changes nothing', async () => {
    await using all = await stocked(rule);
    const { office, inEast } = all;
    await all.cutOff(all.west);
    const error = { code: 'NO_QUORUM', data: { absent: ['west'] }, message: expect.stringContaining("'west'") };
    await expect(office.agents.deleteAll('till')).rejects.toMatchObject(error);
    for (const [name, list] of Object.entries(listings)) {
      await expect(list(office, {}), name).rejects.toMatchObject(error);
      const absent: string[] = [];
      expect([await list(office, { onAbsent: (home) => absent.push(home) }), absent], name).toEqual([inEast, ['west']]);
    }
    await expect(office.agents.kinds()).rejects.toMatchObject(error);
    expect(await office.agents.kinds({ onAbsent: () => {} })).toMatchObject([{ agents: 3 }]);
    const page = await office.agents.find({ capabilities: 'sell' });
    expect([page.agents.map(({ id }) => id), page.absent]).toEqual([inEast, ['west']]);

    // What cannot match in that home does not need it.
    expect(await Array.fromAsync(office.streams.list({ prefix: 'chat' }))).toEqual([]);
    expect(await Array.fromAsync(office.schedules.list())).toEqual([]);
    for (const criteria of [{ capabilities: 'review' }, { kind: 'clerk' }, { id: inEast }])
      expect((await office.agents.find(criteria)).absent).toBeUndefined();
    expect(inEast).toContain(await office.call({ capabilities: 'sell' }, undefined, { method: 'name' }));
    expect(await office.agents.deleteAll('till', { prefix: `${all.ofEast}/` })).toBe(3);
  });

  it('a home that is cut off lists and searches its own agents', async () => {
    await using all = await stocked(rule);
    const { east, inEast, ofEast } = all;
    await all.cutOff(east);
    const prefix = `till/${ofEast}/`;
    const own = east.agents.all('till', { prefix: `${ofEast}/` });
    expect(await Array.fromAsync(own, ({ id }) => id)).toEqual(inEast);
    expect(await Array.fromAsync(east.streams.list({ prefix }), ({ name }) => agentOf(name))).toEqual(inEast);
    expect(await east.workflows.list({ agent: inEast[0] })).toHaveLength(1);
    expect(await east.agents.find({}, { prefix })).toMatchObject({ agents: { length: 3 } });
    expect((await east.agents.find({})).absent).toEqual(['', 'west']);
    expect(await east.agents.deleteAll('till', { prefix: `${ofEast}/` })).toBe(3);
  });
});

it('flow.find records no partial answer, and searches a site alone if it is asked to', async () => {
  await using all = await stocked('byKey');
  const { sim, east, till, inEast } = all;
  await all.cutOff(east);
  const asker = east.agents.get(till, 'east/1');
  expect(await asker.search({ criteria: { capabilities: 'sell' }, scope: 'zone' })).toEqual(inEast);
  expect(await asker.search({ criteria: { kind: 'till', zone: 'east' } })).toEqual(inEast);
  const run = await asker.search.start({ criteria: { capabilities: 'sell' } });
  await sim.advance(30_000);
  const message = expect.stringContaining("the root, the home 'west' do not answer");
  expect(await run.status()).toMatchObject({ steps: 0, delay: { kind: 'home', message } });
  sim.heal();
  expect(await run.result()).toEqual(all.ids.toSorted());
});

it("a single process gives scope: 'zone' the same meaning", async () => {
  await using mesh = await createMesh();
  const tills = mesh.agents.host(tillOf('byKey'));
  for (const key of ['east/1', 'east/2', 'west/1']) await tills.get(key).sell();
  expect(await tills.get('east/1').search({ criteria: {}, scope: 'zone' })).toEqual(['till/east/1', 'till/east/2']);
  expect(await Array.fromAsync(mesh.agents.all('till', { prefix: 'we' }), ({ key }) => key)).toEqual(['west/1']);
});
