/** People in votes, auctions and barriers. `test/access/isolation.test.ts` keeps them apart. */
import { expect, it, onTestFinished } from 'vitest';
import { certificateToJson } from '../../src/certificates.ts';
import { connect } from '../../src/client.ts';
import type { AccessGrant, Mesh } from '../../src/index.ts';
import { beside, directory, failure, meet, node } from '../mesh/mesh-nodes.ts';
import { reader, serve, served } from './served.ts';

const everywhere = (can?: readonly 'manage'[]) => {
  const all = [{ prefix: '', ...(can && { can }) }];
  return { votes: [{ prefix: '', can: can ?? (['vote', 'read', 'audit'] as const) }], auctions: all, barriers: all };
};
const people = [{ subject: 'ada' }, { subject: 'bob' }];

async function clientOf(mesh: Mesh, urls: string | string[], subject: string, grant: Partial<AccessGrant> = {}) {
  const client = connect(urls, { token: await mesh.access.grant({ subject, ...everywhere(), ...grant }) });
  onTestFinished(() => client.close());
  return client;
}

async function scene() {
  const { mesh, url, cut } = await served();
  const [ada, bob, eve] = [
    await clientOf(mesh, url, 'ada'),
    await clientOf(mesh, url, 'bob'),
    await clientOf(mesh, url, 'eve'),
  ];
  return { mesh, url, cut, ada, bob, eve, shop: await clientOf(mesh, url, 'shop', everywhere(['manage'])) };
}

it('a vote of people goes on while the connections are cut', async () => {
  const { mesh, ada, bob, eve, shop, cut } = await scene();
  const proposed = shop.propose({ participants: people, proposal: 'soup', deadlineMs: 60_000 });
  await expect.poll(() => ada.openProposals()).toHaveLength(1);
  const [{ id, proposal } = expect.unreachable()] = await ada.openProposals();
  expect([proposal, await eve.openProposals()]).toEqual(['soup', []]);
  await Promise.all([failure(eve.vote(id, true), 'NOT_FOUND'), failure(eve.decision(id), 'NOT_FOUND')]);

  const awaited = ada.decision(id);
  await ada.vote(id, { accept: true, reason: 'winter' });
  expect((await failure(ada.vote(id, false), 'NOT_PERMITTED')).message).toContain('a vote is final');
  cut();
  await bob.vote(id, true);
  expect(await awaited).toMatchObject({ accepted: true, votes: [{ agent: 'subject:ada', reason: 'winter' }, {}] });
  expect(await proposed).toEqual(await awaited);
  const proof = await (await mesh.coordination.decision(id)).certificate();
  const { certificate = expect.unreachable() } = await bob.decision(id, { certificate: true });
  expect(certificateToJson(certificate)).toEqual(certificateToJson(proof));
  await failure(eve.decision(id), 'NOT_FOUND');
  expect(await mesh.coordination.openProposals()).toEqual([]);
});

it('people outbid each other, and learn the least that they must bid', async () => {
  const { ada, bob, eve, shop } = await scene();
  const { id } = await shop.auction({ resource: 'vase', mechanism: 'english', bidMs: 60_000, bidders: people });
  await shop.auction({ id: 'public', resource: 'urn', mechanism: 'dutch', startPrice: 5, stepBy: 1, stepMs: 60_000 });
  expect(await ada.openAuctions()).toMatchObject([{ id }, { id: 'public' }]);
  expect(await eve.openAuctions()).toMatchObject([{ id: 'public' }]);
  await failure(eve.joinAuction(id), 'NOT_FOUND');

  const [hers, his] = [await ada.joinAuction(id), await bob.joinAuction(id)];
  const next = reader(his.watch());
  expect(await next()).toMatchObject({ terms: { resource: 'vase' }, bids: [] });
  await hers.bid(7);
  expect((await next()).leader).toMatchObject({ agent: 'subject:ada', amount: 7 });
  expect((await failure(his.bid(7), 'CONFLICT')).data['minimum']).toBe(8);

  const urn = await eve.joinAuction('public');
  await urn.bid(5);
  expect((await urn.result()).winner?.agent).toBe('subject:eve');
});

it('an arrival that is sent again does not count for the next generation', async () => {
  const { ada, bob, eve, shop, cut } = await scene();
  await failure(ada.joinBarrier('door').arrive(), 'NOT_FOUND');
  const door = await shop.barrier({ id: 'door', participants: people });
  await failure(eve.joinBarrier('door').arrive(), 'NOT_FOUND');
  const hers = ada.joinBarrier('door').arrive();
  await expect.poll(() => door.status()).toMatchObject({ arrived: ['subject:ada'] });
  cut();
  const passage = await bob.joinBarrier('door').arrive();
  expect(await hers).toEqual(passage);
  expect(await ada.request('barriers/arrive', { id: 'door', generation: 1 })).toEqual(passage);
  expect(await door.status()).toMatchObject({ generation: 2, arrived: [] });
});

it('opens nothing without `manage`, and wakes no agent without `invite`', async () => {
  const { mesh, url, ada, shop } = await scene();
  mesh.coordination.voter('echo', () => true);
  const agents = [{ name: 'echo', can: ['manage'] }] as const;
  const owner = await clientOf(mesh, url, 'owner', { ...everywhere(['manage']), agents });
  for (const [client, participants] of [
    [ada, people],
    [shop, ['echo']],
    [owner, ['echo']],
  ] as const) {
    await failure(client.propose({ participants, proposal: 1 }), 'NOT_PERMITTED');
    await failure(
      client.auction({ bidders: participants, resource: 1, mechanism: 'english', bidMs: 1 }),
      'NOT_PERMITTED',
    );
  }
  await failure(ada.barrier({ id: 'door', participants: people }), 'NOT_PERMITTED');
  const host = await clientOf(mesh, url, 'host', {
    ...everywhere(['manage']),
    agents: [{ name: 'echo', can: ['invite'] }],
  });
  expect((await host.propose({ participants: ['echo'], proposal: 1 })).accepted).toBe(true);
});

it("a person's vote, sealed bid and arrival outlive the node that took them", async () => {
  const stays = await node({ dataDir: await directory(), coordination: { validators: ['self'] } });
  const leaves = await beside([stays]);
  await meet(stays, leaves);
  const urls = [(await serve(leaves)).url, (await serve(stays)).url];
  const [ada, bob] = [await clientOf(stays, urls, 'ada'), await clientOf(stays, urls.toReversed(), 'bob')];
  const { coordination } = stays;
  await Promise.all([ada.openProposals(), bob.openProposals()]);

  const decided = coordination.propose({ id: 'v', participants: people, proposal: 1, deadlineMs: 60_000 });
  const door = await coordination.barrier({ id: 'door', participants: people, onLost: 'break', leaseMs: 500 });
  const hers = ada.joinBarrier('door').arrive();
  await expect.poll(() => door.status()).toMatchObject({ arrived: ['subject:ada'] });
  await ada.vote('v', true);
  const terms = { resource: 'vase', mechanism: 'sealedBidSecondPrice', bidMs: 5_000, bidders: people } as const;
  const { id } = await coordination.auction(terms);
  const [first, second] = await Promise.all([ada.joinAuction(id), bob.joinAuction(id)]);
  await first.bid(900);
  expect((await reader(second.watch())()).bids.map(({ amount }) => amount)).toEqual([undefined]);
  await leaves.stop();

  await second.bid(600);
  await bob.vote('v', true);
  expect((await decided).votes).toHaveLength(2);
  expect(await bob.joinBarrier('door').arrive()).toEqual(await hers);
  expect(await first.result()).toMatchObject({ winner: { agent: 'subject:ada' }, price: 600, unrevealed: [] });
});
