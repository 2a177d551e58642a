/** Ada against Bob on an agent that they share. MCP and A2A have no routes for runs, and are in their own files. */
import { describe, expect, it } from 'vitest';
import { defineAgent } from '../../src/index.ts';
import { servedRoutes } from '../../src/integrations/http/routes.ts';
import { shopOver } from './shop.ts';
import { transports } from './transports.ts';

const agent = 'shop/main';
const onRuns = servedRoutes(false).filter(([route]) => /^workflows\/(?!list|start)/.test(route));
const idsIn = ({ body }: { body?: { id: string }[] }) => body?.map(({ id }) => id);

describe.each(Object.entries(transports))('over %s', (_, transport) => {
  it("no route tells Bob's calls, or the server's closed ones, from calls that do not exist", async () => {
    const { mesh, as, main } = await shopOver(transport);
    const ada = await as('ada', { agents: [{ name: agent, can: ['call', 'read', 'signal', 'cancel'] }] });
    const bob = await as('bob');
    const own = await ada.start('buy');
    const hidden = [await bob.start('buy'), (await main.review.start()).id, await bob.start('refund')];
    expect(onRuns.length).toBeGreaterThan(10);
    for (const [route, { input }] of onRuns) {
      const ask = async (id: string) => {
        const all = { id, ids: [id], where: { id }, event: 'e', name: 'refund' };
        const fields = Object.entries(all).filter(([name]) => name in input);
        return JSON.stringify(await ada.ask(route, Object.fromEntries(fields))).replaceAll(id, '');
      };
      const ofNone = await ask(`${agent}/buy:none`);
      expect(ofNone, route).toMatch(/^{"status":40[34]/);
      for (const id of hidden) expect(await ask(id), route).toBe(ofNone);
    }
    expect(idsIn(await ada.ask('workflows/list', { agent, limit: 1 }))).toEqual([own]);
    expect((await ada.ask('workflows/result', { id: own })).body).toEqual({ result: 'licence of ada' });
    await expect.poll(() => mesh.workflows.list({ open: true })).toMatchObject([{ id: hidden[2], state: 'running' }]);
  });

  it("Ada sees shared calls and the server's open ones, and an approver or manager sees all", async () => {
    const { as, main } = await shopOver(transport);
    const bob = await as('bob');
    const [posted, bought, id] = [
      await bob.start('post', 'hi'),
      (await main.buy.start()).id,
      await bob.start('refund'),
    ];
    const seenWith = async (rule: object) =>
      idsIn(await (await as('ada', { agents: [{ name: agent, ...rule }] })).ask('workflows/list', { agent }));
    expect(await seenWith({})).toEqual([bought, posted]);
    expect(await seenWith({ methods: ['sold'] })).toEqual([posted]);
    expect(await seenWith({ can: ['manage'] })).toEqual([id, bought, posted]);

    const eve = await as('eve', { agents: [{ name: agent, can: ['read', 'approve', 'cancel'] }] });
    await expect.poll(async () => (await eve.ask('workflows/status', { id })).body.waitsFor).toHaveLength(1);
    expect((await eve.ask('workflows/cancel', { id })).status).toBe(404);
    await eve.ask('workflows/approve', { id, name: 'refund' });
    expect((await bob.ask('workflows/result', { id })).body).toEqual({ result: 'eve' });
  });

  it('no grant opens a method that is for the server, and its call stores nothing', async () => {
    const { mesh, as } = await shopOver(transport);
    const ada = await as('ada', { agents: [{ name: agent, methods: ['review'] }] });
    expect([(await ada.call('review')).status, (await ada.call('review.start')).status]).toEqual([403, 403]);
    expect(await mesh.access.usage()).toEqual([]);
  });

  it("Bob does not wait for all of Ada's calls, and nobody overtakes the server", async () => {
    const { as, main, approve } = await shopOver(transport);
    const [ada, bob, eve] = [await as('ada'), await as('bob'), await as('eve')];
    const first = await ada.start('refund');
    for (const user of [ada, ada, ada, bob, bob]) await user.start('buy');
    await main.buy.start();
    await eve.start('buy');
    await approve(first);
    await main.review();
    expect(await main.sold()).toEqual(['ada', 'bob', 'ada', 'bob', 'ada', 'server', 'eve']);
  });
});

it("with order: 'arrival', users do not take turns", async () => {
  const { mesh, as, approve } = await shopOver(transports.HTTP);
  const served: unknown[] = [];
  const definition = defineAgent({
    name: 'desk',
    order: 'arrival',
    actions: {
      refund: ({ flow }) => flow.approve('refund'),
      buy: ({ flow }) => flow.step('serve', () => served.push(flow.subject)),
    },
    clients: ['buy'],
  });
  const desk = mesh.agents.host(definition).get('main');
  const first = await desk.refund.start();
  for (const user of ['ada', 'ada', 'bob']) await (await as(user)).call('buy.start', '', desk.id);
  await approve(first.id);
  await desk.buy();
  expect(served).toEqual(['ada', 'ada', 'bob', undefined]);
});

it("a revocation cancels Ada's queued actions, a ban all her work, and neither reaches Bob", async () => {
  const { mesh, as, main, useOf } = await shopOver(transports.HTTP);
  const [ada, bob] = [await as('ada'), await as('bob')];
  const ids = [await ada.start('refund'), await ada.start('buy'), await bob.start('buy')];
  ids.push((await ada.ask('workflows/start', { workflow: 'report' })).body.id);
  await ada.ask('tasks/add', { queue: 'jobs', input: 1 });
  const states = () => Promise.all(ids.map(async (id) => (await mesh.workflows.get(id).status()).state));
  await mesh.access.revoke({ subject: 'ada', work: 'keep' });
  expect(await useOf('ada')).toMatchObject({ openWork: 4 });
  await mesh.access.revoke({ subject: 'ada' });
  expect(await states()).toEqual(['running', 'cancelled', 'waiting', 'running']);
  await mesh.access.ban('ada');
  await expect.poll(states).toEqual(['cancelled', 'cancelled', 'done', 'cancelled']);
  expect([await main.sold(), await useOf('ada')]).toMatchObject([['bob'], { openWork: 0 }]);
});

it('the runs of a workflow take turns by subject', async () => {
  const { mesh } = await shopOver(transports.HTTP);
  const [order, go] = [[] as unknown[], Promise.withResolvers<void>()];
  let begun = 0;
  const write = (subject: unknown) => go.promise.then(() => order.push(subject));
  mesh.workflows.define(
    'write',
    (flow) => {
      begun += 1;
      return flow.step('write', () => write(flow.subject));
    },
    { concurrency: 1 },
  );
  for (const subject of [...Array(8).fill('ada'), 'bob']) await mesh.workflows.start('write', 0, { subject });
  await expect.poll(() => begun).toBe(9);
  go.resolve();
  await expect.poll(() => order).toHaveLength(9);
  expect(order.indexOf('bob')).toBeLessThan(4);
});
