/** The commands that coding agents run at their hooks. Every variant passes the same tests. */
import { execFile, execFileSync } from 'node:child_process';
import { once } from 'node:events';
import { mkdirSync, mkdtempSync, readFileSync, rmSync, symlinkSync, writeFileSync } from 'node:fs';
import { createServer, type Server, type ServerResponse } from 'node:http';
import type { AddressInfo } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { text } from 'node:stream/consumers';
import { promisify } from 'node:util';
import { afterEach, beforeEach, describe, expect, it } from 'vitest';
import { systemOf } from '../../../src/base/system.ts';
import { type HookMode, hookCommand, hookScripts } from '../../../src/integrations/repo/hook-script.ts';
import { hosts } from '../../../src/integrations/repo/hosts.ts';

const input = '{"text":"50 % \\\\n $HOME é"}';
const [linux, windows] = [systemOf('linux'), systemOf('win32')];
const find = (program: string): string =>
  execFileSync('sh', ['-c', `command -v ${program}`], { encoding: 'utf8' }).trim();
const programs = { sh: find('sh'), cat: find('cat'), curl: find('curl'), node: process.execPath };

let folder: string;
let root: string;
let hook: string;
let server: Server;
let asked: unknown[];
let answer: (response: ServerResponse) => void;

beforeEach(async () => {
  folder = mkdtempSync(join(tmpdir(), "quorate's hook "));
  root = join(folder, 'my (100%) app');
  hook = join(folder, 'hook');
  for (const made of [join(root, 'node_modules/.bin'), join(folder, 'bin')]) mkdirSync(made, { recursive: true });
  asked = [];
  answer = (response) => response.end('{"answer":"sí"}');
  server = createServer(async (request, response) => {
    const { pathname, searchParams } = new URL(request.url as string, 'http://127.0.0.1');
    asked.push([request.headers.authorization, pathname, Object.fromEntries(searchParams), await text(request)]);
    answer(response);
  });
  await once(server.listen(0, '127.0.0.1'), 'listening');
  writeFileSync(join(folder, 'header'), 'Authorization: Bearer sesame\n');
});
afterEach(() => {
  server.close();
  rmSync(folder, { recursive: true, force: true });
});

const port = (): number => (server.address() as AddressInfo).port;
const hangUp = (response: ServerResponse): void => void response.destroy();

/** Returns the scripts that a program at `program` writes. It runs in the Node.js at `node`. */
function scripts(system = linux, program = join(folder, 'gone'), node = process.execPath): ReadonlyMap<string, string> {
  const { argv, execPath } = process;
  Object.assign(process, { argv: [node, program], execPath: node });
  try {
    return hookScripts({ hook, port: port(), header: join(folder, 'header') }, system);
  } finally {
    Object.assign(process, { argv, execPath });
  }
}

function install(all: ReadonlyMap<string, string>, onPath: readonly (keyof typeof programs)[]): void {
  for (const [file, script] of all) writeFileSync(file, script);
  for (const name of onPath) symlinkSync(programs[name], join(folder, 'bin', name));
}

async function run(command: string): Promise<string> {
  const env = { PATH: join(folder, 'bin'), http_proxy: 'http://127.0.0.1:1', NODE_USE_ENV_PROXY: '1' };
  const ran = promisify(execFile)(programs.sh, ['-c', command], { env });
  ran.child.stdin?.end(input);
  return (await ran).stdout;
}

/** Each host, the events at which it starts and edits, and the field of a reply that it shows at each. */
const warned = [
  ['claude', { SessionStart: 'systemMessage' }, { PreToolUse: 'systemMessage' }],
  ['codex', { SessionStart: 'systemMessage' }, { PreToolUse: 'systemMessage' }],
  ['gemini', { SessionStart: 'systemMessage' }, { BeforeTool: 'systemMessage' }],
  ['cursor', { sessionStart: 'additional_context' }, { preToolUse: 'user_message', postToolUse: 'additional_context' }],
] as const;

it('gives every host a hook that warns before an edit, and one that restarts the process', () => {
  expect(warned).toHaveLength(hosts.length);
  const entries = hosts.flatMap((host) => host.entries({ root, main: root, endpoint: { port: 1, secret: 's', hook } }));
  for (const [agent, start, edit] of warned) {
    for (const [mode, events] of Object.entries({ start, edit })) {
      for (const event of Object.keys(events)) {
        const written = JSON.stringify(entries.filter(({ at }) => at?.[1] === event));
        expect(written).toContain(JSON.stringify(hookCommand(hook, agent, root, mode as HookMode)));
      }
    }
  }
});

describe.each([
  { name: 'with sh and curl', system: linux, onPath: ['sh', 'cat', 'curl'], pid: String(process.pid) },
  { name: 'without curl', system: linux, onPath: ['sh', 'cat'], pid: String(process.pid) },
  { name: 'as on Windows', system: windows, onPath: ['node'], pid: '0' },
] as const)('$name', ({ system, onPath, pid }) => {
  const call = (agent: string, mode?: HookMode): Promise<string> => run(hookCommand(hook, agent, root, mode, system));
  const request = (): unknown[] => ['Bearer sesame', '/hook/claude', { in: root, pid }, input];

  it('asks for the agent, and by no proxy', async () => {
    install(scripts(system), onPath);
    expect(JSON.parse(await call('claude', 'edit'))).toEqual({ answer: 'sí' });
    expect(asked).toEqual([request()]);
  });

  it.each(warned)('never stays silent in %s while it cannot protect', async (agent, start, edit) => {
    install(scripts(system), onPath);
    server.close();
    const saying = (fields: object, words: string): object =>
      Object.fromEntries(Object.values(fields).map((field) => [field, expect.stringContaining(words)]));
    const gone = await call(agent, 'start').then(JSON.parse);
    expect(gone).toMatchObject(saying(start, 'no longer installed'));
    expect(await call(agent, 'edit').then(JSON.parse)).toMatchObject(saying(edit, 'nobody checks'));
    // Cursor's hooks of earlier releases have no mode.
    expect((await call(agent)) === '').toBe(agent !== 'cursor');
  });

  it.each([
    ['hangs up', hangUp],
    ['refuses', (response: ServerResponse) => response.writeHead(401).end('{}')],
    ['is another program', (response: ServerResponse) => response.end('<html>')],
  ])('warns, and asks only once, if what listens at the port %s', async (_, how) => {
    install(scripts(system), onPath);
    answer = how;
    expect(JSON.parse(await call('claude', 'edit')).systemMessage).toContain('nobody checks');
    expect(asked).toHaveLength(1);
  });

  it.each(['its own', "the repository's", "the PATH's"])(
    'starts %s quorate if nobody answers, and then names the session',
    async (whose) => {
      const own = join(folder, 'own.cjs');
      const note = "require('node:fs').writeFileSync('../started', [process.cwd(), process.argv[2]].join(' '))";
      const bin = whose === "the PATH's" ? join(folder, 'bin') : join(root, 'node_modules/.bin');
      const other = join(bin, system.hasShell ? 'quorate' : 'quorate.cmd');
      if (whose === 'its own') writeFileSync(own, note);
      else writeFileSync(other, '#!/bin/sh\necho "$PWD $1" > ../started\n', { mode: 0o700 });
      install(scripts(system, own), onPath);
      answer = hangUp;
      expect(JSON.parse(await call('claude', 'start')).systemMessage).toContain('It starts now');
      await expect.poll(() => asked, { timeout: 30_000 }).toEqual([request(), request()]);
      expect(readFileSync(join(folder, 'started'), 'utf8').trim()).toMatch(/\) app repo$/);
    },
  );
});

it('says so if not even Node.js is left, and downloads nothing', async () => {
  const all = scripts(linux, undefined, join(folder, 'no node'));
  install(all, ['sh', 'cat', 'curl']);
  server.close();
  for (const [agent] of warned) {
    expect(await run(hookCommand(hook, agent, root, 'edit', linux))).toContain('no longer installed');
  }
  expect([...all.values()].join()).not.toMatch(/\bnp[mx]\b/);
});

it('writes a command that PowerShell, Git Bash and cmd.exe read alike', () => {
  const command = (user: string): string => hookCommand(`C:\\${user}\\hook`, 'codex', "D:\\Ada's app", 'edit', windows);
  expect(command('ada')).toBe('node C:/ada/hook.mjs codex?in=D%3A%5CAda%27s%20app 0 edit');
  expect(command("Ada O'Hara")).toContain(`node "C:/Ada O'Hara/hook.mjs" `);
  expect(command('ada$x')).toContain("node 'C:/ada$x/hook.mjs' ");
  expect(() => command("O'Hara$")).toThrow('QUORATE_STATE_DIR');
});
