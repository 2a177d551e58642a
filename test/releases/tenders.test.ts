import { execFile } from 'node:child_process';
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { pathToFileURL } from 'node:url';
import { promisify } from 'node:util';
import { expect, test } from 'vitest';
import { verifyRound } from '../../src/certificates.ts';
import type { HomeRounds } from '../../src/features/rounds/records/home-rounds.ts';
import { createMesh } from '../../src/index.ts';
import { sourcesOf } from './sources.ts';
import { secret } from './tender-work.ts';

const node = async (...args: string[]): Promise<string> => (await promisify(execFile)(process.execPath, args)).stdout;

test("the files of 0.5.0 verify, and 0.5.0 verifies a guest's files of its rounds, which lack the errors", async () => {
  using sources = sourcesOf('d0f56c56', 'src', 'package.json');
  const [dataDir, saved] = [join(sources.folder, 'data'), join(sources.folder, 'files.json')];
  const program = join(import.meta.dirname, 'tender-work.ts');
  const { rounds, meshId } = JSON.parse(await node(program, join(sources.folder, 'src/index.ts'), dataDir));

  await using mesh = await createMesh({ mode: 'cluster', dataDir, coordination: { validators: ['self'] } });
  const files: string[] = [];
  for (const { id, file } of rounds) {
    expect(JSON.stringify(verifyRound(file, { mesh: meshId }).decisions)).toContain(secret);
    const exported = (): Promise<string> => (mesh.rounds as HomeRounds).exportFor({ isGuest: true }, id);
    // The group moves to the new format a moment after its start.
    await expect.poll(exported, { timeout: 60_000 }).not.toContain(secret);
    files.push(await exported());
  }

  writeFileSync(saved, JSON.stringify(files));
  const verifier = `
    import { verifyRound } from '${pathToFileURL(join(sources.folder, 'src/certificates.ts'))}';
    import files from '${pathToFileURL(saved)}' with { type: 'json' };
    console.log(files.map((file) => verifyRound(file, { mesh: '${meshId}' }).answers[0].state).join());`;
  expect(await node('--input-type=module', '--eval', verifier)).toBe('failed,answered\n');
}, 120_000);
