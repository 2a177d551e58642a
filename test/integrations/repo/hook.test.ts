/** The hook of coding agents by HTTP: one file has one editor, whatever tool it uses, and nobody else's words get through raw. */
import { type ChildProcess, spawn } from 'node:child_process';
import { once } from 'node:events';
import { mkdirSync, mkdtempSync, readFileSync, realpathSync, rmSync, symlinkSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { Client, StreamableHTTPClientTransport } from '@modelcontextprotocol/client';
import { afterEach, beforeEach, expect, it } from 'vitest';
import { type ControlServer, serveControl } from '../../../src/admin.ts';
import { type ControlClient, connectControl } from '../../../src/control/client.ts';
import { createMesh, type Mesh } from '../../../src/index.ts';
import { serveHttp } from '../../../src/integrations/mcp/http.ts';
import { hosts } from '../../../src/integrations/repo/hosts.ts';
import { Checkout } from '../../../src/integrations/sessions/checkout.ts';
import { CodingSession } from '../../../src/integrations/sessions/session.ts';
import type { WebServer } from '../../../src/integrations/web/server.ts';

let folder: string;
let root: string;
let mesh: Mesh;
let control: ControlServer;
let server: WebServer;
let connect: () => Promise<ControlClient>;
/** Which program runs the hooks. */
let agent: string;
const sessions = new Map<string, CodingSession>();
const headers = { authorization: 'Bearer open sesame' };

beforeEach(async () => {
  agent = 'claude';
  folder = realpathSync(mkdtempSync(join(tmpdir(), 'quorate-hook-')));
  root = join(folder, 'app');
  mkdirSync(join(root, '.git'), { recursive: true });
  mesh = await createMesh({ mesh: 'lab' });
  control = await serveControl(mesh, { directory: folder });
  connect = () => connectControl(control.path);
  server = await serve();
});
afterEach(async () => {
  await server.stop();
  await control.stop();
  await mesh.stop();
  rmSync(folder, { recursive: true, force: true });
});

function serve(): Promise<WebServer> {
  const open = (agent: string, id = agent): CodingSession => {
    const opened = new CodingSession({ agent, owner: id }, () => connect());
    sessions.set(id, opened);
    return opened;
  };
  return serveHttp({ port: 0, secret: 'open sesame', idleMs: 600_000, open, file: join(folder, 'sessions.json') });
}

const address = (door: string, more = ''): string =>
  `http://127.0.0.1:${server.port}/${door}?in=${encodeURIComponent(root)}${more}`;

async function post(body: unknown, more = ''): Promise<Response> {
  const text = typeof body === 'string' ? body : JSON.stringify(body);
  return fetch(address(`hook/${agent}`, more), { method: 'POST', headers, body: text });
}

async function tell(session: string, event: string, more: object = {}, query = ''): Promise<unknown> {
  return (await post({ session_id: session, hook_event_name: event, cwd: root, ...more }, query)).json();
}

/** Returns why the edit is denied; undefined when it may begin. `subagent`: who edits in the session. */
async function edit(session: string, file: string, subagent?: string): Promise<string | undefined> {
  const input = { agent_id: subagent, tool_name: 'Edit', tool_input: { file_path: join(root, file), new_string: 'x' } };
  const answer = (await tell(session, 'PreToolUse', input)) as {
    hookSpecificOutput?: { permissionDecision: string; permissionDecisionReason: string };
    agent_message?: string;
  };
  expect(JSON.stringify(answer)).not.toContain('did not check');
  if (answer.hookSpecificOutput !== undefined) expect(answer.hookSpecificOutput.permissionDecision).toBe('deny');
  return answer.hookSpecificOutput?.permissionDecisionReason ?? answer.agent_message;
}

it('gives a file to the first who edits it, until its turn or session ends', async () => {
  expect(await edit('one', 'a.ts')).toBeUndefined();
  expect(await edit('one', 'a.ts')).toBeUndefined();
  expect(await edit('two', 'a.ts')).toMatch(/^Not edited: claude-one holds a\.ts \(edits it\)\. Leave/);
  expect(await edit('two', 'b.ts')).toBeUndefined();
  await tell('one', 'Stop');
  expect(await edit('two', 'a.ts')).toBeUndefined();
  await tell('two', 'SessionEnd');
  await expect.poll(() => mesh.coordination.claims()).toEqual([]);
});

it('keeps the subagents of a session apart, and their files while they work', async () => {
  const background = (...types: string[]) => ({ background_tasks: types.map((type) => ({ type, status: 'running' })) });
  expect(await edit('one', 'a.ts')).toBeUndefined();
  // An agent has its subagents go on with what it has begun.
  expect(await edit('one', 'a.ts', 'x')).toBeUndefined();
  expect(await edit('one', 'b.ts', 'y')).toBeUndefined();
  expect(await edit('one', 'a.ts', 'y')).toMatch(/^Not edited: Another subagent of your session edits a\.ts\. Do/);
  await tell('one', 'Stop', background('subagent', 'shell'));
  await tell('one', 'Notification');
  expect(await edit('two', 'a.ts')).toContain('claude-one');
  await tell('one', 'SubagentStop', { agent_id: 'x', ...background('subagent') });
  expect(await edit('one', 'a.ts', 'y')).toBeUndefined();
  expect(await edit('two', 'b.ts')).toContain('claude-one');
  // One that was stopped says nothing.
  await tell('one', 'Stop', background('shell'));
  for (const file of ['a.ts', 'b.ts']) expect(await edit('two', file)).toBeUndefined();
});

it('keeps the files of subagents of Codex until they stop, or the user interrupts them', async () => {
  agent = 'codex';
  for (const end of ['SubagentStop', 'Interrupt']) {
    expect(await edit('one', 'a.ts', 'x')).toBeUndefined();
    await tell('one', 'Stop');
    expect(await edit('two', 'a.ts')).toContain('codex-one');
    await tell('one', end, end === 'SubagentStop' ? { agent_id: 'x' } : {});
    expect(await edit('two', 'a.ts')).toBeUndefined();
    await tell('two', 'Stop');
  }
});

it.each([
  ['claude', 'Stop'],
  ['claude', 'StopFailure'],
  ['claude', 'Notification'],
  ['claude', 'SessionEnd'],
  ['codex', 'Stop'],
  ['codex', 'Interrupt'],
  ['codex', 'UserPromptSubmit'],
  ['codex', 'SessionEnd'],
  ['gemini', 'AfterAgent'],
  ['gemini', 'BeforeAgent'],
  ['gemini', 'SessionEnd'],
  ['cursor', 'stop'],
  ['cursor', 'sessionEnd'],
])('has %s send %s, and then frees its files although its process lives on', async (host, event) => {
  agent = host;
  const place = { root, main: root, endpoint: { port: 1, secret: 's', hook: join(folder, 'hook') } };
  const entries = hosts.flatMap((one) => one.entries(place)).filter(({ at }) => at?.[1] === event);
  expect(JSON.stringify(entries)).toContain(`${host}?in=`);
  const turn = (id: string) => (host === 'codex' ? { turn_id: id } : {});
  await tell('one', 'SessionStart', turn('1'), `&pid=${process.pid}`);
  await edit('one', 'a.ts');
  expect(await mesh.coordination.claims()).toHaveLength(1);
  await tell('one', event, turn(event === 'UserPromptSubmit' ? '2' : '1'));
  await expect.poll(() => mesh.coordination.claims()).toEqual([]);
});

it('keeps the files of a turn of Codex that its user steers, or whose subagent begins a turn', async () => {
  agent = 'codex';
  await tell('one', 'UserPromptSubmit', { turn_id: '1' });
  await edit('one', 'a.ts');
  await tell('one', 'UserPromptSubmit', { turn_id: '1' });
  await tell('one', 'UserPromptSubmit', { turn_id: '2', agent_id: 'x' });
  await tell('one', 'SessionEnd', { agent_id: 'x' });
  expect(await edit('two', 'a.ts')).toContain('codex-one');
});

const thread = '019f27b2-0000-7000-8000-000000000001';

it.each([
  ['claude', 'TaskStop', { task_id: thread }],
  ['codex', 'collaborationinterrupt_agent', { target: thread }],
  ['codex', 'close_agent', { id: thread }],
])('frees the files of the one subagent that %s stops with %s', async (host, tool_name, tool_input) => {
  agent = host;
  await edit('one', 'a.ts', thread);
  await edit('one', 'b.ts', 'y');
  expect(await tell('one', 'PreToolUse', { tool_name, tool_input })).toEqual({});
  expect(await edit('one', 'a.ts', 'z')).toBeUndefined();
  expect(await edit('one', 'b.ts', 'z')).toContain('Another subagent');
});

it('frees the files of all subagents when Codex stops one by name, and tells those that go on', async () => {
  agent = 'codex';
  await edit('one', 'own.ts');
  await edit('one', 'a.ts', 'x');
  await edit('one', 'b.ts', 'y');
  await tell('one', 'PreToolUse', { tool_name: 'collaborationinterrupt_agent', tool_input: { target: 'worker' } });
  expect(await edit('one', 'a.ts', 'z')).toBeUndefined();
  expect(await edit('two', 'own.ts')).toContain('codex-one');
  expect(await edit('one', 'b.ts', 'y')).toContain('you did not hold b.ts all the time');
  expect(await edit('one', 'b.ts', 'y')).toBeUndefined();
  expect(await edit('two', 'b.ts')).toContain('codex-one');
});

it('passes files between an agent of Cursor and its subagents, which have sessions of their own', async () => {
  agent = 'cursor';
  expect(await edit('one', 'a.ts')).toBeUndefined();
  await tell('one', 'subagentStart');
  expect(await edit('sub', 'a.ts')).toBeUndefined();
  expect(await edit('one', 'a.ts')).toContain('cursor-sub');
  await tell('one', 'subagentStop');
  expect(await edit('one', 'a.ts')).toBeUndefined();
});

it('takes few claims for many files, and loses none of them', async () => {
  const files = Array.from({ length: 150 }, (_, n) => `${n}.ts`);
  for (const file of files) expect(await edit('one', file)).toBeUndefined();
  await expect.poll(async () => (await mesh.coordination.claims()).length).toBeLessThanOrEqual(16);
  for (const file of ['0.ts', '70.ts', '149.ts']) expect(await edit('two', file)).toContain('claude-one');
});

it('holds the files that it edits beside many claims of its own, and those under them only once', async () => {
  await tell('one', 'SessionStart');
  const never = new AbortController().signal;
  for (let n = 0; n < 24; n += 1) await sessions.get('one')?.claim([`own/${n}/`], 'tidy', 0, never);
  for (let n = 0; n < 24; n += 1) expect(await edit('one', `own/${n}/a.ts`)).toBeUndefined();
  expect(await mesh.coordination.claims()).toHaveLength(24);
  for (let n = 0; n < 80; n += 1) expect(await edit('one', `${n}.ts`)).toBeUndefined();
  for (const file of ['0.ts', '70.ts', '79.ts', 'own/3/b.ts']) expect(await edit('two', file)).toContain('claude-one');
});

it('leaves alone what is outside of the repository, and reads the patches of Codex', async () => {
  expect(await edit('one', '../other/a.ts')).toBeUndefined();
  expect(await mesh.coordination.claims()).toEqual([]);
  const patch =
    '*** Begin Patch\n *** Update File: a.ts\n*** Move to: b.ts \r\n@@\n-x\n+*** Add File: x.ts\n\t*** Add File: c.ts\n*** End Patch';
  await tell('one', 'PreToolUse', { tool_name: 'apply_patch', tool_input: { command: patch } });
  const [claim] = await mesh.coordination.claims();
  expect(claim?.paths.map((path) => new Checkout(root).pathOf(path))).toEqual(['a.ts', 'b.ts', 'c.ts']);
});

it('denies a held file under the paths that Gemini CLI corrects', async () => {
  mkdirSync(join(root, 'src'));
  writeFileSync(join(root, 'src/a.txt'), '');
  await edit('one', 'src/a.txt');
  agent = 'gemini';
  const ask = (tool_name: string, file_path: string) =>
    tell('two', 'BeforeTool', { tool_name, tool_input: { file_path } });
  for (const path of ['a.txt', '@a.txt']) expect(await ask('replace', path)).toMatchObject({ decision: 'deny' });
  for (const path of ['@src/a.txt', 'src/%61.txt'])
    expect(await ask('write_file', path)).toMatchObject({ decision: 'deny' });
  expect(await ask('write_file', 'a.txt')).toEqual({});
});

it('protects what is claimed in a submodule or below a link, until it is released under another spelling', async () => {
  for (const path of ['src', 'vendor/lib']) mkdirSync(join(root, path), { recursive: true });
  writeFileSync(join(root, 'vendor/lib/.git'), 'gitdir: ../../.git/modules/vendor/lib\n');
  symlinkSync('src', join(root, 'lnk'));
  await tell('one', 'Stop');
  const one = sessions.get('one') as CodingSession;
  for (const [claimed, file, released] of [
    ['vendor/lib/a.txt', 'vendor/lib/a.txt', './vendor//lib/a.txt'],
    ['vendor/', 'vendor/lib/b.txt', 'vendor'],
    ['lnk/**', 'lnk/a.txt', 'src/**'],
  ] as const) {
    await one.claim([claimed], 'tidy', 0, new AbortController().signal);
    expect(await edit('two', file)).toContain('claude-one');
    await one.release([released]);
    expect(await edit('two', file)).toBeUndefined();
    await tell('two', 'Stop');
  }
});

it('knows the session that calls a tool: its claims and its edits have one owner', async () => {
  await tell('one', 'PreToolUse', { tool_name: 'mcp__quorate__claim_files', tool_use_id: 'call-1' });
  const client = new Client({ name: 'test', version: '1' });
  await client.connect(new StreamableHTTPClientTransport(new URL(address('mcp/claude')), { requestInit: { headers } }));
  const claim = (paths: string[], _meta: Record<string, string>) =>
    client.callTool({ name: 'claim_files', arguments: { paths, purpose: 'tidy\u001b[2J up' }, _meta });
  await claim(['src/**'], { 'claudecode/toolUseId': 'call-1' });
  await claim(['docs/'], { sessionId: 'one' });
  await client.close();
  expect(await edit('one', 'src/a.ts')).toBeUndefined();
  expect(await edit('two', 'src/b.ts')).toContain('claude-one holds src/** (tidy\\u{1b}[2J up)');
  expect(await edit('two', 'docs/a.md')).toContain('claude-one');
});

it('frees what a session held whose process has died', async () => {
  const program: ChildProcess = spawn(process.execPath, ['-e', 'setInterval(() => {}, 1000)']);
  await tell('one', 'SessionStart', {}, `&pid=${program.pid}`);
  await edit('one', 'a.ts');
  expect(await edit('two', 'a.ts')).toBeDefined();
  program.kill('SIGKILL');
  await expect.poll(() => mesh.coordination.claims(), { timeout: 30_000 }).toEqual([]);
});

it('tells a session that it has lost a file in between', async () => {
  expect(await edit('one', 'a.ts')).toBeUndefined();
  expect(await edit('one', 'b.ts')).toBeUndefined();
  await control.stop();
  control = await serveControl(mesh, { directory: folder });
  await expect.poll(() => sessions.get('one')?.paths).toEqual([]);
  expect(await edit('one', 'a.ts')).toMatch(/^Not edited: you did not hold a\.ts all the time/);
  expect(await edit('one', 'a.ts')).toBeUndefined();
  expect(await edit('two', 'a.ts')).toContain('claude-one holds');
  expect(await edit('one', 'b.ts')).toContain('b.ts');
});

it('goes on with the same sessions when the server starts again', async () => {
  await tell('one', 'SessionStart', {}, `&pid=${process.pid}`);
  await edit('one', 'a.ts');
  const never = new AbortController().signal;
  await sessions.get('one')?.claim(['docs/'], 'write', 0, never);
  const gone = spawn(process.execPath, ['-e', '']);
  await once(gone, 'exit');
  await edit('three', 'b.ts');
  await tell('three', 'SessionStart', {}, `&pid=${gone.pid}`);
  await edit('three', 'c.ts');
  await server.stop();
  server = await serve();
  expect(await edit('two', 'a.ts')).toContain('claude-one holds a.ts (edits it)');
  expect(await edit('two', 'docs/a.md')).toContain('claude-one holds docs/ (write)');
  expect(await edit('one', 'a.ts')).toBeUndefined();
  await tell('one', 'Stop');
  expect(await edit('two', 'a.ts')).toBeUndefined();
  expect(await edit('two', 'docs/a.md')).toContain('claude-one');
});

it('goes on with claims that an earlier release named after a nested repository', async () => {
  const inner = new Checkout(join(root, 'lib'));
  mkdirSync(join(inner.root, '.git'), { recursive: true });
  await tell('one', 'Stop', { cwd: inner.root }, `&pid=${process.pid}`);
  await sessions.get('one')?.holdNamed([`${inner.name}/docs/`], 'write');
  await tell('one', 'Stop', { cwd: inner.root });
  await expect.poll(() => readFileSync(join(folder, 'sessions.json'), 'utf8')).toContain(inner.name);
  await server.stop();
  await expect.poll(() => mesh.coordination.claims()).toEqual([]);
  server = await serve();
  await expect.poll(() => mesh.coordination.claims()).toHaveLength(1);
  expect(await edit('two', 'lib/docs/a.md')).toContain('claude-one holds lib/docs/ (write)');
});

it('understands agents that send null or nothing where they have no value', async () => {
  const empty = { conversation_id: null, cwd: '', tool_use_id: null };
  await tell('one', 'PreToolUse', { ...empty, tool_name: 'Write', tool_input: { file_path: 'a.ts' } });
  expect(await edit('two', 'a.ts')).toContain('claude-one');
  const call = { ...empty, tool_name: 'mcp__quorate__who_works_here', tool_input: null };
  expect(await tell('one', 'PreToolUse', call)).toEqual({});
});

it.each([
  ['claude', 'PreToolUse', 'Write', 'systemMessage'],
  ['codex', 'PreToolUse', 'apply_patch', 'systemMessage'],
  ['gemini', 'BeforeTool', 'write_file', 'systemMessage'],
  ['cursor', 'preToolUse', 'Write', 'user_message'],
])('lets an edit of %s through that cannot be checked, and says so', async (host, event, tool_name, field) => {
  agent = host;
  const said = (why: string) => expect.stringMatching(`did not check.*${why}`);
  expect(await tell('one', event, { tool_name, tool_input: { renamed: 'a.ts' } })).toMatchObject({
    [field]: said('names no file'),
  });
  expect(await tell('one', event, { tool_name: 'TodoWrite' })).toEqual({});
  await control.stop();
  const answer = await tell('one', event, { tool_name, tool_input: { file_path: join(root, 'a.ts') } });
  expect(answer).toMatchObject({ [field]: said('') });
  expect(JSON.stringify(answer)).not.toContain('deny');
  if (host !== 'cursor') return;
  expect(await tell('one', 'postToolUse', { tool_name })).toMatchObject({ additional_context: said('') });
  expect(await tell('one', 'postToolUse', { tool_name })).toEqual({});
});

it('reads the byte order mark that Cursor sends on Windows', async () => {
  const body = { conversation_id: 'one', hook_event_name: 'preToolUse', tool_input: { file_path: 'a.ts' } };
  await post(`\ufeff${JSON.stringify(body)}\r\n`);
  expect(await edit('two', 'a.ts')).toContain('claude-one');
});

it('does not keep an agent waiting when nobody answers, and says so', async () => {
  connect = () => new Promise(() => undefined);
  const input = { tool_name: 'Write', tool_input: { file_path: join(root, 'a.ts') } };
  expect(await tell('one', 'PreToolUse', input)).toEqual({ systemMessage: expect.stringContaining('no answer came') });
  expect(await tell('one', 'Stop')).toEqual({});
});

it('refuses what no hook sends', async () => {
  const wrong = [
    '',
    '[',
    '{}',
    { session_id: '../x', hook_event_name: 'Stop' },
    { session_id: 'a', hook_event_name: 1 },
  ];
  for (const body of wrong) expect((await post(body)).status).toBe(400);
  expect((await post(' '.repeat(17 * 1024 * 1024))).status).toBe(413);
  expect((await fetch(address('hook/claude'), { method: 'POST', body: '{}' })).status).toBe(401);
  expect(await edit('one', 'a.ts')).toBeUndefined();
});
