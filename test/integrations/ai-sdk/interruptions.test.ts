/** Streams that break off, and aborts. */
import type { LanguageModelV4StreamPart as Part } from '@ai-sdk/provider';
import { APICallError, generateText, isStepCount, Output, RetryError, StreamProviderError, streamText, tool } from 'ai';
import { MockLanguageModelV4 } from 'ai/test';
import { describe, expect, it, vi } from 'vitest';
import * as z from 'zod';
import { durable } from '../../../src/ai-sdk.ts';
import { type Flow, QuorateError, type WorkflowRun } from '../../../src/index.ts';
import { pack } from '../../../src/integrations/ai-sdk/steps.ts';
import { simulateMesh } from '../../../src/testing.ts';
import { newMesh, replayed } from './replayed.ts';
import { calls, partsOf, says, scripted } from './scripted.ts';

const base = { prompt: 'Go.', stopWhen: isStepCount(5), onError() {} };
const failure = (statusCode: number, pauseMs = 1) =>
  new APICallError({
    message: 'busy',
    url: 'mock',
    requestBodyValues: {},
    statusCode,
    responseHeaders: { 'retry-after-ms': `${pauseMs}` },
  });
const half = partsOf(says('half an answer')).slice(0, 3);
const whole = partsOf(says('the whole'));
const madeUpEnd = (unified: string) =>
  ({ type: 'finish', finishReason: { unified }, usage: { inputTokens: {}, outputTokens: {} } }) as Part;

/** Each call takes the next list, or the last. An error in it is thrown. */
function streaming(...answers: (Part | Error)[][]) {
  async function* parts(list = (answers.length > 1 ? answers.shift() : answers[0]) ?? []) {
    for (const part of list) {
      if (part instanceof Error) throw part;
      yield part;
    }
  }
  return new MockLanguageModelV4({ doStream: async () => ({ stream: ReadableStream.from(parts()) }) });
}

/** Returns what a reader of the stream gets, and the result. */
async function read(settings: Parameters<typeof streamText>[0]) {
  const result = streamText(settings);
  let joined = '';
  for await (const part of result.stream) {
    if (part.type === 'text-delta') joined += part.text;
    if (part.type === 'error') throw part.error;
  }
  return [joined, await result.text];
}

/** Runs in virtual time, because a retry pauses for seconds. */
async function simulated<T>(code: (flow: Flow) => Promise<T>) {
  await using sim = await simulateMesh({ nodes: 1 });
  const run = await sim.nodes[0].workflows.define('agent', code).start();
  const result = await run.result();
  return { result, steps: (await run.steps()).map(({ name, state }) => `${name} ${state}`) };
}

describe('a stream that breaks off', () => {
  it('ends with its error in a flow without replay', async () => {
    const model = streaming([...half, new TypeError('terminated')], whole);
    const outcome = await simulated(({ replay: _, ...own }) => read(durable(own, { ...base, model })).catch(String));
    expect(outcome).toEqual({ result: expect.stringContaining('terminated'), steps: ['model failed'] });
  });

  it.each<[string, (Part | Error)[]]>([
    ['throws', [...half, new TypeError('terminated')]],
    ['cannot be read after status 200', [...half, failure(200)]],
    ['has an error part', [...half, { type: 'error', error: failure(529) }, madeUpEnd('error')]],
    ['has an error part that is no Error', [...half, { type: 'error', error: { message: 'gone' } }]],
    ['lacks a piece in its middle', [...half, { type: 'error', error: new SyntaxError('no JSON') }, ...whole.slice(2)]],
    ['just ends', half],
    ['ends without a reason or usage', [...half, madeUpEnd('other')]],
    ['is empty', []],
    ['ends after a tool call', partsOf(calls(['pay', {}])).slice(0, -1)],
  ])('is a failed attempt, of which no reader keeps anything: it %s', async (_, first) => {
    const [model, execute] = [streaming(first, whole), vi.fn()];
    const tools = { pay: tool({ inputSchema: z.object({}), execute }) };
    expect(await simulated((flow) => read(durable(flow, { ...base, model, tools })))).toEqual({
      result: ['the whole', 'the whole'],
      steps: ['model failed', 'sleep done', 'model done'],
    });
    expect([model.doStreamCalls.length, execute.mock.calls.length]).toEqual([2, 0]);
  });

  it('leaves nothing behind with the model alone, when the step itself tries again', async () => {
    const inner = streaming([...half, new QuorateError('RATE_LIMITED', 'Wait.', { retryAfterMs: 1 })], whole);
    const model = (flow: Flow) => durable(flow, { model: inner }).model;
    expect(await simulated((flow) => read({ ...base, model: model(flow) }))).toEqual({
      result: ['the whole', 'the whole'],
      steps: ['model done'],
    });
  });

  it('does not spoil a structured output, and repeats no call of a loop beside it', async () => {
    const model = streaming(partsOf(says('{"a": 1}')).slice(0, 3), partsOf(says('{"a": 2}')));
    const other = scripted(() => says('other'));
    const output = Output.object({ schema: z.object({ a: z.number() }) });
    const { result } = await simulated((flow) =>
      flow.all([
        () => streamText(durable(flow, { ...base, model, output })).output,
        () => read(durable(flow, { ...base, model: other })),
      ]),
    );
    expect(result).toEqual([{ a: 2 }, ['other', 'other']]);
    expect(other.doStreamCalls).toHaveLength(1);
  });

  it.each([
    { error: failure(500), made: 3, kind: RetryError },
    { error: failure(400), made: 1, kind: APICallError },
    { error: { message: 'no credit', isRetryable: false }, made: 1, kind: StreamProviderError },
  ])('is an error after $made calls, the same on a replay', async ({ error, made, kind }) => {
    const model = streaming([...half, { type: 'error', error }]);
    const { result } = await replayed((flow) => read(durable(flow, { ...base, model })));
    expect([kind.isInstance(result), model.doStreamCalls.length]).toEqual([true, made]);
  });

  it('fails the run that returns its text, and a rerun asks the model again', async () => {
    const [mesh, model] = [await newMesh(), streaming(half, whole)];
    const ask = async (flow: Flow) => streamText(durable(flow, { ...base, model, maxRetries: 0 })).text;
    const run = await mesh.workflows.define('agent', ask).start();
    await expect(run.result()).rejects.toMatchObject({ code: 'WORKFLOW_FAILED' });
    expect(await (await run.rerun()).result()).toBe('the whole');
  });

  it('is also retried by streamRetries', async () => {
    const model = streaming([...half, { type: 'error', error: failure(400) }], whole);
    const { result } = await replayed((flow) => read(durable(flow, { ...base, model, streamRetries: 1 })));
    expect(result).toEqual(['the whole', 'the whole']);
  });

  it.each([
    [{ parts: [...half, { type: 'error', error: new Error('lost') }] }, 'lost'],
    [{ parts: half, broken: { error: new Error('terminated') } }, 'terminated'],
    [{ parts: half }, 'half ,half '],
  ])('replays as it went if an earlier release has stored it', async (stored, outcome) => {
    const [mesh, model] = [await newMesh(), streaming(whole)];
    const earlier = mesh.workflows.define('agent', async (flow) => {
      await flow.step('model', () => pack({ head: {}, ...stored }));
      await flow.event('end');
    });
    const run = await earlier.start();
    await asked(run);
    const now = (flow: Flow) => read(durable(flow, { ...base, model })).then(String, (error) => error.message);
    mesh.workflows.define('agent', (flow) => now(flow).finally(() => flow.event('end')), { replace: true });
    await run.signal('end');
    expect([await run.result(), model.doStreamCalls.length]).toEqual([outcome, 0]);
  });
});

async function asked(run: WorkflowRun<unknown>, other?: string) {
  for await (const {
    waitsFor: [wait],
  } of run.watch())
    if (wait !== undefined && wait.id !== other) return wait;
  throw new Error('The run has ended.');
}

describe.each([
  ['generateText', async (settings: Parameters<typeof generateText>[0]) => (await generateText(settings)).text],
  ['streamText', async (settings: Parameters<typeof streamText>[0]) => streamText(settings).text],
] as const)('%s', (_name, ask) => {
  const hourMs = 3_600_000;
  const inputSchema = z.object({});
  const paying = (turns = 1) => scripted((turn) => (turn < turns ? calls(['pay', {}]) : says('paid')));
  const limited = new QuorateError('RATE_LIMITED', 'Wait.', { retryAfterMs: hourMs });
  const refusing = (error: Error) => scripted(() => Promise.reject(error));

  it.each([
    ['before a retry', 'sleep waiting', { model: refusing(failure(429, hourMs)) }],
    ['for a budget', 'model retrying', { model: refusing(limited) }],
    ['before the retry of a tool', 'tool pay retrying', { model: paying() }],
    ['for a person', 'pay waiting', { model: paying(), toolApproval: { pay: 'user-approval' } as const }],
  ])('ends the pause %s at an abort, also on a replay without one', async (_, pause, settings) => {
    const abort = new AbortController();
    const tools = { pay: tool({ inputSchema, execute: (): string => JSON.parse('busy') }) };
    const options = { tools: { pay: { retries: 1, backoffMs: hourMs } } };
    const during = async (run: WorkflowRun<unknown>) => {
      const last = async () => (await run.steps()).map(({ name, state }) => `${name} ${state}`).at(-1);
      await expect.poll(last, { timeout: 20_000, interval: 5 }).toBe(pause);
      abort.abort();
    };
    const { result, steps } = await replayed(
      async (flow, isReplay) => {
        const abortSignal = isReplay ? new AbortController().signal : abort.signal;
        const given = durable(flow, { ...base, ...settings, tools, abortSignal }, options);
        const text = await ask(given).catch(() => 'no answer');
        return flow.step('afterwards', () => text);
      },
      { during },
    );
    expect(result).toBe('no answer');
    expect(steps.filter(({ state }) => state !== 'done' && state !== 'failed')).toEqual([]);
  });

  it('ends on a replay where an abort during a tool has ended it, but not after the time limit of a tool', async () => {
    const abort = new AbortController();
    const waiting = (onStart?: () => void) => ({
      pay: tool({
        inputSchema,
        execute: (_, { abortSignal }) =>
          new Promise<string>((_resolve, reject) => {
            abortSignal?.addEventListener('abort', () => reject(abortSignal.reason));
            onStart?.();
          }),
      }),
    });
    const { result, names } = await replayed(async (flow, isReplay) => {
      const aborted = { tools: waiting(() => abort.abort()), ...(!isReplay && { abortSignal: abort.signal }) };
      const first = await ask(durable(flow, { ...base, model: paying(), ...aborted })).catch(() => 'no answer');
      return [
        first,
        await ask(durable(flow, { ...base, model: paying(), tools: waiting(), timeout: { toolMs: 100 } })),
      ];
    });
    expect([result, names.join()]).toEqual([['no answer', 'paid'], 'model,tool pay,model #2,tool pay #2,model #2']);
  });

  it.each(['id', 'name'] as const)(
    'does not give an approval that is sent twice by %s to the next call',
    async (by) => {
      const [mesh, model, execute] = [await newMesh(), paying(2), vi.fn()];
      const tools = { pay: tool({ inputSchema, execute, needsApproval: true }) };
      const run = await mesh.workflows.define('agent', (flow) => ask(durable(flow, { ...base, model, tools }))).start();
      const first = await asked(run);
      await run.approve(first[by], true);
      const second = await asked(run, first.id);
      await expect(run.approve(first[by], true)).rejects.toMatchObject({ code: 'NOT_FOUND' });
      await run.approve(second, false);
      await run.result();
      expect(execute).toHaveBeenCalledOnce();
    },
  );
});
