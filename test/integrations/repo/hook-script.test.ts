/** The script that coding agents run at their hooks, as a shell runs it. */
import { execFile } from 'node:child_process';
import { once } from 'node:events';
import { existsSync, mkdirSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { createServer, type Server } from 'node:http';
import type { AddressInfo } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { text } from 'node:stream/consumers';
import { promisify } from 'node:util';
import { afterEach, beforeEach, expect, it } from 'vitest';
import { hookScript } from '../../../src/integrations/repo/hook-script.ts';

let folder: string;
let server: Server;
const asked: unknown[] = [];

beforeEach(async () => {
  folder = mkdtempSync(join(tmpdir(), "quorate's hook "));
  server = createServer(async (request, response) => {
    asked.push([request.headers.authorization, request.url, await text(request)]);
    response.end('{"answer":"yes"}');
  });
  await once(server.listen(0, '127.0.0.1'), 'listening');
  writeFileSync(join(folder, 'header'), 'Authorization: Bearer sesame\n');
  writeFileSync(join(folder, 'hook'), hookScript((server.address() as AddressInfo).port, join(folder, 'header')));
});
afterEach(() => {
  server.close();
  rmSync(folder, { recursive: true, force: true });
});

async function run(...mode: string[]): Promise<string> {
  const others = process.env['PATH']?.split(':').filter((one) => !existsSync(join(one, 'quorate'))) ?? [];
  const path = [folder, ...others].join(':');
  const env = { ...process.env, PATH: path, http_proxy: 'http://127.0.0.1:1', all_proxy: 'http://127.0.0.1:1' };
  const ran = promisify(execFile)('sh', [join(folder, 'hook'), 'claude?in=%2Fapp', '42', ...mode], { env });
  ran.child.stdin?.end('{"text":"50 % \\\\n $HOME"}');
  return (await ran).stdout;
}

it('asks with the process id of the agent, and by no proxy', async () => {
  expect(await run('edit', '/app')).toBe('{"answer":"yes"}');
  expect(asked).toEqual([['Bearer sesame', '/hook/claude?in=%2Fapp&pid=42', '{"text":"50 % \\\\n $HOME"}']]);
});

/** Writes the script of a program that was deleted with its worktree, and whose process does not run. */
function loseProgram(): void {
  const [, program] = process.argv;
  process.argv[1] = join(folder, 'gone/quorate');
  writeFileSync(join(folder, 'hook'), hookScript(1, join(folder, 'header')));
  process.argv[1] = program as string;
  mkdirSync(join(folder, 'app/node_modules/.bin'), { recursive: true });
}

it.each(['app/node_modules/.bin', '.'])(
  'starts what does not run with the quorate in %s if its own is gone, and then names the session',
  async (where) => {
    loseProgram();
    writeFileSync(join(folder, 'next'), hookScript((server.address() as AddressInfo).port, join(folder, 'header')));
    const other = `#!/bin/sh\ncp ../next ../hook\npwd > ../started\necho "$@" >> ../started\n`;
    writeFileSync(join(folder, where, 'quorate'), other, { mode: 0o700 });
    asked.length = 0;
    expect(JSON.parse(await run('start', join(folder, 'app'))).systemMessage).toContain('It starts now');
    await expect
      .poll(() => asked, { timeout: 30_000 })
      .toEqual([['Bearer sesame', '/hook/claude?in=%2Fapp&pid=42', expect.any(String)]]);
    expect(readFileSync(join(folder, 'started'), 'utf8')).toMatch(/\/app\nrepo\n$/);
  },
);

it('says so if no quorate is installed any more, and downloads none', async () => {
  loseProgram();
  expect(JSON.parse(await run('start', join(folder, 'app'))).systemMessage).toContain('no longer installed');
  expect(readFileSync(join(folder, 'hook'), 'utf8')).not.toMatch(/\bnp[mx] /);
});

it('tells the user of an edit that nobody checks', async () => {
  server.close();
  expect(JSON.parse(await run('edit', '/app')).systemMessage).toContain('nobody checks');
  expect(await run()).toBe('');
});
