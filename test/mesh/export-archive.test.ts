/** Exports of the past, from the encrypted archives of real nodes. */
import { spawnSync } from 'node:child_process';
import { globSync, mkdirSync, readdirSync, readFileSync, statSync } from 'node:fs';
import { join } from 'node:path';
import { afterEach, expect, it, vi } from 'vitest';
import { type ExportOptions, exportArchive, exportData, importData } from '../../src/admin.ts';
import { exitCodes } from '../../src/cli/exit-codes.ts';
import { run } from '../cli/ran.ts';
import { idsIn, kindOf, missingIn, ofType, order } from '../features/transfer/export-scene.ts';
import { beside, directory, node } from './mesh-nodes.ts';

afterEach(() => vi.unstubAllEnvs());

it('gives an earlier point of all homes, without the users who were erased since', async () => {
  const folder = await directory();
  const path = (name: string): string => join(folder, name);
  await run('keygen', '--encryption', '--out', path('key'));
  const [url, encryptionKey] = [path('all'), readFileSync(path('key'), 'utf8').trim()];
  const office = await node({
    dataDir: path('office'),
    archive: url,
    encryptionKey,
    coordination: { validators: ['self'] },
  });
  const eu = await beside([office], {
    home: 'eu',
    dataDir: path('eu'),
    archive: { url, homeUrl: path('europe') },
    encryptionKey,
  });
  mkdirSync(path('tmp'));
  vi.stubEnv('QUORATE_RUNTIME_DIR', path('run'));
  vi.stubEnv('TMPDIR', path('tmp'));
  const orders = office.agents.host(order);
  const note = crypto.getRandomValues(Buffer.alloc(50_000)).toString('hex');
  await eu.agents
    .host(kindOf('till', { home: 'byKey' }))
    .get('eu/1')
    .set({ cents: 3 });
  await orders.get('ada').set({ cents: 2 });
  await orders.get('1').set({ cents: -1, note });
  const past = (options: ExportOptions) => Array.fromAsync(exportData(eu, options));
  const latest = async () => ofType(await past({ where: 'savedAt!=null', at: 'now' }), 'agent');
  await expect.poll(latest, { timeout: 60_000, interval: 500 }).toHaveLength(3);
  const before = Date.now();
  await expect.poll(Date.now).toBeGreaterThan(before);
  await office.agents.delete('order/1');
  await office.access.erase('ada', { kinds: ['order'] });

  const lines = await past({ at: before });
  expect(ofType(lines, 'agent')).toMatchObject([
    { id: 'order/1', state: { note } },
    { id: 'till/eu/1', home: 'eu' },
  ]);
  expect(lines).toContainEqual({ type: 'omitted', what: expect.stringMatching(/erased.*\(1\)/) });
  expect(Number(ofType(lines, 'export')[0]?.at)).toBeLessThanOrEqual(before);
  expect(idsIn(await past({ at: before, where: 'kind=order state.cents<0 custom.isRefund=true' }))).toEqual([
    'order/1',
  ]);
  await expect(past({ at: before, where: 'kind!=ordr' })).rejects.toThrow("Did you mean 'order'");
  await expect(past({ at: before, where: 'state.cnts=null' })).rejects.toThrow("Did you mean 'cents'");
  for (const outside of ['2 hours ago', '2999-01-01T00:00Z'])
    await expect(past({ at: outside })).rejects.toThrow(/Choose a time from 2.* to 2/);
  // The office does not know the archive of Europe, which cannot have orders.
  expect(missingIn(await Array.fromAsync(exportData(office, { at: before })))).toEqual([
    expect.stringContaining("'eu'"),
  ]);
  await orders.get('1').set({ cents: 9 });
  expect(await importData(office, exportData(office, { at: before, where: 'order/1' }))).toMatchObject({
    replaced: 1,
    problems: [],
  });
  expect((await office.agents.inspect('order/1'))?.state).toEqual({ cents: -1, note });

  await eu.stop();
  await office.stop();
  const files = () => globSync(join(url, '**')).map((file) => [file, statSync(file).mtimeMs]);
  const untouched = files();
  const command = ['agents', 'export', 'all', '--from', url, '--at', new Date(before).toISOString(), '--fields', 'id'];
  expect((await run(...command)).err).toContain('--encryption-key-file');
  // Nothing but the export keeps this process alive.
  const main = join(import.meta.dirname, '../../src/cli/main.ts');
  expect(
    spawnSync(process.execPath, [main, ...command, '--encryption-key-file', path('key')], {
      encoding: 'utf8',
      timeout: 60_000,
    }),
  ).toMatchObject({
    stdout: '{"id":"order/1"}\n',
    stderr: expect.stringContaining("MISSING: the home 'eu'"),
    status: exitCodes.failure,
  });
  for await (const _ of exportArchive(url, { encryptionKey })) {
    expect(readdirSync(path('tmp'))).toHaveLength(1);
    break;
  }
  expect([files(), readdirSync(path('tmp'))]).toEqual([untouched, []]);
});
