/**
 * Directories of single nodes, as releases leave them, and what a later version must find in each. They are kept
 * in `stored/` (`node scripts/store-releases.ts`).
 */
import assert from 'node:assert/strict';
import { mkdirSync, readdirSync, renameSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { pathToFileURL } from 'node:url';
import { restoreDataDir, restoreFromArchive } from '../../src/admin.ts';
import { verifyDecision } from '../../src/certificates.ts';
import { defineStateMachine, type MeshOptions } from '../../src/index.ts';
import { defineLedger, type Filled, hourMs } from './contents.ts';
import type { Holdings } from './holdings.ts';
import { freeAddress } from './hosts.ts';
import type { OpenCalls } from './open-calls.ts';
import type { Release } from './releases.ts';
import { type NodeSetup, RemoteNode } from './remote-node.ts';

/** The folder that holds everything, and the version and clock of the node that uses it. */
export interface Setup extends Pick<NodeSetup, 'from' | 'now'> {
  readonly folder: string;
  /** Default: the one that the node chooses in `folder`. */
  readonly dataDir?: string;
}

export interface Stored<Written = never> {
  readonly release: Release;
  write(setup: Setup): Promise<unknown>;
  read(setup: Setup, written: Written): Promise<void>;
}

const start = ({ folder, dataDir, ...version }: Setup, options: object = { dataDir }): RemoteNode =>
  new RemoteNode({ ...version, state: join(folder, 'state'), options });

/** Release d54ad5b0 kept nothing without these options. */
export const ownDirectory = ({ folder }: Pick<Setup, 'folder'>) => ({
  dataDir: join(folder, 'data'),
  coordination: { validators: ['self'] },
});

/** Leaves one set of everything in a checkpoint, and one in the log after it. */
async function fillTwice(node: RemoteNode): Promise<Filled[]> {
  const early = await node.call('fill', 'early');
  await node.call('count', 128);
  return [early, await node.call('fill', 'late')];
}

async function checkAll(node: RemoteNode, written: readonly Filled[], wasKilled: boolean): Promise<void> {
  for (const filled of wasKilled ? written : []) await node.call('checkHeld', filled);
  for (const filled of written) {
    await node.call('check', filled);
    const trust = { mesh: 'default', validators: [filled.node], f: 0 };
    assert.equal(verifyDecision(filled.certificate, trust).value, filled.tag);
  }
  assert.equal(node.logged, '');
}

/** A node of bfe389bf or later with default options, so in `MESH/node-1` of the state directory. */
const byDefault = {
  release: 'bfe389bf',
  async write(setup: Setup) {
    await using node = start(setup);
    await node.call('fillWork');
    return await fillTwice(node);
  },
  async read(setup: Setup, written: Filled[]) {
    await using node = start(setup);
    await checkAll(node, written, true);
    await node.call('checkWork');
  },
} as const satisfies Stored;

/** Leaves everything that a process can hold or wait for in a checkpoint, and again in the log after it. */
export const withHoldings = {
  release: '40d65591',
  async write(setup: Setup) {
    await using node = start(setup);
    await node.call('fillWork');
    const fillAll = async (tag: string) => {
      const holdings = await node.call('hold', { tag: `held-${tag}`, leaseMs: hourMs });
      await node.call('awaitOwn', holdings);
      return { holdings, filled: await node.call('fill', tag) };
    };
    const early = await fillAll('early');
    await node.call('count', 128);
    return [early, await fillAll('late')];
  },
  async read(setup: Setup, written: { holdings: Holdings; filled: Filled }[]) {
    await using node = start(setup);
    for (const { holdings } of written) await node.call('checkLeft', holdings);
    await checkAll(
      node,
      written.map(({ filled }) => filled),
      true,
    );
    for (const { holdings } of written) await node.call('takeOver', holdings);
    await node.call('checkWork');
  },
} as const satisfies Stored;

const adminOf = ({ from = '' }: Setup) => import(pathToFileURL(join(from, 'dist/admin.js')).href);

async function replaceByBackup(setup: Setup): Promise<string> {
  const backup = join(setup.folder, 'backup');
  await (await adminOf(setup)).backupDataDir(join(setup.folder, 'state/default/node-1'), backup);
  rmSync(join(setup.folder, 'state'), { recursive: true });
  return backup;
}

/** The same directory, carried over in a backup that its release has made. */
const backupOf = ({ release, write, read }: Stored): Stored => ({
  release,
  async write(setup) {
    const written = await write(setup);
    await replaceByBackup(setup);
    return written;
  },
  async read(setup, written) {
    const dataDir = join(setup.folder, 'restored');
    await restoreDataDir(join(setup.folder, 'backup'), dataDir, { validator: 'alone' });
    await read({ ...setup, dataDir }, written);
  },
});

export const encryptionKey = '5e'.repeat(32);
/** The size of a value that is large enough to move to the archive. */
export const coldBytes = 40_000;
export const archiveIn = (folder: string) => ({ url: join(folder, 'archive'), coldAfterMs: 1_000 });

/** A node whose archive has the only copy of a value. `kept` says whether its directory has survived too. */
const archived = (kept: 'both' | 'archive', secret: { readonly encryptionKey?: string }): Stored => ({
  release: 'ca58568b',
  async write(setup) {
    await using node = start(setup, { ...secret, archive: archiveIn(setup.folder) });
    await node.call('fillWork');
    await node.call('fillValue', coldBytes);
    const early = await node.call('openCalls', 'early');
    await node.call('count', 128);
    const late = await node.call('openCalls', 'late');
    await node.call('awaitArchive');
    await node.kill();
    if (kept === 'archive') rmSync(join(setup.folder, 'state'), { recursive: true });
    return [early, late];
  },
  async read(setup, written: OpenCalls[]) {
    const archive = archiveIn(setup.folder);
    const dataDir = kept === 'archive' ? join(setup.folder, 'restored') : undefined;
    if (dataDir !== undefined) {
      const machines = [defineLedger(defineStateMachine)];
      assert.deepEqual((await restoreFromArchive(archive.url, dataDir, { ...secret, machines })).losses, []);
    }
    await using node = start(setup, { ...secret, archive, dataDir });
    assert.equal(await node.call('count', 1), 129);
    await node.call('checkValue', coldBytes);
    await node.call('checkWork');
    for (const calls of written) await node.call('finishCalls', calls);
  },
});

/** The root and a home, each on one node. They find each other on the ports that they are given at each start. */
async function withHome<T>(setup: Setup, use: (office: RemoteNode) => Promise<T>): Promise<T> {
  const address = await freeAddress();
  await using office = start(setup, { ...ownDirectory(setup), listen: [address] });
  await office.call('joinTeam', false);
  const folder = join(setup.folder, 'eu');
  await using host = start({ ...setup, folder }, { home: 'eu', dataDir: join(folder, 'data'), bootstrap: [address] });
  await host.call('joinTeam', true);
  return await use(office);
}

const teamInHome: Stored = {
  release: '9a22271f',
  write: (setup) =>
    withHome(setup, async (office) => {
      await office.call('openTeamWork', 'early');
      await office.call('learn');
      for (let sale = 1; sale <= 40; sale++) await office.call('sell', { till: 'a', key: `sale-${sale}` });
      await office.call('openTeamWork', 'late');
      return ['early', 'late'];
    }),
  read: (setup, tags: string[]) =>
    withHome(setup, async (office) => {
      await office.call('checkLearnt');
      assert.equal(await office.call('trials'), 30);
      assert.equal(await office.call('sell', { till: 'a', key: 'sale-7' }), 7);
      assert.equal(await office.call('sell', { till: 'a', key: 'next' }), 41);
      for (const tag of tags) await office.call('finishTeamWork', tag);
    }),
};

const withMail: Stored = {
  release: 'da49738e',
  async write(setup) {
    await using node = start(setup);
    await node.call('hostMail');
    await node.call('openMail', 'early');
    await node.call('count', 128);
    await node.call('openMail', 'late');
    return ['early', 'late'];
  },
  async read({ now = Date.now(), ...setup }, tags: string[]) {
    await using node = start({ ...setup, now });
    await node.call('hostMail');
    for (const tag of tags) await node.call('finishMail', tag);
    await node.stop();
    await using later = start({ ...setup, now: now + 2 * hourMs });
    await later.call('hostMail');
    for (const tag of tags) await later.call('expectItems', [tag, 'first', 'waiting', 'failed', 'delayed']);
  },
};

type Link = MeshOptions['link'];

/** A site stores the address of its hub. So the port is fixed, below those that the system gives out. */
const startHub = (setup: Setup) => start(setup, { acceptLinks: ['127.0.0.1:24710'] });
const startSite = (setup: Setup, link: Link) =>
  start({ ...setup, folder: join(setup.folder, 'site') }, { mode: 'hybrid', link });

const siteWithBacklog = (release: Release, admit: (hub: RemoteNode) => Promise<Link>): Stored => ({
  release,
  async write(setup) {
    await using hub = startHub(setup);
    await hub.call('hostMail');
    const link = await admit(hub);
    await using site = startSite(setup, link);
    await site.call('hostKiosk');
    await site.call('sellAtKiosk', 'tea');
    await hub.call('expectItems', ['sales', 'tea']);
    await hub.kill();
    for (const item of ['coffee', 'cake']) await site.call('sellAtKiosk', item);
    return link;
  },
  async read(setup, link: Link) {
    await using hub = startHub(setup);
    await hub.call('hostMail');
    await using site = startSite(setup, link);
    await site.call('hostKiosk');
    await site.call('sellAtKiosk', 'bun');
    await hub.call('expectItems', ['sales', 'tea', 'coffee', 'cake', 'bun']);
  },
});

const operated: Stored = {
  release: 'd0f56c56',
  async write(setup) {
    await using node = start(setup);
    await node.call('hostOperated');
    await node.call('operate', 'early');
    await node.call('count', 128);
    await node.call('operate', 'late');
    // Only a clean stop reports what the budget has spent last.
    await node.stop();
    return ['early', 'late'];
  },
  async read(setup, tags: string[]) {
    await using node = start(setup);
    await node.call('hostOperated');
    for (const tag of tags) await node.call('checkOperated', tag);
    await node.call('expireBaskets');
  },
};

const parked: Stored = {
  release: 'f4040973',
  async write(setup) {
    await using node = start(setup);
    await node.call('hostParked', true);
    return await node.call('park');
  },
  async read(setup, keys: Record<string, string>) {
    await using node = start(setup);
    await node.call('hostParked', false);
    await node.call('finishParked', keys);
  },
};

const startOffice = (setup: Setup, address: string) => start(setup, { ...ownDirectory(setup), listen: [address] });
function startTill(setup: Setup, address: string, options: object = {}): RemoteNode {
  const folder = join(setup.folder, 'till');
  const member = { mode: 'hybrid', zone: 'shop', dataDir: join(folder, 'data'), bootstrap: [address] };
  return start({ ...setup, folder }, { ...member, ...options });
}

/** Both nodes have unsent entries, of which one has arrived without an answer. The till has held only its zone. */
const withOutboxes: Stored = {
  release: 'f4040973',
  async write(setup) {
    const address = await freeAddress();
    await using office = startOffice(setup, address);
    await office.call('openDesk', true);
    await office.call('prepareOffice');
    await using till = startTill(setup, address, { replicate: 'zone' });
    const taken = await till.call('sendUnanswered');
    await till.kill();
    await office.call('answerAtDesk');
    await office.stop();
    await using offline = startTill(setup, address, { replicate: 'zone' });
    await offline.call('keepOffline', taken);
  },
  async read(setup) {
    const address = await freeAddress();
    await using till = startTill(setup, address);
    assert.equal(await till.call('outboxFinding', true), '6 entries of an outbox have not been delivered yet');
    await using office = startOffice(setup, address);
    await office.call('openDesk', false);
    await till.call('outboxFinding', false);
    await till.call('checkDelivered');
    assert.equal(await office.call('audit'), 'report');
    await till.call('seesAuditor');
    assert.doesNotMatch(till.logged + office.logged, /undelivered/);
  },
};

/** A lone validator that its release has restored, so the log has the command `restored`. */
const restoredAlone: Stored = {
  release: 'da49738e',
  async write(setup) {
    await using first = start(setup);
    await first.call('count', 1);
    await first.kill();
    const backup = await replaceByBackup(setup);
    const dataDir = join(setup.folder, 'restored');
    await (await adminOf(setup)).restoreDataDir(backup, dataDir, { validator: 'alone' });
    rmSync(backup, { recursive: true });
    await using node = start({ ...setup, dataDir });
    await node.call('hostMail');
    await node.call('openMail', 'restored');
  },
  read: (setup) => withMail.read({ ...setup, dataDir: join(setup.folder, 'restored') }, ['restored'] as never),
};

export const stored: Readonly<Record<string, Stored>> = {
  'd54ad5b0-killed': {
    release: 'd54ad5b0',
    async write(setup) {
      await using node = start(setup, ownDirectory(setup));
      return await fillTwice(node);
    },
    async read(setup, written: Filled[]) {
      await using node = start(setup, ownDirectory(setup));
      await checkAll(node, written, true);
      assert.equal(await node.call('count', 1), 129);
    },
  },
  'd54ad5b0-before-a-checkpoint': {
    release: 'd54ad5b0',
    async write(setup) {
      await using node = start(setup, ownDirectory(setup));
      const filled = await node.call('fill', 'only');
      assert.equal((await node.call('status')).replica?.stable, 0);
      await node.stop();
      return [filled];
    },
    async read(setup, written: Filled[]) {
      await using node = start(setup, ownDirectory(setup));
      await checkAll(node, written, false);
    },
  },
  'bfe389bf-killed': byDefault,
  'bfe389bf-joined': {
    release: 'bfe389bf',
    async write(setup) {
      await using node = start(setup);
      const filled = await node.call('fill', 'only');
      await node.stop();
      // That release chose `joined` only if the first address of its list was another machine's. The layout is the same.
      const mesh = join(setup.folder, 'state/default');
      const names = readdirSync(mesh);
      mkdirSync(join(mesh, 'joined'), { mode: 0o700 });
      for (const name of names) renameSync(join(mesh, name), join(mesh, 'joined', name));
      writeFileSync(join(mesh, 'joined/seat'), join(mesh, 'joined/node-1'));
      return [filled];
    },
    async read(setup, written: Filled[]) {
      await using node = start(setup);
      await checkAll(node, written, false);
    },
  },
  'bfe389bf-hybrid': {
    release: 'bfe389bf',
    async write(setup) {
      await using node = start(setup, { mode: 'hybrid', zone: 'shop' });
      return await node.call('fillZone');
    },
    async read(setup, written) {
      await using node = start(setup, { mode: 'hybrid', zone: 'shop' });
      await node.call('checkZone', written);
    },
  },
  'bfe389bf-backup': backupOf(byDefault),
  '40d65591-killed': withHoldings,
  '40d65591-backup': backupOf(withHoldings),
  'ca58568b-killed': { ...withHoldings, release: 'ca58568b' },
  'ca58568b-backup': backupOf({ ...withHoldings, release: 'ca58568b' }),
  'ca58568b-encrypted': archived('both', { encryptionKey }),
  'ca58568b-archive': archived('archive', {}),
  'ca58568b-encrypted-archive': archived('archive', { encryptionKey }),
  '9a22271f-killed': { ...withHoldings, release: '9a22271f' },
  '9a22271f-backup': backupOf({ ...withHoldings, release: '9a22271f' }),
  '9a22271f-encrypted': { ...archived('both', { encryptionKey }), release: '9a22271f' },
  '9a22271f-archive': { ...archived('archive', {}), release: '9a22271f' },
  '9a22271f-home': teamInHome,
  'da49738e-killed': { ...withHoldings, release: 'da49738e' },
  'da49738e-backup': backupOf({ ...withHoldings, release: 'da49738e' }),
  'da49738e-encrypted': { ...archived('both', { encryptionKey }), release: 'da49738e' },
  'da49738e-archive': { ...archived('archive', {}), release: 'da49738e' },
  'da49738e-home': { ...teamInHome, release: 'da49738e' },
  'da49738e-mail': withMail,
  'da49738e-site': siteWithBacklog('da49738e', (hub) => hub.call('inviteKiosk')),
  'da49738e-restored': restoredAlone,
  'd0f56c56-killed': { ...withHoldings, release: 'd0f56c56' },
  'd0f56c56-backup': backupOf({ ...withHoldings, release: 'd0f56c56' }),
  'd0f56c56-encrypted': { ...archived('both', { encryptionKey }), release: 'd0f56c56' },
  'd0f56c56-archive': { ...archived('archive', {}), release: 'd0f56c56' },
  'd0f56c56-home': { ...teamInHome, release: 'd0f56c56' },
  'd0f56c56-mail': { ...withMail, release: 'd0f56c56' },
  'd0f56c56-site': siteWithBacklog('d0f56c56', async (hub) => ({
    invitation: await hub.call('keyForKiosks'),
    name: 'corner',
  })),
  'd0f56c56-restored': { ...restoredAlone, release: 'd0f56c56' },
  'd0f56c56-operated': operated,
  'f4040973-killed': { ...withHoldings, release: 'f4040973' },
  'f4040973-backup': backupOf({ ...withHoldings, release: 'f4040973' }),
  'f4040973-encrypted': { ...archived('both', { encryptionKey }), release: 'f4040973' },
  'f4040973-archive': { ...archived('archive', {}), release: 'f4040973' },
  'f4040973-home': { ...teamInHome, release: 'f4040973' },
  'f4040973-mail': { ...withMail, release: 'f4040973' },
  'f4040973-site': siteWithBacklog('f4040973', (hub) => hub.call('inviteKiosk')),
  'f4040973-operated': { ...operated, release: 'f4040973' },
  'f4040973-parked': parked,
  'f4040973-outbox': withOutboxes,
};
