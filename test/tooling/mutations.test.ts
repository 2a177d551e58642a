import { spawnSync } from 'node:child_process';
import { join } from 'node:path';
import { expect, it } from 'vitest';

it.each(['pbft', 'holds'])('every bug that is planted in %s fits the source', (name) => {
  const script = join(import.meta.dirname, `../../scripts/mutations-${name}.ts`);
  const { status, stdout } = spawnSync(process.execPath, [script, '--dry-run'], { encoding: 'utf8' });
  expect(status, stdout).toBe(0);
});
