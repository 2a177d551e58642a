/** A linked site has only its home. That works without the hub, and what needs a root is refused at once. */
import { expect, it } from 'vitest';
import { defineAgent, type Mesh } from '../../../src/index.ts';
import { simulateMesh } from '../../../src/testing.ts';
import { acrossLink, errorLog, grant, ledger, till } from './chain.ts';

const site = { zone: 'shop', link: { grant } };

it('keeps its work through a crash, and is ready, although it has never reached its hub', async () => {
  const kiosk = defineAgent({
    name: 'kiosk',
    home: 'byKey',
    state: { rang: 0 },
    actions: {
      async sell({ flow, streams, alarms }, item: string) {
        await using _ = await flow.lock('drawer', { scope: 'home' });
        await flow.sleep(5_000);
        await flow.step('show', () => streams.get('display').append(item));
        await alarms.set('ring', { delayMs: 10_000 });
        return flow.child('wrap', item);
      },
      ring: ({ state }) => ++state.rang,
    },
  });
  const open = (mesh: Mesh) => {
    mesh.workflows.define('wrap', (_, item: string) => `wrapped ${item}`);
    mesh.agents.define('printer', () => ({ print: (text: string) => text }));
    mesh.health();
    return mesh.agents.host(kiosk).get('shop/1');
  };
  const { errors, logger } = errorLog();
  await using sim = await simulateMesh({ nodes: [{ acceptLinks: true }] });
  const link = await sim.nodes[0].links.invite('shop', { grant });
  sim.crash(sim.nodes[0]);
  const first = await sim.add({ link, logger });
  const { id } = await open(first).sell.start('tea');
  await first.agents.start('printer', { id: 'receipts' });
  await sim.advance(1_000);
  sim.crash(first);

  const shop = await sim.restart(first);
  const one = open(shop);
  expect(await shop.workflows.get(id).result()).toBe('wrapped tea');
  await sim.advance(70_000);
  expect(await one.ring()).toBe(2);
  expect(await shop.call('receipts', 'tea', { method: 'print' })).toBe('tea');
  expect((await shop.workflows.list()).map((run) => run.id)).toContain(id);
  expect(await Array.fromAsync(shop.streams.list())).toMatchObject([{ name: 'kiosk/shop/1/display' }]);
  expect(await shop.coordination.counter('sold', { scope: 'home' }).add(1)).toBe(1);
  expect(await shop.agents.delete('kiosk/shop/1')).toBe(true);
  expect(await shop.agents.delete('receipts')).toBe(true);
  await using plan = await shop.documents.open('plan');
  plan.getText('body').insert(0, 'Order tea');
  await sim.advance(10_000);
  expect(shop.health()).toMatchObject({ ready: true, findings: [{ check: 'link' }] });
  expect(shop.homes.list()).toMatchObject([
    { isAcrossLink: true, state: 'absent' },
    { name: 'shop', state: 'up' },
  ]);
  expect(errors).toEqual([]);
});

it('refuses at once what needs the validators of the other side', async () => {
  const { errors, logger } = errorLog();
  await using sim = await simulateMesh({ nodes: [{ logger }, { ...site, logger }] });
  const [office, shop] = sim.nodes;
  const tills = shop.agents.host(till);
  office.agents.host(ledger);
  await sim.advance(5_000);
  const { coordination } = shop;
  const first = (items: AsyncIterable<unknown>) => items[Symbol.asyncIterator]().next();
  const attempts: (() => unknown)[] = [
    () => coordination.lock('books'),
    () => coordination.lock('books', { timeoutMs: 60_000 }),
    () => coordination.lock('zone/other/books'),
    () => coordination.counter('sold').add(1),
    () => coordination.tasks('jobs').add({ input: 1 }),
    () => coordination.tasks('jobs').take(),
    () => coordination.storage(),
    () => shop.workflows.start('report'),
    () => shop.schedules.set('nightly', { everyMs: 60_000, workflow: 'report' }),
    () => shop.streams.get('news').append(1),
    () => first(shop.streams.get('news').read()),
    () => shop.streams.get('till/other/display').info(),
    () => shop.agents.delete('ledger/all'),
    () => shop.agents.host(ledger),
    () => shop.homes.forget('other'),
    () => office.coordination.lock('zone/shop/drawer'),
    () => office.streams.get('till/shop/display').append(1),
    () => first(office.streams.list({ prefix: 'till/shop' })),
    () => office.workflows.list({ agent: 'till/shop/1' }),
    () => shop.documents.open('plan', { durable: true }),
    () => office.documents.open('till/shop/plan'),
    () => office.homes.at('shop').storage(),
  ];
  for (const attempt of attempts) {
    const outcome = Promise.race([(async () => attempt())(), sim.advance(1_000)]);
    await expect.soft(outcome, `${attempt}`).rejects.toMatchObject(acrossLink);
  }
  await expect(tills.get('shop').audit(0)).rejects.toThrow("scope: 'home'");
  await sim.advance(30_000);
  expect([errors, shop.health().findings, office.health().findings]).toEqual([[], [], []]);
});

it('signs, checks and revokes its own tokens, also after months without its hub', async () => {
  const { errors, logger } = errorLog();
  await using sim = await simulateMesh({ nodes: [{}, { ...site, logger }] });
  const [office, before] = sim.nodes;
  const rights = { subject: 'ada', agents: ['till/shop', 'ledger/all'] };
  const notPermitted = { code: 'NOT_PERMITTED' };
  await expect(office.access.verify(await before.access.grant(rights))).rejects.toMatchObject(notPermitted);
  await expect(before.access.verify(await office.access.grant(rights))).rejects.toMatchObject(notPermitted);
  await before.access.ban('bob');

  sim.crash(office);
  sim.crash(before);
  sim.stepClock(before, 200 * 86_400_000);
  const shop = await sim.restart(before);
  shop.agents.host(till);
  const token = await shop.access.grant(rights);
  await sim.advance(60_000);
  expect(await shop.access.verify(token)).toMatchObject({ subject: 'ada' });
  await shop.access.revoke({ subject: 'ada' });
  await expect(shop.access.verify(token)).rejects.toMatchObject({ data: { reason: 'revoked' } });
  await expect(shop.access.grant({ ...rights, subject: 'bob' })).rejects.toMatchObject({ data: { isBanned: true } });
  expect(errors).toEqual([]);
});

it('counts the bytes of its link as its traffic', async () => {
  await using sim = await simulateMesh({ nodes: [{}, site] });
  const [office, shop] = sim.nodes;
  office.agents.host(ledger);
  const before = shop.status().traffic;
  shop.agents.host(till);
  await office.agents.get(till, 'shop').sell('x'.repeat(10_000));
  await sim.advance(5_000);
  for (const way of ['bytesSent', 'bytesReceived'] as const)
    expect(shop.status().traffic[way] - before[way]).toBeGreaterThan(10_000);
});
