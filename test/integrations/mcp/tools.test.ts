/** The tools as a model uses them, each session with its own connection to one node. */
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { Client, InMemoryTransport } from '@modelcontextprotocol/client';
import { afterEach, beforeEach, describe, expect, it } from 'vitest';
import * as z from 'zod';
import { type ControlServer, serveControl } from '../../../src/admin.ts';
import { connectControl } from '../../../src/control/client.ts';
import { createMesh, defineAgent, type Mesh } from '../../../src/index.ts';
import { mcpServer } from '../../../src/integrations/mcp/server.ts';
import { CodingSession } from '../../../src/integrations/sessions/session.ts';

let directory: string;
let mesh: Mesh;
let control: ControlServer;
const sessions: CodingSession[] = [];

beforeEach(async () => {
  directory = mkdtempSync(join(tmpdir(), 'quorate-mcp-'));
  mesh = await createMesh({ mesh: 'lab' });
  control = await serveControl(mesh, { directory });
});
afterEach(async () => {
  for (const session of sessions.splice(0)) session.close();
  await control.stop();
  await mesh.stop();
  rmSync(directory, { recursive: true, force: true });
});

class Agent {
  readonly client = new Client({ name: 'test', version: '1' });

  async use(name: string, input: Record<string, unknown> = {}, signal?: AbortSignal): Promise<string> {
    const answer = await this.client.callTool({ name, arguments: input }, signal && { signal });
    expect(answer.isError).not.toBe(true);
    const [{ text }] = answer.content as unknown as [{ text: string }];
    expect(answer.structuredContent).toBeUndefined(); // Models would get it in place of the text.
    return text;
  }
}

async function sessionOf(name: string): Promise<Agent> {
  const agent = new Agent();
  const session = new CodingSession({ agent: name, owner: name }, () => connectControl(control.path));
  const [ours, theirs] = InMemoryTransport.createLinkedPair();
  await mcpServer(session).connect(theirs);
  await agent.client.connect(ours);
  sessions.push(session);
  return agent;
}

it('are few, and say little', async () => {
  const { tools } = await (await sessionOf('ada')).client.listTools();
  expect(tools.length).toBeLessThanOrEqual(8);
  // Four characters a token: a tokenizer of 2025 counts a few less.
  expect(JSON.stringify(tools).length / 4).toBeLessThan(1_000);
});

it("pass values in their JSON form, and keep away from the mesh's own agents", async () => {
  const [agent, got] = [await sessionOf('ada'), [] as unknown[]];
  await mesh.registry.register('echo', (message) => got.push(message) && message);
  await mesh.registry.register('quorate/leases/a', () => 'reached');
  const message = { id: { $bigint: '1234567890123456789' }, at: { $date: '1970-01-01T00:00:00.000Z' } };
  const call = (sent: unknown, id = 'echo') => agent.use('call_agent', { agent: id, message: sent });
  expect(await call(structuredClone(message))).toBe(JSON.stringify(message));
  expect(await call({ $bytes: 'a' })).toContain('must hold base64');
  expect(await call({ id: 2 ** 60 })).toContain('$bigint');
  expect(got).toEqual([{ id: 1234567890123456789n, at: new Date(0) }]);
  expect(await call(1, 'quorate/leases/a')).toContain("mesh's own");
  expect(await agent.use('find_agents')).not.toContain('quorate/');
});

describe('tasks', () => {
  const todo = () => mesh.coordination.tasks('todo');

  it('are taken by one agent, which says how they go', async () => {
    const [ada, bo] = [await sessionOf('ada'), await sessionOf('bo')];
    expect(await ada.use('take_task')).toMatch(/^There is no task in 'todo' now/);
    await todo().add({ key: 'login', input: 'Mend the login test' });
    expect(await ada.use('take_task')).toBe('Do task login, then call update_task: Mend the login test');
    expect(await bo.use('take_task')).toContain('There is no task');
    expect(await bo.use('who_works_here')).toBe('You hold nothing. ada works on task login');
    expect(await ada.use('who_works_here')).toMatch(/^You hold task login. Nobody else/);
    expect(await ada.use('update_task', { task: 'login', status: 'progress', text: 'half' })).toBe(
      'Noted. Go on with task login.',
    );
    // Another agent goes on from the last note.
    const waiting = bo.use('take_task', { waitSeconds: 50 });
    await ada.use('update_task', { task: 'login', status: 'give_back' });
    expect(await waiting).toMatch(/The agent before you said: half$/);
    await bo.use('claim_files', { paths: ['src/login.ts'], purpose: 'mend' });
    expect(await bo.use('update_task', { task: 'login', status: 'done', text: 'was a race' })).toBe(
      'Task login is done. To go on, release src/login.ts, then call take_task.',
    );
    expect(await todo().get('login')).toMatchObject({ state: 'done', result: 'was a race' });
    expect(await bo.use('update_task', { task: 'login', status: 'done' })).toBe(
      "Task 'login' is not yours: leave it to others. To get one, call take_task.",
    );
  });

  it('stay with their agent until it gives them back with a note that fits', async () => {
    const [ada, bo] = [await sessionOf('ada'), await sessionOf('bo')];
    await todo().add({ key: 'translate', input: 'Translate' });
    await ada.use('take_task');
    const giveBack = (text: string) => ada.use('update_task', { task: 'translate', status: 'give_back', text });
    expect(await giveBack('字'.repeat(1_800))).toMatch(/^A note can have at most 4096 bytes/);
    expect(await bo.use('take_task')).toContain('There is no task');
    expect(await giveBack('字'.repeat(1_000))).toMatch(/^Task translate is free for others/);
    expect(await bo.use('take_task', { waitSeconds: 50 })).toContain('字'.repeat(1_000));
    expect(await ada.use('who_works_here')).not.toContain('no longer');
  });

  it('are told again to an agent that has not ended them', async () => {
    const ada = await sessionOf('ada');
    await todo().add([
      { key: 'a', input: 'first' },
      { key: 'b', input: 'second' },
    ]);
    await ada.use('take_task');
    const reminder = 'You also have a (first): give back what you do not work on.';
    expect(await ada.use('take_task')).toBe(`Do task b, then call update_task: second\n${reminder}`);
  });

  it('ask a human, who may take longer than a tool can wait', async () => {
    const ada = await sessionOf('ada');
    await todo().add({ key: 'deploy', input: 'Deploy' });
    await ada.use('take_task');
    const question = { task: 'deploy', status: 'ask_human', text: 'Now?' };
    expect(await ada.use('update_task', { ...question, waitSeconds: 0 })).toMatch(/^No human has answered yet/);
    const again = ada.use('update_task', question);
    await expect.poll(() => mesh.coordination.openQuestions()).toMatchObject([{ key: 'deploy', question: 'Now?' }]);
    await todo().answer('deploy', 'on Monday');
    expect(await again).toBe('The answer: on Monday');
  });

  it('name the question, keep an answer that came between two calls, and ask anew after it', async () => {
    const ada = await sessionOf('ada');
    await todo().add({ key: 'deploy', input: 'Deploy', group: 'acme' });
    expect(await ada.use('take_task')).toContain('Do task deploy (for acme)');
    const ask = () => ada.use('update_task', { task: 'deploy', status: 'ask_human', text: 'Now?', waitSeconds: 0 });
    const question = /as question (\S+)\./.exec(await ask())?.[1] ?? 'none';
    await todo().answer('deploy', 'yes', { question });
    await expect.poll(ask).toBe('The answer: yes');
    expect(await ask()).toMatch(/^No human has answered yet/);
  });

  it('tell of a pause', async () => {
    await todo().pause();
    expect(await (await sessionOf('ada')).use('take_task')).toMatch(/^A human has paused/);
  });

  it('go to another agent when the session ends, and the agent hears of a task that it lost', async () => {
    const [ada, bo] = [await sessionOf('ada'), await sessionOf('bo')];
    await todo().add([
      { key: 'a', input: 'first' },
      { key: 'b', input: 'second' },
    ]);
    await ada.use('take_task');
    await todo().cancel('a');
    await expect.poll(() => ada.use('who_works_here')).toMatch(/^You no longer hold task a: stop working there/);
    await ada.use('take_task');
    const next = bo.use('take_task', { waitSeconds: 50 });
    sessions[0]?.close();
    expect(await next).toMatch(/^Do task b/);
  });
});

it('accept lists and numbers as text, and null for what is left out', async () => {
  const ada = await sessionOf('ada');
  const claim = { paths: '["a.ts", "b.ts"]', purpose: '5', waitSeconds: '0' };
  expect(await ada.use('claim_files', claim)).toMatch(/^You hold a\.ts, b\.ts\./);
  expect(await mesh.coordination.claims()).toMatchObject([{ purpose: '5' }]);
  expect(await ada.use('release_files', { paths: null })).toMatch(/^Released a\.ts, b\.ts/);
  expect(await ada.use('take_task', { waitSeconds: null })).toContain('There is no task');
  for (const paths of ['a.ts', '{"a":1}', null, [5]]) {
    const refused = await ada.client.callTool({ name: 'claim_files', arguments: { paths, purpose: 'edit' } });
    expect(refused).toMatchObject({ isError: true, content: [{ text: expect.stringContaining('paths') }] });
  }
});

it('find agents, and say what they take', async () => {
  const ada = await sessionOf('ada');
  expect(await ada.use('find_agents')).toBe('No agent can do that. Do it yourself.');
  const review = { description: 'as a colleague would', input: z.object({ diff: z.string() }) };
  const description = 'Reviews changes';
  await mesh.registry.register(
    'bo',
    { review: () => 'fine' },
    { capabilities: ['review'], description, methods: { review } },
  );
  const found = await ada.use('find_agents', { capability: 'review' });
  expect(found).toBe('Call one with call_agent:\nbo: Reviews changes; review { diff: string }');
  expect(await ada.use('find_agents', { capability: 'paint' })).toBe('No agent can do that. Others can: review.');
  const call = { agent: 'bo', method: 'review', message: { diff: '+' } };
  expect(await ada.use('call_agent', call)).toBe('fine');
});

it("reach neither a user's durable agent nor a method that is not described", async () => {
  const ada = await sessionOf('ada');
  const actions = { spend: () => 'spent' };
  const wallet = defineAgent({ name: 'wallet', capabilities: ['pay'], actions, methods: { spend: {} } });
  await mesh.agents.host(wallet).get('bob').spend();
  await mesh.registry.register('bo', { review: () => 'fine', wipe: () => 'wiped' }, { methods: { review: {} } });
  expect(await ada.use('find_agents')).not.toContain('wallet');
  expect(await ada.use('find_agents', { capability: 'pay' })).toBe('No agent can do that. Do it yourself.');
  const call = (agent: string, method: string) => ada.use('call_agent', { agent, method, message: {} });
  for (const id of ['wallet/bob', 'wallet/new', 'wallet@*']) expect(await call(id, 'spend')).toContain('needs a token');
  expect(await ada.use('decide_together', { proposal: 'go', voters: ['wallet/bob'] })).toContain('needs a token');
  expect(await call('bo', 'wipe')).toContain('does not describe');
});

it('cancel at the node what the host cancels', async () => {
  const started = Promise.withResolvers<void>();
  const cancelled = Promise.withResolvers<void>();
  await mesh.registry.register('slow', async (_message, { signal }) => {
    signal.addEventListener('abort', () => cancelled.resolve());
    started.resolve();
    await cancelled.promise;
  });
  const stop = new AbortController();
  const calling = (await sessionOf('ada')).use('call_agent', { agent: 'slow', message: 1 }, stop.signal);
  await started.promise;
  stop.abort();
  await expect(calling).rejects.toThrow();
  await cancelled.promise;
});

it('refuse more than a connection to the node can hold', async () => {
  const ada = await sessionOf('ada');
  const claim = (n: number): Promise<string> => ada.use('claim_files', { paths: [`${n}`], purpose: 'edit' });
  for (let n = 0; n < 24; n += 1) expect(await claim(n)).toMatch(/^You hold/);
  expect(await claim(24)).toMatch(/release what you are done with/);
  expect(await mesh.coordination.claims()).toHaveLength(24);
  // All at once.
  expect(await ada.use('release_files')).toMatch(/^Released 0, 1/);
  expect(await mesh.coordination.claims()).toEqual([]);
});
