import { existsSync, mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterEach, expect, it, onTestFinished, vi } from 'vitest';
import { serveControl } from '../../src/admin.ts';
import { createMesh } from '../../src/index.ts';
import { run } from './ran.ts';

afterEach(() => vi.unstubAllEnvs());

it('backs up and recovers the mesh of several processes, without a path', async () => {
  const folder = mkdtempSync(join(tmpdir(), 'backup-'));
  onTestFinished(() => rmSync(folder, { recursive: true, force: true }));
  const at = (name: string) => join(folder, name);
  vi.stubEnv('QUORATE_STATE_DIR', at('state'));
  vi.stubEnv('QUORATE_RUNTIME_DIR', at('run'));
  const start = (more = {}) =>
    createMesh({ mode: 'cluster', mesh: 'shop', coordination: { timeoutMs: 120_000 }, ...more });
  {
    await using _validator = await start();
    await using second = await start();
    await using third = await start({ dataDir: at('own') });
    for (const mesh of [second, third]) await mesh.coordination.counter('sales').add(1);
    await using _third = await serveControl(third);
    await expect
      .poll(() => existsSync(at('own/validators')) && existsSync(at('state/shop/node-2/validators')))
      .toBe(true);
    expect((await run('backup', at('first'))).out).toContain('node-1');
    await using _second = await serveControl(second);
    expect(await run('backup', at('file'))).toMatchObject({ code: 0, out: expect.not.stringContaining('cannot') });
    expect((await run('backup', at('other'), '--data-dir', at('own'))).out).toContain('cannot bring back the mesh');
  }
  expect((await run('recover')).err).toContain('--backup');
  expect((await run('recover', '--backup', at('file'))).err).toContain("still has the mesh 'shop'");
  rmSync(at('state'), { recursive: true });
  expect(await run('recover', '--backup', at('file'))).toMatchObject({ code: 0, err: '' });
  await using recovered = await start();
  expect(await recovered.coordination.counter('sales').get()).toBe(2);
});
