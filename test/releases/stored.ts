/**
 * Directories of single nodes, as releases leave them, and what a later version must find in each. They are written
 * anew by `stored.test.ts`, and kept in `stored/` for the quick tests (`node scripts/store-releases.ts`).
 */
import assert from 'node:assert/strict';
import { mkdirSync, readdirSync, renameSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { pathToFileURL } from 'node:url';
import { restoreDataDir } from '../../src/admin.ts';
import { verifyDecision } from '../../src/certificates.ts';
import type { Filled } from './contents.ts';
import type { Release } from './releases.ts';
import { type NodeSetup, RemoteNode } from './remote-node.ts';

/** The folder that holds everything, and the version and clock of the node that uses it. */
export interface Place extends Pick<NodeSetup, 'from' | 'now'> {
  readonly folder: string;
}

export interface Stored<Written = never> {
  readonly release: Release;
  write(place: Place): Promise<unknown>;
  read(place: Place, written: Written): Promise<void>;
}

const start = ({ folder, ...version }: Place, options: object = {}): RemoteNode =>
  new RemoteNode({ ...version, state: join(folder, 'state'), options });

/** Release d54ad5b0 kept nothing without these options. */
export const ownDirectory = ({ folder }: Pick<Place, 'folder'>) => ({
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
export const byDefault = {
  release: 'bfe389bf',
  async write(place: Place) {
    await using node = start(place);
    await node.call('fillWork');
    return await fillTwice(node);
  },
  async read(place: Place, written: Filled[]) {
    await using node = start(place);
    await checkAll(node, written, true);
    await node.call('checkWork');
  },
} as const satisfies Stored;

export const stored: Readonly<Record<string, Stored>> = {
  'd54ad5b0-killed': {
    release: 'd54ad5b0',
    async write(place) {
      await using node = start(place, ownDirectory(place));
      return await fillTwice(node);
    },
    async read(place, written: Filled[]) {
      await using node = start(place, ownDirectory(place));
      await checkAll(node, written, true);
      assert.equal(await node.call('count', 1), 129);
    },
  },
  'd54ad5b0-before-a-checkpoint': {
    release: 'd54ad5b0',
    async write(place) {
      await using node = start(place, ownDirectory(place));
      const filled = await node.call('fill', 'only');
      assert.equal((await node.call('status')).replica?.stable, 0);
      await node.stop();
      return [filled];
    },
    async read(place, written: Filled[]) {
      await using node = start(place, ownDirectory(place));
      await checkAll(node, written, false);
    },
  },
  'bfe389bf-killed': byDefault,
  'bfe389bf-joined': {
    release: 'bfe389bf',
    async write(place) {
      await using node = start(place);
      const filled = await node.call('fill', 'only');
      await node.stop();
      // That release chose `joined` only if the first address of its list was another machine's. The layout is the same.
      const mesh = join(place.folder, 'state/default');
      const names = readdirSync(mesh);
      mkdirSync(join(mesh, 'joined'), { mode: 0o700 });
      for (const name of names) renameSync(join(mesh, name), join(mesh, 'joined', name));
      writeFileSync(join(mesh, 'joined/seat'), join(mesh, 'joined/node-1'));
      return [filled];
    },
    async read(place, written: Filled[]) {
      await using node = start(place);
      await checkAll(node, written, false);
    },
  },
  'bfe389bf-hybrid': {
    release: 'bfe389bf',
    async write(place) {
      await using node = start(place, { mode: 'hybrid', zone: 'shop' });
      return await node.call('fillZone');
    },
    async read(place, written) {
      await using node = start(place, { mode: 'hybrid', zone: 'shop' });
      await node.call('checkZone', written);
    },
  },
  'bfe389bf-backup': {
    release: 'bfe389bf',
    async write(place) {
      const written = await byDefault.write(place);
      const { backupDataDir } = await import(pathToFileURL(join(place.from ?? '', 'dist/admin.js')).href);
      await backupDataDir(join(place.folder, 'state/default/node-1'), join(place.folder, 'backup'));
      rmSync(join(place.folder, 'state'), { recursive: true });
      return written;
    },
    async read(place, written: Filled[]) {
      const dataDir = join(place.folder, 'restored');
      await restoreDataDir(join(place.folder, 'backup'), dataDir, { validator: 'alone' });
      await using node = start(place, { dataDir });
      await checkAll(node, written, true);
      await node.call('checkWork');
    },
  },
};
