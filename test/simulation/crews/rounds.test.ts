/** A crew votes and shares out work, without its hub and with some devices off. */
import { expect, it } from 'vitest';
import { encodeValue } from '../../../src/base/encoding/codec.ts';
import { verifyRound } from '../../../src/certificates.ts';
import { deliverRequest } from '../../../src/features/links/mail/wire.ts';
import { type Award, defineAgent, type Mesh, majorityVote } from '../../../src/index.ts';
import { seam, until } from '../links/bare-link.ts';
import { reaches, shop, siteOf } from './shop.ts';

const prices: Record<string, number> = { a: 40, b: 20, c: 30, d: 10 };

const robot = defineAgent({
  name: 'robot',
  home: 'byKey',
  state: { jobs: [] as unknown[] },
  answers: {
    charge: ({ key }) => key !== 'c',
    haul: ({ key }) => ({ price: prices[key] as number, capacity: 1 }),
    secret: () => 'SECRET',
  },
  actions: {
    join: () => undefined,
    award: ({ state }, { lot }: Award) => void state.jobs.push(lot),
    async vote({ flow }, asked: { name?: string; ids?: string[]; sealed?: boolean; deadlineMs?: number }) {
      const { name = 'charge', ids, ...options } = asked;
      const participants = ids ?? (await flow.find({ kind: 'robot' }, { partial: true }));
      const round = await flow.ask(name, { participants, deadlineMs: 10_000, ...options });
      const { reason } = round.decide(majorityVote());
      return { id: round.id, reason, answers: round.answers.map((one) => ('value' in one ? one.value : one.state)) };
    },
    async share({ flow, id }, { lots, ids }: { lots: string[]; ids?: string[] }) {
      const robots = ids ?? (await flow.find({ kind: 'robot' }, { partial: true })).map((one) => one.id);
      const bidders = robots.filter((other) => other !== id);
      const terms = { bidders, lots, goal: 'lowestCost', deadlineMs: 10_000, awardMs: 10_000 } as const;
      return (await flow.allocate('haul', terms)).awards.map(({ agent }) => agent).sort();
    },
  },
  queries: { jobs: ({ state }) => state.jobs },
});

const robotAt = (mesh: Mesh) => mesh.agents.get(robot, siteOf(mesh));
const all = Object.keys(prices).map((site) => `robot/${site}`);

async function warehouse(sites = Object.keys(prices)) {
  const crewGrant = { agents: [{ prefix: 'robot/', methods: ['answers.charge', 'answers.haul', 'award'] }] };
  const world = await shop(sites, { crews: { shop: crewGrant } });
  for (const mesh of world.devices) {
    mesh.agents.host(robot);
    await robotAt(mesh).join();
  }
  return world;
}

it('those who can reach each other vote and share out work, whether a search or a list names them', async () => {
  await using world = await warehouse();
  const { sim } = world;
  const [a, b, c] = world.devices;
  world.split([a, b, c]);
  await until(sim, () => !reaches(a, 'd'));
  const began = sim.now;
  expect((await robotAt(a).vote({})).answers).toEqual([true, true, false]);
  expect(await robotAt(a).share({ lots: ['x', 'y'] })).toEqual(['robot/b', 'robot/c']);
  expect(sim.now - began).toBeLessThan(10_000);

  expect((await robotAt(b).vote({ ids: all })).answers).toEqual([true, true, false, 'late']);
  expect(await robotAt(c).share({ lots: ['z'], ids: all })).toEqual(['robot/b']);
  sim.heal();
  await until(sim, () => reaches(c, 'd'));
  await sim.advance(5_000);
  const jobs = await Promise.all(world.devices.map((mesh) => robotAt(mesh).jobs()));
  expect([jobs.map(({ length }) => length), jobs.flat().sort()]).toEqual([
    [0, 2, 1, 0],
    ['x', 'y', 'z'],
  ]);
});

it('a round outlives restarts of its asker, and counts a neighbour that returns in time', async () => {
  await using world = await warehouse(['a', 'b']);
  const { sim, office } = world;
  const [a, b] = world.devices;
  for (const mesh of [office, b]) sim.crash(mesh);
  const { id } = await robotAt(a).vote.start({ ids: all.slice(0, 2), deadlineMs: 3_600_000 });
  await sim.advance(1_000);
  sim.crash(a);
  const again = [await sim.restart(a), await sim.restart(b)];
  for (const mesh of again) mesh.agents.host(robot);
  expect(await again[0]?.workflows.get(id).result()).toMatchObject({ answers: [true, true] });
});

it("an answer outside the crew's grant is refused, and an export has the certificate of the asker's site", async () => {
  await using world = await warehouse(['a', 'b']);
  const [a, b] = world.devices;
  world.split([a, b]);
  expect((await robotAt(a).vote({ name: 'secret' })).answers).toEqual(['SECRET', 'gone']);
  const { id, reason } = await robotAt(a).vote({});
  const file = await a.rounds.export(id);
  expect(verifyRound(file, { mesh: a.status().meshId }).decide(majorityVote()).reason).toBe(reason);
  const keys = { b: await b.links.key() };
  expect(() => verifyRound(file, { mesh: a.status().meshId, keys })).toThrow(/an answer of 'b' is not signed/);
});

it('a site signs and seals only for its hub, also if a neighbour copies the terms', async () => {
  await using world = await warehouse(['a', 'b']);
  const { sim, office } = world;
  const [a, b] = world.devices;
  await expect(robotAt(a).vote({ ids: ['robot/b'], sealed: true })).rejects.toThrow(/sealed needs a hub as the asker/);

  const terms = { hub: seam(b).origin, roster: '0'.repeat(64), openedAt: 1, seat: 0, key: await b.links.key() };
  const round = { id: 'tender/round-1', deadlineAt: 2 ** 45, terms };
  const question = { kind: 'call', id: 'q', run: 'tender', agent: 'robot/b', method: 'charge', isAwaited: true };
  const rows = [[1, { ...question, input: encodeValue(undefined), round }] as [number, unknown]];
  const after = { epoch: 0, number: 0, date: 0, digest: '' };
  const batch = { after, end: { ...after, number: 1, digest: 'ab' }, rows, values: [] };
  for (const asker of [office, a]) {
    const channel = { from: asker.links.site ?? '', to: 'b', lane: 'calls', origin: 'made-up' } as const;
    const { origin: expected } = await seam(asker).ask('b', deliverRequest, channel);
    await seam(asker).ask('b', deliverRequest, { ...channel, expected, batch });
  }
  await sim.advance(1_000);
  const answers = (await b.workflows.list({ agent: 'robot/b' })).filter(({ workflow }) => workflow.endsWith('charge'));
  expect(answers.map(({ state }) => state)).toEqual(['failed', 'done']);
});
