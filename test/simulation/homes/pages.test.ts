/** What the users of a site see: through its own node without a link, and through the office with one. */
import { MockLanguageModelV4 } from 'ai/test';
import { expect, it } from 'vitest';
import { chatsOf, defineChat } from '../../../src/ai-sdk.ts';
import { hostOffice, hostTill, type Till } from '../../../src/cli/demo/story/chain.ts';
import type { Services } from '../../../src/cli/demo/story/services.ts';
import { connect } from '../../../src/client.ts';
import { httpHandler } from '../../../src/http.ts';
import { defineAgent, type Mesh, type MeshFlow } from '../../../src/index.ts';
import { simulateMesh } from '../../../src/testing.ts';
import { reader, serve } from '../../client/served.ts';
import { Page, until } from '../../integrations/ai-sdk/page.ts';
import { partsOf, says } from '../../integrations/ai-sdk/scripted.ts';
import { node } from '../../mesh/mesh-nodes.ts';

const till = defineAgent({
  name: 'till',
  home: 'byKey',
  state: { sold: 0 },
  actions: { sell: ({ state }) => ++state.sold },
  clients: ['sell'],
  publish: ({ sold }) => sold,
});
const own = [{ prefix: 'zone/shop/' }];
const cashier = {
  subject: 'ada',
  agents: [{ prefix: 'till/shop/' }],
  counters: [{ prefix: 'zone/shop/', can: ['read', 'write'] as const }],
  votes: own,
};
const chain = () => simulateMesh({ nodes: [{}, { mode: 'hybrid', zone: 'shop' }], validators: 1 });

const poster = (mesh: Mesh, token: string) => {
  const handle = httpHandler(mesh);
  return async (route: string, body: object, key?: string) => {
    const headers = { authorization: `Bearer ${token}`, ...(key && { 'idempotency-key': key }) };
    const response = await handle(
      new Request(`http://api/v1/${route}`, { method: 'POST', headers, body: JSON.stringify(body) }),
    );
    const reply = JSON.parse((await response.text()) || 'null');
    return reply?.result ?? reply;
  };
};
const sale = { agent: 'till/shop/1', method: 'sell' };

it('a page works over WebSocket at a site that has never met the root', async () => {
  const shop = await node({ mode: 'hybrid', zone: 'shop', coordination: { durable: false } });
  shop.agents.host(till);
  const { url } = await serve(shop);
  const token = await shop.access.grant({ ...cashier, limits: { maxBytes: 2_000 } });
  using client = connect(url, { token });
  const one = client.agents.get<typeof till>('till', 'shop/1');
  const sell = () => one.sell(undefined, { idempotencyKey: 'first' });
  expect([await sell(), await sell()]).toEqual([1, 1]);
  const view = reader(client.agents.watch(one.id));
  expect(await view()).toBe(1);
  await (await one.sell.start()).result();
  expect(await view()).toBe(2);
  await expect(client.agents.get('till', 'mall/1')['sell']?.(1)).rejects.toMatchObject({ code: 'NOT_PERMITTED' });
  await expect(one.sell('x'.repeat(3_000) as never)).rejects.toMatchObject({ code: 'PAYLOAD_TOO_LARGE' });

  const terms = { id: 'close', scope: 'zone', proposal: 'Close early', deadlineMs: 60_000 } as const;
  const decision = shop.coordination.propose({ ...terms, participants: [{ subject: 'ada' }] });
  await expect.poll(async () => (await client.openProposals()).map(({ id }) => id)).toEqual(['zone/shop/close']);
  await client.vote('zone/shop/close', true);
  expect([(await decision).outcome, (await client.decision('zone/shop/close')).outcome]).toEqual([
    'accepted',
    'accepted',
  ]);
});

it('a request with a key takes effect once, at the site without a link and at the office with one', async () => {
  await using sim = await chain();
  const [office, shop] = sim.nodes;
  shop.agents.host(till);
  await sim.advance(5_000);
  const [ofShop, ofOffice] = [await shop.access.grant(cashier), await office.access.grant(cashier)];
  const visit = { name: 'zone/shop/visits', add: 1 };
  sim.partition([shop]);
  await sim.advance(60_000);
  const atShop = poster(shop, ofShop);
  expect([await atShop('agents/call', sale, 'a'), await atShop('counter', visit, 'b')]).toEqual([1, 1]);
  expect([await atShop('agents/call', sale, 'a'), await atShop('counter', visit, 'b')]).toEqual([1, 1]);
  sim.heal();
  await sim.advance(30_000);
  const atOffice = poster(office, ofShop);
  expect([await atOffice('agents/call', sale, 'a'), await atOffice('counter', visit, 'b')]).toEqual([1, 1]);
  const withOwnToken = poster(office, ofOffice);
  expect([await withOwnToken('agents/call', sale, 'a'), await withOwnToken('agents/call', sale, 'c')]).toEqual([1, 2]);
  expect(await Array.fromAsync(office.coordination.map('quorate/http/keys').entries())).toEqual([]);
});

it('a person votes in a site through the office', async () => {
  await using sim = await chain();
  const [office, shop] = sim.nodes;
  shop.agents.host(till);
  const participants = [{ subject: 'ada' }];
  const decision = shop.coordination.propose({
    id: 'close',
    scope: 'zone',
    participants,
    proposal: 1,
    deadlineMs: 3e6,
  });
  await sim.advance(5_000);
  const post = poster(office, await shop.access.grant(cashier));
  expect(await post('votes/list', {})).toMatchObject([{ id: 'zone/shop/close' }]);
  await post('votes/cast', { id: 'zone/shop/close', accept: true });
  expect(await decision).toMatchObject({ outcome: 'accepted' });
});

it('a person answers rounds on both sides of a cut link', async () => {
  await using sim = await chain();
  const [office, shop] = sim.nodes;
  const poll = async (flow: MeshFlow) => (await flow.ask('hours', { participants: [{ subject: 'ada' }] })).answers;
  const boss = defineAgent({ name: 'boss', home: 'byKey', state: {}, actions: { poll: ({ flow }) => poll(flow) } });
  const sides = [
    { mesh: shop, prefix: 'boss/shop/', run: await shop.agents.host(boss).get('shop/1').poll.start() },
    { mesh: office, prefix: '', run: await office.workflows.define('poll', poll).start() },
  ];
  await sim.advance(5_000);
  sim.partition([shop]);
  await sim.advance(60_000);
  for (const { mesh, prefix, run } of sides) {
    const post = poster(mesh, await mesh.access.grant({ subject: 'ada', rounds: [{ prefix }] }));
    const open = await post('rounds/list', {});
    expect(open).toMatchObject([{ run: run.id }]);
    await post('rounds/answer', { id: open[0].id, value: 9 });
    expect(await run.result()).toMatchObject([{ subject: 'ada', value: 9 }]);
  }
});

it('a chat at a site that is cut off finishes its answer after a crash, and the office reads it later', async () => {
  await using sim = await chain();
  const text = 'We open at nine and close at five.';
  async function* slowly() {
    for (const part of partsOf(says(text))) {
      await sim.advance(200);
      yield part;
    }
  }
  const model = new MockLanguageModelV4({ doStream: async () => ({ stream: ReadableStream.from(slowly()) }) });
  const chat = defineChat({ name: 'chat', home: 'byKey', settings: () => ({ model }) });
  const host = (mesh: Mesh) => {
    mesh.agents.host(chat);
    return chatsOf(mesh, chat);
  };
  const pageOf = (chats: ReturnType<typeof host>, messages?: Page['messages']) =>
    new Page((_, request) => chats.respond('shop/ada', request), messages);
  const [atOffice, first] = [host(sim.nodes[0]), host(sim.nodes[1])];
  await sim.advance(5_000);
  sim.partition([sim.nodes[1]]);
  await sim.advance(60_000);
  const page = pageOf(first);
  const sent = page.sendMessage({ text: 'When do you open?' });
  await until(sim, () => page.text !== '');
  expect(page.text).not.toBe(text);
  sim.crash(sim.nodes[1]);
  await page.stop();
  await sent;

  const chats = host(await sim.restart(sim.nodes[1]));
  const reloaded = pageOf(chats, await chats.messages('shop/ada'));
  await reloaded.resumeStream();
  expect([reloaded.error, reloaded.text]).toEqual([undefined, text]);
  sim.heal();
  await sim.advance(30_000);
  expect(pageOf(atOffice, await atOffice.messages('shop/ada')).text).toBe(text);
});

it('sales wait neither for the office nor for earlier reports, through a long cut', async () => {
  await using sim = await chain();
  const open = (mesh: Mesh) => {
    hostTill(mesh);
    return mesh.agents.get<Till>('till', 'shop');
  };
  const booked: string[] = [];
  hostOffice(sim.nodes[0], { book: async (item) => booked.push(item) > 0 } as Services);
  const first = open(sim.nodes[1]);
  await sim.advance(5_000);
  sim.partition([sim.nodes[1]]);
  for (const item of ['tea', 'cake']) await first.sell(item, { timeoutMs: 1_000 });
  await sim.advance(600_000);
  sim.crash(sim.nodes[1]);
  expect(await open(await sim.restart(sim.nodes[1])).sell('coffee')).toBe(3);
  await sim.advance(600_000);
  sim.heal();
  await sim.advance(120_000);
  expect(booked).toEqual(['tea', 'cake', 'coffee']);
});
