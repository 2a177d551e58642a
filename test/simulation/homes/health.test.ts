/** What each node says about its own home and about the others. */
import { expect, it } from 'vitest';
import { checkHomes } from '../../../src/control/diagnosis/homes.ts';
import { Absence } from '../../../src/control/overview/absence.ts';
import { readHeld } from '../../../src/control/overview/agreed-state.ts';
import { readDecisions } from '../../../src/control/overview/decisions.ts';
import { readRuns } from '../../../src/control/overview/runs.ts';
import { defineAgent, type Mesh, NonRetryableError } from '../../../src/index.ts';
import { simulateMesh } from '../../../src/testing.ts';

const defineTill = (step: string) =>
  defineAgent({
    name: 'till',
    home: 'byKey',
    state: { text: '' },
    actions: {
      keep({ state }, text: string) {
        state.text = text;
      },
      async sell({ flow }) {
        await flow.step(step, () => 1);
        await flow.sleep(5_000);
      },
      arm: ({ alarms }) => alarms.set('ring', { delayMs: 1_000 }).then(() => undefined),
      ring() {
        throw new NonRetryableError('the bell is broken');
      },
    },
  });
const till = defineTill('charge');

const checksOf = (mesh: Mesh) => {
  const { ready, findings } = mesh.health();
  return { ready, ...Object.fromEntries(findings.map(({ check, level }) => [check, level])) };
};
const findingOf = (mesh: Mesh, name: string) => mesh.health().findings.find(({ check }) => check === name);
const homeAt = (mesh: Mesh, home: string) => mesh.homes.list().find(({ name }) => name === home);
const well = { ready: true };

it('an outage makes only the nodes of that home unready, and all others name it', async () => {
  const eu = { home: 'eu' };
  await using sim = await simulateMesh({ nodes: [{}, eu, eu, eu, { home: 'us' }], validators: 1 });
  const [office, eu1, eu2, eu3, us] = sim.nodes;
  for (const mesh of [eu1, us]) mesh.agents.host(till);
  while (homeAt(office, 'eu')?.present.length !== 3) await sim.advance(5_000);
  await office.agents.get(till, 'eu/1').keep('tea');
  for (const mesh of sim.nodes) mesh.health();
  await sim.advance(15_000);
  expect(sim.nodes.map(checksOf)).toEqual([well, well, well, well, well]);
  expect(homeAt(us, 'eu')).toMatchObject({
    state: 'up',
    quorum: 2,
    isEdge: false,
    storage: { level: 'ok' },
    kinds: [{ kind: 'till', hosts: [eu1.id] }],
  });

  sim.crash(eu2);
  sim.crash(eu3);
  await sim.advance(15_000);
  expect(checksOf(eu1)).toEqual({ ready: false, 'home agreement': 'fail' });
  for (const mesh of [office, us]) expect(checksOf(mesh)).toEqual({ ready: true, homes: 'fail' });
  expect(findingOf(us, 'homes')).toMatchObject({
    found: "in the home 'eu', nothing can be decided: 1 of 3 validators are there, 2 are needed",
    advice: expect.stringContaining("'quorate recover --home eu'"),
  });
  sim.crash(eu1);
  await sim.advance(15_000);
  expect(homeAt(us, 'eu')).toMatchObject({ state: 'absent', isEdge: false });
  expect(checkHomes(office)).toMatchObject([{ level: 'fail', advice: expect.stringContaining('homes forget eu') }]);

  sim.crash(office);
  await sim.advance(15_000);
  expect(checksOf(us)).toMatchObject({ ready: true, agreement: 'fail' });
  await us.agents.get(till, 'us/1').keep('coffee');
});

it('a shop reports its stuck runs and alarms while it is cut off, and the office only that it is offline', async () => {
  await using sim = await simulateMesh({ nodes: [{}, { mode: 'hybrid', zone: 'shop' }], validators: 1 });
  const [office] = sim.nodes;
  const one = sim.nodes[1].agents.host(till).get('shop/1');
  await one.keep('tea');
  office.health();
  await sim.advance(10_000);
  sim.partition([sim.nodes[1]]);
  await sim.nodes[1].agents.get(till, 'shop/2').arm();
  const { id } = await one.sell.start();
  await sim.advance(1_000);
  sim.crash(sim.nodes[1]);
  const shop = await sim.restart(sim.nodes[1]);
  shop.agents.host(defineTill('bill'));
  await sim.advance(60_000);
  expect(checksOf(shop)).toEqual({ ready: true, 'zone runs': 'warn', 'zone alarms': 'warn' });
  expect(checksOf(office)).toEqual({ ready: true, offline: 'warn' });
  const read = async (mesh: Mesh) => {
    const [absence, { signal }] = [new Absence(mesh), new AbortController()];
    const [{ runs }] = await Promise.all([readHeld(mesh, signal, absence), readDecisions(mesh, signal, absence)]);
    return { stuck: runs.filter(({ state }) => state === 'stuck').map((run) => run.id), absent: absence.names };
  };
  expect([await read(shop), await read(office)]).toEqual([
    { stuck: [id], absent: [''] },
    { stuck: [], absent: ['shop'] },
  ]);

  sim.heal();
  await sim.advance(60_000);
  expect(checkHomes(office).map(({ found }) => found)).toEqual([
    `in the home 'shop', run '${id}' cannot go on`,
    expect.stringContaining("in the home 'shop', an alarm fails"),
  ]);
  expect(await read(office)).toEqual({ stuck: [id], absent: [] });
  expect(findingOf(shop, 'zone alarms')?.advice).toContain('the bell is broken');
  expect(JSON.stringify(office.homes.list())).not.toContain('the bell is broken');

  await expect(office.homes.forget('shop')).rejects.toMatchObject({ code: 'CONFLICT' });
  sim.crash(shop);
  await sim.advance(15_000);
  await office.homes.forget('shop');
  await sim.advance(10_000);
  expect(checksOf(office)).toEqual(well);
  expect(() => office.homes.at('shop')).toThrow("knows no home 'shop'");
});

it('a home with agents and no host for them is reported everywhere, without a request to it', async () => {
  await using sim = await simulateMesh({ nodes: [{}, { home: 'eu' }, { home: 'us' }], validators: 1 });
  const [office, eu, us] = sim.nodes;
  us.agents.host(till);
  await eu.agents.host(till).get('eu/1').keep('tea');
  await eu.stop();
  const bare = await sim.restart(eu);
  await sim.advance(20_000);
  expect([checksOf(bare), checksOf(office)]).toEqual([
    { ready: true, 'home hosts': 'warn' },
    { ready: true, homes: 'warn' },
  ]);
  expect(findingOf(us, 'homes')?.found).toBe("in the home 'eu', agents of the kind 'till' have no host");
  expect(() => office.homes.at('eu').validators.list()).toThrow('No validators');
});

it('a full home is named with its largest user, and the others take new work', async () => {
  const small = { home: 'eu', coordination: { quotaBytes: 1 << 20 } };
  await using sim = await simulateMesh({ nodes: [{}, small, { home: 'us' }], validators: 1 });
  const [office, eu, us] = sim.nodes;
  for (const mesh of [eu, us]) mesh.agents.host(till);
  await sim.advance(5_000);
  const fill = async (): Promise<void> => {
    for (let key = 0; key < 100; key++) await office.agents.get(till, `eu/${key}`).keep('x'.repeat(30_000));
  };
  await expect(fill()).rejects.toThrow('quota');
  await sim.advance(10_000);
  expect([checksOf(eu), checksOf(us)]).toMatchObject([
    { ready: true, 'home storage': 'fail' },
    { ready: true, homes: 'fail' },
  ]);
  expect(findingOf(office, 'homes')?.found).toMatch(/^in the home 'eu', the storage is full.*agents 'till'/);
  expect(await office.homes.at('eu').storage()).toMatchObject({ quotaBytes: 1 << 20, level: 'full' });
  await office.agents.get(till, 'us/1').keep('x'.repeat(30_000));
});

it('the overview has the votes of a home, and leaves out the runs that answer them', async () => {
  await using sim = await simulateMesh({ nodes: [{}, { home: 'eu' }], validators: 1 });
  const [office, eu] = sim.nodes;
  const voter = defineAgent({ name: 'voter', home: 'byKey', actions: { greet: () => 'hello' }, vote: () => true });
  await eu.agents.host(voter).get('eu/1').greet();
  await eu.coordination.propose({ proposal: 'open late', participants: ['voter/eu/1'], scope: 'zone' });
  await sim.advance(10_000);
  expect(await office.workflows.list()).toHaveLength(2);
  expect(await readRuns(office, {})).toMatchObject([{ workflow: 'voter.greet' }]);
  const { rows } = await readDecisions(office, new AbortController().signal);
  expect(rows).toMatchObject([{ subject: expect.stringContaining('open late'), tone: 'good' }]);
});
