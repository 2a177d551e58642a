/**
 * schemathesis makes requests from the OpenAPI document, valid and invalid ones, and checks the answers against it. The
 * mesh has no network, so no request can make it dial. The first run installs schemathesis from PyPI.
 */
import { execFile } from 'node:child_process';
import { hash } from 'node:crypto';
import { existsSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { expect, it, onTestFinished } from 'vitest';
import { httpHandler } from '../../../src/http.ts';
import { createMesh } from '../../../src/index.ts';
import { serveWeb } from '../../../src/integrations/web/server.ts';
import { token } from './api.ts';

const run = promisify(execFile);
const own = (name: string) => join(import.meta.dirname, 'schemathesis', name);

/** Returns the Python of a virtual environment with the pinned packages. Without `python3`, the test fails. */
async function installed(): Promise<string> {
  const pins = hash('sha256', readFileSync(own('requirements.txt'))).slice(0, 12);
  const home = join(import.meta.dirname, '../../../node_modules/.cache', `schemathesis-${pins}`);
  const python = join(home, process.platform === 'win32' ? 'Scripts/python.exe' : 'bin/python');
  if (existsSync(join(home, 'complete'))) return python;
  await run('python3', ['-m', 'venv', '--clear', home]);
  const quickly = ['--quiet', '--no-compile', '--only-binary', ':all:'];
  await run(python, ['-m', 'pip', 'install', ...quickly, '-r', own('requirements.txt')]);
  writeFileSync(join(home, 'complete'), '');
  return python;
}

it('finds no answer that differs from the document', { timeout: 900_000 }, async ({ signal }) => {
  const python = await installed();
  await using mesh = await createMesh();
  await mesh.registry.register('echo', (message) => message);
  const api = httpHandler(mesh, { token, prefix: '', maxWaitMs: 50 });
  const answer = (request: Request) => {
    // Most generated requests have the same key, and would get 422.
    const key = request.headers.get('idempotency-key') ?? '';
    if (/^\w{1,200}$/.test(key)) request.headers.set('idempotency-key', crypto.randomUUID());
    // A watch never ends by itself.
    const isEndless = /\/(watch|read|open|define|begin)\b/.test(request.url);
    return api(isEndless ? new Request(request, { signal: AbortSignal.timeout(50) }) : request);
  };
  const server = await serveWeb({ port: 0, routes: { '/v1/': { answer, guardsItself: true } } });
  const cwd = mkdtempSync(join(tmpdir(), 'quorate-schemathesis-'));
  onTestFinished(async () => {
    await server.stop();
    rmSync(cwd, { recursive: true, force: true });
  });

  const words = ['-B', '-m', 'schemathesis.cli', '--config-file', own('schemathesis.toml'), 'run', '--no-color'];
  const target = [`${server.address}/v1/openapi.json`, '--header', `Authorization: Bearer ${token}`];
  const env = { PATH: process.env['PATH'], SCHEMATHESIS_HOOKS: own('hooks.py') };
  const { stdout } = await run(python, [...words, ...target], { cwd, env, signal, maxBuffer: 2 ** 26 }).catch(
    (error) => {
      throw new Error(`schemathesis failed:\n${error.stdout}${error.stderr}`.replace(/^(.{500}).+/gm, '$1…'));
    },
  );
  const [, selected, all] = /Selected: (\d+)\/(\d+)/.exec(stdout) ?? [];
  expect(Number(all), stdout).toBeGreaterThan(70);
  expect([selected, /Tested: (\d+)/.exec(stdout)?.[1]], stdout).toEqual([all, all]);
});
