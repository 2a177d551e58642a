/** Documents cross links, as far as the site keeps them and the hub grants them. */
import { afterEach, describe, expect, it, onTestFinished } from 'vitest';
import * as Y from 'yjs';
import {
  compareRequest,
  deleteRequest,
  fetchRequest,
  followRequest,
  syncRequest,
} from '../../../src/features/links/documents/requests.ts';
import { linksOf } from '../../../src/features/links/node/node-links.ts';
import { defineAgent, type LinkGrant, type Mesh } from '../../../src/index.ts';
import { type SimulatedMesh, simulateMesh } from '../../../src/testing.ts';
import { transports } from '../../access/transports.ts';
import { bytesOf, heldBy, problemOf, read, readAlone, recorder, textOf, type, write } from './notes.ts';

const { errors, warnings, logger } = recorder();
afterEach(() => {
  warnings.length = 0;
  expect(errors.splice(0)).toEqual([]);
});

const shared: LinkGrant = { documents: [{ prefix: 'shared/' }] };
const readOnly: LinkGrant = { documents: [{ prefix: 'shared/', can: ['read'] }] };
const keep = (mesh: Mesh): Mesh => mesh.documents.keep({ prefix: 'shared/' }) && mesh;

/** A hub, and a site for each grant. */
async function chain(...grants: LinkGrant[]): Promise<SimulatedMesh<readonly [Mesh, Mesh, Mesh]>> {
  const sites = grants.map((grant, at) => ({ zone: `shop-${at}`, link: { grant }, logger }));
  const sim = await simulateMesh({ nodes: [{ logger }, ...sites] });
  for (const site of sim.nodes.slice(1)) keep(site);
  await sim.advance(2_000);
  return sim as never;
}

async function cutOff(sim: SimulatedMesh, ...sites: Mesh[]): Promise<void> {
  for (const site of sites) sim.partition([site]);
  await sim.advance(120_000);
}

async function heal(sim: SimulatedMesh): Promise<void> {
  sim.heal();
  await sim.advance(120_000);
}

/** Edits as a page of that user does. */
async function writeAs(mesh: Mesh, subject: string, name: string, text: string): Promise<void> {
  using visit = await mesh.documents.visit(name, { subject });
  const doc = new Y.Doc();
  doc.getText().insert(0, text);
  visit.edit(Y.encodeStateAsUpdate(doc));
  await visit.saved();
}

describe('a kept and granted document', () => {
  it('is one for the hub and its shops, live while it is open', async () => {
    await using sim = await chain(shared, shared);
    const all = await Promise.all(sim.nodes.map((node) => node.documents.open('shared/stock')));
    for (const [at, doc] of all.entries()) {
      type(doc, `${at}`);
      await sim.advance(1_000);
    }
    expect(all.map(textOf)).toEqual(['012', '012', '012']);
    expect(sim.nodes.map(problemOf)).toEqual([undefined, undefined, undefined]);
  });

  it('is written offline, and merges after a crash although nobody opens it again', async () => {
    await using sim = await chain(shared, shared);
    const [hub, first, second] = sim.nodes;
    await write(hub, 'shared/stock', 'a');
    await sim.advance(5_000);
    await cutOff(sim, first, second);
    await write(first, 'shared/stock', 'b');
    await write(second, 'shared/new', 'c');
    sim.crash(first);
    const back = keep(await sim.restart(first));
    await heal(sim);
    for (const node of [back, second])
      expect(await readAlone(sim, node, 'shared/stock', 'shared/new')).toEqual(['ab', 'c']);
    await cutOff(sim, back, second);
    expect([await read(hub, 'shared/stock'), await read(hub, 'shared/new')]).toEqual(['ab', 'c']);
  });

  it('is saved on this disk at once, and at the hub when the link is back', async () => {
    await using sim = await chain(shared);
    const [hub, shop] = sim.nodes;
    const stock = await shop.documents.open('shared/stock');
    await cutOff(sim, shop);
    type(stock, 'a');
    const began = sim.now;
    await Promise.all([stock.saved(), stock.synced()]);
    expect(sim.now - began).toBeLessThan(100);
    expect([stock.isSynced, await shop.links.list()]).toMatchObject([true, [{ name: 'hub', state: 'offline' }]]);
    await expect(stock.saved({ durable: true, timeoutMs: 5_000 })).rejects.toMatchObject({ code: 'TIMED_OUT' });
    const saving = stock.saved({ durable: true, timeoutMs: 600_000 });
    sim.heal();
    await saving;
    sim.crash(shop);
    const [restored] = await sim.restore(sim.backUp(hub));
    expect(await read(restored, 'shared/stock')).toBe('a');
  });

  it('costs an edit what that weighs, however many have written before', async () => {
    await using sim = await chain(shared, shared);
    const [hub, writer, reader] = sim.nodes;
    for (let opened = 0; opened < 200; opened++) await write(hub, 'shared/stock', 'x'.repeat(100));
    await sim.advance(5_000);
    const before = [writer, reader].map(bytesOf);
    await write(writer, 'shared/stock', 'y');
    await sim.advance(2_000);
    for (const [at, site] of [writer, reader].entries()) expect(bytesOf(site) - before[at]!).toBeLessThan(900);
    expect((await readAlone(sim, reader, 'shared/stock'))[0]).toHaveLength(20_001);
  });

  it('is written by the last of three tills, and reaches the hub from another', async () => {
    const till = { zone: 'shop', link: { grant: shared }, coordination: { keepAtLeast: 3 }, logger };
    await using sim = await simulateMesh({ nodes: [{ logger }, till, till, till] });
    const [hub, first, second, last] = sim.nodes;
    for (const node of [first, second, last]) keep(node);
    await write(hub, 'shared/stock', 'a');
    while (last.coordination.status().zone?.validators.length !== 3) await sim.advance(5_000);
    await sim.advance(5_000);
    for (const node of sim.nodes) sim.crash(node);
    const alone = keep(await sim.restart(last));
    await write(alone, 'shared/stock', 'b');
    await writeAs(alone, 'ada', 'shared/order', 'c');
    for (const node of [first, second]) keep(await sim.restart(node));
    await sim.advance(30_000);
    sim.crash(alone);
    const back = await sim.restart(hub);
    await sim.advance(120_000);
    expect([await read(back, 'shared/stock'), await read(back, 'shared/order')]).toEqual(['ab', 'c']);
  });

  it.each(Object.entries(transports))(
    "is edited by a page with the site's token, offline, over %s",
    async (_, transport) => {
      await using sim = await chain(shared);
      const [hub, shop] = sim.nodes;
      await cutOff(sim, shop);
      const server = await transport(shop);
      onTestFinished(async () => void (await server.stop()));
      const limits = { storedBytes: 10_000 };
      const ask = server.as(await shop.access.grant({ subject: 'ada', documents: ['shared/stock', 'plan'], limits }));
      const doc = new Y.Doc();
      doc.getText().insert(0, 'a');
      const update = { $bytes: Buffer.from(Y.encodeStateAsUpdate(doc)).toString('base64') };
      expect(await ask('documents/edit', { name: 'shared/stock', update })).toMatchObject({ status: 200 });
      expect(await ask('documents/edit', { name: 'shared/other', update })).toMatchObject({ status: 403 });
      expect(await ask('documents/edit', { name: 'plan', update })).toMatchObject({ status: 409 });
      await heal(sim);
      expect(await read(hub, 'shared/stock')).toBe('a');
    },
  );

  it('may belong to an agent of the hub, in a further home, and goes with that agent', async () => {
    const ledger = defineAgent({
      name: 'ledger',
      home: 'spread',
      state: { n: 0 },
      actions: { touch: ({ state }) => ++state.n },
    });
    const grant = { documents: [{ prefix: 'ledger/' }] };
    const nodes = [{ logger }, { home: 'east', logger }, { zone: 'shop', link: { grant }, logger }];
    await using sim = await simulateMesh({ nodes });
    const [hub, east, shop] = sim.nodes as [Mesh, Mesh, Mesh];
    await east.agents.host(ledger).get('7').touch();
    shop.documents.keep({ prefix: 'ledger/' });
    await sim.advance(10_000);
    await write(east, 'ledger/7/notes', 'a');
    await sim.advance(5_000);
    expect(await heldBy(shop)).toEqual(['ledger/7/notes']);
    await write(shop, 'ledger/7/notes', 'b');
    await sim.advance(5_000);
    expect(await read(east, 'ledger/7/notes')).toBe('ab');
    await hub.agents.delete('ledger/7');
    await sim.advance(5_000);
    expect(await heldBy(shop)).toEqual([]);
  });

  it('comes back from the site to a hub that was restored without it', async () => {
    await using sim = await chain(shared);
    const [hub, shop] = sim.nodes;
    for (const name of ['shared/1', 'shared/2']) await write(hub, name, 'a');
    await sim.advance(40_000);
    const backup = sim.backUp(hub);
    await hub.documents.delete('shared/2');
    await sim.advance(2_000);
    for (const name of ['shared/1', 'shared/2', 'shared/3']) await write(shop, name, 'b');
    await sim.advance(2_000);
    const [restored] = await sim.restore(backup);
    await sim.advance(180_000);
    await cutOff(sim, shop);
    const texts = await Promise.all([1, 2, 3].map((at) => read(restored, `shared/${at}`)));
    expect(texts.map((text) => [...text].sort().join(''))).toEqual(['ab', 'ab', 'b']);
  });
});

describe('what is not both kept and granted', () => {
  it('stays where it is, and health names it', async () => {
    await using sim = await chain({ documents: ['stock', 'shared/1'] });
    const [hub, shop] = sim.nodes;
    await write(shop, 'diary', 'private');
    expect([problemOf(shop), warnings]).toEqual([undefined, [expect.stringContaining("'diary' stays at this site")]]);
    await write(hub, 'shared/2', 'of the hub');
    await write(shop, 'stock', 'unasked');
    await sim.advance(5_000);
    expect(problemOf(shop)).toContain("documents.keep({ prefix: 'stock' })");
    expect([await read(hub, 'stock'), await heldBy(shop)]).toEqual(['', ['diary', 'stock']]);

    await shop.documents.keep({ prefix: 'stock' }).synced();
    await sim.advance(10_000);
    expect([await read(hub, 'stock'), problemOf(shop)]).toEqual(['unasked', undefined]);
    await using third = await shop.documents.open('shared/3');
    type(third, 'ungranted');
    await expect(third.saved({ durable: true })).rejects.toMatchObject({ code: 'NOT_PERMITTED' });
    await sim.advance(2_000);
    await write(shop, 'shared/4', 'ungranted');
    await sim.advance(2_000);
    expect(problemOf(shop)).toMatch(/'shared\/3' is kept here.*'shared\/4' is kept here/);
    await hub.links.setGrant('shop-0', { documents: ['stock', { prefix: 'shared/' }] });
    await sim.advance(40_000);
    expect([await read(hub, 'shared/3'), problemOf(shop)]).toEqual(['ungranted', undefined]);
    expect(await readAlone(sim, shop, 'shared/2')).toEqual(['of the hub']);
  });

  it('cannot be saved at the hub, and the error says how to share it', async () => {
    await using sim = await chain({ documents: ['stock'] });
    await using stock = await sim.nodes[1].documents.open('stock');
    type(stock, 'a');
    await expect(stock.saved({ durable: true })).rejects.toThrow('call documents.keep here');
  });

  it('is refused by the hub, whatever a site asks', async () => {
    await using sim = await chain({ documents: [{ name: 'shared/1' }, { prefix: 'news/', can: ['read'] }] });
    const [hub, shop] = sim.nodes;
    for (const name of ['shared/1', 'shared/10', 'news/1']) await write(hub, name, 'a');
    const doc = new Y.Doc();
    doc.getText().insert(0, 'b');
    const { ask } = linksOf(shop.links);
    const at = { validThrough: 0, after: 0 };
    const wider = { start: 'shared/1', isExact: false };
    for (const asking of [
      () => ask('hub', followRequest, { names: [wider] }),
      () => ask('hub', compareRequest, { names: wider, ranges: [['', null, true]] }),
      () => ask('hub', fetchRequest, { name: 'shared/10', validThrough: 0, vector: Uint8Array.of(0) }),
      () => ask('hub', syncRequest, { name: 'shared/10', ...at }),
      () => ask('hub', syncRequest, { name: 'news/1', ...at, update: Y.encodeStateAsUpdate(doc) }),
      () => ask('hub', deleteRequest, { name: 'shared/1' }),
      () => ask('hub', deleteRequest, { name: 'news/1', user: 'news' }),
    ])
      await expect.soft(asking(), `${asking}`).rejects.toMatchObject({ code: 'NOT_PERMITTED' });
    const names = { start: 'shared/1', isExact: true };
    const listed = await ask('hub', compareRequest, { names, ranges: [['', 'z', true]] });
    expect(listed).toEqual([{ items: [['shared/1', expect.any(Number)]], isCut: false }]);
    const malformed = ask('hub', syncRequest, { name: 'shared/1', ...at, update: Uint8Array.of(9, 9, 9) });
    await expect(malformed).rejects.toMatchObject({ code: 'INVALID_ARGUMENT' });
    expect(await ask('hub', deleteRequest, { name: 'shared/1', user: 'ada' })).toMatchObject({ wasThere: false });
    expect([await read(hub, 'shared/1'), await read(hub, 'news/1')]).toEqual(['a', 'a']);
    const writeOnly = hub.links.setGrant('shop-0', { documents: [{ name: 'a', can: ['write'] }] });
    await expect(writeOnly).rejects.toMatchObject({ code: 'INVALID_ARGUMENT' });
  });
});

describe('refused edits stay, are named by health, and arrive once the cause has gone', () => {
  it.each<[string, LinkGrant, string]>([
    ['without write', readOnly, 'NOT_PERMITTED'],
    ['beyond storedBytes', { ...shared, limits: { storedBytes: 5_000 } }, 'LIMIT_EXCEEDED'],
    ['beyond maxBytes', { ...shared, limits: { maxBytes: 1_024 } }, 'PAYLOAD_TOO_LARGE'],
  ])('%s', async (_, grant, code) => {
    await using sim = await chain(grant);
    const [hub, shop] = sim.nodes;
    const large = 'x'.repeat(100_000);
    await write(hub, 'shared/stock', 'a');
    const stock = await shop.documents.open('shared/stock');
    type(stock, large);
    await expect(stock.saved({ durable: true })).rejects.toMatchObject({ code });
    {
      await using atHub = await hub.documents.open('shared/stock');
      atHub.getText().insert(0, 'b');
    }
    await sim.advance(30_000);
    expect(textOf(stock)).toBe(`ba${large}`);
    await stock.close();
    expect(await read(hub, 'shared/stock')).toBe('ba');
    expect([problemOf(shop), shop.health().ready]).toEqual([expect.stringContaining("'shared/stock'"), true]);
    expect((await hub.links.list())[0]?.report?.findings).toMatchObject([{ check: 'documents' }]);
    await hub.links.setGrant('shop-0', shared);
    await sim.advance(10_000);
    expect([await read(hub, 'shared/stock'), problemOf(shop)]).toEqual([`ba${large}`, undefined]);
  });

  it('counts the documents of all users of a site against its storedBytes', async () => {
    await using sim = await chain({ ...shared, limits: { storedBytes: 25_000 } });
    const [hub, shop] = sim.nodes;
    for (const user of ['ada', 'bob', 'cy']) {
      await writeAs(shop, user, `shared/${user}`, 'x'.repeat(10_000));
      await sim.advance(5_000);
    }
    expect([await read(hub, 'shared/cy'), problemOf(shop)]).toEqual(['', expect.stringContaining('storedBytes')]);
  });

  it('while the site is banned, which gets nothing either', async () => {
    await using sim = await chain(shared);
    const [hub, shop] = sim.nodes;
    await hub.access.ban('link:shop-0');
    await sim.advance(2_000);
    await write(hub, 'shared/1', 'a');
    await write(shop, 'shared/2', 'b');
    await sim.advance(60_000);
    expect([await heldBy(shop), await read(hub, 'shared/2')]).toEqual([['shared/2'], '']);
    await hub.access.unban('link:shop-0');
    await sim.advance(900_000);
    expect([await heldBy(shop), await read(hub, 'shared/2')]).toEqual([['shared/1', 'shared/2'], 'b']);
  });
});

describe('a deletion', () => {
  it('closes the document at a site, and voids the edits of one that was away', async () => {
    await using sim = await chain(shared, shared);
    const [hub, near, away] = sim.nodes;
    await write(hub, 'shared/stock', 'a');
    const stock = await near.documents.open('shared/stock');
    await sim.advance(2_000);
    await cutOff(sim, away);
    await write(away, 'shared/stock', 'b');
    await hub.documents.delete('shared/stock');
    await sim.advance(2_000);
    await expect(stock.saved()).rejects.toMatchObject({ data: { reason: 'deleted' } });
    await write(near, 'shared/stock', 'c');
    await heal(sim);
    for (const node of [near, away]) expect(await readAlone(sim, node, 'shared/stock')).toEqual(['c']);
    expect(await read(hub, 'shared/stock')).toBe('c');
  });

  it.each(['closed', 'open'])('does not void what a site begins offline afterwards, and leaves %s', async (how) => {
    await using sim = await chain(shared);
    const [hub, shop] = sim.nodes;
    await cutOff(sim, shop);
    await write(shop, 'shared/before', 'a');
    await sim.advance(1_000);
    for (const name of ['shared/before', 'shared/after']) await hub.documents.delete(name);
    await sim.advance(1_000);
    const after = await shop.documents.open('shared/after');
    type(after, 'b');
    if (how === 'closed') await after.close();
    await heal(sim);
    await write(hub, 'shared/after', 'c');
    await sim.advance(2_000);
    if (how === 'open') expect(textOf(after)).toBe('bc');
    await after.close();
    const back = keep(await sim.restart(shop));
    await write(back, 'shared/after', 'd');
    await sim.advance(60_000);
    expect([await heldBy(back), await read(hub, 'shared/before')]).toEqual([['shared/after'], '']);
    expect([await read(hub, 'shared/after'), await readAlone(sim, back, 'shared/after')]).toEqual(['bcd', ['bcd']]);
  });

  it('does not void what two tills begin offline afterwards, and edit together', async () => {
    const till = { zone: 'shop', link: { grant: shared }, logger };
    await using sim = await simulateMesh({ nodes: [{ logger }, till, till] });
    const [hub, ...tills] = sim.nodes;
    await hub.documents.delete('shared/stock');
    await sim.advance(10_000);
    sim.partition(tills);
    await sim.advance(120_000);
    const open = await Promise.all(tills.map((node) => keep(node).documents.open('shared/stock')));
    async function typeAtBoth(letters: string): Promise<void> {
      for (const [at, doc] of open.entries()) {
        type(doc, letters.charAt(at));
        await doc.saved();
        await sim.advance(1_000);
      }
    }
    await typeAtBoth('ab');
    await heal(sim);
    sim.partition(tills);
    await typeAtBoth('cd');
    await heal(sim);
    expect([await read(hub, 'shared/stock'), ...open.map(textOf)]).toEqual(['abcd', 'abcd', 'abcd']);
  });

  it('by a site needs manage and the link', async () => {
    await using sim = await chain(shared, { documents: [{ prefix: 'shared/', can: ['manage'] }] });
    const [hub, writer, manager] = sim.nodes;
    await write(hub, 'shared/stock', 'a');
    await expect(writer.documents.delete('shared/stock')).rejects.toMatchObject({ code: 'NOT_PERMITTED' });
    await cutOff(sim, manager);
    await expect(manager.documents.delete('shared/stock')).rejects.toMatchObject({ code: 'NOT_DELIVERED' });
    await heal(sim);
    expect(await manager.documents.delete('shared/stock')).toBe(true);
    await sim.advance(2_000);
    for (const node of sim.nodes) expect(await heldBy(node)).toEqual([]);
  });
});

describe('an erasure', () => {
  it.each(['hub', 'site'])("at the %s deletes a user's own documents everywhere, also unsent ones", async (where) => {
    await using sim = await chain(shared, shared);
    const [hub, shop, other] = sim.nodes;
    await writeAs(shop, 'ada', 'shared/ada/sent', 'a');
    for (const user of ['ada', 'bob']) await writeAs(shop, user, 'shared/ada/with-bob', user);
    await write(shop, 'shared/ada/of-the-program', 'c');
    await sim.advance(5_000);
    expect(await heldBy(other)).toHaveLength(3);
    await cutOff(sim, shop);
    await writeAs(shop, 'ada', 'shared/ada/unsent', 'd');
    const exported = await Array.fromAsync(shop.access.export('ada'));
    expect(exported.filter(({ value }) => value !== undefined).map(({ name }) => name)).toEqual([
      'shared/ada/sent',
      'shared/ada/unsent',
    ]);
    await (where === 'hub' ? hub : shop).access.erase('ada', { onAbsent: () => undefined });
    await heal(sim);
    for (const node of [shop, other])
      expect(await heldBy(node)).toEqual(['shared/ada/of-the-program', 'shared/ada/with-bob']);
    expect([await read(hub, 'shared/ada/sent'), await read(hub, 'shared/ada/unsent')]).toEqual(['', '']);
  });
});
