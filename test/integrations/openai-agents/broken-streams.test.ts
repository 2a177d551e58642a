/** The SDK's own client of Chat Completions, against a server on loopback that breaks off. */
import { once } from 'node:events';
import { createServer, type ServerResponse } from 'node:http';
import type { AddressInfo } from 'node:net';
import { Agent, ModelBehaviorError, type ModelSettings, OpenAIProvider } from '@openai/agents';
import { modelStream } from '@openai/agents/testing';
import { expect, it, onTestFinished, vi } from 'vitest';
import type { Flow, WorkflowRun } from '../../../src/index.ts';
import { durable } from '../../../src/openai-agents.ts';
import { replayed } from '../ai-sdk/replayed.ts';
import { calls, says, scripted, toolOf } from './scripted.ts';

const chunk = (fields: object) => `data: ${JSON.stringify({ id: 'chat-1', ...fields })}\n\n`;
const delta = (delta: object, reason: string | null = null) =>
  chunk({ choices: [{ index: 0, delta, finish_reason: reason }] });
const half = delta({ content: 'Hel' });
const halfCall = delta({ tool_calls: [{ index: 0, id: 'c', function: { name: 'pay', arguments: '' } }] });

type Answer = (response: ServerResponse) => unknown;
const whole: Answer = (response) => response.end(`${half}${delta({ content: 'lo' }, 'stop')}data: [DONE]\n\n`);
const ends: Answer = (response) => response.end(half);
const down: Answer = (response) => response.writeHead(503, { 'x-should-retry': 'false' }).end();

async function served(answers: Answer[], modelSettings: ModelSettings = {}) {
  const server = createServer((request, response) => request.resume().on('end', () => answers.shift()?.(response)));
  await once(server.listen(0, '127.0.0.1'), 'listening');
  onTestFinished(() => void server.close().closeAllConnections());
  const baseURL = `http://127.0.0.1:${(server.address() as AddressInfo).port}`;
  const model = await new OpenAIProvider({ apiKey: 'none', baseURL, useResponses: false }).getModel('small');
  const retry = { backoff: { initialDelayMs: 1 }, ...modelSettings.retry };
  const pay = vi.fn();
  return { pay, agent: new Agent({ name: 'A', model, tools: [toolOf('pay', pay)], modelSettings: { retry } }) };
}

const read =
  (agent: Agent, options: { signal?: AbortSignal } = {}) =>
  async (flow: Flow) => {
    const result = await durable(flow).run(agent, 'go', { stream: true, ...options });
    const shown = (await Array.fromAsync(result.toTextStream())).join('');
    await result.completed;
    return [shown, result.finalOutput];
  };

const modelStates = (steps: readonly { name: string; state: string }[]) =>
  steps.filter(({ name }) => name === 'model').map(({ state }) => state);

it.each<[string, Answer]>([
  ['loses its connection', (response) => response.write(half, () => response.destroy())],
  ['ends without a finish_reason', ends],
  ['ends inside the call of a tool', (response) => response.end(halfCall)],
  ['ends before its first chunk', (response) => response.end()],
  ['sends an error', (response) => response.end(half + chunk({ error: { message: 'overloaded' } }))],
])('retries a stream that %s, and the code reads only the whole answer', async (_how, broken) => {
  const { agent, pay } = await served([broken, whole]);
  const { result, steps } = await replayed(read(agent));
  expect([result, modelStates(steps)]).toEqual([
    ['Hello', 'Hello'],
    ['failed', 'done'],
  ]);
  expect(pay).not.toHaveBeenCalled();
});

it('fails with the error of the stream in a flow without replay', async () => {
  const { agent } = await served([ends, whole]);
  const { result, steps } = await replayed(({ replay: _, ...own }) => read(agent)(own));
  expect([String(result), modelStates(steps)]).toEqual([expect.stringMatching(/without a finish_reason/), ['failed']]);
});

it('goes on retrying while the server is not back', async () => {
  const { result, steps } = await replayed(read((await served([ends, down, whole])).agent));
  expect([result[1], ...modelStates(steps)]).toEqual(['Hello', 'failed', 'failed', 'done']);
});

it.each([0, undefined])('fails when maxRetries (%s) are used up', async (maxRetries) => {
  const { agent } = await served([ends, ends, ends, whole], { retry: maxRetries === 0 ? { maxRetries } : {} });
  const { result, steps } = await replayed(read(agent));
  expect(String(result)).toMatch(/ended without a finish_reason/);
  expect(modelStates(steps)).toEqual(Array(1 + (maxRetries ?? 2)).fill('failed'));
});

it('takes a last chunk of usage as the end', async () => {
  const { agent } = await served([(out) => out.end(half + chunk({ choices: [], usage: { completion_tokens: 1 } }))]);
  expect((await replayed(read(agent))).result).toEqual(['Hel', 'Hel']);
});

it('does not retry an answer that is whole but of no use', async () => {
  const { agent } = await served([(response) => response.end(delta({}, 'length')), whole]);
  const { result, steps } = await replayed(read(agent));
  expect([result instanceof ModelBehaviorError, modelStates(steps)]).toEqual([true, ['failed']]);
});

it('retries the stream of any model that ends without its final event, and repeats no earlier call', async () => {
  const look = vi.fn();
  const model = scripted(calls(['look']), modelStream([{ type: 'output_text_delta', delta: 'Hel' }]), says('Hello'));
  const modelSettings = { retry: { backoff: { initialDelayMs: 1 } } };
  const agent = new Agent({ name: 'A', model, modelSettings, tools: [toolOf('look', look)] });
  const { result, steps } = await replayed(read(agent));
  expect([result[0], ...modelStates(steps), look.mock.calls.length]).toEqual(['Hello', 'done', 'failed', 'done', 1]);
});

const hour = 3_600_000;

async function abortsInPause(
  agent: Agent,
  stream: boolean,
  isPausing: (run: WorkflowRun<unknown>) => Promise<boolean>,
) {
  const abort = new AbortController();
  const { steps } = await replayed(
    async (flow, isReplay) => {
      const options = { stream, signal: isReplay ? undefined : abort.signal } as { stream: true };
      const runner = durable(flow, { tools: { pay: { retries: 1, backoffMs: hour } } });
      await Promise.allSettled([runner.run(agent, 'go', options).then((result) => result.completed)]);
    },
    {
      async during(run) {
        await expect.poll(() => isPausing(run), { timeout: 20_000 }).toBe(true);
        abort.abort();
      },
    },
  );
  return steps.map(({ name, state }) => `${name} ${state}`);
}

it('ends the pause after a stream when the caller aborts', async () => {
  const answers = [ends, whole];
  const { agent } = await served(answers, { retry: { backoff: { initialDelayMs: hour, maxDelayMs: hour } } });
  const sleeps = async (run: WorkflowRun<unknown>) => (await run.steps()).some(({ name }) => name === 'sleep');
  expect(await abortsInPause(agent, true, sleeps)).toEqual(['model failed', 'sleep failed']);
  expect(answers).toEqual([whole]);
});

it('ends the pause of a tool, and withdraws a question, when the caller aborts', async () => {
  const pay = vi.fn(() => Promise.reject(new Error('busy')));
  const agentWith = (options: object) =>
    new Agent({ name: 'A', model: scripted(calls(['pay'])), tools: [toolOf('pay', pay, options)] });
  const hasFailed = async () => pay.mock.calls.length > 0;
  expect(await abortsInPause(agentWith({ errorFunction: null }), false, hasFailed)).toContain('tool pay failed');
  const asks = async (run: WorkflowRun<unknown>) => (await run.steps()).some(({ name }) => name === 'pay');
  expect(await abortsInPause(agentWith({ needsApproval: true }), false, asks)).toContain('pay failed');
  expect(pay).toHaveBeenCalledOnce();
});
