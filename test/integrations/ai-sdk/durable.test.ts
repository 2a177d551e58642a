import { setTimeout as sleep } from 'node:timers/promises';
import type { LanguageModelV4StreamPart } from '@ai-sdk/provider';
import { APICallError, generateText, isStepCount, RetryError, streamText, ToolLoopAgent, tool } from 'ai';
import { MockLanguageModelV4 } from 'ai/test';
import * as fc from 'fast-check';
import { describe, expect, expectTypeOf, it, vi } from 'vitest';
import * as z from 'zod';
import { durable, meshTools, stepOf } from '../../../src/ai-sdk.ts';
import { decodeLarge, encodeLarge } from '../../../src/base/encoding/codec.ts';
import { QuorateError, type WorkflowRun } from '../../../src/index.ts';
import { pack, unpack } from '../../../src/integrations/ai-sdk/steps.ts';
import { newMesh, replayed } from './replayed.ts';
import { type Answer, calls, outputsIn, partsOf, says, scripted } from './scripted.ts';

const base = { prompt: 'Go.', stopWhen: isStepCount(1_000) };
const city = z.object({ city: z.string() });
const toolOf = (execute: (input: { city: string }) => unknown) => tool({ inputSchema: city, execute });
const [oslo, rome] = [{ city: 'Oslo' }, { city: 'Rome' }];
/** Calls tools, and then repeats what it was told of them. */
const echoing = (first: Answer) =>
  scripted((turn, prompt) => (turn === 0 ? first : says(JSON.stringify(outputsIn(prompt)))));
const countOf = (model: MockLanguageModelV4) => model.doGenerateCalls.length + model.doStreamCalls.length;
const failure = (statusCode: number) =>
  new APICallError({
    message: 'busy',
    url: 'http://127.0.0.1/',
    requestBodyValues: { messages: 'the whole conversation' },
    statusCode,
    responseHeaders: { 'Retry-After-Ms': '1' },
  });

type Settings = Parameters<typeof generateText>[0];
async function streamed(settings: Settings) {
  const errors: unknown[] = [];
  const result = streamText({
    ...(settings as Parameters<typeof streamText>[0]),
    onError: ({ error }) => void errors.push(error),
  });
  await result.consumeStream();
  if (errors.length > 0) throw errors[0];
  const [{ id, timestamp }, text, { totalTokens }] = await Promise.all([result.response, result.text, result.usage]);
  return { text, id, timestamp, totalTokens };
}
async function generated(settings: Settings) {
  const { text, response, usage } = await generateText(settings);
  return { text, id: response.id, timestamp: response.timestamp, totalTokens: usage.totalTokens };
}

describe.each([
  ['generateText', generated],
  ['streamText', streamed],
] as const)('%s', (_name, ask) => {
  it('repeats no call on a replay, which has the same ids and times', async () => {
    const model = echoing(calls(['weather', oslo], ['weather', rome]));
    const keys: unknown[] = [];
    const weather = tool({
      inputSchema: city,
      execute: ({ city }, options) => keys.push(stepOf(options)?.key) && `sun in ${city}`,
    });
    const { result, run, names } = await replayed((flow) => ask(durable(flow, { ...base, model, tools: { weather } })));
    expect(JSON.parse(result.text)).toMatchObject([{ value: 'sun in Oslo' }, { value: 'sun in Rome' }]);
    expect(names).toEqual(['model', 'tool weather', 'tool weather', 'model']);
    expect(keys).toEqual([0, 1].map((n) => expect.stringMatching(new RegExp(`^${run.id}/~\\w+\\.${n}$`))));
    expect(countOf(model)).toBe(2);
  });

  it('gives parallel calls their own results, whichever callback is slower on a replay', async () => {
    const model = echoing(calls(['weather', oslo], ['weather', rome]));
    const tools = { weather: toolOf(({ city }) => city) };
    const { result } = await replayed((flow, isReplay) => {
      const slow = isReplay ? 'call-0' : 'call-1';
      const onToolExecutionStart: Settings['onToolExecutionStart'] = async ({ toolCall }) => {
        if (toolCall.toolCallId === slow) await sleep(5);
      };
      return ask(durable(flow, { ...base, model, tools, onToolExecutionStart }));
    });
    expect(JSON.parse(result.text)).toMatchObject([{ value: 'Oslo' }, { value: 'Rome' }]);
  });

  it('shows the model the outputs and errors that it would see without a workflow', async () => {
    class Money {
      readonly cents = 5;
      toJSON = () => '0.05';
    }
    const outputs = [undefined, new URL('https://example.com/a'), Buffer.from('hi'), new Set([1]), [new Money()]];
    const errors = [new TypeError('no such city'), new Error('x'.repeat(20_000)), 'plain', { status: 404 }];
    const acts = [
      ...[...outputs, { at: new Date(0), f() {}, $packed: 'URL', 'quorate.a': 1 }].map((output) => () => output),
      ...errors.map((error) => () => Promise.reject(error)),
    ];
    const tools = Object.fromEntries(acts.map((act, at) => [`t${at}`, toolOf(act)]));
    const model = echoing(calls(...acts.map((_, at) => [`t${at}`, oslo] as const), ['unknown', {}], ['t0', {}]));
    const { result, steps } = await replayed((flow) => ask(durable(flow, { ...base, model, tools })));
    expect(result.text).toBe((await ask({ ...base, model, tools })).text);
    expect(steps.find(({ name }) => name === 'tool t6')).toMatchObject({ state: 'failed' });
  });

  it('asks a person, and tells the model of a denial in the form of the SDK', async () => {
    const paid = vi.fn(({ city }) => `paid ${city}`);
    const model = echoing(calls(['pay', oslo], ['pay', rome]));
    const questions: unknown[] = [];
    const during = async (run: WorkflowRun<unknown>) => {
      const seen = new Set<string>();
      for await (const { waitsFor } of run.watch()) {
        const [wait] = waitsFor;
        if (wait?.name !== 'pay' || seen.has(wait.id)) continue;
        seen.add(wait.id);
        questions.push(wait.question);
        await run.approve(wait, seen.size === 1 ? { approved: false, note: 'too cold' } : true);
        if (seen.size === 2) return;
      }
    };
    const { result } = await replayed(
      (flow) =>
        ask(durable(flow, { ...base, model, tools: { pay: toolOf(paid) }, toolApproval: { pay: 'user-approval' } })),
      { during },
    );
    expect(questions).toEqual([oslo, rome].map((input) => ({ tool: 'pay', input })));
    expect(JSON.parse(result.text)).toEqual([
      { type: 'execution-denied', reason: 'too cold' },
      { type: 'text', value: 'paid Rome' },
    ]);
    expect(paid).toHaveBeenCalledOnce();
  });

  it('stores what a rule has decided, and denies a call that nobody approves in time', async () => {
    const model = echoing(calls(['pay', oslo]));
    const { result, names } = await replayed((flow, isReplay) => {
      const tools = { pay: { ...toolOf(() => 'paid'), needsApproval: () => !isReplay } };
      return ask(durable(flow, { ...base, model, tools }, { approvalTimeoutMs: 1 }));
    });
    expect(names).toEqual(['model', 'policy pay', 'pay', 'model']);
    expect(JSON.parse(result.text)).toMatchObject([{ type: 'execution-denied' }]);
  });

  it.each([
    { status: 429, maxRetries: 2, made: 3, kind: RetryError },
    { status: 500, maxRetries: 0, made: 1, kind: APICallError },
    { status: 400, maxRetries: 2, made: 1, kind: APICallError },
  ])('makes $made calls after status $status, and stores no request', async ({ status, maxRetries, made, kind }) => {
    const model = scripted(() => Promise.reject(failure(status)));
    const { again, steps } = await replayed((flow) => ask(durable(flow, { ...base, model, maxRetries })));
    expect(kind.isInstance(again)).toBe(true);
    expect(RetryError.isInstance(again) ? again.lastError : again).toMatchObject({ statusCode: status });
    expect(countOf(model)).toBe(made);
    expect(JSON.stringify(steps)).not.toContain('the whole conversation');
  });

  it('stores bytes in proportion to the conversation', async () => {
    const model = scripted((turn) => (turn < 30 ? calls(['read', oslo]) : says('word '.repeat(2_000))));
    const tools = { read: toolOf(() => 'x'.repeat(1_000)) };
    const { steps } = await replayed((flow) => ask(durable(flow, { ...base, model, tools })));
    expect(JSON.stringify(steps.map(({ result }) => result)).length).toBeLessThan(30 * 1_600 + 11_000);
  });

  it('keeps the agents that were offered at first, also if the next process knows none', async () => {
    const mesh = await newMesh();
    const ada = await mesh.registry.register('ada', ({ city }: { city: string }) => ({ city, sun: true }), {
      input: city,
    });
    const model = echoing(calls(['ada', oslo], ['ada', { city: 5 }]));
    const { result } = await replayed((flow) => ask(durable(flow, { ...base, model, tools: { ...meshTools(mesh) } })), {
      mesh,
      between: () => ada[Symbol.asyncDispose](),
    });
    expect(JSON.parse(result.text)).toEqual([
      { type: 'text', value: '{"city":"Oslo","sun":true}' },
      { type: 'error-text', value: expect.stringMatching(/city.*expected string/) },
    ]);
  });

  it('fetches a file once, and makes steps of a model that prepareStep chooses and of a repair', async () => {
    const [first, second] = [scripted(() => calls(['weather', {}])), scripted(() => says('done'))];
    const download = vi.fn(async () => [{ data: new Uint8Array([1, 2]), mediaType: 'image/png' }]);
    const file = { type: 'file', data: new URL('https://example.com/a.png'), mediaType: 'image/png' } as const;
    const settings: Settings = {
      model: first,
      messages: [{ role: 'user', content: [file] }],
      stopWhen: base.stopWhen,
      tools: { weather: toolOf(() => 'sun') },
      experimental_download: download,
      prepareStep: ({ stepNumber, model }) => ({ model: stepNumber === 0 ? model : second }),
      repairToolCall: async ({ toolCall }) => ({ ...toolCall, input: JSON.stringify(oslo) }),
    };
    const { names } = await replayed((flow) => ask(durable(flow, settings)));
    expect(names).toEqual(['download', 'model', 'repair weather', 'tool weather', 'model']);
    expect([download.mock.calls.length, countOf(first), countOf(second)]).toEqual([1, 1, 1]);
  });

  it('replays loops that run side by side', async () => {
    const model = scripted(async (turn, prompt) => {
      const delay = Number(/\d+/.exec(JSON.stringify(prompt[0])));
      await sleep(delay);
      return turn < 2 ? calls(['echo', { city: `${delay}` }]) : says(JSON.stringify(outputsIn(prompt)));
    });
    const tools = { echo: toolOf(({ city }) => city) };
    const { result } = await replayed((flow) =>
      flow.map(['9', '1', '4'], (prompt) => ask(durable(flow, { ...base, prompt, model, tools }))),
    );
    expect(result.map(({ text }) => JSON.parse(text)[1].value)).toEqual(['9', '1', '4']);
  });

  it('aborts a tool when the run is cancelled', async () => {
    const mesh = await newMesh();
    const [started, aborted] = [Promise.withResolvers<void>(), Promise.withResolvers<void>()];
    await mesh.registry.register(
      'ada',
      (_input: unknown, { signal }) => {
        signal.addEventListener('abort', () => aborted.resolve());
        started.resolve();
        return aborted.promise;
      },
      { input: city },
    );
    const model = echoing(calls(['ada', oslo]));
    const run = await mesh.workflows
      .define('agent', (flow) => ask(durable(flow, { ...base, model, tools: meshTools(mesh) })))
      .start();
    await started.promise;
    await run.cancel();
    await aborted.promise;
    await expect(run.result()).rejects.toThrow(/cancelled/);
    expect(countOf(model)).toBe(1);
  });
});

describe('a stream', () => {
  const streaming = (
    parts: (call: number) => AsyncIterable<LanguageModelV4StreamPart> | LanguageModelV4StreamPart[],
  ) => {
    let made = 0;
    return new MockLanguageModelV4({ doStream: async () => ({ stream: ReadableStream.from(parts(made++)) }) });
  };

  it('is live at first, and whole on a replay', async () => {
    const read = Promise.withResolvers<void>();
    const model = streaming(async function* () {
      const parts = partsOf(says('one two three'));
      yield* parts.slice(0, 3);
      await read.promise;
      yield* parts.slice(3);
    });
    const pieces: string[] = [];
    await replayed(async (flow) => {
      for await (const piece of streamText(durable(flow, { ...base, model })).textStream) {
        pieces.push(piece);
        read.resolve();
      }
    });
    expect(pieces).toEqual(['one ', 'two ', 'three', 'one two three']);
  });

  it('neither starts a tool nor asks for approval before the answer is stored', async () => {
    const mesh = await newMesh();
    const sent = Promise.withResolvers<void>();
    const model = new MockLanguageModelV4({
      async doStream({ abortSignal }) {
        async function* parts() {
          yield* partsOf(calls(['pay', oslo]));
          await sleep(20);
          sent.resolve();
          await new Promise((resolve) => abortSignal?.addEventListener('abort', resolve));
        }
        return { stream: ReadableStream.from(parts()) };
      },
    });
    const [pay, toolApproval] = [vi.fn(), vi.fn()];
    const run = await mesh.workflows
      .define('agent', (flow) => streamed(durable(flow, { ...base, model, tools: { pay: toolOf(pay) }, toolApproval })))
      .start();
    await sent.promise;
    expect([pay.mock.calls, toolApproval.mock.calls]).toEqual([[], []]);
    await run.cancel();
  });

  it('keeps the signatures of reasoning, the calls that the provider runs, and files', async () => {
    const providerMetadata = { anthropic: { signature: 'abc' } };
    const search = { toolCallId: 's', toolName: 'search', dynamic: true };
    const parts: LanguageModelV4StreamPart[] = [
      { type: 'reasoning-start', id: 'r' },
      { type: 'reasoning-delta', id: 'r', delta: 'hm' },
      { type: 'reasoning-delta', id: 'r', delta: '', providerMetadata },
      { type: 'reasoning-end', id: 'r' },
      { type: 'tool-call', ...search, input: '{}', providerExecuted: true, providerMetadata },
      { type: 'tool-result', ...search, result: { found: 1 } },
      { type: 'file', mediaType: 'image/png', data: { type: 'data', data: new Uint8Array(200_000).fill(7) } },
      ...partsOf(says('a picture')).slice(1),
    ];
    const settings = { ...base, model: streaming(() => parts) };
    const said = async (given: typeof settings) => JSON.stringify((await streamText(given).response).messages);
    const { again } = await replayed((flow) => said(durable(flow, settings)));
    expect(JSON.parse(again as string)).toEqual(JSON.parse(await said(settings)));
    expect(again).toContain('"signature":"abc"');
  });

  it('has the preliminary outputs of a tool', async () => {
    const model = echoing(calls(['build', oslo]));
    const build = toolOf(async function* () {
      yield* ['begun', 'built'];
    });
    const early: unknown[] = [];
    const { result } = await replayed(async (flow) => {
      const answer = streamText(durable(flow, { ...base, model, tools: { build } }));
      for await (const part of answer.fullStream) if (part.type === 'tool-result') early.push(part.output);
      return answer.text;
    });
    expect(early.filter((output) => output === 'begun')).toHaveLength(1);
    expect(JSON.parse(result)).toEqual([{ type: 'text', value: 'built' }]);
  });
});

it('takes a ToolLoopAgent, with the tools that its prepareCall adds, and keeps their types', async () => {
  const model = echoing(calls(['weather', oslo]));
  const tools = { weather: tool({ inputSchema: city, execute: ({ city }) => city.length }) };
  const plain = new ToolLoopAgent({ model, tools });
  const late = new ToolLoopAgent({ model, prepareCall: (call) => ({ ...call, tools }) });
  const { names } = await replayed(async (flow) => {
    const { steps } = await durable(flow, plain).generate({ prompt: 'Go.' });
    expectTypeOf(steps[0]?.staticToolResults[0]?.output).toEqualTypeOf<number | undefined>();
    await (await durable(flow, late).stream({ prompt: 'Go.' })).text;
    const direct = await generateText(
      durable(flow, { model, prompt: 'Go.', tools, onStepEnd: ({ text }) => void text.length }),
    );
    expectTypeOf(direct.staticToolResults[0]?.output).toEqualTypeOf<number | undefined>();
  });
  expect(names.join()).toBe('model,tool weather,model,model #2,tool weather #2,model #2,model #3,tool weather #3');
});

it('retries and undoes a tool, and lets another use the flow', async () => {
  const mesh = await newMesh();
  const book = vi.fn(() => new URL('https://example.com/7')).mockRejectedValueOnce(new Error('busy') as never);
  const undone: unknown[] = [];
  const model = echoing(calls(['book', oslo], ['wait', oslo]));
  const workflow = mesh.workflows.define('agent', async (flow) => {
    const tools = { book: toolOf(book), wait: toolOf(() => flow.sleep(1)) };
    const steps = {
      book: { retries: 1, backoffMs: 1, undo: (url: URL) => undone.push(url.href) },
      wait: false,
    } as const;
    throw new Error((await generateText(durable(flow, { ...base, model, tools }, { tools: steps }))).text);
  });
  await expect((await workflow.start()).result()).rejects.toThrow('example.com/7"},{"type":"json","value":null}');
  expect(undone).toEqual(['https://example.com/7']);
});

it('wraps the model alone, whose retries the SDK does not multiply, and which waits for a limit', async () => {
  let made = 0;
  const limited = new QuorateError('RATE_LIMITED', 'Wait.', { retryAfterMs: 1 });
  const inner = scripted(() => Promise.reject(made++ === 0 ? limited : failure(503)));
  const { again } = await replayed((flow) =>
    generateText({ prompt: 'Go.', model: durable(flow, { model: inner }).model }),
  );
  expect(RetryError.isInstance(again)).toBe(true);
  expect(made).toBe(4);
});

it.each([
  { isBack: true, told: 'sun' },
  { isBack: false, told: 'no agent has this id' },
])('waits for an agent that is missing, and tells the model: $told', async ({ isBack, told }) => {
  const mesh = await newMesh();
  const register = () => mesh.registry.register('ada', () => 'sun', { input: city });
  const ada = await register();
  const tools = meshTools(mesh, undefined, isBack ? {} : { timeoutMs: 300 });
  await ada[Symbol.asyncDispose]();
  const call = mesh.call.bind(mesh);
  vi.spyOn(mesh, 'call').mockImplementationOnce((...given) =>
    call(...given).finally(() => void (isBack && setImmediate(register))),
  );
  const model = echoing(calls(['ada', oslo]));
  const { result } = await replayed((flow) => generated(durable(flow, { ...base, model, tools })), { mesh });
  expect(result.text).toContain(told);
});

it('tells a model outside of a workflow why an agent has failed', async () => {
  const mesh = await newMesh();
  const error = new Error('fetch failed', { cause: new Error('the certificate has expired') });
  await mesh.registry.register('ada', () => Promise.reject(error), { input: city, capabilities: ['weather'] });
  await mesh.registry.register('bob', () => 'other', { input: city });
  const tools = meshTools(mesh, { capabilities: 'weather' });
  expect(Object.keys(tools)).toEqual(['ada']);
  const { text } = await generateText({ ...base, model: echoing(calls(['ada', oslo])), tools });
  expect(text).toMatch(/fetch failed.*certificate has expired/);
});

it('refuses wrong options at once', async () => {
  const wrong = [{ retries: 3 }, { tools: { book: { retry: 3 } } }, { tools: { book: { retries: -1 } } }];
  for (const options of wrong) {
    const { result } = await replayed(async (flow) => durable(flow, { model: scripted(() => []) }, options as never));
    expect(result).toMatchObject({ code: 'INVALID_ARGUMENT', message: expect.stringContaining('retr') });
  }
});

it('refuses what is not a flow, and settings without a model', async () => {
  const mesh = await newMesh();
  expect(() => durable(mesh as never, { model: 'a' })).toThrow('must be the `flow` of a workflow');
  const { result } = await replayed(async (flow) => durable(flow, scripted(() => []) as never), { mesh });
  expect(result).toMatchObject({ code: 'INVALID_ARGUMENT', message: expect.stringContaining('settings with a model') });
});

it('gets any value back from a journal', async () => {
  const key = fc.oneof(fc.string(), fc.constantFrom('$packed', 'value', 'quorate.getters'));
  const leaves = [fc.jsonValue({ maxDepth: 0 }), fc.date(), fc.uint8Array(), fc.webUrl().map((url) => new URL(url))];
  const values = fc.anything({ key, values: leaves, withMap: true, withSet: true, maxDepth: 4 });
  await fc.assert(
    fc.property(values, (value) => {
      const stored = decodeLarge(encodeLarge('A value', pack(value)));
      expect(stored.ok && unpack(stored.value)).toEqual(value);
    }),
    { seed: 1 },
  );
});
