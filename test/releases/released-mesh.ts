/** Starts a node of a release in this process, and stops it after the test. */
import { join } from 'node:path';
import { pathToFileURL } from 'node:url';
import type { createMesh, Mesh, MeshOptions } from '../../src/index.ts';
import { quiet, stopAfterTest } from '../mesh/mesh-nodes.ts';
import { lastRelease, type Release, releasedPackage } from './releases.ts';

const ofReleases = new WeakSet<Mesh>();
export const isReleased = (mesh: Mesh): boolean => ofReleases.has(mesh);

export async function released(options: MeshOptions, release: Release = lastRelease): Promise<Mesh> {
  const entry = pathToFileURL(join(await releasedPackage(release), 'dist/index.js'));
  const create: typeof createMesh = (await import(entry.href)).createMesh;
  const mesh = await create({ mode: 'cluster', logger: quiet, ...options });
  ofReleases.add(mesh);
  stopAfterTest(mesh);
  return mesh;
}
