import { mkdtempSync, readFileSync, rmSync, symlinkSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, onTestFinished, test } from 'vitest';
import { SessionFile } from '../../../src/integrations/sessions/session-file.ts';

test('a link in the place of the temporary file is not followed', () => {
  const folder = mkdtempSync(join(tmpdir(), 'quorate-sessions-'));
  onTestFinished(() => rmSync(folder, { recursive: true }));
  const [file, precious] = [join(folder, 'sessions.json'), join(folder, 'precious')];
  writeFileSync(precious, 'x');
  symlinkSync(precious, `${file}.new`);
  const sessions = [{ agent: 'a', claims: [], lost: [] }];
  new SessionFile(file).write(sessions);
  expect([readFileSync(precious, 'utf8'), new SessionFile(file).read()]).toEqual(['x', sessions]);
});
