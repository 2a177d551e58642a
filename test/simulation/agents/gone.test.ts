/** A participant that is deleted, cancelled or unknown, in each primitive and each placement. */

import { describe, expect, it } from 'vitest';
import { createMesh, defineAgent, type HostOptions, type Mesh, type MeshFlow } from '../../../src/index.ts';
import { type SimulatedNodeOptions, simulateMesh } from '../../../src/testing.ts';
import { half } from '../seeds.ts';

const day = 86_400_000;
/** Enough for any message, wake or sleep, and far less than any deadline. */
const settleMs = 5_000;

/** Each primitive says how it has ended. `cy` is the participant to whom something happens. */
const primitives = {
  async vote(flow: MeshFlow, participants: string[]) {
    const { outcome, missing } = await flow.propose('plan', { participants, proposal: 1, rule: 'unanimous' });
    return outcome === 'rejected' && missing.some(isCy) ? 'without cy' : outcome === 'accepted' && 'with cy';
  },
  sealed: (flow: MeshFlow, bidders: string[]) => sell(flow, bidders, 'sealedBidFirstPrice'),
  english: (flow: MeshFlow, bidders: string[]) => sell(flow, bidders, 'english'),
  async round(flow: MeshFlow, participants: string[]) {
    const { answers } = await flow.ask('rate', { participants, question: 1 });
    const states = answers.map(({ state }) => state).join();
    return { 'answered,answered': 'with cy', 'answered,gone': 'without cy' }[states];
  },
  async proceed(flow: MeshFlow, participants: string[]) {
    const { missing } = await flow.arrive(barrierOf(participants), { participants, onLost: 'proceed' });
    return missing.some(isCy) ? 'without cy' : 'with cy';
  },
  break: (flow: MeshFlow, participants: string[]) =>
    flow.arrive(barrierOf(participants), { participants, onLost: 'break' }).then(
      () => 'with cy',
      ({ data }) => data.reason === 'lost' && data.missing.some(isCy) && 'without cy',
    ),
};
type Primitive = keyof typeof primitives;
const all = Object.keys(primitives) as Primitive[];

const isCy = (id: string): boolean => id.endsWith('cy');
const isBarrier = (primitive: Primitive): boolean => primitive === 'proceed' || primitive === 'break';
const barrierOf = ([first]: string[]): string => `of ${first}`;

async function sell(flow: MeshFlow, bidders: string[], mechanism: 'english' | 'sealedBidFirstPrice') {
  const { winner } = await flow.auction('lot', { bidders, resource: 1, mechanism, bidMs: day });
  return winner && (isCy(winner.agent) ? 'with cy' : 'without cy');
}

interface Placement {
  readonly hosts: readonly SimulatedNodeOptions[];
  readonly options?: (nodes: string[]) => HostOptions;
  readonly validators?: number;
}

const twoHomes = [{ home: 'east' }, { home: 'west' }];
const placements = {
  cluster: { hosts: [{}] },
  'named hosts': { hosts: [{}], options: (hosts) => ({ hosts }) },
  'homes by key': { hosts: twoHomes, options: () => ({ home: 'byKey' }) },
  'spread homes': { hosts: twoHomes, options: () => ({ home: 'spread' }) },
  'four validators': { hosts: [{}, {}, {}], validators: 4 },
} satisfies Record<string, Placement>;

/** A `cy` that was hired thinks until it is told to go on. */
const think = async ({ flow, id, state }: { flow: MeshFlow; id: string; state: { readonly isHired: boolean } }) => {
  if (isCy(id) && state.isHired) await flow.event('go');
  return isCy(id) ? 3 : 1;
};

const memberWith = (options?: HostOptions) =>
  defineAgent({
    name: 'member',
    ...options,
    idleMs: 2_000,
    state: { isHired: false },
    actions: {
      hire: ({ state }) => void Object.assign(state, { isHired: true }),
      greet: () => 'hello',
      meet: ({ flow }, options: Parameters<MeshFlow['arrive']>[1]) => flow.arrive('all', options),
      begin: ({ flow }, [primitive, ids]: [Primitive, string[]]): Promise<unknown> => primitives[primitive](flow, ids),
    },
    queries: { isHired: ({ state }) => state.isHired },
    vote: async (context) => (await think(context)) > 0,
    bid: think,
    answers: { rate: think },
  });

async function office({ hosts, options, validators = 1 }: Placement, more?: HostOptions) {
  const logged: string[] = [];
  const log = (text: string) => void logged.push(text);
  const logger = { debug() {}, info() {}, warn: log, error: log };
  const sim = await simulateMesh({ nodes: [{}, ...hosts].map((node) => ({ ...node, logger })), validators });
  const mesh = sim.nodes[0] as Mesh;
  const member = memberWith({ ...options?.(sim.nodes.map(({ id }) => id)), ...more });
  for (const host of sim.nodes.slice(1)) host.agents.host(member);
  await sim.advance(8_000);
  const get = (id: string) => mesh.agents.get(member, { id });
  const found = async () => (await mesh.agents.find({ kind: 'member' })).agents.map(({ id }) => id).filter(isCy);
  return { sim, mesh, member, get, found, logged, [Symbol.asyncDispose]: () => sim.stop() };
}
type Office = Awaited<ReturnType<typeof office>>;

/** One cell of the table. Ada asks. At a barrier, Bo comes last, so that Cy can be cancelled while it waits. */
function scene({ mesh, get }: Office, primitive: Primitive, event: string) {
  const name = `${primitive}-${event.replaceAll(' ', '-')}`;
  const [ada, bo, cy] = [`member/east/${name}-ada`, `member/east/${name}-bo`, `member/west/${name}-cy`];
  const begin = (id: string) => get(id).begin.start([primitive, isBarrier(primitive) ? [ada, bo, cy] : [ada, cy]]);
  const openRun = async () => {
    const runs = await mesh.workflows.list({ agent: cy });
    return mesh.workflows.get(`${runs.find(({ endedAt }) => endedAt === undefined)?.id}`);
  };
  return {
    cy,
    open: () => begin(ada),
    close: async () => isBarrier(primitive) && begin(bo),
    hire: () => get(cy).hire(),
    greet: () => get(cy).greet(),
    read: () => get(cy).isHired(),
    delete: () => mesh.agents.delete(cy),
    arrive: async () => isBarrier(primitive) && begin(cy),
    cancel: async () => (await openRun()).cancel(),
    answer: async () => (isBarrier(primitive) ? begin(cy) : (await openRun()).signal('go')),
  };
}
type Move = Exclude<keyof ReturnType<typeof scene>, 'cy' | 'open' | 'close'>;

const events: Record<string, { before: Move[]; during: Move[]; ends: string; isFound: boolean }> = {
  'sleeps meanwhile': { before: ['hire'], during: ['answer'], ends: 'with cy', isFound: true },
  'deleted meanwhile': { before: ['hire'], during: ['delete'], ends: 'without cy', isFound: false },
  'deleted in its call': { before: ['hire', 'arrive'], during: ['delete'], ends: 'without cy', isFound: false },
  cancelled: { before: ['hire', 'arrive'], during: ['cancel'], ends: 'without cy', isFound: true },
  'created again': { before: ['hire', 'delete', 'greet'], during: ['arrive'], ends: 'with cy', isFound: true },
};

describe.each(half(Object.entries(placements)))('with %s', (_, placement) => {
  it('each primitive handles each event alike', async () => {
    await using team = await office(placement);
    const cells = all.flatMap((primitive) =>
      Object.entries(events).map(([event, row]) => ({ ...row, ...scene(team, primitive, event) })),
    );
    const play = async (part: 'before' | 'during'): Promise<void> => {
      for (const cell of cells) for (const move of cell[part]) await cell[move]();
      await team.sim.advance(settleMs);
    };
    await play('before');
    const runs = await Promise.all(cells.map(({ open }) => open()));
    await team.sim.advance(settleMs);
    await play('during');
    await Promise.all(cells.map(({ close }) => close()));
    const ends = await Promise.all(runs.map((run) => run.result({ timeoutMs: 20_000 }).catch(String)));
    const found = await team.found();
    expect(cells.map(({ cy }, at) => `${cy} ends ${ends[at]}, found: ${found.includes(cy)}`)).toEqual(
      cells.map((cell) => `${cell.cy} ends ${cell.ends}, found: ${cell.isFound}`),
    );
    expect(team.logged).toEqual([]);
  });

  it('an earlier deletion counts too', async () => {
    await using team = await office(placement);
    const cells = all.map((primitive) => scene(team, primitive, 'reset'));
    for (const move of ['hire', 'delete'] as const) await Promise.all(cells.map((cell) => cell[move]()));
    const runs = await Promise.all(cells.map(({ open }) => open()));
    await Promise.all(cells.map(({ close }) => close()));
    await team.sim.advance(settleMs);
    expect(await team.found()).toEqual([]);
    expect(await Promise.all(runs.map((run) => run.result({ timeoutMs: 20_000 })))).toEqual(
      all.map(() => 'without cy'),
    );
    expect(team.logged).toEqual([]);
  });

  it('being asked neither creates an agent nor revives one that a query has woken', async () => {
    await using team = await office(placement);
    const asking = all.filter((primitive) => !isBarrier(primitive));
    for (const primitive of asking) {
      const { open } = scene(team, primitive, 'never stored');
      expect([await (await open()).result(), await team.found()]).toEqual(['with cy', []]);
    }
    for (const primitive of asking) {
      const cell = scene(team, primitive, 'read');
      for (const move of ['hire', 'delete', 'read'] as const) await cell[move]();
      expect(await (await cell.open()).result({ timeoutMs: settleMs })).toBe('without cy');
    }
    await team.sim.advance(settleMs);
    expect(await team.found()).toEqual([]);
    expect(await team.mesh.agents.kinds()).toEqual([{ kind: 'member', agents: 2 * asking.length, awake: 0 }]);
    const runsOfGuest = () => team.mesh.workflows.list({ agent: scene(team, 'vote', 'never stored').cy });
    expect(await runsOfGuest()).toHaveLength(1);
    await team.mesh.agents.deleteAll('member');
    expect(await runsOfGuest()).toEqual([]);
  });
});

it.each([
  ['before the first arrival', placements.cluster],
  ['while others wait', placements['four validators']],
  ['after its own arrival', placements.cluster],
] as const)('by default, a barrier breaks for an agent that is deleted %s', async (when, placement) => {
  await using team = await office(placement);
  const participants = ['guest/ada', 'guest/bo', 'guest/cy'];
  const guest = defineAgent({
    name: 'guest',
    state: {},
    actions: { meet: ({ flow }) => flow.arrive('gate', { participants }).catch(({ data }) => data.reason) },
  });
  const guests = team.mesh.agents.host(guest);
  await team.sim.advance(settleMs);
  if (when === 'before the first arrival') await team.mesh.agents.delete('guest/cy');
  if (when === 'after its own arrival') await guests.get('cy').meet.start();
  const waiting = await guests.get('ada').meet.start();
  if (when !== 'before the first arrival') {
    await team.sim.advance(settleMs);
    expect(await waiting.status()).toMatchObject({ state: 'running' });
    await team.mesh.agents.delete('guest/cy');
  }
  expect(await waiting.result({ timeoutMs: settleMs })).toBe('lost');
});

it('a voter that is deleted while it thinks stays missing when the asker is replayed', async () => {
  await using team = await office(placements.cluster);
  const { sim, mesh, member } = team;
  const participants = ['member/ada', 'member/cy', 'member/lucy'];
  await Promise.all(participants.map((id) => team.get(id).hire()));
  const planOn = (node: Mesh) =>
    node.workflows.define('plan', (flow) => flow.propose('plan', { participants, proposal: 1, deadlineMs: 60_000 }));
  const { id } = await planOn(sim.nodes[1] as Mesh).start();
  await sim.advance(1_000);
  await mesh.agents.delete('member/cy');
  const host = await sim.restart(sim.nodes[1] as Mesh);
  host.agents.host(member);
  planOn(host);
  expect(await mesh.workflows.get(id).result()).toMatchObject({ missing: ['member/cy', 'member/lucy'] });
});

it('in one process, no primitive waits for an agent that is deleted', async () => {
  await using mesh = await createMesh();
  const members = mesh.agents.host(memberWith({}));
  await members.get('cy').hire();
  await mesh.agents.delete('member/cy');
  const ends = all.map((primitive) => members.get(primitive).begin([primitive, [`member/${primitive}`, 'member/cy']]));
  expect(await Promise.all(ends)).toEqual(all.map(() => 'without cy'));
});

describe('a participant of an unknown kind', () => {
  it('is refused by votes and auctions, gone in a round, and named by a barrier, where it may still arrive', async () => {
    await using team = await office(placements.cluster);
    const idsOf = (primitive: Primitive) => [`member/${primitive}`, 'typo/cy'];
    const begin = (primitive: Primitive) => team.get(`member/${primitive}`).begin.start([primitive, idsOf(primitive)]);
    for (const primitive of ['vote', 'sealed'] as const)
      await expect((await begin(primitive)).result()).rejects.toMatchObject({ cause: { code: 'NOT_FOUND' } });
    const meeting = await begin('break');
    expect(await (await begin('round')).result({ timeoutMs: 90_000 })).toBe('without cy');
    await team.sim.advance(settleMs);
    expect(team.logged).toContainEqual(expect.stringContaining("the kind 'typo', which no node hosts"));
    const barrier = await team.mesh.coordination.barrier({ id: barrierOf(idsOf('break')), create: false });
    await barrier.arrive({ as: 'typo/cy' });
    expect(await meeting.result()).toBe('with cy');
  });

  it('is gone in the round of a home too, unlike one whose hosts are down', async () => {
    await using team = await office({ ...placements['homes by key'], hosts: [{ home: 'east' }, {}] });
    const { sim, get } = team;
    const rare = defineAgent({ name: 'rare', answers: { rate: () => 1 } });
    sim.nodes[2]?.agents.host(rare);
    await sim.advance(settleMs);
    const host = await sim.restart(sim.nodes[2] as Mesh);
    const ask = (asker: string, other: string) => get(asker).begin.start(['round', [asker, other]]);
    const patient = await ask('member/east/ada', 'rare/cy');
    expect(await (await ask('member/east/bo', 'typo/cy')).result({ timeoutMs: 90_000 })).toBe('without cy');
    await sim.advance(settleMs);
    host.agents.host(rare);
    expect(await patient.result()).toBe('with cy');
  });

  it('answers a round if its first host starts a little later', async () => {
    await using team = await office(placements.cluster);
    const run = await team.get('member/ada').begin.start(['round', ['member/ada', 'late/cy']]);
    await team.sim.advance(20_000);
    team.mesh.agents.host(
      defineAgent({ name: 'late', answers: { rate: ({ flow }) => flow.sleep(60_000).then(() => 1) } }),
    );
    expect(await run.result()).toBe('with cy');
  });
});

it.each(['cluster', 'home'] as const)('a run at a barrier of the %s says who is missing, and why', async (scope) => {
  await using team = await office(placements['homes by key']);
  await team.get('member/east/cy').hire();
  await team.mesh.agents.delete('member/east/cy');
  const participants = ['member/east/ada', 'member/east/bo', 'member/east/cy', 'typo/di'];
  const run = await team.get('member/east/ada').meet.start({ participants, scope, onLost: 'proceed' });
  await team.sim.advance(settleMs);
  expect((await run.status()).delay?.message).toBe(
    "It waits for the barrier 'all'. Missing: member/east/bo, member/east/cy (deleted), typo/di (no known agent has this id).",
  );
});

it('a vote that is still open counts the ballot that is cast by hand for a cancelled voter', async () => {
  await using team = await office(placements.cluster);
  const participants = ['member/ada', 'member/cy', 'member/lucy'];
  await Promise.all(participants.map((id) => team.get(id).hire()));
  const deciding = team.mesh.coordination.propose({ id: 'plan', participants, proposal: 1, deadlineMs: day });
  await team.sim.advance(1_000);
  const runs = await team.mesh.workflows.list({ agent: 'member/cy', state: 'running' });
  await team.mesh.workflows.get(`${runs[0]?.id}`).cancel();
  await team.sim.advance(500);
  await team.sim.nodes[1]?.coordination.vote('plan', { as: 'member/cy', accept: true });
  expect(await deciding).toMatchObject({ accepted: true, missing: ['member/lucy'] });
});

it.each([
  ['names', ['trainer/a', 'b'], 'flat'],
  ['a count', 2, 'hierarchical'],
] as const)(
  'a step whose host dies as a barrier with %s opens passes with the others',
  async (_, participants, strategy) => {
    await using team = await office({ hosts: [{}, {}] });
    const { sim, mesh } = team;
    const terms = { id: 'epoch', participants, strategy };
    const meet = async ({ coordination }: Mesh, as: string) =>
      (await (await coordination.barrier(terms)).arrive({ as, timeoutMs: 90_000 })).generation;
    const trainerOn = (host: Mesh) =>
      defineAgent({
        name: 'trainer',
        actions: {
          train: ({ flow, id }) => flow.step('meet', async () => [await meet(host, id), await meet(host, id)]),
        },
      });
    for (const host of sim.nodes.slice(1)) host.agents.host(trainerOn(host));
    await sim.advance(1_000);
    const run = await mesh.agents.get(trainerOn(mesh), 'a').train.start();
    await sim.advance(1_000);
    const host = sim.nodes.find(({ id }) => id === mesh.registry.lookup('trainer/a')?.node) as Mesh;
    sim.pause(host);
    expect(await meet(mesh, 'b')).toBe(1);
    sim.crash(host);
    expect([await meet(mesh, 'b'), await run.result()]).toEqual([2, [1, 2]]);
    expect(team.logged.some((text) => text.includes("'strategy' does not apply"))).toBe(strategy === 'hierarchical');
  },
);
