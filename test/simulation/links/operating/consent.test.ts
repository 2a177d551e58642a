/** Who may operate a site, and which of its agents. */
import { expect, it } from 'vitest';
import { guarded } from '../../../../src/control/access/guard.ts';
import { checkInput, type Operation, type OperationContext } from '../../../../src/control/operation.ts';
import { operationsByHeading } from '../../../../src/control/operations.ts';
import { linksOf } from '../../../../src/features/links/node/node-links.ts';
import { giveCommand, readCount } from '../../../../src/features/links/node/operating/requests.ts';
import { httpHandler } from '../../../../src/http.ts';
import type { Grant } from '../calls/fleet.ts';
import { commandLineOf, openShops, safe, shop, till } from './shops.ts';

const onTills: Grant = { agents: [{ prefix: 'till/', methods: ['print', 'open'], can: ['call', 'operate'] }] };
const refused = { code: 'NOT_PERMITTED' };

it('stays within each offer, whatever the hub sends', async () => {
  const { hub, shops, leftOut, onAbsent } = await openShops([
    shop('part', onTills),
    shop('earlier', { agents: [{ prefix: '', can: ['manage'] }], runs: [{ prefix: '', can: ['manage'] }] }),
    { mode: 'cluster', home: 'acme', link: { grant: {} } },
    { mode: 'cluster', home: 'ally', link: { grant: {}, offer: onTills } },
  ]);
  const [part] = shops;
  const all = hub.agents.select('site=true');
  expect((await all.page({ onAbsent })).items.map(({ id }) => id)).toEqual(['till/ally', 'till/part']);
  expect(leftOut).toEqual({ earlier: 'no-consent', acme: 'no-consent' });
  const { groups } = await hub.workflows.select('site=true').count({ by: ['kind'], onAbsent });
  expect(groups).toMatchObject([{ values: { kind: 'till' }, count: 6 }]);
  // None of them reports, so any may have that release.
  expect((await hub.agents.select('site.release=v1').pause({ dryRun: true })).absent).toHaveLength(4);
  expect(await hub.agents.select('site.release=v1 site.trouble!=unknown').count()).toMatchObject({ total: 0 });
  expect(await all.call('unjam')).toMatchObject({ done: 0, failed: 2, absent: ['acme', 'earlier'] });
  for (const terms of ['home=part kind=safe', 'id=safe/part']) await hub.agents.select(terms).pause();
  expect(await Array.fromAsync(part.agents.paused())).toEqual([]);

  const links = linksOf(hub.links);
  const everything = { of: 'workflows', where: 'all', limit: 1, options: {} } as const;
  for (const site of ['earlier', 'acme'])
    await expect(links.ask(site, readCount, everything)).rejects.toMatchObject(refused);
  const { id } = await part.agents.get(safe, 'part').open.start();
  const [owed] = await part.workflows.list({ owed: true });
  for (const [name, input] of [
    ['workflows show', { id }],
    ['workflows delete', { ids: [owed?.id, id] }],
    ['workflows delete', { ended: true }],
    ['workflows rerun', { id: owed?.id, as: 'safe/part/open:1' }],
    ['workflows tree', { id: owed?.id }],
    ['workflows list', {}],
    ['inspect', { id: 'safe/part' }],
    ['channels list', { home: 'part' }],
  ] as const)
    expect(await links.ask('part', giveCommand, { name, input }), name).toMatchObject({ error: refused });

  await expect(linksOf(part.links).ask('hub', readCount, everything)).rejects.toMatchObject({ code: 'WRONG_VERSION' });
  await expect(hub.links.setGrant('part', onTills)).rejects.toMatchObject({ code: 'INVALID_ARGUMENT' });
  expect(await all.delete({ includeOwed: true })).toMatchObject({ done: 2 });
  expect(await part.agents.inspect('safe/part')).toBeDefined();
  const quorate = await commandLineOf(hub);
  expect((await quorate('inspect till/acme')).err).toContain('No consent: acme');
});

it('keeps a client of the hub within its grant', async () => {
  const { hub, shops } = await openShops([shop('a'), shop('b')]);
  for (const [at, site] of shops.entries()) await site.agents.get(till, `${'ab'[at]}/1`).open();
  const client = await hub.access.verify(await hub.access.grant({ subject: 'ada', agents: [{ prefix: 'till/a/' }] }));
  const ask = async (name: string, input: object): Promise<unknown> => {
    const operation = Object.values(operationsByHeading)
      .flat()
      .find((one) => one.name === name) as Operation;
    const context = { client, signal: new AbortController().signal } as OperationContext;
    return guarded(operation).run(hub, checkInput(operation, input), context);
  };
  const where = 'prefix=till/a/ site=true';
  expect(await ask('agents select', { where })).toMatchObject({ items: [{ id: 'till/a/1' }] });
  for (const terms of ['home=b', `${where} state.isJammed=true`, `${where} site.version=0.5.0`])
    await expect(ask('agents count', { where: terms }), terms).rejects.toMatchObject(refused);
  await expect(ask('workflows count', { where: 'home=a' })).rejects.toMatchObject(refused);
  expect(await ask('agents call-each', { where, action: 'open' })).toMatchObject({ done: 1 });
  expect(await ask('agents call-each', { where, action: 'unjam' })).toMatchObject({ done: 0, failed: 1 });
  expect(await Array.fromAsync(shops[0].workflows.select('subject=link:hub/ada'))).toMatchObject([{ action: 'open' }]);
});

it("keeps the idempotency key of a request about a site's agents at the hub", async () => {
  const { hub, shops } = await openShops([shop('a')]);
  await shops[0].agents.get(till, 'a/ada/1').open();
  const token = await hub.access.grant({ subject: 'ada', agents: [{ prefix: 'till/a/ada/' }] });
  const post = async (route: string, input: object) => {
    const headers = { authorization: `Bearer ${token}`, 'idempotency-key': route };
    const body = JSON.stringify(input);
    const response = await httpHandler(hub)(new Request(`http://api/v1/${route}`, { method: 'POST', headers, body }));
    return JSON.parse(await response.text());
  };
  for (const _ of ['first', 'repeat']) {
    expect(await post('agents/call', { agent: 'till/a/ada/1', method: 'open' })).not.toHaveProperty('code');
    expect(await post('agents/call-each', { where: 'prefix=till/a/ada/', action: 'open' })).toMatchObject({ done: 1 });
  }
  expect((await shops[0].workflows.select('subject=link:hub/ada').count()).total).toBe(2);
});

it("runs the commands that a site's findings advise, and shows no bid", async () => {
  const {
    hub,
    shops: [a],
    sim,
  } = await openShops([shop('a')]);
  const quorate = await commandLineOf(hub);
  const says = async (line: string, printed: string): Promise<void> =>
    expect(await quorate(line), line).toMatchObject({ code: 0, err: '', out: expect.stringContaining(printed) });
  const [second, first] = (await a.workflows.list({ owed: true })).map(({ id }) => id);
  await says(`workflows show ${first}`, 'The printer is jammed.');
  await says(`workflows input ${second}`, '1');
  await says(`workflows steps ${second}`, 'no steps');
  await says(`workflows tree ${second}`, 'till.print');
  await says('inspect till/a', 'The printer is jammed.');
  await a.agents.get(till, 'a').unjam();
  await says(`workflows rerun ${first} --operator ada --reason paper`, 'rerun of');
  await says(`workflows show ${first}`, 'link:hub/ada');
  await says('log ada', `${first}`);
  await says(`workflows delete ${second}`, '1 run deleted');
  await a.agents.get(till, 'a').tell();
  expect(await a.agents.get(till, 'a').printed()).toEqual([0]);
  await sim.advance(120_000);
  await says('channels --home a', 'office/main');
  await says('channels discard office/main --home a', 'Discarded 1 message');
  await says('channels acknowledge hub --home a', 'losses');

  const tender = hub.workflows.define('tender', (flow) => flow.ask('bid', { participants: ['till/a'], question: 1 }));
  await (await tender.start()).result();
  const bids = await Array.fromAsync(hub.workflows.select('home=a action=answers.bid,cost'));
  expect(bids).toHaveLength(2);
  for (const { id } of bids)
    expect((await quorate(`workflows show ${id}`)).err).toContain('its steps stay at the site');
  const inputsAt = async (node: typeof hub, terms: string) =>
    (await node.workflows.select(`${terms} action=answers.bid input!=null`).count()).total;
  expect([await inputsAt(a, 'all'), await inputsAt(hub, 'home=a')]).toEqual([1, 0]);

  const { id } = await a.agents.get(till, 'a').wait.start();
  for (const verb of ['pause', 'resume', 'cancel']) await says(`workflows ${verb} ${id}`, id);
  await expect(a.workflows.get(id).result()).rejects.toMatchObject({ code: 'WORKFLOW_FAILED' });
});
