import { spawnSync } from 'node:child_process';
import { join } from 'node:path';
import { expect, it } from 'vitest';

it('every bug that the mutation check plants fits the source', () => {
  const script = join(import.meta.dirname, '../../scripts/mutations-pbft.ts');
  const { status, stdout } = spawnSync(process.execPath, [script, '--dry-run'], { encoding: 'utf8' });
  expect(status, stdout).toBe(0);
});
