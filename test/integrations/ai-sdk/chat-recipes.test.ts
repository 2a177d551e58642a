/** The code that docs/guide/chat-recipes.md and long-turns.md quote. */
import { createMcpHandler, McpServer } from '@modelcontextprotocol/server';
import { MockLanguageModelV4 } from 'ai/test';
import { expect, it, onTestFinished, vi } from 'vitest';
import * as z from 'zod';
import { chatsOf } from '../../../src/ai-sdk.ts';
import { untilAborted } from '../../../src/base/runtime/waiting.ts';
import { createMesh } from '../../../src/index.ts';
import * as recipes from '../../docs/chat-recipes.ts';
import { cleaner, coderWith, withCleaner } from '../../docs/long-turns.ts';
import { quiet } from '../../mesh/mesh-nodes.ts';
import { chatWorld, never, refused, textsIn } from './chat-world.ts';
import { calls, outputsIn, partsOf, says, scripted } from './scripted.ts';

it('a title is written once, also if the process dies over it', async () => {
  let titles = 0;
  const model = scripted((_, prompt) =>
    !textsIn(prompt)[0]?.includes('title') ? says('ok') : ++titles === 1 ? never() : says('Rome'),
  );
  const t = await chatWorld(recipes.withTitle(model), { replay: true });
  await t.begin('a');
  await t.until(() => titles);
  await t.crash();
  await t.ask('b');
  expect([await t.history(), titles, model.doStreamCalls.length]).toEqual([['a', 'ok', 'b', 'ok'], 2, 2]);
  const views = t.mesh.agents.watch('chat/ada/1')[Symbol.asyncIterator]();
  expect((await views.next()).value).toEqual({ title: 'Rome' });
  await views.return?.();
});

it('a summary takes the place of a full context, until an earlier message is edited', async () => {
  const model = new MockLanguageModelV4({
    doGenerate: scripted((_, prompt) => says(textsIn(prompt).slice(0, -1).join('+'))).doGenerate,
    async doStream({ prompt }) {
      const parts = partsOf(says('ok'));
      if (textsIn(prompt).at(-1) === 'long') Object(parts.at(-1)).usage.inputTokens.total = 100_000;
      return { stream: ReadableStream.from(parts) };
    },
  });
  const t = await chatWorld(recipes.withSummary(model), { replay: true });
  for (const text of ['a', 'long', 'b', 'c']) await t.ask(text);
  expect(textsIn(model.doStreamCalls[3]!.prompt)).toEqual([expect.stringContaining('a+ok+long+ok'), 'b', 'ok', 'c']);
  expect(await t.history()).toHaveLength(8);
  const message = { id: 'q2', role: 'user', parts: [{ type: 'text', text: 'short' }] };
  await (await t.request('', { message, messageId: 'q2' })).text();
  expect(textsIn(model.doStreamCalls[4]!.prompt)).toEqual(['a', 'ok', 'short']);
});

it('usage counts once through a crash, a failure and a rerun', async () => {
  const script = [() => calls(['look', {}]), never<never>, () => Promise.reject(refused(401)), () => says('ok')];
  const chat = recipes.withUsage(scripted(() => script.shift()!()));
  const t = await chatWorld(chat);
  const { id } = await t.chats.send(t.key, 'a');
  await t.until(() => script.length === 2);
  await t.crash();
  await t.history();
  expect(await t.mesh.agents.get(chat, t.key).tokens()).toBe(5);
  await (await t.mesh.workflows.get(id).rerun()).result();
  expect([await t.history(), await t.mesh.agents.get(chat, t.key).tokens()]).toEqual([['a', '[output-error]ok'], 10]);
});

it('a budget covers all chats of one user', async () => {
  const model = scripted(() => says('ok'));
  const t = await chatWorld(recipes.withBudget(model), { others: [recipes.account], replay: true });
  const ada = t.mesh.agents.get(recipes.account, 'ada');
  await ada.spend(999_990);
  for (t.key of ['ada/1', 'ada/2', 'bob/1']) expect((await t.ask('a')).at(-1)).toMatchObject({ type: 'finish' });
  t.key = 'ada/3';
  expect((await t.ask('b')).at(-1)).toEqual({ type: 'error', errorText: 'Your budget is spent.' });
  await ada.spend(-100);
  await t.ask('c');
  expect([model.doStreamCalls.flatMap(({ prompt }) => textsIn(prompt)), await ada.left()]).toEqual([[...'aaac'], 95]);
});

it('tools come from an MCP server, whose outage costs one turn', async () => {
  const handler = createMcpHandler(() => {
    const server = new McpServer({ name: 'weather', version: '1' });
    server.registerTool('weather', { inputSchema: z.object({ city: z.string() }) }, ({ city }) => ({
      content: [{ type: 'text', text: `Sun in ${city}` }],
    }));
    return server;
  });
  let isUp = false;
  vi.stubGlobal('fetch', async (url: URL, init: RequestInit) =>
    isUp ? handler.fetch(new Request(url, init)) : new Response(null, { status: 503 }),
  );
  onTestFinished(() => void vi.unstubAllGlobals());
  const model = scripted((turn) => (turn === 0 ? calls(['weather', { city: 'Rome' }]) : says('ok')));
  await using mesh = await createMesh({ logger: quiet });
  const chat = recipes.withMcp(model, 'http://127.0.0.1/mcp');
  mesh.agents.host(chat);
  const ask = async () => (await (await chatsOf(mesh, chat).send('ada', 'Weather?')).result()).type;
  expect(await ask()).toBe('error');
  isUp = true;
  expect(await ask()).toBe('finish');
  expect(JSON.stringify(outputsIn(model.doStreamCalls[1]!.prompt))).toContain('Sun in Rome');
});

it('a sub-agent outlives a crash, but not Stop', async () => {
  let studies = 0;
  const slow: MockLanguageModelV4 = scripted(() =>
    ++studies === 2 ? says('found') : untilAborted(never<never>(), slow.doGenerateCalls.at(-1)!.abortSignal!),
  );
  const researcher = recipes.researcherWith(slow);
  const model = scripted((_, prompt) =>
    prompt.at(-1)?.role === 'user' ? calls(['research', { topic: 'Rome' }]) : says('ok'),
  );
  const t = await chatWorld(recipes.withResearcher(model, researcher), { others: [researcher] });
  await t.begin('a');
  await t.until(() => studies === 1);
  await t.crash();
  expect([await t.history(), studies]).toEqual([['a', '[found]ok'], 2]);
  await t.begin('b');
  await t.until(() => studies === 3);
  await t.chats.stop(t.key);
  expect([slow.doGenerateCalls[2]?.abortSignal?.aborted, await t.mesh.workflows.list({ open: true })]).toEqual([
    true,
    [],
  ]);
  expect((await t.history()).slice(2)).toEqual(['b', '[output-error]']);
});

it('a sub-agent works at the limit of its user, and is erased with them', async () => {
  const slow = scripted(never);
  const researcher = recipes.researcherWith(slow);
  const model = scripted(() => calls(['research', { topic: 'Rome' }]));
  const t = await chatWorld(recipes.withResearcher(model, researcher), { others: [researcher] });
  const { access, agents, workflows } = t.mesh;
  const ada = await access.verify(await access.grant({ subject: 'ada', limits: { openWork: 1 } }));
  await access.gate.stateLimits(ada, { verb: 'call', resource: 'agents', name: 'chat/ada/1' });
  const body = JSON.stringify({ message: { id: 'q', role: 'user', parts: [{ type: 'text', text: 'a' }] } });
  await t.mesh.call('chat/ada/1', { body, key: 'k' }, { method: 'submit', subject: 'ada' });
  await t.until(() => slow.doGenerateCalls.length === 1);
  const exported = await Array.fromAsync(access.export('ada'));
  const { name } = exported.find(({ type, name }) => type === 'agent' && name.startsWith('researcher/'))!;
  expect((await access.erase('ada')).kept).toEqual([]);
  expect([await agents.inspect(name), await workflows.list()]).toEqual([undefined, []]);
});

it('a hook keeps the todos, and compacts in the middle of a turn', async () => {
  const model = new MockLanguageModelV4({
    doGenerate: scripted(() => says('Planned.')).doGenerate,
    async doStream({ prompt }) {
      const parts = partsOf(prompt.length === 1 ? calls(['plan', { todos: ['test'] }]) : says('ok'));
      if (prompt.length === 1) Object(parts.at(-1)).usage.inputTokens.total = 150_000;
      return { stream: ReadableStream.from(parts) };
    },
  });
  const chat = coderWith(model);
  const t = await chatWorld(chat, { replay: true });
  await t.ask('task');
  expect(textsIn(model.doStreamCalls[1]!.prompt)).toEqual(['task', expect.stringContaining('Planned.')]);
  expect([await t.history(), await t.mesh.agents.get(chat, t.key).todos()]).toEqual([['task', '[Noted.]ok'], ['test']]);
});

it("the user decides her sub-agent's question", async () => {
  const model = scripted((turn) => (turn === 0 ? calls(['clean', { folder: 'tmp' }]) : says('ok')));
  const t = await chatWorld(withCleaner(model), { others: [cleaner] });
  await t.begin('a');
  await t.sim.advance(3_000);
  const [approval] = (await t.chats.subAgents(t.key))[0]!.approvals;
  expect([approval?.question, await t.chats.approve(t.key, approval!.id, true)]).toEqual(['Delete tmp?', true]);
  expect(await t.history()).toEqual(['a', '[tmp is gone.]ok']);
});
