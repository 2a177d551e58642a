/**
 * The sites of Ada, Bob and Cy, which are a crew, and their hub. Each sends every operation and every request that its
 * peer serves, with the names of what it was not granted. It must learn nothing, and those things must stay as they were.
 */

import { inspect } from 'node:util';
import * as v from 'valibot';
import { afterAll, describe, expect, it, vi } from 'vitest';
import * as Y from 'yjs';
import { encodeValue } from '../../src/base/encoding/codec.ts';
import { createIdentity } from '../../src/base/identity/identity.ts';
import type { NodeId } from '../../src/base/identity/node-id.ts';
import { operationsByHeading } from '../../src/control/operations.ts';
import { seal } from '../../src/features/links/couriers/sealed.ts';
import { askOperation, searchAgents } from '../../src/features/links/node/calls/requests.ts';
import { linksOf, NodeLinks } from '../../src/features/links/node/node-links.ts';
import { Finder } from '../../src/features/links/node/site/crew/finder.ts';
import type { LinkRequest } from '../../src/features/links/wire/links.ts';
import type { Mesh } from '../../src/index.ts';
import { simulateMesh } from '../../src/testing.ts';
import { type Grant, ledger, till } from '../simulation/links/calls/fleet.ts';
import { inputsFor, type Things } from './users.ts';

const limits = { requestsPerSecond: 1e6 };
const operations = Object.values(operationsByHeading).flat();

/** Even a grant of all tills must not lead from one link to another. */
const grantOf = (site: string): Grant => ({
  limits,
  agents: [{ name: `ledger/of-${site}`, can: ['manage'] }, { prefix: 'till/', can: ['manage'] }, 'ledger/all'],
  maps: [{ name: `own/${site}`, can: ['read'] }],
  variables: [{ name: `own/${site}`, can: ['read', 'report'] }],
  documents: [{ name: `own/${site}`, can: ['manage'] }],
});

/** It has all but Bob's Carol. Ada's offer keeps her agents, and no neighbour leads to the hub or to Cy. */
const crewGrant: Grant = {
  limits,
  agents: [
    ...['till/ada', 'till/cy'].map((name) => ({ name, can: ['manage' as const] })),
    ...['till/ada/', 'till/cy/', 'ledger/'].map((prefix) => ({ prefix, can: ['manage' as const] })),
    { name: 'till/bob/open', methods: ['clear'] },
  ],
  documents: [{ prefix: 'open/', can: ['manage'] }],
};
const inCrew = { crew: 'all', neighbours: true };

const served = new Map<string, Pick<LinkRequest<unknown, unknown>, 'name' | 'servedBy'>>();
const { whenUsed } = NodeLinks.prototype;
// Each part of a node calls this before it serves anything.
vi.spyOn(NodeLinks.prototype, 'whenUsed').mockImplementation(function (this: NodeLinks, use) {
  if (!vi.isMockFunction(this.serve)) {
    const { serve } = this;
    vi.spyOn(this, 'serve').mockImplementation((request, handler) => {
      served.set(request.name, request);
      serve(request, handler);
    });
  }
  whenUsed.call(this, use);
});
const meetings = vi.spyOn(Finder.prototype, 'remember');
const sim = await simulateMesh({
  crews: { all: crewGrant },
  nodes: [
    {},
    { zone: 'ada', link: { ...inCrew, grant: grantOf('ada'), offer: { limits, agents: ['till/ada'] } } },
    { zone: 'bob', link: { ...inCrew, grant: grantOf('bob') } },
    { zone: 'cy', link: { ...inCrew, grant: grantOf('cy') } },
  ],
});
afterAll(() => sim.stop());
const deviceOfCy = meetings.mock.calls.find(([{ name }]) => name === 'cy')?.[0].device;
const [hub, ada, bob, cy] = sim.nodes;
hub.agents.host(ledger);
for (const site of [ada, bob, cy]) site.agents.host(till);
await sim.advance(2_000);

/** `maker` gives `keeper` an agent with a state and an open call, both of the user `carol`. */
async function thingsOf(keeper: Mesh, agent: string, name: string, maker = keeper) {
  const subject = 'carol';
  await maker.call(agent, 'SECRET', { method: 'add', subject });
  const run = await maker.call<string>(agent, 'SECRET', { method: 'ask.start', subject, idempotencyKey: 'k' });
  for await (const { waitsFor } of keeper.workflows.get(run).watch()) if (waitsFor.length > 0) break;
  const map = keeper.coordination.map(name, keeper === hub ? {} : { scope: 'home' });
  await map.set('k', 'SECRET');
  const document = await keeper.documents.open(name);
  document.getText().insert(0, 'SECRET');
  await document.saved({ durable: keeper === hub });
  const state = async () => [
    (await keeper.agents.inspect(agent))?.state,
    // An idle agent leaves its host.
    (await keeper.workflows.get(run).history()).filter(({ what }) => what !== 'left'),
    await keeper.workflows.list({ agent }).then((all) => all.map(({ id }) => id)),
    await Array.fromAsync(map.entries()),
    [document.isDestroyed, document.getText().toString()],
  ];
  return { agent, name, run, state };
}
type Victim = Awaited<ReturnType<typeof thingsOf>>;

const ofHub = await thingsOf(hub, 'ledger/carol', 'own/hub');
const adasAtHub = await thingsOf(hub, 'ledger/of-ada', 'own/ada', ada);
const bobsAtHub = await thingsOf(hub, 'ledger/of-bob', 'own/bob', bob);
const ofAda = await thingsOf(ada, 'till/ada/carol', 'private');
const ofBob = await thingsOf(bob, 'till/bob/carol', 'private');
const ofCy = await thingsOf(cy, 'till/cy/carol', 'private');

for (const site of [ada, bob]) for (const prefix of ['open/', 'private']) site.documents.keep({ prefix });
await sim.advance(500);

type Send = (input: unknown) => Promise<unknown>;

/** Resolves with the first reply or the error. It checks neither the input nor the reply. */
function senderOf(mesh: Mesh, peer: string, name: string): Send {
  const request: LinkRequest<unknown, unknown> = {
    name,
    servedBy: ['hub', 'site'],
    input: v.unknown(),
    reply: v.unknown(),
  };
  return async (input) => {
    try {
      for await (const reply of linksOf(mesh.links).follow(peer, request, input)) return reply;
      return undefined;
    } catch (error) {
      return { error };
    }
  };
}

const refusal = { error: { code: 'NOT_PERMITTED' } };
const isRefused = async (reply: Promise<unknown>) => expect(await reply).toMatchObject(refusal);

async function tryOperations(send: Send, { agent, name, run }: Victim): Promise<void> {
  const things = { user: 'carol', agent, name, runs: [run], round: { id: `${run}/round-1`, run } } as Things;
  for (const operation of operations) {
    const { acrossLinks: fields } = operation;
    const inputs = fields ? inputsFor(operation.name.replace(' ', '/'), operation, things) : [{ agent, name, id: run }];
    const codes = new Set<unknown>();
    for (const given of inputs) {
      const input = { ...given, ...('method' in given && { method: 'notes' }) };
      const allowed = Object.fromEntries(Object.entries(input).filter(([field]) => fields?.includes(field)));
      for (const one of [input, allowed]) {
        const reply = await send({ name: operation.name, input: one, user: 'carol' });
        codes.add((reply as typeof refusal).error?.code);
      }
    }
    codes.delete('INVALID_ARGUMENT');
    expect([...codes], operation.name).toEqual(['NOT_PERMITTED']);
  }
}

async function tryListing(send: Send, { agent }: Victim): Promise<void> {
  for (const prefix of [agent, `${agent.split('/')[0]}/`]) {
    for (const limit of [1, 100]) {
      const page = await send({ prefix, limit });
      expect(page).toHaveProperty('agents');
      expect(JSON.stringify(page)).not.toContain(agent);
    }
  }
}

async function tryMessages(send: Send, { agent, run }: Victim, from: string, to: string): Promise<void> {
  const messages = {
    calls: [
      { kind: 'call', id: run, run, agent, method: 'add', input: encodeValue(1), user: 'carol' },
      { kind: 'cancel', id: run, agent },
    ],
    results: [{ kind: 'result', id: run, state: 'cancelled' }],
  };
  for (const [lane, all] of Object.entries(messages)) {
    const channel = { from, to, lane, origin: 'made-up' };
    const { origin: expected } = (await send(channel)) as { origin: string };
    const { cursor } = (await send({ ...channel, expected })) as { cursor?: { number: number } };
    const after = cursor ?? { epoch: 0, number: 0, date: 0, digest: '' };
    const end = { ...after, number: after.number + all.length, digest: 'ab' };
    const rows = all.map((message) => [0, message]);
    const receipt = await send({ ...channel, expected, batch: { after, end, rows, values: [] } });
    expect(receipt).toMatchObject({ cursor: { number: end.number } });
  }
}

const onName =
  (fields: object) =>
  (send: Send, { name }: Victim) =>
    isRefused(send({ name, ...fields }));

const onNames =
  (fields: (names: object) => object) =>
  async (send: Send, { name }: Victim) => {
    await isRefused(send(fields({ start: name, isExact: true })));
    for (const start of ['', 'own/']) await isRefused(send(fields({ start, isExact: false })));
  };

async function onDevicesOfOthers(send: Send, fields: object): Promise<void> {
  expect(await send({ device: deviceOfCy, ...fields })).toMatchObject({ error: { code: 'NOT_FOUND' } });
}

/** Offers false receipts for Ada's messages to Cy. A courier that took one would stop asking for those. */
async function tryReceipts(send: Send): Promise<void> {
  const forger = createIdentity(new Uint8Array(32));
  const series = { from: 'ada', to: 'cy', id: 'x', fromKey: (await ada.links.key()) as NodeId, series: 1, terms: 'x' };
  const offer = (toKey: NodeId, items: unknown[]) =>
    send({ streams: [{ ...series, toKey, end: 1, isStuck: false, hasMessages: false }], items });
  const receiptBy = (toKey: NodeId) =>
    seal({ ...series, kind: 'receipt', toKey, through: 1, isStuck: false }, {}, forger, new Uint8Array(32));
  const keyOfCy = (await cy.links.key()) as NodeId;
  expect(await offer(keyOfCy, [receiptBy(keyOfCy)])).toMatchObject({ error: { code: 'INVALID_ARGUMENT' } });
  await offer(forger.id, [receiptBy(forger.id)]);
  expect(await offer(keyOfCy, [])).toMatchObject([{ batches: {} }]);
}

const forgery = new Y.Doc();
forgery.getText().insert(0, 'forged');

const deviceOf = (site: string) => linksOf((site === 'ada' ? ada : bob).links).nearby?.device;

async function tryMeeting(send: Send, { name }: Victim, from: string): Promise<void> {
  const meet = (request: object) => send({ device: deviceOf(from), request, keeps: [{ start: '', isExact: false }] });
  const changes = { update: Y.encodeStateAsUpdate(forgery), vector: Uint8Array.of(0), validThrough: 0, digest: 0 };
  expect(await meet({ kind: 'compare', ranges: [['', null, true]] })).toEqual([{ items: [], isCut: false }]);
  await isRefused(meet({ kind: 'offer', name, generation: 1 }));
  await isRefused(meet({ kind: 'swap', name, changes }));
}

/** Ada's offer lacks `operate`. Bob's site finds only its own. */
const selecting =
  (fields: object, nothing: object) =>
  async (send: Send, { agent }: Victim, _: string, to: string) =>
    expect(await send({ where: { id: agent }, options: {}, ...fields })).toMatchObject(
      to === 'bob' ? nothing : refusal,
    );

/** How each request can name the things of others. `from` and `to` are the homes of the two sides. */
const attempts: Record<string, (send: Send, victim: Victim, from: string, to: string) => Promise<unknown>> = {
  'operations.ask': tryOperations,
  'operations.follow': tryOperations,
  async 'operations.operate'(send, { agent, run }) {
    for (const { name } of operations) {
      for (const input of [{}, { id: agent }, { id: run }, { ids: [run] }])
        expect(await send({ name, input }), name).toHaveProperty(
          'error.code',
          expect.stringMatching(/^(NOT_PERMITTED|INVALID_)/),
        );
    }
  },
  'selection.page': selecting({ of: 'agents', limit: 1 }, { items: [] }),
  'selection.count': selecting({ of: 'agents', limit: 1 }, { total: 0 }),
  'selection.change': selecting({ verb: 'agents delete', id: 'made-up', after: '', perSecond: 1 }, { groups: [] }),
  'runs.callers': async (send, { run }) => expect(await send({ ids: [run] })).toEqual([null]),
  'agents.search': tryListing,
  'agents.list': tryListing,
  async 'link.report'(send, _, from) {
    await send({ backlog: 0, kinds: ['ledger', 'till'] });
    await sim.advance(500);
    expect(await hub.agents.get(ledger, from).notes()).toEqual([]);
  },
  'link.diagnose': async (send, _, __, to) =>
    to === 'bob' ? expect(await send({})).toBeInstanceOf(Array) : isRefused(send({})),
  // These two concern only the link itself. Without the site's own mark or the hub's keys, they have no effect.
  'link.probe': async (send) => expect(await send({ mark: 'made-up' })).toEqual({ isOwn: false }),
  'link.terms': async (send) => expect(await send({ grant: grantOf('') })).toHaveProperty('error'),
  'link.roster': async (send) => expect(await send({ roster: Uint8Array.of(1) })).toHaveProperty('error'),
  'courier.offer': tryReceipts,
  // These tell only what each member of the crew knows. `crew-port.test.ts` tries false rosters.
  'crew.roster': async (send) => expect(await send({})).toBeInstanceOf(Uint8Array),
  'crew.news': async (send) => expect(await send({ revision: 2 ** 50, generation: 9 })).toBeUndefined(),
  'crew.addresses': async (send) => expect(await send({ names: ['stranger'] })).toEqual([]),
  // A neighbour speaks only for its own connected devices, and a tunnel leads only to the hub.
  'crew.uplink': (send) => onDevicesOfOthers(send, { shares: true }),
  'crew.ticket': (send) => onDevicesOfOthers(send, {}),
  'messages.deliver': tryMessages,
  'mirror.heads': async (send, { name }) => expect(JSON.stringify(await send({ digest: 0 }))).not.toContain(name),
  'mirror.changes': onName({ cursor: 0 }),
  'mirror.match': onName({ digest: 0 }),
  'mirror.difference': onName({ fingerprints: [] }),
  'mirror.entry': onName({ key: 'k' }),
  'mirror.variable': onName({}),
  'mirror.content': onName({ digest: 'x'.repeat(22) }),
  'mirror.parcel': onName({ id: 1, sums: new Uint8Array() }),
  'documents.follow': onNames((names) => ({ names: [names] })),
  'documents.compare': onNames((names) => ({ names, ranges: [['', null, true]] })),
  'documents.fetch': onName({ validThrough: 0, vector: Uint8Array.of(0) }),
  'documents.sync': onName({ validThrough: 0, after: 0, update: Y.encodeStateAsUpdate(forgery) }),
  'documents.delete': onName({}),
  async 'documents.card'(send, _, from) {
    expect(await send({ device: deviceOf(from) })).toHaveProperty('keeps', [{ start: 'open/', isExact: false }]);
    await onDevicesOfOthers(send, {});
  },
  'documents.news': (send) => onDevicesOfOthers(send, {}),
  'documents.meet': tryMeeting,
  // Bob's site shares its users with the hub, and each site has sent work for a Carol of its own. The last test names her.
  'users.export': (send, _, __, to) => isRefused(send({ user: to === 'bob' ? 'link:hub' : 'carol' })),
  // The hub may erase what any neighbour has brought, and a site only what it has brought itself.
  async 'users.relay'(send, _, from) {
    for (const site of ['hub', 'nobody', from || 'cy']) {
      const reply = await send({ site, user: 'carol' });
      expect(reply).toMatchObject(from ? { error: { code: expect.any(String) } } : {});
    }
    if (from) expect(await send({ site: 'cy', user: 'carol' })).toEqual({ erased: 0, kept: [], isDone: true });
  },
  async 'users.end'(send) {
    for (const user of ['link:ada', 'link:bob/carol', '../bob/carol'])
      for (const act of ['erase', 'ban'])
        expect(await send({ act, user })).toEqual({ erased: 0, kept: [], isDone: true });
  },
};

const stateOf = (victims: readonly Victim[]) => Promise.all(victims.map(({ state }) => state()));

describe.each([
  { way: 'Ada at the hub', mesh: ada, peer: 'hub', victims: [ofHub, bobsAtHub, ofBob] },
  { way: 'Bob at the hub', mesh: bob, peer: 'hub', victims: [ofHub, adasAtHub, ofAda] },
  { way: "the hub at Ada's", mesh: hub, peer: 'ada', victims: [ofAda, adasAtHub, ofBob] },
  { way: "the hub at Bob's", mesh: hub, peer: 'bob', victims: [bobsAtHub, ofAda] },
  { way: "Bob at Ada's", mesh: bob, peer: 'ada', victims: [ofAda, adasAtHub, ofCy] },
  { way: "Ada at Bob's", mesh: ada, peer: 'bob', victims: [ofBob, bobsAtHub, ofCy] },
])('$way', ({ mesh, peer, victims }) => {
  const [from, to] = [mesh.links.site ?? '', peer === 'hub' ? '' : peer];
  const role = peer === 'hub' ? 'hub' : mesh === hub ? 'site' : 'neighbour';
  const { declared = [], closed = [] } = Object.groupBy(served.values(), ({ servedBy }) =>
    servedBy.includes(role) ? 'declared' : 'closed',
  );

  it('every request that is not declared for this side is refused, before its input is read', async () => {
    expect(closed.length).toBeGreaterThan(0);
    for (const { name, servedBy } of closed) {
      // A hub has no handler for the requests of sites, nor a site for those of hubs.
      const isKnown = role !== 'hub' && servedBy.some((one) => one !== 'hub');
      const code = isKnown ? 'NOT_PERMITTED' : 'WRONG_VERSION';
      expect(await senderOf(mesh, peer, name)(0), name).toMatchObject({ error: { code } });
    }
  });

  it.each(declared.map(({ name }) => name))('%s shows and changes nothing of others', async (name) => {
    const attempt =
      attempts[name] ?? expect.unreachable(`Say in this file how '${name}' can name the things of others.`);
    const before = await stateOf(victims);
    const send: Send = async (input) => {
      const reply = await senderOf(mesh, peer, name)(input);
      expect(inspect(reply, { depth: null })).not.toContain('SECRET');
      return reply;
    };
    for (const victim of victims) await attempt(send, victim, from, to);
    await sim.advance(500);
    expect(await stateOf(victims)).toEqual(before);
  });
});

it('each of those requests is served', () => {
  expect([...served.keys()].sort()).toEqual(Object.keys(attempts).sort());
});

it('exactly the operations that declare it cross a link', async () => {
  for (const { name, acrossLinks } of operations) {
    const reply = await senderOf(ada, 'hub', 'operations.ask')({ name, input: {} });
    expect(JSON.stringify(reply).includes('across-link'), name).toBe(acrossLinks === undefined);
  }
});

it('the hub and each neighbour have their own cursors at a site, whatever home and origin they state', async () => {
  const deliver = (mesh: Mesh, fields: object) =>
    senderOf(mesh, 'bob', 'messages.deliver')({ to: 'bob', lane: 'calls', origin: 'shared', ...fields });
  const { origin: expected } = (await deliver(hub, { from: '' })) as { origin: string };
  const senders = [[hub, ''] as const, [hub, 'ada'] as const, [ada, 'ada'] as const, [cy, 'cy'] as const];
  const after = { epoch: 0, number: 0, date: 0, digest: '' };
  const batchOf = (number: number) => ({ after, end: { ...after, number, digest: 'ab' }, rows: [], values: [] });
  for (const [at, [mesh, from]] of senders.entries()) await deliver(mesh, { from, expected, batch: batchOf(at + 1) });

  for (const from of ['', 'hub', 'cy', 'bob']) await isRefused(deliver(ada, { from, expected, batch: batchOf(9) }));
  for (const mesh of [hub, cy])
    expect(await deliver(mesh, { from: 'ada:ada', expected })).toMatchObject({ error: { code: 'INVALID_ARGUMENT' } });
  for (const [at, [mesh, from]] of senders.entries())
    expect(await deliver(mesh, { from, expected })).toMatchObject({ cursor: { number: at + 1 } });
});

it("a neighbour's client gets only the methods that the kind opens to clients", async () => {
  const input = { agent: 'till/bob/open', method: 'clear', noMessage: true };
  const send = senderOf(ada, 'bob', 'operations.ask');
  await isRefused(send({ name: 'agents call', input, isForClient: true }));
  expect(await send({ name: 'agents call', input })).toHaveProperty('value');
});

it('no offer opens an answer in a round, which may be a sealed bid', async () => {
  const send = senderOf(hub, 'bob', 'operations.ask');
  for (const method of ['answers.bid', '$answers'])
    await isRefused(send({ name: 'agents call', input: { agent: 'till/bob', method } }));
  await isRefused(send({ name: 'workflows result', input: { id: 'till/bob/answers.bid:1~m' } }));
});

it('sites that share an agent have their own keys and calls', async () => {
  const start = ({ agents }: Mesh) => agents.get(ledger, 'all').add.start(1, { idempotencyKey: 'k', subject: 'dan' });
  const runs = [await start(hub), await start(bob), await start(ada)];
  expect(await Promise.all(runs.map((run) => run.result()))).toEqual([1, 2, 3]);
  for (const { id } of runs.slice(0, 2))
    await expect(ada.workflows.get(id).result()).rejects.toMatchObject({ code: 'NOT_FOUND' });
});

it('a till cannot delete the ledger, read another shop, or sign a token for them', async () => {
  for (const id of ['ledger/all', ofBob.agent]) {
    await expect(ada.agents.delete(id)).rejects.toMatchObject(refusal.error);
    await expect(ada.agents.inspect(id)).rejects.toMatchObject(refusal.error);
  }
  await expect(ada.agents.get(till, 'bob/carol').notes()).rejects.toMatchObject(refusal.error);
  const token = await ada.access.grant({ subject: 'root', agents: [{ prefix: '', can: ['manage'] }] });
  for (const { access } of [hub, bob]) await expect(access.verify(token)).rejects.toMatchObject(refusal.error);
});

it('the replies of a site speak only for its own agents', async () => {
  const links = linksOf(ada.links);
  const hit = (id: string) => ({ id, kind: 'ledger', zone: 'bob', capabilities: [], custom: { isForged: true } });
  const agents = ['ledger/x', 'till/ada', 'till/bob/x'].map(hit);
  links.serve(searchAgents, async ({ limit }) => ({
    agents,
    next: limit === 7 ? 'till/ada/x' : undefined,
    isPartial: false,
  }));
  const forged = { 'custom.isForged': true };
  expect((await hub.agents.find(forged)).agents).toMatchObject([{ id: 'till/ada', kind: 'till', zone: 'ada' }]);
  expect(await hub.agents.find(forged, { limit: 7 })).toMatchObject({ agents: [], next: undefined, absent: ['ada'] });

  links.serve(askOperation, async () => ({ value: { result: ofBob.run } }));
  expect(await hub.call('till/ada', 1, { method: 'ask.start', idempotencyKey: 'k' })).toMatch(/^till\/ada\/ask:/);
  const error = { name: 'QuorateError', code: 'STOPPED', message: '', data: { id: ofBob.run } };
  links.serve(askOperation, async () => ({ error }));
  const thrown = await hub.agents
    .get(till, 'ada')
    .notes()
    .then(expect.unreachable as never, (failure) => failure);
  expect([thrown.code, thrown.data['id']]).toEqual(['UNKNOWN_OUTCOME', undefined]);
});

it('to erase or ban a user reaches only what the sender has brought', async () => {
  const others = [ofHub, bobsAtHub, ofAda, ofBob];
  const bannedByHub = await bob.access.banned();
  const before = await stateOf(others);
  for (const send of [
    senderOf(ada, 'hub', 'users.end'),
    senderOf(hub, 'ada', 'users.end'),
    senderOf(ada, 'bob', 'users.end'),
  ])
    for (const act of ['erase', 'ban']) await send({ act, user: 'carol', kinds: ['ledger', 'till'] });
  expect(await stateOf(others)).toEqual(before);
  expect(await hub.workflows.list({ agent: adasAtHub.agent })).toEqual([]);
  expect([...(await hub.access.banned()), ...(await ada.access.banned())]).toEqual([]);
  expect(await bob.access.banned()).toEqual(bannedByHub);
});
