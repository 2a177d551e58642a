/** The ways around three safe defaults: checked questions, private calls, and waking by criteria. */
import { expect, it, onTestFinished } from 'vitest';
import { connect } from '../../src/client.ts';
import type { Mesh } from '../../src/index.ts';
import { simulateMesh } from '../../src/testing.ts';
import { type Account, defineAccount, served } from '../client/served.ts';
import { quiet } from '../mesh/mesh-nodes.ts';

async function simulated() {
  const sim = await simulateMesh({ nodes: [{ logger: quiet }] });
  onTestFinished(() => sim.stop());
  return { sim, mesh: sim.nodes[0]! };
}

it('checkQuestion: false lets a run go on that is stuck on a changed question', async () => {
  let { sim, mesh } = await simulated();
  let asked = 0;
  const define = (node: Mesh, options = {}) =>
    node.workflows.define('refund', (flow) => flow.approve('refund', `Question ${++asked}`, options));
  async function deploy(options?: object) {
    sim.crash(mesh);
    mesh = await sim.restart(mesh);
    define(mesh, options);
    await sim.advance(60_000);
    return mesh.workflows.get('run');
  }
  define(mesh);
  await mesh.workflows.start('refund', null, { id: 'run' });
  await sim.advance(1_000);
  const stuck = await deploy();
  await stuck.approve('refund', { approved: true, by: 'ada' });
  await expect(stuck.result()).rejects.toMatchObject({ message: expect.stringContaining('another question') });
  const run = await deploy({ checkQuestion: false });
  expect(await run.result()).toMatchObject({ approved: true, by: 'ada' });
});

it("a grant of an agent's runs shows the calls of other users, and no more", async () => {
  const { mesh, url, token } = await served();
  defineAccount(mesh);
  using ada = connect(url, { token });
  const { id } = await ada.agents.get<Account>('account', 'main').pay.start(5);
  const grant = { subject: 'bob', agents: ['account/main'] };
  using bob = connect(url, { token: await mesh.access.grant(grant) });
  await expect(bob.workflows.get(id).result()).rejects.toMatchObject({ code: 'NOT_FOUND' });
  await bob.renew(await mesh.access.grant({ ...grant, runs: [{ prefix: 'account/main/', can: ['read'] }] }));
  expect(await bob.workflows.get(id).result()).toBe(5);
  expect(await bob.workflows.list({ agent: 'account/main' })).toMatchObject([{ id }]);
  await expect(bob.workflows.get(id).cancel()).rejects.toMatchObject({ code: 'NOT_PERMITTED' });
});

it('criteria that ask for a node wake no sleeper, in a call and in a team', async () => {
  const { sim, mesh } = await simulated();
  await defineAccount(mesh).get('ada').pay(5);
  await sim.advance(120_000);
  const find = { kind: 'account', node: { neq: null } };
  const total = { method: 'total' };
  await expect(mesh.call(find, null, total)).rejects.toMatchObject({ code: 'NO_MATCH' });
  await expect(mesh.agents.team('early', { roles: { payer: { find } } })).rejects.toThrow('has 0 of 1 agents');
  expect(await mesh.call({ kind: 'account' }, null, total)).toBe(5);
  expect(await mesh.call(find, null, total)).toBe(5);
  const team = await mesh.agents.team('late', { roles: { payer: { find } } });
  expect(await team.members()).toEqual({ payer: ['account/ada'] });
});
