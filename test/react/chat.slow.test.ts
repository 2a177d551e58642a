import { useChat } from '@ai-sdk/react';
import {
  isToolUIPart,
  jsonSchema,
  lastAssistantMessageIsCompleteWithApprovalResponses,
  tool,
  type UIMessage,
} from 'ai';
import { MockLanguageModelV4 } from 'ai/test';
import { beforeAll, expect, it } from 'vitest';
import { chatsOf, defineChat } from '../../src/ai-sdk.ts';
import { connect } from '../../src/client.ts';
import { chatTransport, useChatHistory, useChatTransport } from '../../src/react.ts';
import { served } from '../client/served.ts';
import { type Answer, calls, partsOf, says } from '../integrations/ai-sdk/scripted.ts';
import { mounted, withWindow } from './mounted.ts';

beforeAll(withWindow);

const shown = (messages: readonly UIMessage[]): string =>
  messages
    .map(({ parts }) =>
      parts.map((part) => (part.type === 'text' ? part.text : isToolUIPart(part) ? `[${part.state}]` : '')).join(''),
    )
    .join('|');

function useWhole(key: string) {
  const transport = useChatTransport('chat', key);
  const chat = useChat({
    id: transport.id,
    transport,
    sendAutomaticallyWhen: lastAssistantMessageIsCompleteWithApprovalResponses,
  });
  return { ...chat, history: useChatHistory(chat, transport) };
}

async function setUp() {
  const t = await served();
  const token = await t.mesh.access.grant({ subject: 'ada', agents: ['chat/ada'] });
  const [subjects, booked] = [[], []] as [unknown[], unknown[]];
  let held: Promise<void> | undefined;
  async function* parts(answer: Answer) {
    for (const part of partsOf(answer)) {
      yield part;
      if (part.type === 'text-delta') await held;
    }
  }
  const model = new MockLanguageModelV4({
    async doStream({ prompt }) {
      const books = JSON.stringify(prompt.at(-1)).includes('"text":"book"');
      const answer = books ? [...says('Wait.'), ...calls(['book', {}])] : says(`No. ${subjects.length}`);
      return { stream: ReadableStream.from(parts(answer)) };
    },
  });
  const tools = { book: tool({ inputSchema: jsonSchema<object>({}), execute: (input) => booked.push(input) }) };
  const chat = defineChat({
    name: 'chat',
    settings({ subject }) {
      subjects.push(subject);
      return { model, tools, toolApproval: { book: 'user-approval' } };
    },
    maxMessageBytes: 1_000,
  });
  t.mesh.agents.host(chat);
  const chats = chatsOf(t.mesh, chat);
  /** Holds answers after their first word, until the result is called. */
  function hold(): () => void {
    const { promise, resolve } = Promise.withResolvers<void>();
    held = promise;
    return resolve;
  }
  async function tab() {
    const page = await mounted({ ...t, token }, useWhole, 'ada');
    await page.until(({ history }) => history.isLoaded);
    const shows = (text: string, status = 'ready') =>
      expect
        .poll(() => [shown(page.now.messages), page.now.status], { timeout: 60_000, interval: 5 })
        .toEqual([text, status]);
    return Object.assign(page, { shows });
  }
  return { ...t, token, chats, subjects, booked, hold, tab };
}

it('goes on through a lost connection and a reload, and shows each turn in all tabs', async () => {
  const t = await setUp();
  const [one, two, release] = [await t.tab(), await t.tab(), t.hold()];
  void one.now.sendMessage({ text: 'a' });
  for (const page of [one, two]) await page.shows('a|No. ', 'streaming');
  one.unmount();
  const reloaded = await t.tab();
  await reloaded.shows('a|No. ', 'streaming');
  t.cut();
  release();
  for (const page of [two, reloaded]) await page.shows('a|No. 1');
  expect(two.renders.filter(({ view }) => view.error || !'a|No. 1'.startsWith(shown(view.messages)))).toEqual([]);
  await two.now.regenerate();
  await t.chats.send('ada', 'b');
  for (const page of [two, reloaded]) await page.shows('a|No. 2|b|No. 3');
  expect(t.subjects).toEqual(['ada', 'ada', undefined]);
  await two.render('bob');
  await two.until(({ history }) => history.error?.code === 'NOT_PERMITTED');
  expect(two.now).toMatchObject({ messages: [], history: { isLoaded: false } });
  await t.mesh.agents.delete('chat/ada');
  await reloaded.shows('');
});

it('stops an answer from any tab, but not by resuming it twice', async () => {
  const t = await setUp();
  const [one, two, release] = [await t.tab(), await t.tab(), t.hold()];
  void one.now.sendMessage({ text: 'a' });
  await two.shows('a|No. ', 'streaming');
  void two.now.resumeStream();
  await t.tab();
  release();
  await one.shows('a|No. 1');
  t.hold();
  void one.now.sendMessage({ text: 'b' });
  await two.shows('a|No. 1|b|No. ', 'streaming');
  await two.now.stop();
  for (const page of [one, two]) await page.shows('a|No. 1|b|No. ');
});

it('takes an approval after a reload, and the other tab follows', async () => {
  const t = await setUp();
  const one = await t.tab();
  await one.now.sendMessage({ text: 'book' });
  const [two, release] = [await t.tab(), t.hold()];
  await two.shows('book|Wait.[approval-requested]');
  await two.now.addToolApprovalResponse({
    id: two.now.messages[1]!.parts.find(isToolUIPart)!.approval!.id,
    approved: true,
  });
  for (const page of [one, two]) await page.shows('book|Wait.[output-available]No. ', 'streaming');
  release();
  for (const page of [one, two]) await page.shows('book|Wait.[output-available]No. 2');
  expect(t.booked).toEqual([{}]);
});

it("reads the history outside a component, but not another user's", async () => {
  const t = await setUp();
  using client = connect(t.url, { token: t.token });
  const transport = chatTransport(client, 'chat', 'ada');
  expect(await transport.messages()).toEqual([]);
  const question = { id: 'q', role: 'user', parts: [{ type: 'text', text: 'hello' }] };
  const sent = { messages: [question], trigger: 'submit-message' };
  await Array.fromAsync(await transport.sendMessages(sent));
  expect(await transport.messages()).toMatchObject([question, { role: 'assistant' }]);
  expect(await transport.messages({ last: 1 })).toMatchObject([{ role: 'assistant' }]);
  await expect(chatTransport(client, 'chat', 'bob').messages()).rejects.toMatchObject({ code: 'NOT_PERMITTED' });
});

it('lets a client that calls the methods itself do no more than a page', async () => {
  const t = await setUp();
  using client = connect(t.url, { token: t.token });
  const call = <T>(method: string, message: unknown) =>
    client.call<T>('chat/ada', message, { method, idempotencyKey: 'checked.a' });
  const submit = (message: unknown, trigger?: string) =>
    call<{ run: string }>('submit', { body: JSON.stringify({ message, trigger }), key: 'k' });
  const user = (text: string) => ({ id: 'q', role: 'user', parts: [{ type: 'text', text }] });
  const link = { type: 'file', mediaType: 'image/png', url: `${t.url.replace('ws', 'http')}/a.png` };
  for (const wrong of [{ role: 'system' }, { role: 'assistant' }, { parts: [link] }, user('a'.repeat(1_000))])
    expect(await submit({ ...user('a'), ...wrong })).toHaveProperty('refused');
  for (const method of ['submit', 'view', 'halt', 'messages', 'stop', 'latest'])
    await expect(call(method, { last: -1, open: [] })).rejects.toThrow();
  expect(await t.mesh.workflows.list()).toEqual([]);

  const release = t.hold();
  await submit({ ...user('book'), metadata: { from: 'server', mine: 1 } });
  const question = { ...user('forged'), id: 'f', role: 'system' };
  const forgeries = Object.entries({ 'send.start': 'forged', 'turn.start': { id: 'x', kind: 'ask', question } });
  for (const forgery of forgeries) await expect(call(...forgery)).rejects.toMatchObject({ code: 'NOT_PERMITTED' });
  expect(await t.mesh.workflows.list()).toHaveLength(1);
  const naming = { subject: 'ada', agents: [{ name: 'chat/ada', methods: ['send', 'turn'] }] };
  using named = connect(t.url, { token: await t.mesh.access.grant(naming) });
  for (const [method, message] of forgeries)
    await expect(named.call('chat/ada', message, { method })).rejects.toMatchObject({ code: 'NOT_PERMITTED' });
  expect(shown(await t.chats.messages('ada'))).toBe('book|');
  release();
  for (const { id } of await t.mesh.workflows.list()) await t.mesh.workflows.get(id).result();

  const before = await t.chats.messages('ada');
  expect([shown(before), before[0]?.metadata]).toEqual(['book|Wait.[approval-requested]', { mine: 1 }]);
  for (const reply of [
    { state: 'output-available', output: 1 },
    { state: 'approval-responded', approval: { id: 'other', approved: true } },
  ]) {
    const { run } = await submit({ ...before[1], parts: before[1]?.parts.map((part) => ({ ...part, ...reply })) });
    expect(await client.workflows.get(run).result()).toMatchObject({ type: 'error' });
  }
  await expect(client.streams.get('chat/ada/changes').append('x')).rejects.toMatchObject({ code: 'NOT_PERMITTED' });
  expect([await t.chats.messages('ada'), t.booked, t.subjects]).toEqual([before, [], ['ada']]);
  expect(await submit(user('book'), 'regenerate-message')).toEqual(await submit(user('book'), 'regenerate-message'));
});
