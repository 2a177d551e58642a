/** What the hooks show of a turn that is steered, or that has sub-agents. */
import { useChat } from '@ai-sdk/react';
import { isToolUIPart, type UIMessage } from 'ai';
import { beforeAll, expect, it } from 'vitest';
import * as z from 'zod';
import { chatsOf, defineChat, subAgent } from '../../src/ai-sdk.ts';
import { connect } from '../../src/client.ts';
import { defineAgent } from '../../src/index.ts';
import { chatTransport, useChatHistory, useChatTransport } from '../../src/react.ts';
import { served } from '../client/served.ts';
import { textsIn } from '../integrations/ai-sdk/chat-world.ts';
import { calls, says, scripted } from '../integrations/ai-sdk/scripted.ts';
import { mounted, withWindow } from './mounted.ts';

beforeAll(withWindow);

const cleaner = defineAgent({
  name: 'cleaner',
  actions: { clean: ({ flow }, _: object) => flow.approve('delete', 'Delete it?').then(() => 'deleted') },
});

const shownPart = (part: UIMessage['parts'][number]): string =>
  part.type === 'text' ? part.text.replace(/^The call .*background, /, '') : isToolUIPart(part) ? '[call]' : '';
const shown = (messages: readonly UIMessage[]): string =>
  messages.map(({ parts }) => parts.map(shownPart).join('')).join('|');

function useWhole(key: string) {
  const transport = useChatTransport('chat', key);
  const chat = useChat({ id: transport.id, transport });
  return { ...chat, ...useChatHistory(chat, transport), transport };
}

async function setUp({ background = false } = {}) {
  const t = await served();
  const token = await t.mesh.access.grant({ subject: 'ada', agents: ['chat/ada'] });
  const slow = Promise.withResolvers<void>();
  const model = scripted(async (_, prompt) => {
    const last = textsIn(prompt).at(-1);
    if (last === 'slow') await slow.promise;
    return last === 'clean' ? calls(['clean', {}]) : says('ok');
  });
  const askUser = { cleaner: ['delete'] };
  const clean = subAgent(cleaner, 'clean', { key: 'ada', inputSchema: z.object({}), askUser, background });
  const settings = () => ({ model, tools: { clean } });
  const chat = defineChat({ name: 'chat', overlap: 'steer', maxMessageBytes: 1_000, settings });
  t.mesh.agents.host(cleaner);
  t.mesh.agents.host(chat);
  const chats = chatsOf(t.mesh, chat);
  async function tab() {
    const page = await mounted({ ...t, token }, useWhole, 'ada');
    await page.until(({ isLoaded }) => isLoaded);
    const now = () => [shown(page.now.messages), page.now.isAnswering, page.now.subAgents.length];
    return Object.assign(page, {
      endsWith: (text: string) => expect.poll(now, { timeout: 60_000, interval: 5 }).toEqual([text, false, 0]),
      async question() {
        await page.until(({ subAgents }) => subAgents[0]?.approvals[0]);
        return page.now.subAgents[0]!.approvals[0]!;
      },
    });
  }
  const stored = (text: string) => expect.poll(async () => shown(await chats.messages('ada'))).toContain(text);
  return { ...t, token, chats, model, release: slow.resolve, tab, stored };
}

it('is steered from one tab and approved from another, and answers without a break', async () => {
  const t = await setUp();
  const [one, two] = [await t.tab(), await t.tab()];
  const first = one.now.sendMessage({ text: 'clean' });
  const question = await two.question();
  expect(question).toMatchObject({ name: 'delete', question: 'Delete it?' });
  expect(await one.question()).toEqual(question);
  const from = one.renders.length;
  void one.now.sendMessage({ text: 'slow' });
  await t.stored('slow');
  expect(await two.now.transport.approve(question.id, true)).toBe(true);
  expect(await one.now.transport.approve(question.id, false)).toBe(false);
  await first;
  await one.until(({ subAgents }) => subAgents.length === 0);
  await two.until(({ messages, isAnswering }) => isAnswering && shown(messages).includes('slow'));
  expect(one.renders.slice(from).filter(({ view }) => !view.isAnswering)).toEqual([]);
  t.release();
  for (const page of [one, two]) await page.endsWith('clean|[call]|slow|ok');
  expect(t.model.doStreamCalls).toHaveLength(2);
});

it('ends with the order of the history after several messages, and keeps the error of one that is refused', async () => {
  const t = await setUp();
  const page = await t.tab();
  void page.now.sendMessage({ text: 'clean' });
  const { id } = await page.question();
  for (const text of ['a', 'b']) {
    void page.now.sendMessage({ text });
    await t.stored(`|${text}|`);
  }
  await page.now.sendMessage({ text: 'long'.repeat(1_000) });
  await page.now.transport.approve(id, true);
  await page.endsWith('clean|[call]|a||b|ok');
  expect(page.now.error).toMatchObject({ code: 'INVALID_ARGUMENT' });
  await page.now.sendMessage({ text: 'c' });
  await page.until(({ error }) => error === undefined);
});

it('stops both answers when it has steered', async () => {
  const t = await setUp();
  const page = await t.tab();
  void page.now.sendMessage({ text: 'clean' });
  await page.question();
  void page.now.sendMessage({ text: 'a' });
  await t.stored('|a|');
  await page.now.stop();
  await page.endsWith('clean|[call]|a|');
  expect(t.model.doStreamCalls).toHaveLength(1);
});

it('shows a sub-agent in the background to a page that is loaded later, which can decide or stop it', async () => {
  const t = await setUp({ background: true });
  const one = await t.tab();
  await one.now.sendMessage({ text: 'clean' });
  const two = await t.tab();
  const { id } = await two.question();
  await two.until(({ isAnswering, subAgents }) => !isAnswering && subAgents[0]?.isBackground);
  await two.now.transport.approve(id, true);
  const decided = 'clean|[call]ok|has finished:\n\ndeleted|ok';
  for (const page of [one, two]) await page.endsWith(decided);
  await one.now.sendMessage({ text: 'clean' });
  await two.question();
  await two.now.transport.stop();
  for (const page of [one, two]) await page.endsWith(`${decided}|clean|[call]ok|was stopped.`);
});

it('shows a message that the server adds in all tabs, also if it comes during an answer', async () => {
  const t = await setUp();
  const [one, two] = [await t.tab(), await t.tab()];
  await t.chats.add('ada', 'first');
  for (const page of [one, two]) await page.endsWith('first');
  void one.now.sendMessage({ text: 'slow' });
  await t.stored('slow');
  await t.chats.add('ada', 'second');
  t.release();
  for (const page of [one, two]) await page.endsWith('first|slow|ok|second');
});

it("lets a reader see a question but not decide it, and no client take the server's turns", async () => {
  const t = await setUp();
  const page = await t.tab();
  void page.now.sendMessage({ text: 'clean' });
  const question = await page.question();
  const grant = (methods: string[]) => t.mesh.access.grant({ subject: 'bob', agents: [{ name: 'chat/ada', methods }] });
  const refused = { code: 'NOT_PERMITTED' };
  const reader = await mounted({ ...t, token: await grant(['view']) }, useWhole, 'ada');
  await reader.until(({ subAgents }) => subAgents[0]?.approvals[0]?.id === question.id);
  await expect(reader.now.transport.approve(question.id, true)).rejects.toMatchObject(refused);
  await expect(reader.now.transport.stop()).rejects.toMatchObject(refused);

  const forged = { id: 'x', kind: 'add', message: { id: 'f', role: 'system', parts: says('forged') } };
  for (const token of [t.token, await grant(['server-turn'])]) {
    using client = connect(t.url, { token });
    for (const method of ['server-turn', 'server-turn.start'])
      await expect(client.call('chat/ada', forged, { method })).rejects.toMatchObject(refused);
  }
  using client = connect(t.url, { token: t.token });
  expect(await chatTransport(client, 'chat', 'ada').approve(question.id, true)).toBe(true);
  await page.endsWith('clean|[call]ok');
});
