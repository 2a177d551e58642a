/** What the user of a chat sees of its sub-agents, what she may decide, and those that run in the background. */
import { generateText, isStepCount, tool, type UIMessageChunk } from 'ai';
import { describe, expect, it, onTestFinished } from 'vitest';
import * as z from 'zod';
import { type ChatOptions, chatsOf, defineChat, durable, type SubAgentStatus, subAgent } from '../../../src/ai-sdk.ts';
import { defineAgent } from '../../../src/index.ts';
import { simulateMesh } from '../../../src/testing.ts';
import { chatWorld, textsIn } from './chat-world.ts';
import { calls, outputsIn, says, scripted } from './scripted.ts';

const inputSchema = z.object({ depth: z.number() });
const outcomeOf = (asking: Promise<unknown>) => asking.then(() => 'yes').catch((error) => error.data?.note ?? 'no');

const billing = defineAgent({
  name: 'billing',
  actions: { charge: ({ flow }) => outcomeOf(flow.approve('delete', 'For the manager')) },
});

/** It asks at the given depth, and with a negative one lets billing ask. */
const cleaner = defineAgent({
  name: 'cleaner',
  actions: {
    async clean({ flow, key }, { depth }: { depth: number }): Promise<string> {
      if (depth < 0) return flow.call(billing, 'all').charge();
      if (depth > 0)
        return flow.call<{ clean(input: object): string }>('cleaner', `${key}+`).clean({ depth: depth - 1 });
      return outcomeOf(flow.approve('delete', 'Delete the folder?'));
    },
    async scan({ flow }) {
      await flow.step('list', () => 1);
      await flow.step(
        'read disk',
        ({ signal }) => new Promise((_, reject) => signal.addEventListener('abort', reject)),
      );
    },
    fail() {
      throw new Error('secret');
    },
  },
});

type Options = Pick<Parameters<typeof subAgent>[2], 'askUser' | 'showProgress' | 'background'>;
const hers = { askUser: { cleaner: ['delete'] } };

async function cleaning(
  depths: number[],
  options: Options,
  { action = 'clean', ...ofChat }: ChatOptions & { action?: string } = {},
) {
  const model = scripted((_, prompt) => {
    const last = textsIn(prompt).at(-1);
    if (last === 'book') return calls(['book', {}]);
    return last === 'clean' ? calls(...depths.map((depth): [string, object] => ['clean', { depth }])) : says('ok');
  });
  const chat = defineChat({
    name: 'chat',
    ...ofChat,
    settings: ({ key }) => ({
      model,
      toolApproval: { book: 'user-approval' },
      tools: {
        book: tool({ inputSchema: z.object({}), execute: () => 'booked' }),
        clean: subAgent('cleaner', action, { key: (_, call) => `${key}/${call.toolCallId}`, inputSchema, ...options }),
      },
    }),
  });
  const t = await chatWorld(chat, { others: [cleaner, billing], replay: true });
  async function seen(): Promise<SubAgentStatus[]> {
    await t.sim.advance(3_000);
    return t.chats.subAgents(t.key);
  }
  const open = async () => (await t.mesh.workflows.list({ open: true })).map(({ workflow }) => workflow);
  return { t, model, seen, open };
}

const listsIn = (chunks: UIMessageChunk[]) =>
  chunks.flatMap((chunk) => (chunk.type === 'data-sub-agents' ? [chunk.data as SubAgentStatus[]] : []));
const waiting = { toolCallId: 'call-0', toolName: 'clean', isBackground: false, waitsForApproval: true, approvals: [] };

async function questionOf(t: Awaited<ReturnType<typeof chatWorld>>) {
  const [run] = (await t.mesh.workflows.list({ open: true })).filter(({ waitsFor }) =>
    waitsFor.some(({ kind }) => kind === 'approval'),
  );
  return { run: t.mesh.workflows.get(run!.id), id: run!.waitsFor[0]!.id };
}

describe('an approval of a sub-agent', () => {
  it.each([
    ['has not opted in', 7, {}],
    ['has opted in for the same name of another kind', -1, hers],
  ])("is shown without its question, and is not the user's to decide, if the tool %s", async (_, depth, options) => {
    const { t, seen } = await cleaning([depth], options);
    const answer = t.ask('clean');
    expect(await seen()).toEqual([waiting]);
    const { run, id } = await questionOf(t);
    expect(await t.chats.approve(t.key, id, true)).toBe(false);
    await run.approve(id, { approved: false, note: 'manager' });
    expect(listsIn(await answer)).toEqual([[waiting], []]);
    expect(await t.history()).toEqual(['clean', '[manager]ok']);
  });

  it('is hers at any depth and in parallel calls, also just after a crash', async () => {
    const { t, seen } = await cleaning([0, 7], hers);
    await t.begin('clean');
    const all = await seen();
    const approvals = [{ id: expect.any(String), name: 'delete', question: 'Delete the folder?' }];
    expect(all).toEqual([0, 1].map((at) => ({ ...waiting, toolCallId: `call-${at}`, approvals })));
    expect(await (await t.request('?subAgents')).json()).toEqual(all);
    const [first, second] = all.map(({ approvals }) => approvals[0]!.id) as [string, string];
    await t.crash();
    expect(await t.chats.approve(t.key, second, { approved: false, reason: 'Keep it' })).toBe(true);
    expect(await t.chats.approve(t.key, second, true)).toBe(false);
    expect(await t.chats.approve('bob/1', first, true)).toBe(false);
    expect((await t.request('', { approval: { id: first, approved: true } })).status).toBe(204);
    expect(await t.history()).toEqual(['clean', '[yes][Keep it]ok']);
  });

  it("is not hers if it holds up a shared agent in another user's call", async () => {
    const { t, seen } = await cleaning([-1], { askUser: { billing: ['delete'] } });
    await t.mesh.agents.get(billing, 'all').charge.start();
    await t.begin('clean');
    expect(await seen()).toEqual([]);
    expect(await t.chats.approve(t.key, (await questionOf(t)).id, true)).toBe(false);
  });

  it('ends with Stop, at any depth', async () => {
    const { t, seen, open } = await cleaning([3], hers);
    await t.begin('clean');
    await seen();
    await t.chats.stop(t.key);
    expect([await seen(), await open()]).toEqual([[], []]);
  });
});

it('showProgress tells the number of steps, and the one that runs', async () => {
  const { t, seen } = await cleaning([0], { showProgress: true }, { action: 'scan' });
  await t.begin('clean');
  expect(await seen()).toMatchObject([{ waitsForApproval: false, progress: { steps: 1, step: 'read disk' } }]);
});

it('across a link the log says that it shows no progress, and it does not fail the decision of another approval', async () => {
  const grant = { agents: [{ prefix: 'cleaner/', methods: ['scan'] }] };
  const logged: string[] = [];
  const log = (...given: unknown[]) => void logged.push(`${given[0]}`);
  const logger = { debug() {}, info() {}, warn: log, error: log };
  const sim = await simulateMesh({ nodes: [{}, { zone: 'shop', link: { grant }, logger }] });
  onTestFinished(() => sim.stop());
  const model = scripted(() => calls(['clean', { depth: 0 }]));
  const tools = { clean: subAgent('cleaner', 'scan', { key: 'a', inputSchema, showProgress: true }) };
  const chat = defineChat({ name: 'chat', home: 'byKey', settings: () => ({ model, tools }) });
  sim.nodes[0]!.agents.host(cleaner);
  sim.nodes[1]!.agents.host(chat);
  const chats = chatsOf(sim.nodes[1]!, chat);
  await chats.send('shop/1', 'clean');
  await sim.advance(10_000);
  expect(await chats.subAgents('shop/1')).toEqual([{ ...waiting, waitsForApproval: false }]);
  expect(await chats.approve('shop/1', 'decided', true)).toBe(false);
  expect(logged.filter((line) => line.includes("'clean' has showProgress or askUser"))).toHaveLength(1);
});

it('refuses wrong options at once', () => {
  const make = (options: object) => () => subAgent('cleaner', 'clean', { key: 'a', inputSchema, ...options });
  expect(make({ askUser: ['delete'] })).toThrow("as in { cleaner: ['delete'] }");
  expect(make({ askUser: true })).toThrow("as in { cleaner: ['delete'] }");
  expect(make({ background: true, toModelOutput: () => {} })).toThrow('cannot be combined with background');
});

describe('in the background', () => {
  const background = { ...hers, background: true };
  const result = (text: string) => `The call call-0 of clean, which ran in the background, ${text}`;

  it('the chat goes on, and gets the result once, through crashes and sleep', async () => {
    const { t, seen, open } = await cleaning([2], background);
    expect(listsIn(await t.ask('clean')).at(-1)).toMatchObject([{ isBackground: true }]);
    await t.crash();
    await t.ask('hello');
    await t.sim.advance(120_000);
    await t.chats.approve(t.key, (await seen())[0]!.approvals[0]!.id, true);
    await t.crash();
    await t.sim.advance(15_000);
    expect((await t.history()).slice(2)).toEqual(['hello', 'ok', result('has finished:\n\nyes'), 'ok']);
    expect((await t.chats.messages(t.key)).at(-2)?.metadata).toEqual({ from: 'server', toolCallId: 'call-0' });
    expect([await seen(), await open()]).toEqual([[], []]);
  });

  it('the result denies no open approval', async () => {
    const { t, seen } = await cleaning([0], background);
    await t.ask('clean');
    await t.ask('book');
    await t.chats.approve(t.key, (await seen())[0]!.approvals[0]!.id, true);
    await seen();
    expect((await t.history()).slice(2)).toEqual(['book', result('has finished:\n\nyes'), '[approval-requested]']);
  });

  it('a failure does not quote its error', async () => {
    const { t, seen } = await cleaning([0], background, { action: 'fail' });
    await t.ask('clean');
    await seen();
    expect((await t.history()).slice(2)).toEqual([result('has failed.'), 'ok']);
  });

  it('Stop cancels it, and the model is told without a turn', async () => {
    const { t, seen, open } = await cleaning([2], background);
    await t.ask('clean');
    await t.chats.stop(t.key);
    expect([await seen(), await open(), (await t.history()).slice(2)]).toEqual([[], [], [result('was stopped.')]]);
  });

  it('deleting the chat cancels it, and nothing brings the chat back', async () => {
    const { t, open } = await cleaning([2], background);
    await t.ask('clean');
    await t.sim.advance(3_000);
    await t.mesh.agents.delete(`chat/${t.key}`);
    await t.sim.advance(10_000);
    expect([await open(), await t.history()]).toEqual([[], []]);
  });

  it('is refused in a durable loop, which could not take the result', async () => {
    const { t, model } = await cleaning([0], {});
    const tools = { clean: subAgent(cleaner, 'clean', { key: 'a', inputSchema, background: true }) };
    const loop = t.mesh.workflows.define('loop', async (flow) => {
      await generateText(durable(flow, { model, tools, prompt: 'clean', stopWhen: isStepCount(2) }));
    });
    await (await loop.start()).result();
    expect(JSON.stringify(outputsIn(model.doGenerateCalls[1]!.prompt))).toContain('only a chat takes its result');
  });
});

describe('a chat as a sub-agent', () => {
  const topic = z.object({ topic: z.string() });

  it('returns its answer, and its approval reaches the user, for whom it runs', async () => {
    const subjects: unknown[] = [];
    const inner = scripted((answers, prompt) =>
      answers === 0
        ? [...says('Wait.'), ...calls(['wipe', {}])]
        : says(`${textsIn(prompt)[0]}: ${outputsIn(prompt)[0]?.type}`),
    );
    const helper = defineChat({
      name: 'helper',
      settings: ({ subject }) => ({
        model: inner,
        tools: { wipe: tool({ inputSchema: z.object({}), execute: () => `${subjects.push(subject)}` }) },
        toolApproval: { wipe: 'user-approval' },
      }),
    });
    const model = scripted((answers) => (answers === 0 ? calls(['ask', { topic: 'Rome' }]) : says('ok')));
    const ask = subAgent(helper, 'send', { key: 'a', inputSchema: topic, askUser: { helper: ['wipe'] } });
    const chat = defineChat({ name: 'chat', settings: () => ({ model, tools: { ask } }) });
    const t = await chatWorld(chat, { others: [helper], replay: true });
    await t.chats.send(t.key, 'a', { subject: 'ada' });
    await t.sim.advance(3_000);
    await t.crash();
    await t.sim.advance(10_000);
    const [approval] = (await t.chats.subAgents(t.key))[0]!.approvals;
    expect(approval).toMatchObject({ name: 'wipe', question: { tool: 'wipe', input: {} } });
    await t.chats.approve(t.key, approval!.id, true);
    await t.history();
    const value = { type: 'finish', finishReason: 'stop', text: 'Rome: text' };
    expect(outputsIn(model.doStreamCalls[1]!.prompt)).toEqual([{ type: 'json', value }]);
    expect([subjects, inner.doStreamCalls.length]).toEqual([['ada'], 2]);
    expect(await chatsOf(t.mesh, helper).messages('a')).toHaveLength(2);
  });

  it('a cycle of chats fails, and the model reads why', async () => {
    const model = scripted((answers) => (answers === 0 ? calls(['ask', { topic: 'Rome' }]) : says('ok')));
    const chat: ReturnType<typeof defineChat> = defineChat({
      name: 'chat',
      settings: ({ key }) => ({
        model,
        tools: { ask: subAgent(chat, 'send', { key: key === 'other' ? 'ada/1' : 'other', inputSchema: topic }) },
      }),
    });
    const t = await chatWorld(chat);
    expect((await t.ask('a')).at(-1)).toEqual({ type: 'finish', finishReason: 'stop' });
    expect(JSON.stringify(outputsIn(model.doStreamCalls[2]!.prompt))).toContain('cycle');
  });
});
