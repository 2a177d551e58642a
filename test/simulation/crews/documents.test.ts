/** Documents cross between the neighbours of a crew, within its grant, with no hub in reach. */
import { describe, expect, it, vi } from 'vitest';
import * as Y from 'yjs';
import { digestOf } from '../../../src/crdt/documents/digest.ts';
import { meetRequest } from '../../../src/features/links/documents/requests.ts';
import { LinkRouter } from '../../../src/features/links/node/router.ts';
import type { CrewGrant, Mesh } from '../../../src/index.ts';
import type { Request } from '../../../src/protocols/documents/closed/meeting.ts';
import { SimulatedMachine } from '../../../src/testing/simulated-machine.ts';
import type { SimulatedNodeOptions } from '../../../src/testing.ts';
import { bytesOf, heldBy, problemOf, read, readAlone, textOf, type, write } from '../documents/notes.ts';
import { seam, until } from '../links/bare-link.ts';
import { device, shop, siteOf } from './shop.ts';

type Permissions = NonNullable<CrewGrant['documents']>;
const orders: Permissions = [{ prefix: 'orders/', can: ['read', 'write'] }];
const withHub = (zone: string, documents = orders) => device(zone, { grant: { documents } });
/** Each site writes below its own name, and reads all. */
const takings: Permissions = [
  { prefix: 'takings/{site}/', can: ['read', 'write'] },
  { prefix: 'takings/', can: ['read'] },
];

/** Each device keeps all documents, unless `prefixOf` says otherwise. */
async function crew(
  given: readonly (string | SimulatedNodeOptions)[],
  grant: CrewGrant = { documents: orders },
  prefixOf: (at: number) => string | undefined = () => '',
) {
  const world = await shop(given, { crews: { shop: grant } });
  const keep = (mesh: Mesh, prefix: string | undefined): Mesh => {
    if (prefix !== undefined) mesh.documents.keep({ prefix });
    return mesh;
  };
  for (const [at, mesh] of world.devices.entries()) keep(mesh, prefixOf(at));
  await world.sim.advance(1_000);
  return { ...world, restart: async (mesh: Mesh) => keep(world.deploy(await world.sim.restart(mesh)), '') };
}

/** Records the requests for documents that any node sends over a link. */
function recordRequests() {
  const spy = vi.spyOn(LinkRouter.prototype, 'follow');
  const all = () => spy.mock.calls.filter(([, { name }]) => name.startsWith('documents.'));
  return { all, [Symbol.dispose]: () => spy.mockRestore() };
}

/** Sends a request of a meeting as a program could that does not keep to the rules. */
function meet(from: Mesh, to: Mesh, request: Request): Promise<unknown> {
  const links = seam(from);
  const keeps = [{ start: '', isExact: false }];
  return links.ask(siteOf(to), meetRequest, { device: links.nearby?.device as string, request, keeps });
}

function swapOf(name: string, text: string, position?: number): Request {
  const doc = new Y.Doc();
  doc.getText().insert(0, text);
  const [update, vector] = [Y.encodeStateAsUpdate(doc), Y.encodeStateVector(doc)];
  return { kind: 'swap', name, changes: { update, vector, digest: digestOf(name, doc), validThrough: 0, position } };
}

it('edits and counters merge within half a second, open or closed, while the hub is off', async () => {
  await using world = await crew(['a', 'b', 'c']);
  const { sim, office, devices } = world;
  const [a, b, c] = devices;
  sim.crash(office);
  const [ofA, ofB] = [await a.documents.open('orders/1'), await b.documents.open('orders/1')];
  type(ofA, 'tea');
  for (const doc of [ofA, ofB]) doc.getCounter('cups').add(2);
  await sim.advance(500);
  expect([textOf(ofB), ofA.getCounter('cups').value, ofB.getCounter('cups').value]).toEqual(['tea', 4, 4]);
  expect(await readAlone(sim, c, 'orders/1')).toEqual(['tea']);
  for (const mesh of devices) expect(problemOf(mesh)).toBeUndefined();
});

it('synced and open do not wait for the next offer, and a device that was off catches up', async () => {
  await using world = await crew(['a', 'b', 'c']);
  const { sim, office, devices } = world;
  const [a, b, c] = devices;
  await Promise.all([office.stop(), c.stop()]);
  const doc = await a.documents.open('orders/1');
  type(doc, 'x');
  await doc.synced();
  expect(await heldBy(b)).toEqual(['orders/1']);
  type(doc, 'y');
  expect(await read(b, 'orders/1')).toBe('xy');
  await write(a, 'orders/2', 'z');
  await b.documents.keep({ prefix: 'orders/' }).synced();
  expect(await heldBy(b)).toEqual(['orders/1', 'orders/2']);
  await a.stop();
  const again = await world.restart(c);
  await sim.advance(2_000);
  expect(await readAlone(sim, again, 'orders/1', 'orders/2')).toEqual(['xy', 'z']);
});

it("an edit reaches the hub through a neighbour, and the hub's comes back that way", async () => {
  await using world = await crew([withHub('a'), withHub('b')]);
  const { sim, office, devices } = world;
  const [a] = devices;
  sim.partition([office], [a]);
  await sim.advance(60_000);
  await write(a, 'orders/1', 'x');
  await sim.advance(5_000);
  await write(office, 'orders/1', 'y');
  await sim.advance(1_000);
  expect(await readAlone(sim, a, 'orders/1')).toEqual(['xy']);
});

it('each device of a site takes part, whatever the others keep', async () => {
  await using world = await crew(['a', 'b', 'b', 'b'], undefined, (at) => ['', 'orders/1', 'orders/2'][at]);
  const { sim, devices } = world;
  const [a, ...ofB] = devices;
  await sim.advance(30_000);
  for (const name of ['orders/1', 'orders/2', 'orders/3']) await write(a, name, 'x');
  await sim.advance(500);
  expect(await Promise.all(ofB.map(heldBy))).toEqual([['orders/1'], ['orders/2'], []]);
});

it('in a large crew an edit takes a few requests for each device, any topology converges, and rest costs nothing', async () => {
  const size = 16;
  await using world = await crew(Array.from({ length: size }, (_, at) => `till-${at}`));
  const { sim, office, devices } = world;
  const last = devices.at(-1) as Mesh;
  await office.stop();
  {
    using requests = recordRequests();
    await sim.advance(120_000);
    expect(requests.all()).toEqual([]);
    await write(last, 'orders/all', 'x');
    await sim.advance(500);
    for (const mesh of devices) expect(await heldBy(mesh)).toEqual(['orders/all']);
    expect(requests.all().length).toBeLessThan(9 * size);
  }
  const topologies: Record<string, (low: number, high: number) => boolean> = {
    cliques: (low, high) => low % 2 === high % 2 || high === 1,
    chain: (low, high) => high === low + 2 || high === 1,
    star: (low) => low === 0,
  };
  for (const [name, isConnected] of Object.entries(topologies)) {
    sim.heal();
    for (const [high, one] of devices.entries())
      sim.partition(
        [one],
        devices.slice(0, high).filter((_, low) => !isConnected(low, high)),
      );
    // The cuts have not been noticed yet.
    await write(last, `orders/${name}`, 'x');
    await sim.advance(240_000);
    for (const mesh of devices) expect(await heldBy(mesh)).toContain(`orders/${name}`);
  }
});

it('an idle crew writes nothing, and sends no more than it did without documents', async () => {
  using renewals = vi.spyOn(SimulatedMachine.prototype, 'renew');
  await using world = await crew(['a', 'b'], undefined, () => undefined);
  const { sim, devices } = world;
  const [a] = devices;
  // Each write that must reach the disk asks how long that takes.
  const flushes = vi.fn(() => 0);
  for (const machine of renewals.mock.contexts as SimulatedMachine[])
    if (machine.site !== undefined) Object.defineProperty(machine, 'writeMs', { get: flushes });
  async function idleCost(): Promise<{ flushes: number; bytes: number }> {
    await sim.advance(15 * 60_000);
    const before = bytesOf(a);
    flushes.mockClear();
    await sim.advance(10 * 60_000);
    return { flushes: flushes.mock.calls.length, bytes: bytesOf(a) - before };
  }
  const bare = await idleCost();
  for (const mesh of devices) mesh.documents.keep({ prefix: 'orders/' });
  for (const mesh of devices) type(await mesh.documents.open('orders/1'), 'x');
  await sim.advance(1_000);
  expect(flushes).toHaveBeenCalled();
  const { flushes: writes, bytes } = await idleCost();
  expect(writes).toBe(0);
  // A ping may fall on either side of the end.
  expect(bytes).toBeLessThanOrEqual(bare.bytes * 1.1);
});

describe('the grant', () => {
  it("lets only names cross that both keep and it names, and none of a site's own agents", async () => {
    const documents = [...orders, { prefix: 'till/' }];
    await using world = await crew(['a', 'b', 'c'], { documents }, (at) => ['', '', 'orders/2'][at]);
    const { sim, devices } = world;
    const [a, b, c] = devices;
    using requests = recordRequests();
    for (const name of ['orders/1', 'orders/2', 'secret', 'till/a/secret']) await write(a, name, 'x');
    await a.documents.keep({ prefix: 'secret' }).synced();
    await sim.advance(5_000);
    expect([await heldBy(b), await heldBy(c)]).toEqual([['orders/1', 'orders/2'], ['orders/2']]);
    expect(JSON.stringify(requests.all().map(([, , input]) => input))).not.toContain('secret');
    expect(await meet(b, a, { kind: 'compare', ranges: [['', null, true]] })).toEqual([
      { isCut: false, items: ['orders/1', 'orders/2'].map((name) => [name, expect.any(Number)]) },
    ]);
    await expect(meet(b, a, swapOf('secret', 'y'))).rejects.toMatchObject({ code: 'NOT_PERMITTED' });
    expect(await meet(b, a, swapOf('till/a/secret', 'y'))).toEqual({ generation: 0 });
    expect([await read(a, 'secret'), await read(a, 'till/a/secret')]).toEqual(['x', 'x']);
  });

  it("keeps a reader's edit at its site, whose health names it until it may write", async () => {
    await using world = await crew(['a', 'b', 'c'], { documents: takings });
    const { sim, office, devices } = world;
    const [a, b, c] = devices;
    const name = 'takings/a/monday';
    await write(a, name, 'x');
    await write(b, name, 'y');
    await expect(meet(b, c, swapOf(name, 'y'))).resolves.toEqual({ generation: 0 });
    await expect(meet(b, a, swapOf(name, 'y'))).rejects.toMatchObject({ code: 'NOT_PERMITTED' });
    await meet(b, a, { kind: 'offer', name, generation: 1 });
    await b.stop();
    const again = await world.restart(b);
    await sim.advance(2_000);
    expect(await Promise.all([a, again, c].map((mesh) => read(mesh, name)))).toEqual(['x', 'xy', 'x']);
    expect([a, again, c].map(problemOf)).toEqual([undefined, expect.stringContaining(`'${name}' stay`), undefined]);

    await office.links.crews.set('shop', { documents: [{ prefix: 'takings/' }] });
    await sim.advance(10_000);
    expect([problemOf(again), ...(await readAlone(sim, c, name))]).toEqual([undefined, 'xy']);
  });

  it.each(['maxBytes', 'storedBytes'])(
    'refuses changes beyond %s in either direction, until it is raised',
    async (limit) => {
      await using world = await crew(['a', 'b'], { documents: orders, limits: { [limit]: 2_000 } });
      const { sim, office, devices } = world;
      const [a, b] = devices;
      await write(a, 'orders/large', 'x'.repeat(3_000));
      await write(a, 'orders/small', 'x');
      await b.documents.keep({ prefix: 'orders/' }).synced();
      await sim.advance(1_000);
      expect(await heldBy(b)).toEqual(['orders/small']);
      expect(problemOf(a)).toMatch(new RegExp(`'orders/large' is not merged with the neighbour 'b'.*${limit}`));
      await office.links.crews.set('shop', { documents: orders });
      await sim.advance(10_000);
      expect([await heldBy(b), problemOf(a), problemOf(b)]).toEqual([
        ['orders/large', 'orders/small'],
        undefined,
        undefined,
      ]);
    },
  );

  it('leaves half of its requests to calls', async () => {
    await using world = await crew(
      ['a', 'b'],
      { documents: orders, limits: { requestsPerSecond: 4 } },
      (at) => [''][at],
    );
    const { sim, devices } = world;
    const [a, b] = devices;
    for (let at = 0; at < 60; at++) await write(a, `orders/${at}`, 'x');
    using requests = recordRequests();
    b.documents.keep({ prefix: '' });
    await sim.advance(10_000);
    expect(requests.all().filter(([to]) => to === 'b').length).toBeLessThanOrEqual(41);
    await until(sim, async () => (await heldBy(b)).length === 60);
  });
});

describe('a neighbour is not the hub', () => {
  it('so its word does not count that the hub has an edit', async () => {
    await using world = await crew([withHub('a'), withHub('b')]);
    const { sim, office, devices } = world;
    const [a, b] = devices;
    sim.partition([office]);
    await meet(b, a, swapOf('orders/1', 'x', 7));
    const doc = await a.documents.open('orders/1', { waitMs: 0 });
    await expect(doc.saved({ durable: true, timeoutMs: 1_000 })).rejects.toMatchObject({ code: 'TIMED_OUT' });
    sim.heal();
    await doc.saved({ durable: true, timeoutMs: 120_000 });
    expect(await read(office, 'orders/1')).toBe('x');
  });

  it('so it can neither date a deletion in the future, nor send what is no update', async () => {
    await using world = await crew(['a', 'b']);
    const [a, b] = world.devices;
    await write(a, 'orders/1', 'x');
    const swap = swapOf('orders/1', 'y') as Request & { kind: 'swap' };
    for (const request of [
      { kind: 'offer', name: 'orders/1', generation: 2 ** 52 } as const,
      { ...swap, changes: { ...swap.changes, update: Uint8Array.of(9, 9, 9) } },
    ])
      await expect(meet(b, a, request)).rejects.toMatchObject({ code: 'INVALID_ARGUMENT' });
    expect(await read(a, 'orders/1')).toBe('x');
  });

  it("but it passes the hub's deletion on, and does not undo one that it has missed", async () => {
    await using world = await crew([withHub('a'), 'b', 'c', withHub('d')]);
    const { sim, office, devices } = world;
    const [a, b, c, d] = devices;
    await write(office, 'orders/1', 'old');
    await sim.advance(1_000);
    for (const mesh of [c, d]) await mesh.stop();
    await office.documents.delete('orders/1');
    await sim.advance(1_000);
    expect([await heldBy(a), await heldBy(b)]).toEqual([[], []]);
    for (const mesh of [office, a]) await mesh.stop();
    const returned = [await world.restart(c), await world.restart(d)];
    await sim.advance(3_000);
    expect(await Promise.all([b, ...returned].map(heldBy))).toEqual([[], [], []]);
    await write(b, 'orders/1', 'new');
    const hub = await sim.restart(office);
    await sim.advance(90_000);
    expect(await read(hub, 'orders/1')).toBe('new');
  });
});

describe('a document that only the crew shares', () => {
  it('cannot be durable, and says so at once', async () => {
    await using world = await crew(['a']);
    const [a] = world.devices;
    await world.office.stop();
    const doc = await a.documents.open('orders/1');
    type(doc, 'x');
    const refusal = { code: 'NOT_PERMITTED', message: expect.stringContaining("Only the crew's grant") };
    await expect(doc.saved({ durable: true })).rejects.toMatchObject(refusal);
    await expect(a.documents.open('orders/2', { durable: true })).rejects.toMatchObject(refusal);
  });

  it('is deleted with manage and without the hub, also at a device that is off, and begins anew', async () => {
    const documents = [...orders, { name: 'orders/1', can: ['manage' as const] }];
    await using world = await crew(['a', 'b', 'c'], { documents });
    const { sim, office, devices } = world;
    const [first, b, c] = devices;
    await office.stop();
    for (const name of ['orders/1', 'orders/2']) await write(b, name, 'old');
    await sim.advance(500);
    await c.stop();
    await expect(first.documents.delete('orders/2')).rejects.toMatchObject({ code: 'NOT_PERMITTED' });
    await first.stop();
    const a = await world.restart(first);
    expect(await a.documents.delete('orders/1')).toBe(true);
    await sim.advance(2_000);
    expect([await heldBy(a), await heldBy(b)]).toEqual([['orders/2'], ['orders/2']]);
    await write(b, 'orders/1', 'new');
    const again = await world.restart(c);
    await sim.advance(2_000);
    expect(await Promise.all([a, b, again].map((mesh) => read(mesh, 'orders/1')))).toEqual(['new', 'new', 'new']);
  });

  it("is deleted at the site's other devices while no neighbour is on", async () => {
    await using world = await crew(['a', 'a'], { documents: [{ prefix: 'orders/', can: ['manage'] }] });
    const [one, other] = world.devices;
    await write(one, 'orders/1', 'x');
    await until(world.sim, async () => (await heldBy(other)).length > 0);
    await one.documents.delete('orders/1');
    await world.sim.advance(2_000);
    expect([await heldBy(one), await heldBy(other)]).toEqual([[], []]);
  });
});

it.each([
  ['the crew', device('a')],
  ['the hub too', withHub('a')],
])("an erasure without the hub deletes a user's own document at the neighbours, if %s grants it", async (_, first) => {
  await using world = await crew([first, 'b']);
  const { sim, office, devices } = world;
  const [a, b] = devices;
  for (const user of ['ada', 'bob']) {
    using visit = await a.documents.visit(`orders/${user}/cart`, { subject: user });
    const { changes } = swapOf('', 'x') as Request & { kind: 'swap' };
    visit.edit(changes.update);
  }
  await sim.advance(500);
  expect(await heldBy(b)).toHaveLength(2);
  await office.stop();
  await a.access.erase('ada', { onAbsent: () => undefined });
  await sim.advance(500);
  expect([await heldBy(a), await heldBy(b)]).toEqual([['orders/bob/cart'], ['orders/bob/cart']]);
  const hub = await sim.restart(office);
  await sim.advance(90_000);
  expect(await Promise.all([hub, a, b].map((mesh) => read(mesh, 'orders/ada/cart')))).toEqual(['', '', '']);
});
