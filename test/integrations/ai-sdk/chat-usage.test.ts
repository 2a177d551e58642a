/** What a turn counts, however its model calls end. */
import { once } from 'node:events';
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import { json } from 'node:stream/consumers';
import type { LanguageModelV4StreamPart as Part } from '@ai-sdk/provider';
import { type LanguageModel, wrapLanguageModel } from 'ai';
import { MockLanguageModelV4 } from 'ai/test';
import { expect, it, onTestFinished, vi } from 'vitest';
import { chatsOf, defineChat, shared } from '../../../src/ai-sdk.ts';
import { createMesh } from '../../../src/index.ts';
import { chooseModel } from '../../../templates/chat/model.ts';
import { quiet } from '../../mesh/mesh-nodes.ts';
import { chatWorld, never, refused } from './chat-world.ts';
import { partsOf, says } from './scripted.ts';

/** 100 tokens, with the words 'user' and 'text' around it. */
const question = 'q'.repeat(392);
const tenTokens = 'a'.repeat(40);

const counting = (model: () => LanguageModel) =>
  defineChat({
    name: 'chat',
    settings: () => ({ model: model() }),
    state: { turns: [] as string[] },
    async afterTurn({ state, flow }, { outcome, usage, reportedUsage }) {
      await flow.step('bill', () => undefined);
      state.turns.push(`${outcome} ${usage.inputTokens}+${usage.outputTokens}, ${reportedUsage.totalTokens} reported`);
    },
    queries: { turns: ({ state }) => state.turns },
  });

type Attempt = 'whole' | 'breaks' | 'hangs' | 'silent' | 'refused';

function modelOf(attempts: Attempt[]) {
  async function* parts(how: Attempt | undefined): AsyncGenerator<Part> {
    yield* partsOf(says(tenTokens)).slice(0, how === 'whole' ? undefined : 3);
    if (how === 'hangs') await never();
  }
  return new MockLanguageModelV4({
    async doStream() {
      const how = attempts.shift();
      if (how === 'refused') throw refused(401);
      return how === 'silent' ? never() : { stream: ReadableStream.from(parts(how)) };
    },
  });
}

const endings: [Attempt[], 'stop' | 'crash' | 'wait', string][] = [
  [['hangs'], 'stop', 'stopped 100+10, 0 reported'],
  [['silent'], 'stop', 'stopped 100+0, 0 reported'],
  [['hangs'], 'wait', 'failed 100+10, 0 reported'],
  [['breaks'], 'stop', 'stopped 100+10, 0 reported'],
  [['breaks', 'whole'], 'crash', 'finished 103+12, 5 reported'],
  [['breaks', 'breaks', 'breaks'], 'wait', 'failed 300+30, 0 reported'],
  [['breaks', 'refused'], 'wait', 'failed 100+10, 0 reported'],
];

it.each(endings)('counts %j and a %s once, also in a replay', async (attempts, event, counted) => {
  for (const replay of [false, true]) {
    const model = modelOf([...attempts]);
    const chat = counting(() => model);
    const t = await chatWorld(chat, { replay });
    await t.begin(question);
    await t.until(() => model.doStreamCalls.length);
    await t.sim.advance(500);
    if (event === 'stop') await t.chats.stop(t.key);
    if (event === 'crash') await t.crash();
    await t.history();
    expect(await t.mesh.agents.get(chat, t.key).turns()).toEqual([counted]);
  }
});

it('counts nothing again for a rerun, nor for a call that a limit has held back', async () => {
  const model = modelOf(['breaks', 'refused', 'whole']);
  const chat = counting(() => limited);
  const t = await chatWorld(chat);
  const limited: LanguageModel = wrapLanguageModel({ model, middleware: shared(t.mesh, 'model', { perMinute: 2 }) });
  const run = await t.chats.send(t.key, question);
  await run.result();
  await (await run.rerun()).result();
  await t.begin(question);
  await t.sim.advance(500);
  await t.chats.stop(t.key);
  expect(await t.mesh.agents.get(chat, t.key).turns()).toEqual([
    'failed 100+10, 0 reported',
    'finished 3+2, 5 reported',
    'stopped 0+0, 0 reported',
  ]);
});

it.each([
  ['reports when asked', 'finished 500+100, 600 reported'],
  ['never reports', 'finished 100+10, 0 reported'],
  ['is stopped', 'stopped 100+10, 0 reported'],
])("counts ten chats of the template, with OpenAI's API that %s", async (how, counted) => {
  const provider = createServer(async (request, response) => {
    const asked = (await json(request)) as { stream_options?: { include_usage: boolean } };
    const send = (chunk: object) => response.write(`data: ${JSON.stringify(chunk)}\n\n`);
    send({ choices: [{ delta: { content: tenTokens } }] });
    if (how === 'is stopped') return;
    send({ choices: [{ delta: {}, finish_reason: 'stop' }] });
    if (how === 'reports when asked' && asked.stream_options?.include_usage)
      send({ choices: [], usage: { prompt_tokens: 500, completion_tokens: 100 } });
    response.end('data: [DONE]\n\n');
  });
  await once(provider.listen(0, '127.0.0.1'), 'listening');
  onTestFinished(() => provider.close().closeAllConnections());
  vi.stubEnv('MODEL_URL', `http://127.0.0.1:${(provider.address() as AddressInfo).port}`).stubEnv('MODEL_KEY', 'none');
  onTestFinished(() => void vi.unstubAllEnvs());
  await using mesh = await createMesh({ logger: quiet });
  const chat = counting(chooseModel);
  const agents = mesh.agents.host(chat);
  const chats = chatsOf(mesh, chat);
  const body = JSON.stringify({ message: { id: 'q', role: 'user', parts: says(question) } });
  async function ask(key: string) {
    const response = await chats.respond(key, new Request('http://localhost', { method: 'POST', body }));
    for await (const text of response.body!.pipeThrough(new TextDecoderStream()))
      if (how === 'is stopped' && text.includes(tenTokens)) await chats.stop(key);
    return agents.get(key).turns();
  }
  expect(await Promise.all([...'0123456789'].map(ask))).toEqual(Array(10).fill([counted]));
});
