/** Messages that arrive during a turn, and those that come through other doors than a page. */
import { isStepCount, isToolUIPart, tool, type UIMessageChunk } from 'ai';
import { describe, expect, it } from 'vitest';
import * as z from 'zod';
import { type ChatOptions, type ChatSettings, chatsOf, defineChat } from '../../../src/ai-sdk.ts';
import { chatWorld, never, refused, shown, textsIn } from './chat-world.ts';
import { Page } from './page.ts';
import { calls, says, scripted } from './scripted.ts';

/** The model works until it has three outputs, and then repeats what the users have said. A test ends each tool. */
async function working(options: ChatOptions) {
  const running: (() => void)[] = [];
  const turns: string[] = [];
  const model = scripted((answers, prompt) => {
    const said = textsIn(prompt.filter(({ role }) => role === 'user'));
    return answers < 3 ? calls(['work', {}]) : says(said.join('+'));
  });
  const execute = () => new Promise<string>((resolve) => running.push(() => resolve('ok')));
  const chat = defineChat({
    name: 'chat',
    ...options,
    settings: () => ({
      model,
      tools: { work: tool({ inputSchema: z.object({}), execute }) },
      stopWhen: isStepCount(9),
    }),
    beforeTurn: (_, { text }) => (text === 'rude' ? { refused: 'No.' } : undefined),
    afterTurn: ({ flow, subject }, { text, outcome }) =>
      flow.step('note', () => turns.push(`${subject} ${text} ${outcome}`)),
  });
  const t = await chatWorld(chat);
  const begun = () => t.until(() => running.length > 0);
  async function finish(tools: number) {
    for (let left = tools; left > 0; left--) {
      await begun();
      running.pop()!();
    }
  }
  const page = () => new Page((_, request) => t.chats.respond(t.key, request));
  return { t, model, turns, running, begun, finish, page };
}

describe('overlap', () => {
  it('queues by default', async () => {
    const { t, begun, finish } = await working({});
    await t.begin('a');
    await begun();
    await t.begin('b');
    await finish(3);
    expect(await t.history()).toEqual(['a', '[ok][ok][ok]a', 'b', 'a+b']);
  });

  it('steers at the next step, and the page that sent has the history', async () => {
    const { t, model, turns, begun, finish, page } = await working({ overlap: 'steer' });
    const ada = page();
    const sent = [ada.sendMessage({ text: 'a' })];
    await begun();
    await t.until(() => ada.lastMessage?.parts.some(isToolUIPart));
    sent.push(ada.sendMessage({ text: 'b' }));
    await t.sim.advance(5_000);
    await finish(3);
    await Promise.all(sent);
    expect(await t.history()).toEqual(['a', '[ok]', 'b', '[ok][ok]a+b']);
    expect(textsIn(model.doStreamCalls[1]!.prompt)).toEqual(['a', '<tool-call>', '<tool-result>', 'b']);
    expect([ada.messages.map(shown), ada.error]).toEqual([await t.history(), undefined]);
    expect(turns).toEqual(['undefined a stopped', 'undefined b finished']);
  });

  it('takes all waiting messages in one call after a crash, each for its own subject', async () => {
    const { t, model, turns, running, begun, finish } = await working({ overlap: 'steer' });
    await t.begin('a');
    await begun();
    await t.chats.send(t.key, 'b', { subject: 'bob' });
    await t.chats.send(t.key, 'rude');
    await t.chats.send(t.key, 'c');
    running.pop();
    await t.crash();
    await finish(3);
    expect(await t.history()).toEqual(['a', '[ok]', 'b', '', 'rude', '', 'c', '[ok][ok]a+b+c']);
    expect(model.doStreamCalls).toHaveLength(4);
    expect(turns).toEqual(['undefined a stopped', 'bob b stopped', 'undefined rude failed', 'undefined c finished']);
  });

  it.each(['page', 'server'])('interrupts a running tool for a message of a %s', async (door) => {
    const { t, running, begun, finish } = await working({ overlap: 'interrupt' });
    await t.begin('a');
    await begun();
    running.pop();
    await (door === 'page' ? t.begin('b') : t.chats.send(t.key, 'b'));
    await t.sim.advance(door === 'page' ? 300 : 1_300);
    expect(running).toHaveLength(1);
    await finish(2);
    expect(await t.history()).toEqual(['a', '[output-error]', 'b', '[ok][ok]a+b']);
  });

  it('neither an added message nor an outdated request ends a turn', async () => {
    const { t, begun, finish } = await working({ overlap: 'interrupt' });
    await t.begin('a');
    await begun();
    await t.chats.add(t.key, 'note');
    const message = { id: 'gone', role: 'assistant', parts: [] };
    await (await t.request('', { message, trigger: 'regenerate-message' })).body?.cancel();
    await t.sim.advance(3_000);
    expect((await t.chats.messages(t.key)).map(shown)).toEqual(['a', '', 'note']);
    await finish(3);
    expect(await t.history()).toEqual(['a', '[ok][ok][ok]a', 'note']);
  });

  it('a page loses the half step that a crash and a steering message have left out', async () => {
    let isFirst = true;
    const model = scripted(() => says('ok'));
    const { doStream } = model;
    model.doStream = async (call) => {
      if (!isFirst) return doStream(call);
      isFirst = false;
      const start = (stream: ReadableStreamDefaultController) => {
        stream.enqueue({ type: 'text-start', id: 't' });
        stream.enqueue({ type: 'text-delta', id: 't', delta: 'Half' });
      };
      return { stream: new ReadableStream({ start }) };
    };
    const t = await chatWorld(defineChat({ name: 'chat', overlap: 'steer', settings: () => ({ model }) }));
    const other = await t.sim.add();
    const chats = chatsOf(other, defineChat({ name: 'chat', settings: () => ({ model }) }));
    const ada = new Page((_, request) => chats.respond(t.key, request));
    const sent = ada.sendMessage({ text: 'a' });
    await t.until(() => ada.text === 'Half');
    await t.chats.send(t.key, 'b');
    await t.crash();
    await sent;
    expect([ada.text, ada.error, await t.history()]).toEqual(['', undefined, ['a', '', 'b', 'ok']]);
  });
});

const approvalsIn = (chunks: UIMessageChunk[]) =>
  chunks.flatMap((chunk) => (chunk.type === 'tool-approval-request' ? chunk.approvalId : []));

/** The model books so many rooms at once for the text 'book', and otherwise says 'ok'. */
async function booking(rooms: number, options: ChatOptions = {}, more: Partial<ChatSettings> = {}) {
  const booked: number[] = [];
  const wanted = Array.from({ length: rooms }, (_, room): [string, object] => ['book', { room }]);
  const model = scripted((_, prompt) => (textsIn(prompt).at(-1) === 'book' ? calls(...wanted) : says('ok')));
  const book = tool({ inputSchema: z.object({ room: z.number() }), execute: ({ room }) => booked.push(room) });
  const settings = (): ChatSettings => ({ model, tools: { book }, toolApproval: { book: 'user-approval' }, ...more });
  const t = await chatWorld(defineChat({ name: 'chat', ...options, settings }), { replay: true });
  return { t, booked, lastPrompt: () => textsIn(model.doStreamCalls.at(-1)!.prompt), model };
}

describe('add', () => {
  it('starts no turn, is stored once for a key, and is read in the next turn', async () => {
    const { t, model, lastPrompt } = await booking(0, { promptTurns: 1, promptAuthors: true });
    for (const text of ['old', 'last']) await t.ask(text);
    for (const text of ['one', 'one', 'two']) await t.chats.add(t.key, text, { idempotencyKey: text, subject: 'bob' });
    await t.history();
    expect([model.doStreamCalls.length, (await t.request('')).status]).toEqual([2, 204]);
    await t.ask('next');
    expect(lastPrompt()).toEqual(['last', 'ok', '[bob]one', '[bob]two', 'next']);
    await expect(t.chats.add(t.key, ' ')).rejects.toMatchObject({ code: 'INVALID_ARGUMENT' });
  });

  it('denies no approval, which a page that has not seen the message can still give', async () => {
    const { t, booked, lastPrompt } = await booking(1);
    const ada = new Page((_, request) => t.chats.respond(t.key, request));
    await ada.sendMessage({ text: 'book' });
    await t.chats.add(t.key, 'Lunch?');
    expect(await t.history()).toEqual(['book', 'Lunch?', '[approval-requested]']);
    await ada.decide(true);
    expect([await t.history(), booked]).toEqual([['book', 'Lunch?', '[1]ok'], [0]]);
    expect(lastPrompt()).toEqual(['book', 'Lunch?', '<tool-call>', '<tool-result>']);
  });

  it('a failed turn can still be rerun, and then answers last', async () => {
    const script = [() => Promise.reject(refused(401)), () => says('ok')];
    const { t } = await booking(0, {}, { model: scripted(() => script.shift()!()) });
    const run = await t.chats.send(t.key, 'a');
    await run.result();
    await t.chats.add(t.key, 'note');
    await (await run.rerun()).result();
    expect(await t.history()).toEqual(['a', 'note', 'ok']);
  });

  it('outlasts Stop', async () => {
    const { t } = await booking(0, {}, { model: scripted(never) });
    await t.begin('a');
    await t.chats.add(t.key, 'note');
    await t.chats.stop(t.key);
    expect(await t.history()).toEqual(['a', '', 'note']);
  });
});

it('a message has the subject of its turn as its author, and no page can name another', async () => {
  const { t, lastPrompt } = await booking(0);
  const post = (id: string) => {
    const message = { id, role: 'user', author: 'eve', parts: [{ type: 'text', text: id }] };
    return new Request('http://localhost/', { method: 'POST', body: JSON.stringify({ message }) });
  };
  await (await t.chats.respond(t.key, post('a'), { subject: 'ada' })).text();
  await (await t.chats.respond(t.key, post('b'))).text();
  await t.chats.add(t.key, 'c', { subject: 'bob' });
  await (await t.chats.send(t.key, 'd', { subject: 'cy' })).result();
  const written = (await t.chats.messages(t.key)).filter(({ role }) => role === 'user');
  expect(written.map(({ author }) => author)).toEqual(['ada', undefined, 'bob', 'cy']);
  expect(lastPrompt()).toEqual(['a', 'ok', 'b', 'ok', 'c', 'd']);
});

describe('approve', () => {
  it('takes one decision at a time, through a crash, and the first counts', async () => {
    const { t, booked } = await booking(2);
    const [first, second] = approvalsIn(await t.ask('book')) as [string, string];
    const both = await Promise.all([true, false].map((approved) => t.chats.approve(t.key, first, approved)));
    expect([both, await t.history(), booked]).toEqual([
      [true, false],
      ['book', '[approval-responded][approval-requested]'],
      [],
    ]);
    await t.crash();
    expect(await t.chats.approve(t.key, second, { approved: false, reason: 'Too dear' })).toBe(true);
    expect([await t.history(), booked]).toEqual([['book', '[1][output-denied]ok'], [0]]);
    expect(await Promise.all([first, 'unknown'].map((id) => t.chats.approve(t.key, id, true)))).toEqual([false, false]);
  });

  it('a new message closes a call that was approved while another waited', async () => {
    const { t, booked } = await booking(2);
    await t.chats.approve(t.key, approvalsIn(await t.ask('book'))[0]!, true);
    await t.ask('Never mind');
    expect([await t.history(), booked]).toEqual([['book', '[output-denied][output-denied]', 'Never mind', 'ok'], []]);
  });

  it('works as a POST, and refuses a malformed one', async () => {
    const { t, booked } = await booking(1);
    const [id] = approvalsIn(await t.ask('book'));
    const statuses = [];
    for (const approved of ['yes', true, false])
      statuses.push((await t.request('', { approval: { id, approved } })).status);
    await t.history();
    expect([statuses, booked]).toEqual([[400, 204, 404], [0]]);
    await expect(t.chats.approve(t.key, id!, 'yes' as never)).rejects.toMatchObject({ code: 'INVALID_ARGUMENT' });
  });
});

it('send refuses a misspelt option, also beside a subject', async () => {
  const t = await chatWorld(defineChat({ name: 'chat', settings: () => ({ model: scripted(() => says('Hi.')) }) }));
  const options = { subject: 'ada', idempotencyKy: 'event-1' };
  await expect(t.chats.send(t.key, 'Hello', options)).rejects.toThrow("Did you mean 'idempotencyKey'?");
});
