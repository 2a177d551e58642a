/** `quorate mcp` as hosts of coding agents use it: a process for each session, and the official client. */
import { execFileSync } from 'node:child_process';
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { Client } from '@modelcontextprotocol/client';
import { StdioClientTransport } from '@modelcontextprotocol/client/stdio';
import { afterEach, beforeEach, expect, it } from 'vitest';
import { type ControlServer, serveControl } from '../../../src/admin.ts';
import { createMesh, type Mesh } from '../../../src/index.ts';
import { cli } from '../../programs.ts';

let directory: string;
let mesh: Mesh;
let control: ControlServer;
const clients: Client[] = [];

beforeEach(async () => {
  directory = mkdtempSync(join(tmpdir(), 'quorate-mcp-'));
  mesh = await createMesh({ mesh: 'lab' });
  control = await serveControl(mesh, { directory });
});
afterEach(async () => {
  await Promise.all(clients.splice(0).map((client) => client.close()));
  await control.stop();
  await mesh.stop();
  rmSync(directory, { recursive: true, force: true });
});

async function session(agent: string, cwd = directory): Promise<Client> {
  const client = new Client({ name: 'test', version: '1' });
  const env = { ...process.env, QUORATE_RUNTIME_DIR: directory } as Record<string, string>;
  await client.connect(
    new StdioClientTransport({ command: process.execPath, args: [cli, 'mcp', '--agent', agent], env, cwd }),
  );
  clients.push(client);
  return client;
}

async function use(client: Client, name: string, input: Record<string, unknown> = {}): Promise<string> {
  const { content, isError } = await client.callTool({ name, arguments: input });
  expect(isError).not.toBe(true);
  const [{ text }] = content as unknown as [{ text: string }];
  return text;
}

it('keeps two sessions from editing the same files', async () => {
  const [ada, bo] = await Promise.all([session('ada'), session('bo')]);
  const claim = { paths: ['src/auth/**'], purpose: 'rewrite the login' };
  expect(await use(ada, 'claim_files', claim)).toMatch(/^You hold/);
  // A refusal is an answer, and says what to do.
  const refused = await use(bo, 'claim_files', { paths: ['src/auth/login.ts'], purpose: 'tidy up' });
  expect(refused).toMatch(/^ada holds .*rewrite the login/);
  expect(await use(bo, 'who_works_here')).toBe('You hold nothing. ada holds src/auth/** (rewrite the login)');
  // Claims of one session do not exclude each other.
  expect(await use(ada, 'claim_files', { ...claim, paths: ['src/auth/login.ts'] })).toMatch(/^You hold/);
  const waiting = use(bo, 'claim_files', { paths: ['src/**'], purpose: 'tidy up', waitSeconds: 50 });
  await expect.poll(async () => (await mesh.coordination.claims()).length).toBe(3);
  expect(await use(ada, 'release_files')).toBe('Released src/auth/**, src/auth/login.ts.');
  expect(await waiting).toMatch(/^You hold/);
  // The host is gone, and with it the claim.
  await bo.close();
  await expect.poll(() => mesh.coordination.claims()).toEqual([]);
});

it('knows the repository that it is started in', async () => {
  const repositories = ['one', 'two'].map((name) => join(directory, name));
  for (const root of repositories) execFileSync('git', ['init', '--quiet', root]);
  const [ada, bo, cy] = await Promise.all([
    session('ada', repositories[0]),
    session('bo', repositories[1]),
    session('cy', repositories[1]),
  ]);
  // Files of two repositories never collide, and each repository has tasks of its own.
  const claim = { paths: ['src/**'], purpose: 'edit' };
  expect(await use(ada, 'claim_files', claim)).toMatch(/^You hold src\/\*\*\./);
  expect(await use(bo, 'claim_files', claim)).toMatch(/^You hold src\/\*\*\./);
  expect(await use(cy, 'who_works_here')).toBe('You hold nothing. bo holds src/** (edit)');
  await mesh.coordination.tasks('two').add({ key: 'a', input: 'tidy up' });
  expect(await use(ada, 'take_task')).toContain('There is no task');
  expect(await use(bo, 'take_task')).toMatch(/^Do task a/);
});

it('leaves the line when the host cancels the call', async () => {
  const bo = await session('bo');
  await using held = await mesh.coordination.claim(['src/**'], { purpose: 'edit' });
  const stop = new AbortController();
  const call = { name: 'claim_files', arguments: { paths: ['src/a.ts'], purpose: 'edit', waitSeconds: 50 } };
  const waiting = bo.callTool(call, { signal: stop.signal });
  await expect.poll(async () => (await mesh.coordination.claims()).length).toBe(2);
  stop.abort();
  await expect(waiting).rejects.toThrow();
  await expect.poll(async () => (await mesh.coordination.claims()).length).toBe(1);
  expect(held.held).toBe(true);
});

it('says which claims were lost', async () => {
  const ada = await session('ada');
  await use(ada, 'claim_files', { paths: ['a'], purpose: 'edit' });
  await control.stop();
  control = await serveControl(mesh, { directory });
  expect(await use(ada, 'who_works_here')).toMatch(/^You no longer hold a: stop working there/);
});

it('finds agents, calls them, and has them decide', async () => {
  await mesh.registry.register('echo', (message: unknown) => ({ heard: message }), { capabilities: ['talk'] });
  mesh.coordination.voter('echo', () => true);
  const ada = await session('ada');
  expect(await use(ada, 'find_agents', { capability: 'talk' })).toContain('echo');
  expect(await use(ada, 'call_agent', { agent: 'echo', message: { n: 1 } })).toBe('{"heard":{"n":1}}');
  expect(await use(ada, 'call_agent', { agent: 'nobody', message: 1 })).toContain('nobody');
  const decision = await use(ada, 'decide_together', { proposal: 'ship it', voters: ['echo'] });
  expect(decision).toBe('Accepted: go ahead.');
});

it('has the board as a resource, and a prompt to join the team', async () => {
  const ada = await session('ada');
  expect((await ada.listResources()).resources.map(({ uri }) => uri)).toEqual(['quorate://board']);
  const { contents } = await ada.readResource({ uri: 'quorate://board' });
  expect(contents[0]).toMatchObject({ text: expect.stringContaining('Nobody else works here') });
  expect((await ada.getPrompt({ name: 'join_the_team' })).messages).toHaveLength(1);
});
