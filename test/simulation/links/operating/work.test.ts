/** A hub selects and changes the tasks, approvals, alarms and messages of its sites, within their offers. */
import { expect, it } from 'vitest';
import { defineAgent } from '../../../../src/index.ts';
import type { Grant } from '../calls/fleet.ts';
import { commandLineOf, openShops, shop } from './shops.ts';

const kindNamed = (name: string) =>
  defineAgent({
    name,
    home: 'byKey',
    actions: {
      async plan({ alarms, send }, tenant: string) {
        await alarms.set('poll', { everyMs: 3_600_000, input: { tenant } });
        send<{ count(input: object): void }>('office', 'main').count({ tenant }, { delayMs: 3_600_000 });
      },
      poll: () => undefined,
      refund: async ({ flow }, _: { tenant: string }) => (await flow.approve('pay')).by,
    },
  });
const [kiosk, vault] = [kindNamed('kiosk'), kindNamed('vault')];

const whole: Grant = {
  agents: [{ prefix: '', can: ['call', 'approve', 'operate'] }],
  tasks: [{ name: 'zone/a/print', can: ['manage'] }],
};
const onKiosks: Grant = { agents: ['till/', 'kiosk/'].map((prefix) => ({ prefix, can: ['operate'] })) };

it('reaches all sorts at sites, and undoes a change there', async () => {
  const { sim, hub, shops, leftOut, onAbsent } = await openShops([shop('a', whole), shop('b', onKiosks)], 0);
  const refunds = [];
  for (const [at, site] of shops.entries()) {
    for (const queue of ['print', 'secret'])
      await site.coordination.tasks(queue, { scope: 'home' }).add({ key: 'k', input: { tenant: 'acme' } });
    for (const kind of [kiosk, vault]) {
      const agent = site.agents.host(kind).get(`${'ab'[at]}`);
      await agent.plan('acme');
      refunds.push(await agent.refund.start({ tenant: 'acme' }));
    }
  }
  await sim.advance(20_000);
  const terms = 'site=true input.tenant=acme';

  expect((await hub.tasks.select(terms).page({ onAbsent, fields: ['input'] })).items).toMatchObject([
    { id: 'zone/a/print k', home: 'a', fields: { input: { tenant: 'acme' } } },
  ]);
  expect(leftOut).toEqual({ b: 'no-consent' });
  const cancelled = await hub.tasks.select('queue=zone/a/print,zone/a/secret').cancel();
  expect(cancelled).toMatchObject({ done: 1, absent: [] });
  expect(await hub.tasks.select(`change=${cancelled.id}`).retry()).toMatchObject({ done: 1 });
  expect(await shops[0].coordination.tasks('zone/a/print').get('k')).toMatchObject({ state: 'ready' });

  const { groups } = await hub.schedules.select(terms).count({ by: ['home', 'type'] });
  expect(groups.map(({ count, values }) => `${count} ${Object.values(values)}`).sort()).toEqual([
    '1 b,alarm',
    '1 b,message',
    '2 a,alarm',
    '2 a,message',
  ]);
  const paused = await hub.schedules.select(`${terms} type=alarm`).pause({ by: 'ada' });
  expect(await hub.schedules.select(`change=${paused.id}`).resume()).toMatchObject({ done: 3, skipped: 0 });
  expect(await hub.schedules.select('home=b agent=office/main').delete()).toMatchObject({ done: 1 });
  expect(await Array.fromAsync(shops[1].schedules.select('type=message'))).toMatchObject([{ from: 'vault/b' }]);

  const approved = await hub.workflows.select(terms).approve({ approved: true, by: 'boss' }, { by: 'ada' });
  expect(approved).toMatchObject({
    done: 2,
    failed: 1,
    groups: expect.arrayContaining([expect.objectContaining({ reason: "the site's offer lacks 'approve'" })]),
  });
  expect(await refunds[0]?.result()).toBe('link:hub/ada');
  const quorate = await commandLineOf(hub);
  const { undo = '' } = await hub.agents.select('home=a kind=kiosk').pause();
  expect((await quorate(undo.replace('quorate ', ''))).out).toContain('1 done: the whole kind');
  expect((await quorate('workflows list site=true approval=pay --fields agent,input.tenant --csv')).out).toBe(
    'agent,input.tenant\r\nkiosk/b,acme\r\n',
  );
});
