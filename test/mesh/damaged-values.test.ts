/** Damage to the real file of large values, of a validator that has no other to copy from. */
import { existsSync } from 'node:fs';
import { readFile, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { expect, test } from 'vitest';
import { checkStoredFiles } from '../../src/admin.ts';
import { noise, same } from '../protocols/store/values/samples.ts';
import { directory, node } from './mesh-nodes.ts';

const [first, second] = [noise(100_000, 1), noise(100_000, 2)];

/** Stores two values, changes the bytes of the file, and starts again. */
async function afterDamage(harm: (file: Buffer) => void) {
  const dataDir = await directory();
  const start = () => node({ dataDir, coordination: { validators: ['self'] } });
  const before = await start();
  await before.coordination.map('m').set('first', first);
  await before.coordination.map('m').set('second', second);
  await before.stop();
  expect(await checkStoredFiles(dataDir)).toMatchObject([{ level: 'ok' }]);
  const path = join(dataDir, 'validator/values.db');
  const file = await readFile(path);
  harm(file);
  await writeFile(path, file);
  expect(await checkStoredFiles(dataDir)).toMatchObject([{ level: 'warn', found: expect.stringContaining(path) }]);
  const mesh = await start();
  const findings = () => mesh.health().findings.map(({ check, level }) => `${check} ${level}`);
  const read = async (key: string) => (await mesh.coordination.map<Uint8Array>('m').get(key))?.value;
  return { dataDir, findings, read };
}

test('a changed byte is reported by the check of the files and by health, and costs only its value', async () => {
  const { findings, read } = await afterDamage((file) => {
    const places = [50_000, 50_100].map((from) => file.indexOf(first.subarray(from, from + 16)));
    const at = Math.max(...places);
    file[at] = file[at]! ^ 1;
  });
  await expect.poll(findings).toEqual(expect.arrayContaining(['values fail', 'damage warn']));
  expect(same(await read('second'), second)).toBe(true);
});

test("changed keys in SQLite's index cost no value", async () => {
  const { dataDir, findings, read } = await afterDamage((file) => {
    const leavesOfIndex = Array.from({ length: file.length / 4096 }, (_, n) => n * 4096).filter(
      (at) => file[at] === 10,
    );
    for (const at of leavesOfIndex) {
      const page = file.subarray(at, at + 4096);
      page[page.toString('latin1').search(/[\da-f]{64}n/) + 10] = 'z'.charCodeAt(0);
    }
  });
  await expect.poll(() => existsSync(join(dataDir, 'validator/values.damaged'))).toBe(true);
  expect([same(await read('first'), first), same(await read('second'), second)]).toEqual([true, true]);
  expect(findings()).toContain('damage warn');
});
