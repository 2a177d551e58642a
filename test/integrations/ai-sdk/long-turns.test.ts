/** Turns with many steps: the hook between model calls, summaries, and prompts that outgrow the model. */
import type { LanguageModelV4Prompt } from '@ai-sdk/provider';
import { generateText, isStepCount, tool } from 'ai';
import { describe, expect, expectTypeOf, it } from 'vitest';
import * as z from 'zod';
import { type ChatCode, type ChatSettings, defineChat, durable } from '../../../src/ai-sdk.ts';
import { defineAgent } from '../../../src/index.ts';
import { fitted } from '../../../src/integrations/ai-sdk/chat/stored-message.ts';
import { chatWorld, never, refused, textsIn } from './chat-world.ts';
import { calls, outputsIn, says, scripted } from './scripted.ts';

const inputSchema = z.object({ n: z.number(), text: z.string().optional() });
const numbersIn = (prompt: LanguageModelV4Prompt) =>
  outputsIn(prompt).map((output) => Number.parseInt(`${Reflect.get(output, 'value')}`, 10));

/** The model reads so many files, one in each step. `stall` is the call that never answers. */
function reader(files: number, { bytes = 10, window = Infinity, written = 0, stall = 0 } = {}) {
  const read: number[] = [];
  const accepted: LanguageModelV4Prompt[] = [];
  let hasStalled = false;
  const model = scripted((_, prompt) => {
    if (JSON.stringify(prompt).length > window) throw refused(400);
    if (read.length + 1 === stall && !hasStalled) {
      hasStalled = true;
      return never();
    }
    accepted.push(prompt);
    return read.length < files ? calls(['read', { n: read.length + 1, text: 'x'.repeat(written) }]) : says('Done.');
  });
  const tools = { read: tool({ inputSchema, execute: ({ n }) => `${n} ${read.push(n)} `.padEnd(bytes, 'x') }) };
  const summarizer = scripted(() => says(`Read ${read.length}.`));
  type Code = Partial<ChatCode<{ seen: number[] }, unknown>>;
  const chatWith = (code: Code = {}, more: Partial<ChatSettings> = {}) =>
    defineChat({
      name: 'chat',
      state: { seen: [] as number[] },
      queries: { seen: ({ state }) => state.seen },
      settings: (): ChatSettings => ({ model, tools, stopWhen: isStepCount(200), ...more }),
      ...code,
    });
  const compacting: Code = {
    async beforeStep({ flow, state }, step) {
      state.seen.push(...step.toolResults.map(({ input }) => (input as { n: number }).n));
      if (step.stepNumber % 3 !== 0 || step.stepNumber === 0) return;
      const messages = await step.messages();
      step.compact((await generateText(durable(flow, { model: summarizer, messages }))).text);
    },
  };
  return { read, accepted, model, summarizer, chatWith, compacting, hasStalled: () => hasStalled };
}

const summary = (text: string) => `A summary of our conversation so far:\n\n${text}`;

describe('beforeStep', () => {
  it('pays for each summary once through a crash, and keeps the history and the state whole', async () => {
    const { accepted, summarizer, chatWith, compacting, hasStalled } = reader(10, { stall: 8 });
    const chat = chatWith(compacting);
    const t = await chatWorld(chat, { replay: true });
    await t.begin('task');
    await t.until(hasStalled);
    await t.crash();
    const [, answer] = await t.history();
    expect(answer?.match(/\[\d+ /g)).toHaveLength(10);
    expect(summarizer.doGenerateCalls).toHaveLength(3);
    expect(await t.mesh.agents.get(chat, t.key).seen()).toEqual([1, 2, 3, 4, 5, 6, 7, 8, 9, 10]);
    expect(accepted.map(numbersIn)).toEqual([[], [1], [1, 2], [], [4], [4, 5], [], [7], [7, 8], [], [10]]);
    expect(textsIn(accepted[7]!)).toEqual(['task', summary('Read 6.'), '<tool-call>', '<tool-result>']);

    await t.ask('more');
    const next = ['task', summary('Read 9.'), '<tool-call>', '<tool-result>', 'Done.', 'more'];
    expect(textsIn(accepted.at(-1)!)).toEqual(next);
  });

  it('a summary outlasts a deploy that removes the hook, and a new hook pays for no step that is over', async () => {
    const first = reader(5, { stall: 5 });
    const t = await chatWorld(first.chatWith(first.compacting));
    await t.begin('task');
    await t.until(first.hasStalled);
    await t.crash(first.chatWith());
    await t.history();
    expect(first.accepted.slice(-2).map(numbersIn)).toEqual([[4], [4, 5]]);

    const second = reader(9, { stall: 8 });
    t.key = 'ada/2';
    await t.crash(second.chatWith());
    await t.begin('task');
    await t.until(second.hasStalled);
    await t.crash(second.chatWith(second.compacting));
    await t.history();
    expect([second.summarizer.doGenerateCalls.length, t.logged.filter((text) => /hook/.test(text))]).toEqual([1, []]);
  });

  it('a summary before the first call precedes the question', async () => {
    const { accepted, chatWith } = reader(0);
    const beforeStep: ChatCode<object, unknown>['beforeStep'] = (_, step) =>
      step.contextTokens > 100 ? step.compact('Long.') : undefined;
    const t = await chatWorld(chatWith({ beforeStep }));
    for (const text of ['x'.repeat(300), 'y'.repeat(300), 'c']) await t.ask(text);
    expect(textsIn(accepted[1]!)).toEqual([summary('Long.'), 'y'.repeat(300)]);
    expect(textsIn(accepted[2]!)).toEqual([summary('Long.'), 'y'.repeat(300), 'Done.', 'c']);
  });

  it('a summary outlasts an approval, whose result the hook gets', async () => {
    const { accepted, chatWith, compacting } = reader(5);
    const chat = chatWith(compacting, { toolApproval: { read: ({ n }) => (n === 5 ? 'user-approval' : undefined) } });
    const t = await chatWorld(chat);
    const { approvalId } = (await t.ask('task')).find((chunk) => chunk.type === 'tool-approval-request')!;
    await t.chats.add(t.key, 'note');
    expect(await t.chats.approve(t.key, approvalId, true)).toBe(true);
    await t.history();
    expect(textsIn(accepted.at(-1)!).slice(0, 3)).toEqual(['task', 'note', summary('Read 3.')]);
    expect(numbersIn(accepted.at(-1)!)).toEqual([4, 5]);
    expect(await t.mesh.agents.get(chat, t.key).seen()).toEqual([1, 2, 3, 4, 5]);
  });

  it.each(['afterTurn', 'settings'])(
    'its changes of the state outlast a crash that skips the loop: %s',
    async (why) => {
      const { chatWith, compacting, summarizer, hasStalled } = reader(4, { stall: why === 'settings' ? 5 : 0 });
      let hasEnded = false;
      const bill = () => {
        hasEnded = true;
        return never();
      };
      const t = await chatWorld(chatWith({ ...compacting, afterTurn: ({ flow }) => flow.step('bill', bill) }));
      await t.begin('task');
      await t.until(() => hasEnded || hasStalled());
      const chat = chatWith({ ...compacting, settings: () => Promise.reject(refused(503)) });
      await t.crash(chat);
      await t.history();
      expect(await t.mesh.agents.get(chat, t.key).seen()).toEqual(hasEnded ? [1, 2, 3, 4] : [1, 2, 3]);
      expect(summarizer.doGenerateCalls).toHaveLength(1);
    },
  );

  it('gets the results of a step in which another call has waited for approval', async () => {
    const { chatWith, compacting } = reader(0);
    const model = scripted((answers) => (answers === 0 ? calls(['read', { n: 1 }], ['read', { n: 2 }]) : says('ok')));
    const chat = chatWith(compacting, {
      model,
      toolApproval: { read: ({ n }) => (n === 2 ? 'user-approval' : undefined) },
    });
    const t = await chatWorld(chat, { replay: true });
    const { approvalId } = (await t.ask('task')).find((chunk) => chunk.type === 'tool-approval-request')!;
    await t.chats.approve(t.key, approvalId, true);
    await t.history();
    expect(await t.mesh.agents.get(chat, t.key).seen()).toEqual([1, 2]);
  });

  it('gets results in the order of their calls, as a replay does', async () => {
    const { chatWith, compacting } = reader(0);
    const model = scripted((answers) => (answers === 0 ? calls(['read', { n: 9 }], ['read', { n: 1 }]) : says('ok')));
    const read = tool({ inputSchema, execute: ({ n }): Promise<void> => t.sim.advance(n * 100) });
    const chat = chatWith(compacting, { model, tools: { read } });
    const t = await chatWorld(chat, { replay: true });
    await t.ask('task');
    expect(await t.mesh.agents.get(chat, t.key).seen()).toEqual([9, 1]);
  });

  it('replays its waits and messages, and asks nobody twice', async () => {
    const { chatWith, hasStalled } = reader(3, { stall: 3 });
    const notes = defineAgent({
      name: 'notes',
      state: { all: [] as number[] },
      actions: { add: ({ state }, n: number) => state.all.push(n) },
    });
    const chat = chatWith({
      async beforeStep({ flow, state }, { stepNumber }) {
        state.seen.push(await flow.call(notes, 'a').add(stepNumber));
        if (stepNumber !== 1) return;
        await flow.sleep(60_000);
        await flow.approve('go on').catch((error) => state.seen.push(Number(error.data.note)));
      },
    });
    const t = await chatWorld(chat, { others: [notes], replay: true });
    const run = await t.chats.send(t.key, 'task');
    await t.sim.advance(65_000);
    await run.approve('go on', { approved: false, note: '77' });
    await t.until(hasStalled);
    await t.crash();
    await t.mesh.workflows.get(run.id).result({ timeoutMs: 30_000 });
    expect(await t.mesh.agents.get(chat, t.key).seen()).toEqual([1, 2, 77, 3, 4]);
  });

  it('can end the turn, which keeps its steps', async () => {
    const { accepted, chatWith } = reader(9);
    const beforeStep: ChatCode<object, unknown>['beforeStep'] = (_, { stepNumber }) =>
      stepNumber === 2 ? { refused: 'Too dear.' } : undefined;
    const t = await chatWorld(chatWith({ beforeStep }));
    expect((await t.ask('task')).at(-1)).toEqual({ type: 'error', errorText: 'Too dear.' });
    await t.ask('again');
    expect(numbersIn(accepted[2]!)).toEqual([1, 2]);
  });

  it.each<[string, Partial<ChatCode<{ seen: number[] }, unknown>>, string]>([
    ['beforeStep', { beforeStep: (_, { stepNumber }) => (stepNumber === 1 ? never() : undefined) }, '[1 1 xxxxxx]'],
    ['beforeTurn', { beforeTurn: () => never() }, ''],
  ])('Stop keeps the turn if %s hangs outside of a step', async (_, code, answer) => {
    const t = await chatWorld(reader(3).chatWith(code));
    await t.begin('task');
    await t.sim.advance(1_000);
    await t.chats.stop(t.key);
    expect(await t.history()).toEqual(['task', answer]);
  });

  it('refuses an empty summary, which would make the model forget its work', async () => {
    const { accepted, chatWith } = reader(1);
    const t = await chatWorld(chatWith({ beforeStep: (_, step) => void (step.stepNumber === 1 && step.compact('')) }));
    await t.ask('task');
    await t.ask('more');
    expect(t.logged.join()).toContain('summary is empty');
    expect(numbersIn(accepted.at(-1)!)).toEqual([1]);
  });

  it('refuses a wait that it could not replay', async () => {
    const t = await chatWorld(reader(1).chatWith({ beforeStep: async ({ flow }) => void (await flow.lock('desk')) }));
    expect((await t.ask('task')).at(-1)?.type).toBe('error');
    expect(t.logged.join()).toContain('beforeStep cannot use flow.lock');
  });

  it("knows the types of the settings' tools", () => {
    const plan = tool({ inputSchema: z.object({ todos: z.array(z.string()) }), execute: () => 'ok' });
    const chat = defineChat({
      name: 'chat',
      settings: () => ({ model: reader(0).model, tools: { plan } }),
      beforeStep(_, { toolResults }) {
        for (const { input } of toolResults) expectTypeOf(input.todos).toEqualTypeOf<string[]>();
      },
    });
    expect(chat.name).toBe('chat');
  });
});

describe('a turn that outgrows the context', () => {
  it('drops its oldest outputs, keeps the earlier turn and its task, and later turns begin from there', async () => {
    const { read, accepted, model, chatWith, hasStalled } = reader(30, { bytes: 10_000, window: 100_000, stall: 25 });
    const t = await chatWorld(chatWith());
    await t.chats.add(t.key, 'earlier');
    await t.begin('task');
    await t.until(hasStalled);
    await t.crash();
    expect((await t.history())[2]).toMatch(/^\[1 1 x{9000}.*\]Done\.$/);
    expect(read).toHaveLength(30);
    for (const [at, prompt] of accepted.entries()) {
      expect(textsIn(prompt).slice(0, 2)).toEqual(['earlier', 'task']);
      const outputs = numbersIn(prompt);
      expect([outputs.length, outputs.at(-1) ?? 0]).toEqual([at, at]);
      expect(outputs.findLastIndex(Number.isNaN)).toBe(outputs.filter(Number.isNaN).length - 1);
    }
    const before = model.doStreamCalls.length;
    await t.ask('more');
    expect(model.doStreamCalls).toHaveLength(before + 1);
    expect(numbersIn(accepted.at(-1)!)).toEqual(numbersIn(accepted.at(-2)!));
  });

  it('drops its oldest steps if its own calls fill the prompt', async () => {
    const { read, accepted, chatWith } = reader(30, { written: 10_000, window: 100_000 });
    const t = await chatWorld(chatWith());
    expect((await t.ask('task')).at(-1)).toEqual({ type: 'finish', finishReason: 'stop' });
    expect(read).toHaveLength(30);
    expect(textsIn(accepted.at(-1)!).slice(0, 2)).toEqual(['task', '[Earlier steps of your work are left out here.]']);
  });

  it('keeps its task when a message has steered it', async () => {
    const { read, accepted, chatWith } = reader(30, { written: 10_000, window: 100_000 });
    const steering = { overlap: 'steer', promptTurns: 0, beforeStep: ({ flow }) => flow.sleep(1_000) } as Partial<
      ChatCode<object, unknown>
    >;
    const t = await chatWorld(chatWith(steering));
    await t.begin('task');
    await t.until(() => read.length === 3);
    await t.ask('hint');
    expect(read).toHaveLength(30);
    expect(textsIn(accepted.at(-1)!).slice(0, 2)).toEqual(['task', 'hint']);
  });

  it('keeps its task when that message comes in the place of an approval', async () => {
    const { accepted, chatWith } = reader(30, { written: 10_000, window: 100_000 });
    const toolApproval = { read: () => (accepted.length === 3 ? ('user-approval' as const) : undefined) };
    const t = await chatWorld(chatWith({ overlap: 'steer' } as object, { toolApproval }));
    for (const text of ['task', 'hint']) await t.ask(text);
    expect(textsIn(accepted.at(-1)!).slice(0, 2)).toEqual(['task', 'hint']);
  });
});

it('settings can query an agent', async () => {
  const { model } = reader(0);
  const memory = defineAgent({
    name: 'memory',
    state: { likes: 'tea' },
    queries: { recall: ({ state }) => state.likes },
  });
  const chat = defineChat({
    name: 'chat',
    settings: async ({ agents, key }) => ({ model, instructions: await agents.get(memory, key).recall() }),
  });
  const t = await chatWorld(chat, { others: [memory], replay: true });
  await t.ask('a');
  expect([textsIn(model.doStreamCalls[0]!.prompt), t.logged]).toEqual([['tea', 'a'], []]);
});

describe('an answer that is too large to store', () => {
  it('loses only as many of its oldest outputs as it must', () => {
    const outputs = ['short', 'a'.repeat(1_000), 'b'.repeat(1_000), 'c'.repeat(1_000)];
    const parts = outputs.map((output) => ({ type: 'tool-read', state: 'output-available', output }));
    const keptIn = (most: number) =>
      fitted({ parts } as never, most).parts.map((part) => Object(part).output ?? Object(part).errorText);
    expect(keptIn(4_000)).toEqual(outputs);
    expect(keptIn(2_500)).toEqual(['short', expect.stringContaining('not kept'), ...outputs.slice(2)]);
  });

  it('keeps its turn', async () => {
    const { chatWith } = reader(7, { bytes: 10 << 20 });
    const t = await chatWorld(chatWith({ afterTurn() {} }));
    await t.begin('task');
    const [question, answer] = await t.history();
    expect([question, answer?.match(/output-error/g)?.length, answer?.slice(-5)]).toEqual(['task', 2, 'Done.']);
  });
});
