/** Saved states of agents pass between the released commit and this one, in a mesh and on disk. */
import { join } from 'node:path';
import { pathToFileURL } from 'node:url';
import { beforeAll, expect, it, onTestFinished } from 'vitest';
import type { createMesh, Mesh, MeshOptions } from '../../src/index.ts';
import { add, hostCounters } from '../mesh/counters.ts';
import { addressOf, directory, meet, node, quiet } from '../mesh/mesh-nodes.ts';
import { releasedPackage } from './releases.ts';

let createReleased: typeof createMesh;

beforeAll(async () => {
  const entry = pathToFileURL(join(await releasedPackage('bfe389bf'), 'dist/index.js'));
  createReleased = (await import(/* @vite-ignore */ entry.href)).createMesh;
}, 900_000);

async function released(options: MeshOptions): Promise<Mesh> {
  const mesh = await createReleased({ mode: 'cluster', logger: quiet, ...options });
  onTestFinished(() => mesh.stop());
  return mesh;
}

it('an agent moves between the versions, and the disks of the release show which node stopped last', async () => {
  const [early, late] = [{ dataDir: await directory() }, { dataDir: await directory() }];
  let first = hostCounters(await released(early));
  expect(await add(first)).toBe(1);
  const present = hostCounters(await node({ bootstrap: [addressOf(first)] }));
  await present.agents.move('counter/x', { to: present.id });
  expect(await add(first)).toBe(2);
  await present.stop();
  expect(await add(first)).toBe(3);

  let last = hostCounters(await released({ ...late, bootstrap: [addressOf(first)] }));
  await meet(first, last);
  await last.agents.move('counter/x', { to: last.id });
  await first.stop();
  expect(await add(last)).toBe(4);
  await last.stop();

  first = hostCounters(await node(early));
  await expect(add(first, 500)).rejects.toThrow('until it has heard from');
  last = hostCounters(await node({ ...late, bootstrap: [addressOf(first)] }));
  expect(await add(first)).toBe(5);
});
