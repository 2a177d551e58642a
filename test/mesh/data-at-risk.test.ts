/** What a node says if its data will not last, or is not the data that its user expects. */
import { existsSync, mkdtempSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import { afterEach, describe, expect, it, onTestFinished, vi } from 'vitest';
import { serveControl } from '../../src/admin.ts';
import type { Mesh, MeshOptions } from '../../src/index.ts';
import { isSoleValidator, ofVolume } from '../../src/node/health/volume.ts';
import { ephemeralPlaceOf } from '../../src/storage/ephemeral-disk.ts';
import { freePort } from '../ports.ts';
import { directory, node, quiet } from './mesh-nodes.ts';

afterEach(() => vi.unstubAllEnvs());

async function started(state: string, options: MeshOptions = {}) {
  const warnings: string[] = [];
  vi.stubEnv('QUORATE_STATE_DIR', state);
  const mesh = await node({ logger: { ...quiet, warn: (text) => warnings.push(text) }, ...options });
  return { mesh, warnings };
}

describe.skipIf(!existsSync('/dev/shm'))('data in memory', () => {
  function inMemory(): string {
    const path = mkdtempSync('/dev/shm/quorate-');
    onTestFinished(() => rmSync(path, { recursive: true, force: true }));
    return path;
  }

  it('is refused in production, unless the deployment is a throwaway', async () => {
    vi.stubEnv('NODE_ENV', 'production');
    const refusal = /only copy of the data ends with this container: .* is in memory.*QUORATE_THROWAWAY=true/;
    const self = [`127.0.0.1:${await freePort()}`];
    const ways: MeshOptions[] = [{}, { mode: 'hybrid' }, { listen: self, bootstrap: self }];
    for (const options of ways) await expect(started(inMemory(), options)).rejects.toThrow(refusal);
    const named: MeshOptions = { discover: false, dataDir: inMemory(), coordination: { validators: ['self'] } };
    await expect(started('', named)).rejects.toThrow(refusal);
    await expect(started('', { mode: 'hybrid' })).rejects.toThrow('would be in memory');
    await expect(
      started(await directory(), { coordination: { durable: false }, dataDir: await directory() }),
    ).rejects.toThrow('Leave out');
    vi.stubEnv('QUORATE_THROWAWAY', 'true');
    const { mesh, warnings } = await started(inMemory());
    expect([warnings, mesh.health().findings]).toEqual([[], []]);
  });

  it('leaves nothing behind that stops the mended start', async ({ skip }) => {
    vi.stubEnv('NODE_ENV', 'production');
    const state = await directory();
    skip((await ephemeralPlaceOf(state)) !== undefined, 'no temporary directory lasts here');
    await expect(started(state, { dataDir: inMemory() })).rejects.toThrow('is in memory');
    const { mesh } = await started(state, { dataDir: await directory() });
    expect(await mesh.coordination.sequence('invoices').next()).toBe(1);
  });

  it('is not reported in tests and development', async () => {
    const { mesh, warnings } = await started(inMemory());
    expect([warnings, mesh.health().findings]).toEqual([[], []]);
  });

  it("is like the root's on a platform, where any other file system is a volume", async () => {
    const env = { FLY_APP_NAME: 'shop' };
    expect(await ephemeralPlaceOf('/', env)).toBeDefined();
    expect(await ephemeralPlaceOf('/proc', env)).toBeUndefined();
  });
});

it('an ephemeral directory is fine beside other validators, or with an archive that is taken over', () => {
  const data = { path: '/data', place: 'in memory' };
  const archive = { url: 's3://backups/shop', keepMs: 1, coldAfterMs: 1, takeOver: true };
  const foundIn = (changes: object) =>
    ofVolume({ data, archive, ofArchive: undefined, ...changes }).map(({ found }) => found);
  expect(foundIn({})).toEqual([]);
  expect(foundIn({ archive: { ...archive, takeOver: false } })).toEqual([expect.stringContaining('without the data')]);
  expect(foundIn({ ofArchive: data })).toEqual([expect.stringContaining('and its archive end')]);
  const isSole = (validators: string[]) => isSoleValidator('a', { validators } as never);
  expect([['a'], ['a', 'b', 'c'], ['b']].map(isSole)).toEqual([true, false, false]);
});

it.for(['cluster', 'hybrid'] as const)(
  'in production, an empty %s node does not start over beside its archive',
  async (mode, { skip }) => {
    vi.stubEnv('NODE_ENV', 'production');
    const [state, archive] = [await directory(), await directory()];
    skip((await ephemeralPlaceOf(state)) !== undefined, 'no temporary directory lasts here');
    const options = { mode, archive, mesh: 'shop' };
    const next = async (mesh: Mesh) => {
      const number = await mesh.coordination
        .sequence('invoices', { scope: mode === 'hybrid' ? 'home' : 'cluster' })
        .next();
      await mesh.stop();
      return number;
    };
    expect(await next((await started(state, options)).mesh)).toBe(1);
    await expect(started(await directory(), options)).rejects.toThrow(`quorate restore --from ${archive}`);
    expect(await next((await started(state, options)).mesh)).toBeGreaterThan(1);
    if (mode === 'hybrid') return;
    const joining = { ...options, bootstrap: [`127.0.0.1:${await freePort()}`], membership: { joinTimeoutMs: 0 } };
    expect((await started(await directory(), joining)).warnings[0]).toContain('only joins a mesh that runs');
  },
);

it('a node says so if it starts beside a mesh of its name without joining it', async () => {
  const root = await directory();
  vi.stubEnv('QUORATE_RUNTIME_DIR', join(root, 'run'));
  const first = await started(join(root, 'first'), { mesh: 'shop' });
  await serveControl(first.mesh);
  expect((await started(join(root, 'first'), { mesh: 'shop' })).warnings).toEqual([]);
  expect((await started(join(root, 'other'), { mesh: 'office' })).warnings).toEqual([]);
  expect((await started(join(root, 'other'), { mesh: 'shop' })).warnings).toEqual([
    expect.stringContaining(`another mesh named 'shop', with its data in ${first.mesh.status().dataDir}`),
  ]);
});
