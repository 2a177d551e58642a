/** Real devices that sell while their hub never answers, and then start with another name or setting. */
import { rm } from 'node:fs/promises';
import { expect, it, onTestFinished, vi } from 'vitest';
import { createIdentity } from '../../src/base/identity/identity.ts';
import { encodeInvitation } from '../../src/features/links/wire/invitation.ts';
import { createMesh, defineAgent, type Mesh, type MeshOptions } from '../../src/index.ts';
import { directory, quiet } from './mesh-nodes.ts';

const hub = { mesh: 'office', addresses: [], hubKey: createIdentity().id, generation: 0, secret: new Uint8Array(32) };
const [key, invited] = [encodeInvitation({ ...hub, prefix: '' }), (name: string) => encodeInvitation({ ...hub, name })];
const listen = ['127.0.0.1:0'];

const ledger = defineAgent({ name: 'ledger', actions: { book: (_, sale: number) => sale } });
const till = defineAgent({
  name: 'till',
  home: 'byKey',
  actions: { sell: ({ send }, sale: number) => void send(ledger, 'all').book(sale) },
});

async function newMachine(): Promise<void> {
  vi.stubEnv('QUORATE_STATE_DIR', await directory());
  onTestFinished(() => void vi.unstubAllEnvs());
}

/** Resolves with the data directory. */
async function sell(sales: number, options: MeshOptions): Promise<string> {
  await using mesh = await createMesh({ logger: quiet, ...options });
  const one = mesh.agents.host(till).get(mesh.links.site as string);
  await mesh.coordination.counter('starts', { scope: 'home' }).add(1);
  for (let sale = 0; sale < sales; sale++) await one.sell(sale);
  return mesh.status().dataDir as string;
}

/** Resolves with what a start logs about stranded work. */
async function toldAtStart(options: MeshOptions): Promise<string[]> {
  const said: string[] = [];
  await using _ = await createMesh({ ...options, logger: { ...quiet, warn: (text) => void said.push(text) } });
  return said.filter((text) => text.includes('no process runs it'));
}

const findingOf = (mesh: Mesh) => mesh.health().findings.find(({ check }) => check === 'stranded');
const shop = { link: invited('shop') };
const twoSales = expect.stringMatching(/'shop' of the mesh 'default' .* has 2 unsent messages.* mode 'hybrid'/);

const otherGroups: [string, MeshOptions][] = [
  ['another mesh name', { ...shop, mesh: 'tills' }],
  ["mode: 'cluster'", { ...shop, mode: 'cluster', listen }],
  ['no link, and the host name as its zone', { mode: 'hybrid', listen }],
];

it.each<[string, MeshOptions]>([
  ['a name for its enrolment key', { link: { invitation: key, name: 'shop-7' } }],
  ['an invitation for another name', { link: invited('shop-7') }],
  ['an enrolment key in another mesh', { link: key, mesh: 'tills' }],
  ...otherGroups,
])('a device names the sales that it leaves behind with %s', async (_, changed) => {
  await newMachine();
  await sell(2, shop);
  expect(await toldAtStart(changed)).toEqual([twoSales]);
});

it.each(otherGroups)('so does one with a dataDir and %s, and it finds them again', async (_, changed) => {
  await newMachine();
  const dataDir = await directory();
  await sell(2, { ...shop, dataDir });
  for (const _start of [1, 2]) expect(await toldAtStart({ ...changed, dataDir })).toEqual([twoSales]);
  await using asBefore = await createMesh({ ...shop, dataDir, logger: quiet });
  expect((await asBefore.links.list())[0]?.backlog.outgoing).toBe(2);
});

it('so does one with another dataDir', async () => {
  await newMachine();
  await sell(2, { ...shop, dataDir: await directory() });
  expect(await toldAtStart({ ...shop, dataDir: await directory() })).toEqual([twoSales]);
});

it('the same dataDir refuses another name, and carries on with another hub or as a member', async () => {
  await newMachine();
  const dataDir = await directory();
  await sell(2, { ...shop, dataDir });
  await expect(toldAtStart({ link: invited('shop-7'), dataDir })).rejects.toThrow(/an invitation for 'shop'/);
  const link = encodeInvitation({ ...hub, hubKey: createIdentity().id, name: 'shop' });
  for (const options of [{ link }, { mode: 'hybrid', zone: 'shop', listen } as const]) {
    await using mesh = await createMesh({ ...options, dataDir, logger: quiet });
    await vi.waitFor(() => expect(mesh.health().channels).toMatchObject([{ backlog: 2 }]), 30_000);
  }
});

it('nothing is said of data without unsent work, or of a site that runs', async () => {
  await newMachine();
  await sell(0, { link: invited('idle') });
  await sell(2, shop);
  await using _ = await createMesh({ ...shop, logger: quiet });
  expect(await toldAtStart({ link: invited('shop-7') })).toEqual([]);
});

it('health warns until the work is given up, and says if it cannot read it', async () => {
  await newMachine();
  const former = await sell(1, { ...shop, encryptionKey: 'ab'.repeat(32) });
  await using mesh = await createMesh({ link: invited('shop-7'), logger: quiet });
  await vi.waitFor(() => expect(findingOf(mesh)?.found).toMatch(/may have unsent work, but cannot be read/), 30_000);
  expect(findingOf(mesh)?.advice).toContain(`delete ${former}.`);
  await rm(former, { recursive: true });
  await vi.waitFor(() => expect(findingOf(mesh)).toBeUndefined(), 60_000);
}, 120_000);

it('a directory with unsent documents starts only with its link, until they are given up', async () => {
  await newMachine();
  const dataDir = await directory();
  {
    await using mesh = await createMesh({ logger: quiet, ...shop, dataDir });
    mesh.documents.keep({ prefix: 'stock' });
    (await mesh.documents.open('stock', { waitMs: 0 })).getText().insert(0, 'tea');
  }
  const member = { mode: 'hybrid', zone: 'shop', listen, dataDir } as const;
  for (const options of [member, { ...shop, mode: 'cluster', listen, dataDir } as const])
    await expect(toldAtStart(options)).rejects.toThrow(/has 1 document that the hub may lack/);
  await rm(`${dataDir}/linked`);
  expect(await toldAtStart(member)).toEqual([]);
});

it('a device names the documents that it has kept, and not handed in', async () => {
  await newMachine();
  await sell(0, shop);
  {
    await using mesh = await createMesh({ logger: quiet, ...shop });
    mesh.documents.keep({ prefix: 'stock' });
    for (const name of ['stock', 'diary']) (await mesh.documents.open(name, { waitMs: 0 })).getText().insert(0, 'tea');
  }
  expect(await toldAtStart({ link: invited('shop-7') })).toEqual([expect.stringContaining('has 1 unsent document,')]);
});
