/** Durable work goes by what the validators store, whichever nodes have started so far. */
import { expect, it } from 'vitest';
import { defineAgent, type Mesh, type MeshFlow } from '../../../src/index.ts';
import { simulateMesh } from '../../../src/testing.ts';

const counting = { state: { count: 0 }, actions: { add: ({ state }: { state: { count: number } }) => ++state.count } };
const ledger = defineAgent({ name: 'ledger', ...counting });
const judge = defineAgent({
  name: 'judge',
  state: { count: 0 },
  vote: () => true,
  bid: () => 5,
  actions: {
    add: ({ state }) => ++state.count,
    remind: ({ alarms }) => alarms.set('add', { delayMs: 20_000 }),
    meet: async ({ flow }) => void (await flow.arrive('meeting', { participants: ['judge/eve', 'chair'] })),
  },
  queries: { count: ({ state }) => state.count },
});

const day = 86_400_000;
const once = { retries: 0 };
const vote = async (flow: MeshFlow, agent: string): Promise<string> =>
  (await flow.propose('publish', { participants: [agent], proposal: 1 })).outcome;
const works: Record<string, readonly [work: (flow: MeshFlow, mesh: Mesh) => Promise<unknown>, result: unknown]> = {
  vote: [(flow) => vote(flow, 'judge/new'), 'accepted'],
  openVote: [(flow) => vote(flow, 'judge/new'), 'accepted'],
  mistake: [(flow) => vote(flow, 'jugde/ada').catch(({ code }) => code), 'NOT_FOUND'],
  bid: [
    async (flow) =>
      (await flow.auction('job', { bidders: ['judge/ada'], resource: 1, mechanism: 'sealedBidFirstPrice', bidMs: day }))
        .sold,
    true,
  ],
  search: [async (flow) => (await flow.find({ kind: 'judge' })).some(({ id }) => id === 'judge/ada'), true],
  call: [(flow, { agents }) => flow.step('add', () => agents.get(judge, 'bob').add(), once), 1],
  callByName: [
    (flow, { agents }) => flow.step('add', () => agents.get<{ add(): number }>('judge', 'bob').add(), once),
    1,
  ],
  message: [
    (flow, mesh) => flow.step('add', () => mesh.call('judge/bob', null, { method: 'add', timeoutMs: 600_000 }), once),
    1,
  ],
  childAndBarrier: [
    async (flow) => {
      const arriving = flow.arrive('meeting', { participants: ['judge/eve', 'chair'], as: 'chair' });
      return (await Promise.all([flow.child('hosted', null), arriving]))[0];
    },
    'met',
  ],
};

// Each has a mesh of its own, because one lookup tells the whole node.
it.each(Object.entries(works))(
  '%s: a run restarts minutes before the host that it needs',
  async (name, [work, result]) => {
    await using sim = await simulateMesh({ nodes: [{}, {}], validators: 1 });
    const [first, host] = sim.nodes;
    const define = (mesh: Mesh) =>
      mesh.workflows.define('review', async (flow) => {
        await flow.sleep(name === 'openVote' ? 3_000 : 20_000);
        return work(flow, mesh);
      });
    await host.agents.host(judge).get('ada').add();
    await host.agents.get(judge, 'ada').remind();
    await define(first).start(null, { id: name });
    sim.crash(host);
    await sim.advance(6_000);
    sim.crash(first);
    await sim.advance(30_000);
    const mesh = await sim.restart(first);
    define(mesh);
    await sim.advance(120_000);
    const run = mesh.workflows.get(name);
    if (name === 'call') expect((await run.status()).delay?.kind).toBe('host');
    const back = await sim.restart(host);
    const judges = back.agents.host(judge);
    back.workflows.define('hosted', (flow) => flow.step('meet', () => judges.get('eve').meet()).then(() => 'met'));
    expect(await run.result()).toBe(result);
    await sim.advance(10_000);
    // Its alarm was due while the host was away.
    expect(await judges.get('ada').count()).toBe(2);
  },
);

const unhosted = defineAgent({ name: 'unhosted', timeoutMs: 300_000, ...counting });
const codeOf = (call: Promise<unknown>): Promise<unknown> => call.catch(({ code }) => code);
async function inStep({ workflows }: Mesh, call: () => Promise<unknown>): Promise<unknown> {
  const workflow = workflows.define('try', (flow) => flow.step('call', () => codeOf(call())));
  return (await workflow.start(null)).result();
}

it.each<[string, string, number, (mesh: Mesh) => Promise<unknown>]>([
  ['a call outside of a run', 'NOT_DELIVERED', 60, ({ agents }) => agents.get(unhosted, 'ada').add()],
  ['a vote', 'NOT_FOUND', 0, ({ coordination }) => coordination.propose({ participants: ['jugde/ada'], proposal: 1 })],
  ['a message in a step', 'REJECTED', 0, (mesh) => inStep(mesh, () => mesh.call('jugde/ada', null))],
  [
    'a call by name in a step',
    'NOT_DELIVERED',
    60,
    (mesh) => inStep(mesh, () => mesh.agents.get<{ add(): number }>('jugde', 'ada').add()),
  ],
])('if no node has ever hosted the kind, %s fails with %s after %i s', async (_, code, seconds, work) => {
  await using sim = await simulateMesh({ nodes: [{}] });
  const beganAt = sim.now;
  expect(await codeOf(work(sim.nodes[0]))).toBe(code);
  expect(Math.round((sim.now - beganAt) / 1_000)).toBe(seconds);
});

async function restartBesideLost(options: Parameters<typeof simulateMesh>[0], host: (lost: Mesh) => unknown) {
  const sim = await simulateMesh({ ...options, validators: 1 });
  const [first, lost] = sim.nodes as readonly [Mesh, Mesh];
  await first.agents.host(ledger).get('web').add();
  await host(lost);
  await sim.advance(3_000);
  sim.partition([lost]);
  await first.stop();
  const office = await sim.restart(first);
  return { sim, office, [Symbol.asyncDispose]: () => sim.stop() };
}

const heldIn = (mesh: Mesh) =>
  mesh.health().findings.filter(({ check, level }) => check === 'agents' && level !== 'ok');

it.each([{}, { mode: 'hybrid', zone: 'north' }] as const)(
  'a durable agent waits for no lost node: %j',
  async (lost) => {
    await using rig = await restartBesideLost({ nodes: [{}, lost] }, ({ agents }) => agents.host(ledger));
    const early = rig.office.agents.get<{ add(): number }>('ledger', 'web').add();
    rig.office.agents.host(ledger);
    expect(await early).toBe(2);
    expect(heldIn(rig.office)).toEqual([]);
  },
);

it('a kind whose saves a lost node may have waits for it, also once it sleeps', async () => {
  await using rig = await restartBesideLost({ nodes: [{}, {}] }, ({ agents }) => agents.define('judge', () => ({})));
  const { agents } = rig.office;
  await expect(agents.host(judge).get('ada').add()).rejects.toThrow('which may have newer saves');
  expect(await agents.host(ledger).get('web').add()).toBe(2);
  expect(heldIn(rig.office)).toHaveLength(1);
});
