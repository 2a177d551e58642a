import { expect, test, vi } from 'vitest';
import { overloaded } from '../../../src/base/load/overloaded.ts';
import { failed, totalsOf, withItem } from '../../../src/features/bulk/node/outcomes.ts';
import { httpHandler } from '../../../src/http.ts';
import type { Mesh } from '../../../src/index.ts';
import { quiet } from '../../mesh/mesh-nodes.ts';
import { keys, nodes, openScene, reasons } from './scene.ts';

test('a change keeps its pace and order, can be paused, has a bounded journal, and leaves the mesh idle', async () => {
  const { sim, mesh, startRuns, until } = await openScene();
  await startRuns(60);
  const { id = '' } = await mesh.workflows.select('workflow=idle').cancel({ perSecond: 1, wait: false });
  const run = mesh.workflows.get(id);
  await sim.advance(4_500);
  await run.pause();
  await sim.advance(30_000);
  expect(await mesh.workflows.progress(id)).toMatchObject({ state: 'paused', done: 5, total: 60 });
  expect((await mesh.workflows.list({ state: 'cancelled' })).map((one) => one.id).reverse()).toEqual(keys(5));
  await run.resume();
  expect(await until(id)).toMatchObject({ state: 'done', done: 60 });
  expect(await run.status()).toMatchObject({ continued: 1, steps: 10 });
  await sim.advance(120_000);
  const commits = () => mesh.coordination.status().replica?.executed ?? expect.unreachable();
  const before = commits();
  await sim.advance(120_000);
  expect(commits()).toBe(before);
});

test('a cancelled change reports what it has done, on a node with 100 workflows', async () => {
  const { sim, mesh, startRuns, until } = await openScene();
  for (const name of keys(100)) mesh.workflows.define(name, () => null);
  await startRuns(20);
  const { id = '' } = await mesh.workflows.select('all').cancel({ perSecond: 5, wait: false });
  await sim.advance(1_500);
  await mesh.workflows.get(id).cancel();
  expect(await until(id)).toMatchObject({ state: 'cancelled', done: 8 });
  expect(await mesh.workflows.list({ open: true })).toHaveLength(12);
});

test('overload lowers the pace, and loses no item', async () => {
  const { mesh, payment, charge } = await openScene();
  mesh.agents.host(payment);
  await charge(keys(8));
  vi.spyOn(mesh.agents, 'delete').mockRejectedValueOnce(overloaded('payment/100', 2_000));
  const { id = '', done } = await mesh.agents.select('kind=payment').delete({ perSecond: 4 });
  expect([done, await Array.fromAsync(mesh.agents.all('payment'))]).toEqual([8, []]);
  const steps = await mesh.workflows.get(id).steps();
  expect(steps.slice(0, 3)).toMatchObject([4, 2, 2.4].map((perSecond) => ({ result: { perSecond } })));
});

test.each([1, 2])('each agent is called once through the end of a script and of all nodes (seed %i)', async (seed) => {
  const { sim, mesh, payment, charge, chargesOf, until } = await openScene({ nodes: nodes(4), validators: 3, seed });
  const [validators, script] = [sim.nodes.slice(0, 3), sim.nodes[3] as Mesh];
  mesh.agents.host(payment);
  await charge(keys(16));
  const { id = '' } = await script.agents
    .select('kind=payment')
    .call('charge', undefined, { perSecond: 2, wait: false });
  await sim.advance(1_300 + 350 * seed);
  expect((await mesh.workflows.get(id).status()).node).toBe(script.id);
  if (seed === 1) sim.crash(script);
  else await script.stop();
  expect(await until(id, mesh, ({ done }) => done >= 6)).toMatchObject({ state: 'running' });
  await sim.advance(250); // The next step has made its first call.
  for (const node of validators) sim.crash(node);
  const [back] = (await Promise.all(validators.map((node) => sim.restart(node)))) as [Mesh];
  await sim.advance(15_000); // The change goes on before the kind has a host again.
  back.agents.host(payment);
  const report = await until(id, back);
  expect(report).toMatchObject({ state: 'done', done: 16, skipped: 0 });
  expect(reasons(report), 'calls of a repeated step').toContain('before an interruption');
  expect(await chargesOf(keys(16), back)).toEqual(keys(16).map(() => 2));
});

test('counts the items that no longer match because a killed node has changed them', async () => {
  const { sim, mesh, payment, provider, charge, chargesOf, until } = await openScene({
    nodes: nodes(2),
    validators: 1,
  });
  const script = sim.nodes[1] as Mesh;
  mesh.agents.host(payment);
  provider.isDown = true;
  await charge(keys(12));
  provider.isDown = false;
  const { id = '' } = await script.workflows.select('state=failed rerun=false').rerun({ perSecond: 8, wait: false });
  await sim.advance(600);
  sim.crash(script);
  const report = await until(id);
  expect(report).toMatchObject({ state: 'done', done: 12, skipped: 0 });
  expect(reasons(report)).toContain('before an interruption');
  expect(await chargesOf(keys(12))).toEqual(keys(12).map(() => 1));
});

test('does not count what others have changed during its pause', async () => {
  const { sim, mesh, startRuns, until } = await openScene();
  await startRuns(4);
  const { id = '' } = await mesh.workflows.select('workflow=idle open=true').cancel({ perSecond: 2, wait: false });
  await sim.advance(500);
  await mesh.workflows.get(id).pause();
  await sim.advance(120_000);
  await mesh.workflows.get(keys(4)[3] as string).cancel();
  await mesh.workflows.get(id).resume();
  expect(await until(id)).toMatchObject({ state: 'done', done: 3 });
});

test('a change reaches all homes, and names an absent one', async () => {
  const homes = [{}, { home: 'eu' }, { home: 'us' }].map((node) => ({ ...node, logger: quiet }));
  const { sim, mesh, payment, provider, charge, chargesOf } = await openScene({ nodes: homes, validators: 1 }, 'byKey');
  for (const node of sim.nodes) node.agents.host(payment);
  await sim.advance(10_000);
  provider.isDown = true;
  await charge(['eu/1', 'us/1']);
  provider.isDown = false;
  sim.crash(sim.nodes[2] as Mesh);
  expect(await mesh.workflows.select('state=failed').rerun()).toMatchObject({ done: 1, absent: ['us'] });
  expect(await chargesOf(['eu/1'])).toEqual([1]);
});

test('a linked site makes its own changes', async () => {
  const { sim, payment, charge, chargesOf } = await openScene(
    { nodes: [{}, { zone: 'shop', link: { grant: {} } }] },
    'byKey',
  );
  const site = sim.nodes[1] as Mesh;
  site.agents.host(payment);
  await charge(['shop/1'], site);
  expect(await site.agents.select('kind=payment').call('charge')).toMatchObject({ state: 'done', done: 1 });
  expect(await chargesOf(['shop/1'], site)).toEqual([2]);
});

test('a host does nothing for a node that is not among the hosts of the kind', async () => {
  const { sim, mesh, payment, charge, chargesOf, until } = await openScene({ nodes: nodes(2), validators: 1 });
  const other = sim.nodes[1] as Mesh;
  mesh.agents.host(payment, { hosts: [mesh.id] });
  await charge(['a']);
  const { id = '' } = await other.agents.select('kind=payment').delete({ wait: false });
  sim.crash(other);
  expect(reasons(await until(id))).toMatch(/^1 failed .*hosts/);
  expect(await chargesOf(['a'])).toEqual([1]);
});

test('a client stays within its grant, and a ban ends its change', async () => {
  const { mesh, payment, charge, chargesOf, until } = await openScene();
  mesh.agents.host(payment);
  await charge(['ada/1', 'ada/2', 'bo/1']);
  const handler = httpHandler(mesh);
  const token = await mesh.access.grant({
    subject: 'ada',
    agents: [{ prefix: 'payment/ada/' }],
    workflows: [{ prefix: '', can: ['manage'] }],
  });
  const post = async (route: string, body: object) => {
    const headers = { authorization: `Bearer ${token}`, 'content-type': 'application/json' };
    const response = await handler(
      new Request(`http://localhost/v1/${route}`, { method: 'POST', headers, body: JSON.stringify(body) }),
    );
    return { status: response.status, ...((await response.json()) as { id: string }) };
  };
  const own = { where: 'prefix=payment/ada/', action: 'charge' };
  const beyond = [
    { where: 'all' },
    { where: 'prefix=payment/' },
    { where: `${own.where} state.charges=1` },
    { action: 'open' },
    { perSecond: 500 },
  ];
  for (const more of beyond) expect(await post('agents/call-each', { ...own, ...more })).toMatchObject({ status: 403 });
  expect(await post('workflows/cancel-each', { where: 'all', dryRun: true })).toMatchObject({ status: 403 });
  const reserved = { status: 400, detail: expect.stringContaining('only a selection') };
  expect(await post('workflows/start', { workflow: 'quorate.bulk' })).toMatchObject(reserved);
  const { id } = await post('agents/call-each', { ...own, perSecond: 0.1, wait: false });
  expect(await post('workflows/rerun', { id })).toMatchObject(reserved);
  expect(await post('workflows/progress', { id })).toMatchObject({ status: 200, verb: 'agents call' });
  await until(id, mesh, ({ total }) => total === 2);
  await mesh.access.ban('ada');
  expect(await until(id)).toMatchObject({ state: 'cancelled' });
  expect(await chargesOf(['ada/2', 'bo/1'])).toEqual([1, 1]);
});

test('the groups of a report are bounded, and lose no count', () => {
  const groups = keys(500).reduce((all, id) => withItem(all, id, failed(id)), withItem([], 'first', failed('')));
  expect([groups.length, totalsOf(groups).failed, groups.at(-1)?.examples.length]).toEqual([11, 501, 3]);
});
