import { mkdtempSync, readFileSync, rmSync, symlinkSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, onTestFinished, test } from 'vitest';
import { replace } from '../../../src/integrations/repo/files.ts';

test('a link in the place of the temporary file is not followed', () => {
  const folder = mkdtempSync(join(tmpdir(), 'quorate-files-'));
  onTestFinished(() => rmSync(folder, { recursive: true }));
  const [settings, precious] = [join(folder, 'settings.json'), join(folder, 'precious')];
  writeFileSync(precious, 'x');
  symlinkSync(precious, `${settings}.${process.pid}.new`);
  replace(settings, '{}', 0o600);
  expect([readFileSync(precious, 'utf8'), readFileSync(settings, 'utf8')]).toEqual(['x', '{}']);
});
