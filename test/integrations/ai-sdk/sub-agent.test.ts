/** Tools and hooks that call other agents. */
import { generateText, isStepCount, tool } from 'ai';
import { expect, it } from 'vitest';
import * as z from 'zod';
import { type ChatSettings, defineChat, durable, subAgent } from '../../../src/ai-sdk.ts';
import { defineAgent } from '../../../src/index.ts';
import { chatWorld, never } from './chat-world.ts';
import { calls, outputsIn, says, scripted } from './scripted.ts';

const inputSchema = z.object({ topic: z.string(), rounds: z.number() });

/** The model asks for all these topics at once. Each takes its number of rounds, and each round a minute. */
function team(topics: Record<string, number>) {
  const read: string[] = [];
  const researcher = defineAgent({
    name: 'researcher',
    methods: { study: { input: inputSchema.refine(({ rounds }) => rounds < 100, 'Too many rounds') } },
    actions: {
      async study({ flow }, { topic, rounds }: z.infer<typeof inputSchema>) {
        if (rounds < 0) throw new Error(`Nothing on ${topic}.`);
        for (let round = 0; round < rounds; round++) {
          await flow.step('read', () => read.push(topic));
          await flow.sleep(60_000);
        }
        return topic;
      },
    },
  });
  const asked = Object.entries(topics).map(([topic, rounds]): [string, object] => ['research', { topic, rounds }]);
  const model = scripted((_, prompt) => (prompt.at(-1)?.role === 'user' ? calls(...asked) : says('ok')));
  const tools = { research: subAgent(researcher, 'study', { key: ({ topic }) => topic, inputSchema }) };
  const chatWith = (changes: () => Partial<ChatSettings> = () => ({})) =>
    defineChat({ name: 'chat', settings: () => ({ model, tools, ...changes() }) });
  return { read, researcher, model, tools, chatWith, others: [researcher] };
}

it.each([
  ['are the same', () => ({}), '[Rome][Oslo][output-error]ok', 'done'],
  ['have lost the tool', () => ({ tools: {} }), '[Rome][Oslo][output-error]ok', 'done'],
  ['fail', () => expect.fail('The database is down.'), '[output-error][Oslo][output-error]', 'cancelled'],
])('each sub-agent runs once if the settings after a crash %s', async (_, changes, answer, stateOfRome) => {
  const { read, chatWith, others } = team({ Rome: 1, Oslo: 0, Atlantis: -1 });
  const t = await chatWorld(chatWith(), { others });
  await t.begin('a');
  await t.sim.advance(5_000);
  await t.crash(chatWith(changes));
  expect(await t.history()).toEqual(['a', answer]);
  await t.sim.advance(5_000);
  const runs = await t.mesh.workflows.list({ workflow: 'researcher.study' });
  expect(runs.map(({ state }) => state).sort()).toEqual([stateOfRome, 'done', 'failed']);
  expect(read).toEqual(['Rome']);
});

it('a cycle through a sub-agent fails, although Stop could end it', async () => {
  const { model, tools } = team({ Rome: 1 });
  const needy = defineAgent({ name: 'researcher', actions: { study: ({ flow }) => flow.lock('desk').then(() => '') } });
  const chat = defineChat({
    name: 'chat',
    settings: () => ({ model, tools }),
    beforeTurn: async ({ flow }) => void (await flow.lock('desk')),
  });
  const t = await chatWorld(chat, { others: [needy] });
  await t.ask('a');
  expect(JSON.stringify(outputsIn(model.doStreamCalls[1]!.prompt))).toContain("researcher/Rome.study → lock 'desk'");
});

it('Stop cancels the sub-agents that were called before a crash, for good', async () => {
  const { read, model, chatWith, others } = team({ Rome: 30, Oslo: 30 });
  const t = await chatWorld(chatWith(), { others });
  await t.begin('a');
  await t.sim.advance(5_000);
  await t.crash();
  await t.chats.stop(t.key);
  await t.crash();
  await t.sim.advance(120_000);
  expect(await t.history()).toEqual(['a', '[output-error][output-error]']);
  expect([read.length, model.doStreamCalls.length]).toEqual([2, 1]);
  expect(await t.mesh.workflows.list({ open: true })).toEqual([]);
});

it('the model reads of the same failure and timeout after a crash', async () => {
  const { chatWith, others } = team({});
  const asked = calls(['research', { topic: 'Rome', rounds: 9 }], ['research', { topic: 'Atlantis', rounds: -1 }]);
  const script = [() => asked, never<never>, () => says('ok')];
  const model = scripted(() => script.shift()!());
  const chat = chatWith(() => ({ model, toolSteps: { research: { timeoutMs: 20_000 } } }));
  const t = await chatWorld(chat, { others });
  await t.begin('a');
  await t.until(() => script.length === 1);
  await t.crash();
  await t.history();
  const [, before, after] = model.doStreamCalls.map(({ prompt }) => JSON.stringify(outputsIn(prompt)));
  expect(before).toMatch(/has waited 20 s.*Nothing on Atlantis/);
  expect(after).toBe(before);
});

it("the model reads why the action's schema refuses its input", async () => {
  const { model, chatWith, others } = team({ Rome: 100 });
  const t = await chatWorld(chatWith(), { others });
  await t.ask('a');
  expect(JSON.stringify(outputsIn(model.doStreamCalls[1]!.prompt))).toContain('Too many rounds');
  expect(await t.mesh.workflows.list({ workflow: 'researcher.study' })).toEqual([]);
});

it('a deploy that adds a step to a hook repeats none of its messages, and Stop cancels its call', async () => {
  const { read, researcher, model, others } = team({});
  const chatWith = (isNew: boolean) =>
    defineChat({
      name: 'chat',
      settings: () => ({ model }),
      async beforeTurn({ flow }) {
        if (isNew) await flow.step('new', () => read.push('new'));
        await flow.send(researcher, 'a').study({ topic: 'sent', rounds: 1 });
        await flow.call(researcher, 'b').study({ topic: 'called', rounds: 30 });
      },
    });
  const t = await chatWorld(chatWith(false), { others });
  await t.begin('a');
  await t.sim.advance(5_000);
  await t.crash(chatWith(true));
  await t.until(() => read.includes('new'));
  await t.sim.advance(1_000);
  await t.chats.stop(t.key);
  await t.sim.advance(120_000);
  expect(read.sort()).toEqual(['called', 'new', 'sent']);
  expect(await t.mesh.workflows.list({ workflow: 'researcher.study' })).toHaveLength(2);
});

it('an agent sleeps while its durable loop waits for sub-agents', async () => {
  const { read, model, tools, chatWith, researcher } = team({ Rome: 2, Oslo: 1 });
  let wakes = 0;
  const planner = defineAgent({
    name: 'planner',
    local: () => ++wakes,
    actions: {
      async plan({ flow }) {
        const settings = durable(flow, { model, tools, prompt: 'a', stopWhen: isStepCount(5) });
        const { steps } = await generateText(settings);
        return steps[0]?.staticToolResults.map(({ output }) => output.toUpperCase());
      },
      retry: ({ flow }) => void durable(flow, { model, tools }, { tools: { research: { retries: 1 } } }),
    },
  });
  const t = await chatWorld(chatWith(), { others: [researcher, planner], replay: true });
  const ada = t.mesh.agents.get(planner, 'ada');
  expect(await (await ada.plan.start()).result()).toEqual(['ROME', 'OSLO']);
  expect([read.length, model.doGenerateCalls.length, wakes > 1]).toEqual([3, 2, true]);
  await expect(ada.retry()).rejects.toThrow('may have only timeoutMs');
});

it('a loop that is not durable cannot call a sub-agent', async () => {
  const { model, tools } = team({ Rome: 1 });
  const { content } = await generateText({ model, tools, prompt: 'a' });
  expect(content.at(-1)).toMatchObject({ type: 'tool-error', error: { code: 'NOT_PERMITTED' } });
});

it('the id of a tool call can name a sub-agent and an alarm, however long and odd it is', async () => {
  const { read, researcher, others } = team({});
  const long = `call__thought__${'a+/=\n (é)#%😀:'.repeat(400)}`;
  const longestKept = 'x'.repeat(256 - 'researcher/ada/'.length);
  const ids = ['call-1', longestKept, `${longestKept}x`, `${long}1`, `${long}2`];
  const asking = (toolName: string) =>
    ids.map((toolCallId) => ({
      type: 'tool-call' as const,
      toolCallId,
      toolName,
      input: '{"topic":"Rome","rounds":1}',
    }));
  const script = [asking('research'), asking('remind'), says('ok')];
  const model = scripted(() => script.shift()!);
  const deleted: boolean[] = [];
  const chat = defineChat({
    name: 'chat',
    settings: ({ alarms }) => ({
      model,
      tools: {
        research: subAgent(researcher, 'study', { key: (_, { toolCallId }) => `ada/${toolCallId}`, inputSchema }),
        remind: tool({
          inputSchema,
          async execute(_, { toolCallId }) {
            await alarms.set(toolCallId, { delayMs: 60_000, method: 'send', input: 'Remind me' });
            deleted.push(await alarms.delete(toolCallId));
            return 'set';
          },
        }),
      },
    }),
  });
  const t = await chatWorld(chat, { others });
  await t.begin('a');
  await t.sim.advance(5_000);
  expect(read).toHaveLength(ids.length);
  await t.crash();
  expect(await t.history()).toEqual(['a', `${'[Rome]'.repeat(ids.length)}${'[set]'.repeat(ids.length)}ok`]);
  expect([read.length, deleted]).toEqual([ids.length, ids.map(() => true)]);
  for (const id of ['call-1', longestKept])
    expect(await t.mesh.workflows.list({ agent: `researcher/ada/${id}` })).toHaveLength(1);
});
