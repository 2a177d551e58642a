/** The flags of the archive and of encryption. test/process/archive.test.ts loses real disks. */
import { mkdtempSync, readFileSync, renameSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterEach, expect, it, onTestFinished, vi } from 'vitest';
import { serveControl } from '../../src/admin.ts';
import { exitCodes } from '../../src/cli/exit-codes.ts';
import { period } from '../../src/control/field.ts';
import { storageWords } from '../../src/control/shell/join-line.ts';
import { moment } from '../../src/features/selections/control/terms.ts';
import { createMesh } from '../../src/index.ts';
import { run } from './ran.ts';

afterEach(() => vi.unstubAllEnvs());

it.each([
  ['up --archive gs://bucket', '--archive: must be s3://'],
  ['up --archive x --archive-keep 30s', '--archive-keep: must be at least a minute'],
  ['up --archive x --archive-keep 30', 'with its unit'],
  ['up --cold-after 1h', '--archive: must be s3://'],
  ['up --encryption-key hush', 'use --encryption-key-file'],
  ['keygen --encryption --network', 'Choose one key'],
  ['restore', 'Name a backup file'],
  ['restore file', 'add --data-dir'],
  ['restore file --from x', 'Choose one source'],
  ['restore file --data-dir d --at 2026-03-01T09:00Z', '--at is for an archive'],
  ['restore --from x --validator new', '--validator is for a backup file'],
  ['restore --from x --at 2026-03-01T09:00', 'with its zone'],
  ['restore --from x --at 2026-02-30T09:00Z', 'with its zone'],
  ['restore --from s3://id:hush@bucket', 'must not contain credentials'],
])('refuses quorate %s', async (line, text) => {
  const { code, err } = await run(...line.split(' '));
  expect(err).toContain(text);
  expect(err).not.toContain('hush');
  expect(code).toBe(exitCodes.usage);
});

it('reads times, and repeats them in the line for other hosts', () => {
  expect(moment.parse('2026-03-01T10:00+01:00')).toBe(Date.UTC(2026, 2, 1, 9));
  expect(period.parse('1.5h')).toBe(5_400_000);
  for (const word of ['7d', '90m', '250ms', 'never']) {
    expect(storageWords({ coldAfter: period.parse(word) as number })).toEqual(['--cold-after', word]);
  }
});

it("a program gets back what the machine's standby validator has archived", async () => {
  const folder = mkdtempSync(join(tmpdir(), 'restore-'));
  onTestFinished(() => rmSync(folder, { recursive: true, force: true }));
  const at = (name: string): string => join(folder, name);
  vi.stubEnv('QUORATE_STATE_DIR', at('state'));
  vi.stubEnv('QUORATE_RUNTIME_DIR', at('run'));
  await run('keygen', '--encryption', '--out', at('key'));
  const keyed = (...args: string[]) => run(...args, '--encryption-key-file', at('key'));
  const [archive, encryptionKey] = [at('archive'), readFileSync(at('key'), 'utf8').trim()];
  const start = () =>
    createMesh({ mode: 'cluster', mesh: 'shop', archive, encryptionKey, coordination: { timeoutMs: 120_000 } });
  {
    await using first = await start();
    await using second = await start();
    await first.coordination.counter('sales').add(1);
    await first.stop();
    await second.coordination.counter('sales').add(1);
    const soldAt = Date.now();
    await using _control = await serveControl(second);
    await expect.poll(async () => (await run('doctor')).out).toMatch(/✓ archive +\S+ is under 15 s behind/);
    expect((await run('status', '--json')).out).not.toContain(encryptionKey);
    const latest = async () => {
      await second.coordination.counter('ticks').add(1);
      return JSON.parse((await keyed('restore', '--from', archive, '--list', '--json')).out).latest;
    };
    await expect.poll(latest, { interval: 300 }).toBeGreaterThan(soldAt);
    // That entry may have been put together before the sale.
    await expect.poll(latest, { interval: 300 }).toBeGreaterThan(await latest());
  }
  expect((await keyed('restore', '--from', archive)).err).toContain("still has the mesh 'shop'");
  renameSync(at('state'), at('old'));
  expect((await run('restore', '--from', archive)).err).toContain('--encryption-key-file');
  expect((await keyed('restore', '--from', archive, '--mesh', 'other')).err).toContain('mesh shop, group');
  expect((await run('restore', '--from', archive, '--list')).code).toBe(exitCodes.failure);
  const { out, err } = await keyed('restore', '--from', archive, '--at', '2999-01-01T00:00Z');
  expect(err).toContain('is in the future');
  expect(out).toContain('quorate access exclude');
  expect(out).toMatch(/agreed until 2.*\n.* up --mesh shop --archive \S+ --encryption-key-file \S+\n/);
  await using restored = await start();
  expect(await restored.coordination.counter('sales').add(1)).toBe(3);
  await expect
    .poll(() => keyed('restore', '--from', archive, '--list'))
    .toMatchObject({ code: exitCodes.ok, out: expect.stringMatching(/group (\w{8}): .*restored from \1: /s) });

  for (const args of [
    ['backup', at('file'), '--data-dir', at('old/shop/node-1')],
    ['restore', at('file'), '--data-dir', at('copy'), '--validator', 'alone'],
    ['doctor', '--data-dir', at('copy')],
    ['recover', '--data-dir', at('copy')],
  ]) {
    expect(await run(...args), args[0]).toMatchObject({ code: exitCodes.failure });
    expect(await keyed(...args), args[0]).toMatchObject({ code: exitCodes.ok, err: '' });
  }
});
