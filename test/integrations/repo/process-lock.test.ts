/** One `quorate repo` at a time: no process that was killed keeps the others waiting, and a user need not wait. */
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { join } from 'node:path';
import { afterEach, beforeEach, expect, it } from 'vitest';
import { withProcessLock } from '../../../src/integrations/repo/process-lock.ts';
import { type RuntimeFolder, runtimeFolder } from '../../cli/runtime-folder.ts';

let runtime: RuntimeFolder;
beforeEach(() => {
  runtime = runtimeFolder('quorate-alone-');
});
afterEach(() => runtime.remove());

const said: string[] = [];
const terminal = { out: () => undefined, err: (text: string) => void said.push(text), isTty: false, columns: 80 };
const patient = { terminal, interrupted: new AbortController().signal };

it('lets one in at a time, and the next one when that was killed', async () => {
  const source = join(import.meta.dirname, '../../../src/integrations/repo/process-lock.ts');
  const shell = '{ terminal: {}, interrupted: new AbortController().signal }';
  const code = `import { withProcessLock } from ${JSON.stringify(source)};
    await withProcessLock(${shell}, async () => { console.log('in'); setInterval(() => undefined, 1000); await new Promise(() => undefined); });`;
  const other = spawn(process.execPath, ['--input-type=module', '-e', code], { stdio: ['ignore', 'pipe', 'inherit'] });
  await once(other.stdout, 'data');

  const impatient = new AbortController();
  const waiting = withProcessLock({ terminal, interrupted: impatient.signal }, async () => 'never');
  setTimeout(() => impatient.abort(), 100);
  await expect(waiting).rejects.toThrow('aborted');

  const next = withProcessLock(patient, async () => 'in');
  await expect.poll(() => said).toEqual([expect.stringContaining('Waiting for another')]);
  other.kill('SIGKILL');
  expect(await next).toBe('in');
});

it('gives way again when something fails', async () => {
  await expect(withProcessLock(patient, () => Promise.reject(new Error('no')))).rejects.toThrow('no');
  expect(await withProcessLock(patient, async () => 1)).toBe(1);
});
