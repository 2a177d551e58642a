/** The pause of a kind: what it stops, what it says, and how it reaches every home. */
import { expect, it } from 'vitest';
import { defineAgent, type HostOptions, type Mesh, type WorkflowRun } from '../../../src/index.ts';
import { type SimulatedMesh, type SimulatedNodeOptions, simulateMesh } from '../../../src/testing.ts';
import { quiet } from '../../mesh/mesh-nodes.ts';

type Payment = WorkflowRun<void>;

const kind = { kind: 'payment' };
const findings = (mesh: Mesh) => mesh.health().findings.map(({ found, advice }) => `${found}. ${advice}`);
const paused = (mesh: Mesh) => Array.fromAsync(mesh.agents.paused(), ({ kind, id }) => id ?? kind);

/** Node 0 validates the root, and hosts nothing. */
async function shop(hosts: SimulatedNodeOptions[] = [{}], options: HostOptions = {}) {
  const sim = (await simulateMesh({
    nodes: [{}, ...hosts].map((one) => ({ ...one, logger: quiet })),
    validators: 1,
  })) as SimulatedMesh<readonly [Mesh, ...Mesh[]]>;
  const effects: string[] = [];
  const provider = { isDown: false };
  const charge = (): void => {
    effects.push('charge');
    if (provider.isDown) throw new Error('down');
  };
  const payment = defineAgent({
    name: 'payment',
    ...{ idleMs: 2_000, eager: true, ...options },
    state: { count: 0 },
    actions: {
      add: ({ state }) => ++state.count,
      remind: ({ alarms }) => alarms.set('add', { everyMs: 5_000 }),
      async pay({ flow }, ms: number) {
        const reserve = () => sim.advance(ms).then(() => effects.push('reserve'));
        await flow.step('reserve', reserve, { undo: () => void effects.push('release') });
        await flow.step('charge', charge, { retries: 100 });
      },
    },
    queries: { count: ({ state }) => state.count },
    vote: () => effects.push('vote') > 0,
  });
  const host = (mesh: Mesh) => mesh.agents.host(payment);
  sim.nodes.slice(1).forEach(host);
  await sim.advance(8_000);
  const get = (key: string, mesh = sim.nodes[0]) => mesh.agents.get(payment, key);
  return { sim, mesh: sim.nodes[0], effects, provider, host, get, [Symbol.asyncDispose]: () => sim.stop() };
}

it('stops steps, retries, brief calls, alarms and votes, lets all sleep, and then goes on', async () => {
  await using scene = await shop();
  const { sim, mesh, effects, provider, get } = scene;
  provider.isDown = true;
  const runs: WorkflowRun<unknown>[] = [await get('retrying').pay.start(0), await get('slow').pay.start(1_000)];
  await get('alarmed').remind();
  for (const _ of 'abc') await get('warm').add();
  await mesh.agents.pause(kind, { by: 'bo', reason: 'outage' });
  await expect(get('warm').add(undefined, { timeoutMs: 500 })).rejects.toMatchObject({
    code: 'UNKNOWN_OUTCOME',
    message: expect.stringMatching(/^Agent 'payment\/warm' is paused(?!.*outage)/),
  });
  const poll = mesh.workflows.define('poll', (flow) =>
    flow.propose('plan', { participants: ['payment/new'], proposal: 1 }),
  );
  runs.push(await poll.start());
  await sim.advance(90_000);

  expect(effects.splice(0)).toEqual(['reserve', 'charge', 'reserve']);
  expect(await mesh.agents.kinds()).toMatchObject([{ awake: 0 }]);
  expect([await get('warm').count(), await get('alarmed').count()]).toEqual([3, 0]);
  expect(findings(mesh)).toEqual([expect.stringMatching(/paused 9\d.* ago by bo \(outage\).*unpause kind=payment/)]);
  expect(await runs[0]!.status()).toMatchObject({
    state: 'paused',
    delay: { message: expect.stringContaining('outage') },
  });
  expect(await mesh.agents.inspect('payment/warm')).toMatchObject({ pause: { by: 'bo', reason: 'outage' } });
  await expect(runs[0]!.resume()).rejects.toThrow('agents unpause');

  provider.isDown = false;
  await mesh.agents.unpause(kind);
  for (const run of runs) await run.result();
  await sim.advance(1_000);
  expect(effects.sort()).toEqual(['charge', 'charge', 'vote']);
  expect(await get('warm').count()).toBe(4);
  expect(await get('alarmed').count()).toBeGreaterThan(0);
  expect(findings(mesh)).toEqual([]);
  expect(await Array.fromAsync(mesh.operationsLog.list(), ({ verb }) => verb)).toEqual([
    'agents unpause',
    'agents pause',
  ]);
});

it('undoes a cancelled run, and leaves alone the runs and agents that were paused singly', async () => {
  await using scene = await shop();
  const { sim, mesh, effects, get } = scene;
  const [cancelled, single, ofAgent] = (await Promise.all([...'abc'].map((key) => get(key).pay.start(1_000)))) as [
    Payment,
    Payment,
    Payment,
  ];
  await sim.advance(200);
  await mesh.agents.pause(kind);
  await mesh.agents.pause({ id: 'payment/c' });
  await single.pause();
  await sim.advance(10_000);
  await cancelled.cancel();
  await expect(cancelled.result()).rejects.toThrow('cancelled');
  await mesh.agents.unpause(kind);
  await sim.advance(10_000);
  expect(effects).toEqual(['reserve', 'reserve', 'reserve', 'release']);
  await single.resume();
  await mesh.agents.unpause({ id: 'payment/c' });
  await Promise.all([single.result(), ofAgent.result()]);
});

it('forgets the pause of an agent that is deleted or erased, even if it never had a record', async () => {
  await using scene = await shop();
  const { mesh, get } = scene;
  await get('ada').add(undefined, { subject: 'ada' });
  for (const key of ['ada', 'ada/2', 'adam', 'bo', 'cy']) await mesh.agents.pause({ id: `payment/${key}` });
  await mesh.access.erase('ada');
  await mesh.agents.delete('payment/bo');
  await mesh.agents.deleteAll('payment', { prefix: 'c' });
  expect(await paused(mesh)).toEqual(['payment/adam']);
});

it('refuses a pause that would stop nothing, and says when it changes nothing', async () => {
  await using scene = await shop();
  const { agents } = scene.mesh;
  await scene.get('ada').add();
  agents.define('plain', () => ({ ping: () => 1 }));
  await expect(agents.pause({ kind: 'paymnt' })).rejects.toThrow("'payment'");
  await expect(agents.pause({ kind: 'plain' })).rejects.toThrow('no actions');
  for (const target of [{}, { id: 'payment' }, { kind: 'payment/a' }, { ...kind, id: 'payment/a' }, 'payment'])
    await expect(agents.pause(target as never)).rejects.toMatchObject({ code: 'INVALID_ARGUMENT' });
  expect(await agents.pause(kind)).toMatchObject({ hasChanged: true });
  expect(await agents.pause(kind)).toMatchObject({ hasChanged: false });
});

it('reaches a home that was away, a new one and a restored root, and names a linked site', async () => {
  const link = { grant: { agents: [{ prefix: 'payment/' }] } };
  await using scene = await shop([{ home: 'east' }, { home: 'west' }, { zone: 'site', link }], { home: 'byKey' });
  const { sim, mesh, host, get } = scene;
  const [, east, west, site] = sim.nodes as readonly [Mesh, Mesh, Mesh, Mesh];
  const backup = sim.backUp(mesh);
  sim.partition([west]);
  expect(await mesh.agents.pause(kind)).toMatchObject({
    absent: ['west'],
    notes: [expect.stringContaining("'west'"), expect.stringContaining('site=true')],
  });
  const runs = [await get('east/a', east).add.start()];
  expect(await site.agents.pause(kind)).toMatchObject({ hasChanged: true });
  await sim.advance(20_000);
  sim.heal();
  const north = await sim.add({ home: 'north', logger: quiet });
  // A home does not wait for a root that it cannot see.
  while (north.coordination.status().present.length === 0) await sim.advance(1);
  host(north);
  runs.push(await get('north/a', north).add.start());
  await sim.advance(15_000);
  runs.push(await get('west/a', west).add.start(), await get('site/a', site).add.start());
  for (const run of runs) expect(await run.status()).toMatchObject({ id: run.id, state: 'paused' });

  sim.crash(mesh);
  const [root] = await sim.restore(backup);
  await sim.advance(90_000);
  expect(findings(root).filter((text) => text.includes('paused'))).toHaveLength(1);
  sim.partition([west]);
  await Promise.all([root, site].map(({ agents }) => agents.unpause(kind)));
  sim.heal();
  for (const run of runs) expect(await run.result()).toBe(1);
  expect(await paused(root)).toEqual([]);
});
