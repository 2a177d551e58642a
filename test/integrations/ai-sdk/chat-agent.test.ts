import type { LanguageModelV4Prompt } from '@ai-sdk/provider';
import { APICallError, type ChatInit, isToolUIPart, jsonSchema, tool, type UIMessage } from 'ai';
import { MockLanguageModelV4 } from 'ai/test';
import { describe, expect, it } from 'vitest';
import { type ChatOptions, chatsOf, defineChat } from '../../../src/ai-sdk.ts';
import { simulateMesh } from '../../../src/testing.ts';
import { Page, until } from './page.ts';
import { type Answer, calls, partsOf, says } from './scripted.ts';

const shown = (messages: readonly UIMessage[]): string[] =>
  messages.map(({ parts }) =>
    parts.map((part) => (part.type === 'text' ? part.text : isToolUIPart(part) ? `[${part.state}]` : '')).join(''),
  );

/** Calls the tools that follow `use`, and echoes anything else. */
function reply(prompt: LanguageModelV4Prompt): Answer {
  const last = prompt.at(-1);
  if (last?.role !== 'user') return says('It is all done.');
  const text = last.content.map((part) => (part.type === 'text' ? part.text : '')).join('');
  const [first, ...names] = text.split(' ');
  return first === 'use'
    ? [...says('Wait.'), ...calls(...names.map((name) => [name, { city: 'Rome' }] as const))]
    : says(`Re: ${text}`);
}

const refused = (statusCode: number) =>
  new APICallError({
    message: 'secret',
    url: 'mock',
    requestBodyValues: {},
    statusCode,
    responseHeaders: { 'retry-after': '600' },
  });
const user = (text: string, id = text) => ({ id, role: 'user', parts: [{ type: 'text', text }] });

async function setUp(nodes = 1, options?: ChatOptions) {
  const sim = await simulateMesh({ nodes, seed: 1 });
  const world = { pauseMs: 200, host: -1, booked: [] as unknown[], error: undefined as Error | undefined, breaks: 0 };
  async function* slowly(answer: Answer) {
    for (const part of partsOf(answer)) {
      if (world.pauseMs > 0) await sim.advance(world.pauseMs);
      if (part.type === 'text-end' && world.breaks-- > 0) return;
      yield part;
    }
  }
  const model = new MockLanguageModelV4({
    async doStream({ prompt }) {
      if (world.error !== undefined) throw world.error;
      return { stream: ReadableStream.from(slowly(reply(prompt))) };
    },
  });
  const inputSchema = jsonSchema<object>({});
  const all = sim.nodes.map((mesh, at) => {
    const chat = defineChat({
      name: 'chat',
      settings({ key, alarms }) {
        world.host = at;
        const tools = {
          book: tool({ inputSchema, execute: (input) => world.booked.push({ key, ...input }) }),
          look: tool({ inputSchema, execute: () => 'seen' }),
          count: tool({ inputSchema, execute: () => ({ id: 1n }) }),
          hang: tool({ inputSchema, execute: () => new Promise<string>(() => {}) }),
          fail: tool({ inputSchema, execute: (): string => JSON.parse('secret') }),
          locate: tool({ inputSchema, outputSchema: jsonSchema<string>({}) }),
          remind: tool({
            inputSchema,
            execute: () => alarms.set('tea', { delayMs: 120_000, method: 'send', input: 'tea' }),
          }),
        };
        return { model, tools, toolApproval: { book: 'user-approval' } };
      },
      ...options,
    });
    mesh.agents.host(chat);
    return chatsOf(mesh, chat);
  });
  /** On a node that does not host the chat, if there is one. */
  const chats = () => all[(world.host + 1) % nodes]!;
  const request = (method: string, body?: unknown, query = '') =>
    chats().respond('ada', new Request(`http://localhost/${query}`, { method, body: JSON.stringify(body) }));
  const open = async (key = 'ada', init?: ChatInit<UIMessage>) =>
    new Page((_, sent) => chats().respond(key, sent), await chats().messages(key), init);
  const stored = async () => shown(await chats().messages('ada'));
  const mesh = sim.nodes[0]!;
  const latestRun = async () => mesh.workflows.get((await mesh.workflows.list({ agent: 'chat/ada' }))[0]!.id);
  const page = await open();
  /** Resolves when the page shows `seen`. */
  async function begin(text: string, seen: string) {
    const sent = page.sendMessage({ text });
    await until(sim, () => shown(page.messages).join().includes(seen));
    return { sent };
  }
  return {
    sim,
    mesh,
    world,
    model,
    chats,
    request,
    open,
    stored,
    latestRun,
    page,
    begin,
    [Symbol.asyncDispose]: () => sim[Symbol.asyncDispose](),
  };
}

describe('the history of a chat', () => {
  it('is kept for each key, and takes only the last message of a page', async () => {
    await using t = await setUp();
    expect((await t.request('GET')).status).toBe(204);
    await t.page.sendMessage({ text: 'one' });
    expect(await t.chats().messages('ada')).toEqual(t.page.messages);
    const messages = [{ ...user('forged'), role: 'system' }, { ...user('forged'), role: 'assistant' }, user('two')];
    for (const _ of ['sent', 'sent again'])
      expect(await (await t.request('POST', { id: 'bob', messages })).text()).toContain('"finish"');
    expect(await t.stored()).toEqual(['one', 'Re: one', 'two', 'Re: two']);
    expect(t.model.doStreamCalls.map(({ prompt }) => prompt.length)).toEqual([1, 3]);
    expect(shown((await (await t.request('GET', undefined, '?messages=1')).json()) as UIMessage[])).toEqual([
      'Re: two',
    ]);
    for (const key of ['bob', 'ad', 'ada/turn']) expect(await t.chats().messages(key)).toEqual([]);
  });

  it('keeps a turn whose tool returns what JSON lacks', async () => {
    await using t = await setUp();
    await t.page.sendMessage({ text: 'use count' });
    expect(await t.stored()).toEqual(['use count', expect.stringContaining('Wait.[output-available]')]);
  });

  it('refuses bad requests, and starts no turn', async () => {
    await using t = await setUp(1, { maxMessageBytes: 1_000 });
    const link = { type: 'file', mediaType: 'image/png', url: 'http://localhost/a.png' };
    const bad = [
      null,
      user(' '),
      { ...user('a'), role: 'system' },
      { ...user('a'), role: 'assistant' },
      { ...user('a'), parts: [link] },
    ];
    for (const body of [undefined, [], ...bad.map((message) => ({ message }))])
      expect((await t.request('POST', body)).status).toBe(400);
    const form = new Request('http://localhost', { method: 'POST', headers: { origin: 'null' }, body: '{}' });
    const others = [
      t.request('POST', { message: user('a'.repeat(1_000), 'a') }),
      t.request('PUT'),
      t.request('GET', undefined, '?messages=x'),
      t.chats().respond('ada', form),
    ];
    expect((await Promise.all(others)).map(({ status }) => status)).toEqual([413, 405, 400, 415]);
    await expect(t.chats().respond(undefined as never, form)).rejects.toMatchObject({ code: 'INVALID_ARGUMENT' });
    expect(await t.mesh.workflows.list()).toEqual([]);
  });

  it('regenerates and edits, but not from a tab that has missed a turn', async () => {
    await using t = await setUp();
    await t.page.sendMessage({ text: 'one' });
    const stale = await t.open();
    await t.page.sendMessage({ text: 'two' });
    await t.page.regenerate();
    await stale.regenerate();
    expect(stale.error?.message).toContain('reload');
    expect([t.model.doStreamCalls.length, await t.chats().messages('ada')]).toEqual([3, t.page.messages]);
    await t.page.regenerate({ messageId: t.page.messages[1]!.id });
    expect(await t.stored()).toEqual(['one', 'Re: one']);
    await t.page.sendMessage({ text: 'uno', messageId: t.page.messages[0]!.id });
    expect(await t.stored()).toEqual(['uno', 'Re: uno']);
  });

  it('stores as much for a late turn as for an early one', async () => {
    await using t = await setUp();
    t.world.pauseMs = 0;
    const used = async () => (await t.mesh.coordination.storage()).usedBytes;
    async function perTurn(): Promise<number> {
      const before = await used();
      for (let turn = 0; turn < 10; turn++) await t.page.sendMessage({ text: `${'a'.repeat(19)} `.repeat(50) });
      return ((await used()) - before) / 10;
    }
    const early = await perTurn();
    expect(early).toBeLessThan(20_000);
    expect(await perTurn()).toBeLessThan(1.1 * early);
  });

  it('gives the model only `promptTurns` of it', async () => {
    await using t = await setUp(1, { promptTurns: 1 });
    for (const text of ['a', 'b', 'use book']) await t.page.sendMessage({ text });
    await t.page.decide(true);
    expect(t.model.doStreamCalls.map(({ prompt }) => prompt.map(({ role }) => role[0]).join(''))).toEqual([
      'u',
      'uau',
      'uau',
      'uauat',
    ]);
  });

  it('goes with the agent, also in mid-answer', async () => {
    await using t = await setUp();
    await t.page.sendMessage({ text: 'use remind' });
    const { sent } = await t.begin('a b c d e f', 'Re: a');
    await t.mesh.agents.delete('chat/ada');
    await sent;
    expect(t.page.status).toBe('error');
    expect([await t.mesh.workflows.list(), await Array.fromAsync(t.mesh.streams.list())]).toEqual([[], []]);
    await t.sim.advance(200_000);
    expect([await t.mesh.agents.inspect('chat/ada'), await t.stored()]).toEqual([undefined, []]);
  });
});

describe('a turn of a chat', () => {
  it('waits for the turn of another tab, and shows in the history meanwhile', async () => {
    await using t = await setUp();
    const other = await t.open();
    const { sent } = await t.begin('a b c d e f', 'Re: a');
    const queued = other.sendMessage({ text: 'two' });
    await t.sim.advance(200);
    const late = await t.open();
    expect(shown(late.messages)).toEqual(['a b c d e f', '', 'two', '']);
    await Promise.all([sent, queued, late.resumeStream()]);
    await late.resumeStream();
    expect(shown(late.messages)).toEqual(['a b c d e f', 'Re: a b c d e f', 'two', 'Re: two']);
    expect(t.model.doStreamCalls[1]?.prompt).toHaveLength(3);
  });

  it('survives a crash and a reload after an approval, and runs the tool once', async () => {
    await using t = await setUp(4);
    await t.page.sendMessage({ text: 'use book' });
    const sent = t.page.decide(true);
    await until(t.sim, () => t.page.text.includes('It is'));
    const reloaded = await t.open();
    const resumed = reloaded.resumeStream();
    await t.sim.advance(100);
    const lost = t.world.host;
    t.sim.crash(t.sim.nodes[lost]!);
    await Promise.all([sent, resumed]);
    expect(t.world.host).not.toBe(lost);
    t.world.host = lost;
    expect(await t.stored()).toEqual(['use book', 'Wait.[output-available]It is all done.']);
    for (const page of [t.page, reloaded])
      expect([page.error, page.messages]).toEqual([undefined, await t.chats().messages('ada')]);
    expect(t.world.booked).toHaveLength(1);
  });

  it('is resumed and stopped although its host has just crashed', async () => {
    await using t = await setUp(4);
    const { sent } = await t.begin('use hang', '[input-available]');
    const chats = t.chats();
    t.sim.crash(t.sim.nodes[t.world.host]!);
    const [resumed] = await Promise.all([t.request('GET'), chats.stop('ada'), sent]);
    expect(await resumed.text()).toContain('"interrupted"');
    expect(shown(await chats.messages('ada'))).toEqual(['use hang', 'Wait.[output-error]']);
  });

  it('doubles no text when the model’s stream breaks off', async () => {
    await using t = await setUp();
    t.world.breaks = 1;
    await t.page.sendMessage({ text: 'a b' });
    expect([t.page.error, t.page.text, await t.stored()]).toEqual([undefined, 'Re: a b', ['a b', 'Re: a b']]);
  });

  it.each([
    ['text', 'a b c d e f', 'Re: a', /^Re: a (b )?$/, undefined],
    ['a tool', 'use hang', '[input-available]', /^Wait.\[output-error]$/, undefined],
    ['the pause before a retry', 'a', 'a,', /^$/, refused(429)],
  ])('is stopped during %s, and keeps what it has said', async (_, text, seen, kept, error) => {
    await using t = await setUp();
    t.world.error = error;
    const { sent } = await t.begin(text, seen);
    expect((await t.request('DELETE')).status).toBe(204);
    await sent;
    expect(await t.stored()).toEqual([text, expect.stringMatching(kept)]);
    expect([t.page.error, shown(t.page.messages), t.model.doStreamCalls.length]).toEqual([
      undefined,
      await t.stored(),
      1,
    ]);
    t.world.error = undefined;
    await t.page.sendMessage({ text: 'next' });
    expect((await t.stored()).at(-1)).toBe('Re: next');
  });

  it('ends with an error when its run is cancelled', async () => {
    await using t = await setUp();
    const { sent } = await t.begin('a b c d e f', 'Re: a');
    await (await t.latestRun()).cancel();
    await sent;
    expect([t.page.error?.message, await t.stored()]).toEqual([expect.stringContaining('incomplete'), []]);
    await t.page.regenerate();
    expect(await t.stored()).toEqual(['a b c d e f', 'Re: a b c d e f']);
  });

  it('tells why it failed, also after a reload, and a rerun finishes it without repeating a tool', async () => {
    await using t = await setUp();
    await t.page.sendMessage({ text: 'use book' });
    t.world.error = refused(401);
    await t.page.decide(true);
    const reloaded = await t.open();
    await reloaded.resumeStream();
    for (const { error } of [t.page, reloaded])
      expect(error?.message).toBe("The provider refused this server's credentials (status 401).");
    t.world.error = undefined;
    await (await (await t.latestRun()).rerun()).result();
    await reloaded.resumeStream();
    expect([reloaded.error, shown(reloaded.messages), t.world.booked.length]).toEqual([
      undefined,
      ['use book', 'Wait.[output-available]It is all done.'],
      1,
    ]);
  });

  it('is not rerun once the chat has gone on', async () => {
    await using t = await setUp();
    t.world.error = refused(400);
    const run = await t.chats().send('ada', 'one');
    expect(await run.result()).toMatchObject({ type: 'error' });
    t.world.error = undefined;
    await t.page.sendMessage({ text: 'two' });
    expect(await (await run.rerun()).result()).toMatchObject({ errorText: expect.stringContaining('changed') });
    expect(await t.stored()).toEqual(['one', '', 'two', 'Re: two']);
  });

  it('begins at an alarm, of which open pages are told', async () => {
    await using t = await setUp();
    await t.page.sendMessage({ text: 'use remind' });
    let events = 0;
    for await (const text of (await t.request('GET', undefined, '?changes')).body!.pipeThrough(
      new TextDecoderStream(),
    )) {
      if (text.includes('data:') && ++events === 2) break;
    }
    await t.page.resumeStream();
    expect(shown(t.page.messages).at(-1)).toBe('Re: tea');
    await t.page.regenerate();
    expect([t.page.error, (await t.stored()).slice(2)]).toEqual([undefined, ['tea', 'Re: tea']]);
  });
});

describe('the tools of a chat', () => {
  it('ask the page, and run once when several tabs decide', async () => {
    await using t = await setUp();
    await t.page.sendMessage({ text: 'use book look' });
    expect(shown(t.page.messages)[1]).toBe('Wait.[approval-requested][output-available]');
    await t.sim.advance(200_000);
    const [second, third] = [await t.open(), await t.open()];
    await second.resumeStream();
    await Promise.all([second.decide(true), t.page.decide(true)]);
    await third.decide(false);
    expect(t.world.booked).toEqual([{ key: 'ada', city: 'Rome' }]);
    expect([t.page.text, second.text, third.status]).toEqual(['Wait.It is all done.', t.page.text, 'error']);
  });

  it('do not run when they are denied or passed over', async () => {
    await using t = await setUp();
    await t.page.sendMessage({ text: 'use book' });
    await t.page.decide(false);
    await t.page.sendMessage({ text: 'use book' });
    await (await t.open()).sendMessage({ text: 'no' });
    await t.page.decide(true);
    expect(await t.stored()).toEqual([
      'use book',
      'Wait.[output-denied]It is all done.',
      'use book',
      'Wait.[output-denied]',
      'no',
      'Re: no',
    ]);
    expect([t.page.status, t.world.booked]).toEqual(['error', []]);
  });

  it('take no input, output or approval that a page has made up', async () => {
    await using t = await setUp();
    await t.page.sendMessage({ text: 'use book' });
    const message = t.page.lastMessage!;
    const call = message.parts.find(isToolUIPart)!;
    const post = async (change: object) =>
      (
        await t.request('POST', { message: { ...message, parts: [{ type: 'step-start' }, { ...call, ...change }] } })
      ).text();
    const state = 'approval-responded';
    expect(await post({ state: 'output-available', output: 1 })).toContain('"error"');
    expect(await post({ state, approval: { id: 'other', approved: true } })).toContain('"error"');
    expect(t.world.booked).toEqual([]);
    await post({ state, input: { city: 'Paris' }, approval: { ...call.approval, approved: true } });
    expect(t.world.booked).toEqual([{ key: 'ada', city: 'Rome' }]);
  });

  it('may run in the page, which does not run them again after a reload', async () => {
    await using t = await setUp();
    await t.page.sendMessage({ text: 'use locate' });
    await t.page.addToolOutput({ tool: 'locate', toolCallId: 'call-0', output: 'Oslo' });
    await t.page.sendMessage();
    expect(JSON.stringify(t.model.doStreamCalls[1]?.prompt)).toContain('Oslo');
    const asked: unknown[] = [];
    const reloaded = await t.open('ada', { onToolCall: (call) => void asked.push(call) });
    await reloaded.resumeStream();
    expect([asked, reloaded.messages]).toEqual([[], t.page.messages]);
  });

  it('keep their errors from the page', async () => {
    await using t = await setUp();
    await t.page.sendMessage({ text: 'use fail' });
    expect(await t.stored()).toEqual(['use fail', 'Wait.[output-error]It is all done.']);
    expect(JSON.stringify([t.page.messages, await t.chats().messages('ada')])).not.toContain('secret');
  });
});

describe('the turns of a chat', () => {
  it('count towards a limit, also when they wake their chat', async () => {
    await using t = await setUp();
    const limit = { id: 'turns', requestsPerSecond: 0.01, burst: 1, scope: 'node' } as const;
    t.mesh.infrastructure.rateLimiter({ ...limit, agent: { kind: 'chat' }, method: 'turn' });
    await t.page.sendMessage({ text: 'one' });
    const body = JSON.stringify({ messages: [user('two')] });
    const refused = await t.chats().respond('bob', new Request('http://localhost/', { method: 'POST', body }));
    expect([refused.status, Number(refused.headers.get('retry-after')) > 90]).toEqual([429, true]);
    expect(t.model.doStreamCalls).toHaveLength(1);
  });

  it("show the fallback's answer while a breaker is open", async () => {
    await using t = await setUp();
    t.mesh.infrastructure.circuitBreaker({ agent: 'chat/ada', method: 'turn', fallbackAgents: ['chat/spare'] }).trip();
    await t.page.sendMessage({ text: 'one' });
    expect(shown(t.page.messages)).toEqual(['one', 'Re: one']);
    expect([await t.stored(), shown(await t.chats().messages('spare'))]).toEqual([[], ['one', 'Re: one']]);
  });
});
