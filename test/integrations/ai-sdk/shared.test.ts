import { APICallError, generateText, streamText, wrapLanguageModel } from 'ai';
import { MockLanguageModelV4 } from 'ai/test';
import { describe, expect, it } from 'vitest';
import { durable, shared } from '../../../src/ai-sdk.ts';
import { pauseMsOf } from '../../../src/integrations/ai-sdk/provider-errors.ts';
import { simulateMesh } from '../../../src/testing.ts';

const usage = (input?: number, output?: number) => ({
  inputTokens: { total: input, noCache: input, cacheRead: 0, cacheWrite: 0 },
  outputTokens: { total: output, text: output, reasoning: 0 },
});
const finishReason = { unified: 'stop', raw: 'stop' } as const;
const answer = (input = 70, output = 30) => ({
  content: [{ type: 'text' as const, text: 'hi' }],
  finishReason,
  usage: usage(input, output),
  warnings: [],
});
const refusal = (statusCode: number, responseHeaders: Record<string, string> = {}) =>
  new APICallError({
    message: `status ${statusCode}`,
    url: 'mock',
    requestBodyValues: {},
    statusCode,
    responseHeaders,
  });
const prompt = 'p'.repeat(392); // With its role and type, a guess of 100 tokens.
const messages = [{ role: 'user' as const, content: [{ type: 'text' as const, text: prompt }] }];

async function setUp(
  options: Parameters<typeof shared>[2],
  behaviour: ConstructorParameters<typeof MockLanguageModelV4>[0],
) {
  const sim = await simulateMesh({ nodes: 4, seed: 1 });
  const mock = new MockLanguageModelV4(behaviour);
  const models = sim.nodes.map((mesh) => wrapLanguageModel({ model: mock, middleware: shared(mesh, 'llm', options) }));
  const model = (node: number) => models[node % 4] as (typeof models)[number];
  await sim.advance(1_000);
  return {
    sim,
    mock,
    model,
    ask: (node: number, more = {}) => generateText({ model: model(node), prompt, maxRetries: 0, ...more }),
    async total() {
      await sim.advance(1_000);
      return (await sim.nodes[3].infrastructure.limits()).find(({ id }) => id === 'llm/tokens')?.total;
    },
    states: () => sim.nodes.map((mesh) => mesh.infrastructure.breaker('llm/model')?.state()),
    [Symbol.asyncDispose]: () => sim[Symbol.asyncDispose](),
  };
}

describe('shared', () => {
  it('keeps the calls of all nodes within perMinute', async () => {
    await using t = await setUp({ perMinute: 120 }, { doGenerate: async () => answer() });
    const began = t.sim.now;
    await Promise.all(Array.from({ length: 40 }, (_, n) => t.ask(n)));
    expect(t.sim.now - began).toBeGreaterThan(16_000);
    expect(t.sim.now - began).toBeLessThan(30_000);
  });

  it('keeps the real tokens within tokensPerMinute, and lets a larger call pass', async () => {
    await using t = await setUp({ tokensPerMinute: 6_000 }, { doGenerate: async () => answer(900, 100) });
    const began = t.sim.now;
    for (let n = 0; n < 12; n++) await t.ask(0);
    expect(t.sim.now - began).toBeGreaterThan(45_000);
    await t.sim.advance(120_000);
    expect((await t.ask(1, { prompt: 'p'.repeat(100_000) })).text).toBe('hi');
  });

  it('settles the real usage, and refuses when the budget is spent, without a retry', async () => {
    await using t = await setUp({ tokens: 10_000 }, { doGenerate: async () => answer(2_000, 500) });
    for (let node = 0; node < 4; node++) {
      await t.ask(node);
      expect(await t.total()).toMatchObject({ spent: 2_500 * (node + 1), reserved: 0 });
    }
    await expect(t.ask(0, { maxRetries: 5 })).rejects.toMatchObject({
      code: 'RATE_LIMITED',
      data: { why: 'total-spent' },
      message: expect.stringContaining("'llm/tokens'"),
    });
    expect(t.mock.doGenerateCalls).toHaveLength(4);
  });

  it('does not take the bytes of an image for tokens', async () => {
    await using t = await setUp({ tokens: 10_000 }, { doGenerate: async () => answer() });
    const file = { type: 'file', mediaType: 'image/png', data: Buffer.alloc(3_000_000).toString('base64') };
    await t.ask(0, { prompt: [{ role: 'user', content: [file] }] });
    expect(await t.total()).toMatchObject({ spent: 100 });
  });

  const delta = { type: 'text-delta', id: 't', delta: 'w'.repeat(40) };
  const finish = { type: 'finish', finishReason, usage: usage(7, 5) };
  type Ends = { source: ReadableStreamDefaultController; reader: ReadableStreamDefaultReader; abort: AbortController };
  it.each<[string, (ends: Ends) => unknown, number, number]>([
    ['finishes, and is not read', ({ source }) => source.enqueue(finish), 12, 0],
    ['reports no usage', ({ source }) => source.enqueue({ ...finish, usage: usage() }), 110, 0],
    ['is cancelled', ({ reader }) => reader.cancel(), 110, 0],
    ['is aborted', ({ abort, source }) => [abort.abort(), source.error(abort.signal.reason)], 110, 0],
    ['breaks', ({ source }) => source.error(new TypeError('terminated')), 110, 1],
    ['ends early', ({ source }) => source.close(), 110, 1],
    [
      'has an error, then usage',
      ({ source }) => [{ type: 'error', error: {} }, finish].map((p) => source.enqueue(p)),
      12,
      1,
    ],
  ])('settles a stream that %s', async (_, end, spent, failures) => {
    let source!: ReadableStreamDefaultController;
    const stream = new ReadableStream({
      start(controller) {
        source = controller;
      },
    });
    await using t = await setUp({ tokens: 100_000 }, { doStream: async () => ({ stream }) });
    const abort = new AbortController();
    const reader = (await t.model(0).doStream({ prompt: messages, abortSignal: abort.signal })).stream.getReader();
    source.enqueue(delta);
    await reader.read();
    expect(await t.total()).toMatchObject({ spent: 0, reserved: 1_100 });
    await end({ source, reader, abort });
    expect(await t.total()).toMatchObject({ spent, reserved: 0 });
    expect(t.sim.nodes[0].infrastructure.breaker('llm/model')?.status().agents[0]?.failures).toBe(failures);
  });

  it('passes on the parts before a break, and then its error', async () => {
    const parts = [{ type: 'text-start', id: 't' }, delta, delta];
    const stream = new ReadableStream({
      pull: (source) => (parts.length > 0 ? source.enqueue(parts.shift()) : source.error(new TypeError('terminated'))),
    });
    await using t = await setUp({}, { doStream: async () => ({ stream }) });
    const reader = (await t.model(0).doStream({ prompt: messages })).stream.getReader();
    await t.sim.advance(100);
    for (let n = 0; n < 3; n++) expect((await reader.read()).done).toBe(false);
    await expect(reader.read()).rejects.toThrow('terminated');
  });

  it('serves streamText', async () => {
    const parts = [{ type: 'text-start', id: 't' }, delta, { type: 'text-end', id: 't' }, finish];
    await using t = await setUp(
      { tokens: 1_000 },
      { doStream: async () => ({ stream: ReadableStream.from(parts) as never }) },
    );
    expect(await streamText({ model: t.model(1), prompt }).text).toBe(delta.delta);
    expect(await t.total()).toMatchObject({ spent: 12, reserved: 0 });
  });

  it.each([
    ['20', 20_000],
    ['999999999', 30_000],
  ])('pauses all nodes at a 429 with Retry-After %s', async (header, ms) => {
    const times: number[] = [];
    await using t = await setUp(
      { maxPauseMs: 30_000, tokens: 100_000 },
      {
        async doGenerate() {
          if (times.push(t.sim.now) === 1) throw refusal(429, { 'retry-after': header });
          return answer();
        },
      },
    );
    await expect(t.ask(0)).rejects.toThrow('status 429');
    await t.sim.advance(1_000);
    await Promise.all([0, 1, 2, 3].map((node) => t.ask(node)));
    for (const time of times.slice(1)) expect((time - (times[0] as number)) / ms).toBeCloseTo(1.03, 1);
    expect(await t.total()).toMatchObject({ spent: 400 });
  });

  const now = Date.parse('2030-01-01T00:00:00Z');
  it.each<[number, Record<string, string>, number]>([
    [429, { 'Retry-After': '1.5' }, 1_500],
    [429, { 'retry-after': '2', 'retry-after-ms': '1250' }, 1_250],
    [429, { 'retry-after': 'Tue, 01 Jan 2030 00:00:07 GMT' }, 7_000],
    [429, { 'retry-after': 'Tue, 01 Jan 2030 01:00:07 GMT', date: 'Tue, 01 Jan 2030 01:00:00 GMT' }, 7_000],
    [429, { 'retry-after': 'Mon, 01 Jan 2029 00:00:00 GMT' }, 0],
    [429, { 'retry-after': '-5' }, 1_000],
    [429, {}, 1_000],
    [503, { 'retry-after': '3' }, 3_000],
    [503, {}, 0],
    [400, { 'retry-after': '3' }, 0],
  ])('reads the pause of %i %j', (status, headers, ms) => {
    expect(pauseMsOf(refusal(status, headers), now)).toBe(ms);
    expect(pauseMsOf(new Error('gateway', { cause: refusal(status, headers) }), now)).toBe(ms);
  });

  it('opens the breaker for faults of the provider only, and closes it after a probe', async () => {
    let fail: (() => never) | undefined;
    await using t = await setUp({ breaker: { failureThreshold: 2 } }, { doGenerate: async () => fail?.() ?? answer() });
    const failOnTwo = async (error: unknown, aborts = false) => {
      for (const node of [0, 1]) {
        const abort = new AbortController();
        fail = () => {
          if (aborts) abort.abort();
          throw error;
        };
        await expect(t.ask(node, { abortSignal: abort.signal })).rejects.toThrow();
      }
      await t.sim.advance(2_000);
    };
    for (const error of [refusal(400), refusal(401), refusal(429), new Error('no API key')]) await failOnTwo(error);
    await failOnTwo(refusal(500), true);
    expect(t.states()).toEqual(Array(4).fill('closed'));
    await failOnTwo(refusal(500));
    expect(t.states()).toEqual(Array(4).fill('open'));
    fail = undefined;
    await expect(t.ask(3, { maxRetries: 5 })).rejects.toMatchObject({
      data: { reason: 'circuit-open' },
      message: expect.stringContaining("The model 'llm' was not called"),
    });
    // A step waits for the probe, although it has no retry.
    const flow = t.sim.nodes[3].workflows.define('ask', (flow) =>
      flow.step('ask', async () => (await t.ask(3)).text, { retries: 0 }),
    );
    expect(await (await flow.start()).result()).toBe('hi');
    await t.sim.advance(2_000);
    expect(t.states()).toEqual(Array(4).fill('closed'));
  });

  it('charges nothing for a replay, and lets a durable call wait for a pause without a retry', async () => {
    await using t = await setUp({ tokens: 100_000, timeoutMs: 1_000 }, { doGenerate: async () => answer() });
    const define = (node: 2 | 3) =>
      t.sim.nodes[node].workflows.define('twice', async (flow) => {
        const ask = () => generateText(durable(flow, { model: t.model(node), prompt, maxRetries: 0 }));
        await ask();
        await flow.event('go');
        return (await ask()).text;
      });
    define(2);
    const run = await t.sim.nodes[0].workflows.start('twice');
    await t.sim.advance(2_000);
    expect(await t.total()).toMatchObject({ spent: 100 });
    define(3);
    t.sim.crash(t.sim.nodes[2]);
    t.sim.nodes[0].infrastructure.limiter('llm/calls')?.pause(40_000);
    const began = t.sim.now;
    await t.sim.advance(1_000);
    await run.signal('go');
    expect(await run.result()).toBe('hi');
    expect(t.sim.now - began).toBeGreaterThan(39_000);
    expect(await t.total()).toMatchObject({ spent: 200 });
    expect(t.mock.doGenerateCalls).toHaveLength(2);
  });

  it('lets a durable stream wait for the next period of a spent budget', { tags: ['large'] }, async () => {
    const parts = [{ type: 'text-start', id: 't' }, delta, { type: 'text-end', id: 't' }, finish];
    await using sim = await simulateMesh({ nodes: 1 });
    const [mesh] = sim.nodes;
    const stream = ReadableStream.from(parts) as never;
    const mock = new MockLanguageModelV4({ doGenerate: answer(900, 100), doStream: { stream } });
    const model = wrapLanguageModel({ model: mock, middleware: shared(mesh, 'llm', { tokens: 1_000, per: 'hour' }) });
    await generateText({ model, prompt });
    await sim.advance(1_000);
    const ask = mesh.workflows.define(
      'ask',
      async (flow) => streamText(durable(flow, { model, prompt, maxRetries: 0 })).text,
    );
    const run = await ask.start();
    await sim.advance(70_000);
    expect(mock.doStreamCalls).toHaveLength(0);
    await sim.advance(3_600_000);
    expect(await run.result()).toBe(delta.delta);
  });

  it('names wrong options', async () => {
    await using sim = await simulateMesh({ nodes: 1 });
    const make = (options: object) => () => shared(sim.nodes[0], 'llm', options);
    expect(make({ perMinute: 0 })).toThrow(/perMinute must be a number/);
    expect(make({ perMinutes: 5 })).toThrow(/perMinutes/);
    expect(make({ per: 'month' })).toThrow(/tokens must be given/);
    expect(() => shared(sim.nodes[0], { perMinute: 5 } as never)).toThrow(/name must be a string/);
  });
});
