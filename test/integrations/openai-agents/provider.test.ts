/** The SDK's own OpenAI provider, with a `fetch` that answers in this process. */
import { Agent, OpenAIProvider, retryPolicies } from '@openai/agents';
import { expect, it, onTestFinished, vi } from 'vitest';
import { durable } from '../../../src/openai-agents.ts';
import { replayed } from '../ai-sdk/replayed.ts';
import './scripted.ts';

const words = Array.from({ length: 500 }, (_, at) => `${at} `);
const text = words.join('');
const response = {
  id: 'resp_1',
  status: 'completed',
  usage: { input_tokens: 3, output_tokens: 4, total_tokens: 7 },
  output: [
    {
      type: 'message',
      id: 'msg_1',
      role: 'assistant',
      status: 'completed',
      content: [{ type: 'output_text', text, annotations: [] }],
    },
  ],
};
const events = [
  { type: 'response.created', response: { ...response, output: [] } },
  ...words.map((delta) => ({ type: 'response.output_text.delta', item_id: 'msg_1', delta })),
  { type: 'response.completed', response },
];

it.each([false, true])('is retried after a 429, and stores little but its answer (stream: %s)', async (stream) => {
  const answers = [
    // The client itself tries three times, inside the first step.
    ...[1, 2, 3].map(() =>
      Response.json(
        { error: { message: 'slow down' } },
        { status: 429, headers: { 'retry-after-ms': '1', 'set-cookie': 'secret' } },
      ),
    ),
    stream
      ? new Response(events.map((event) => `data: ${JSON.stringify(event)}\n\n`).join(''))
      : Response.json(response),
  ];
  vi.stubGlobal('fetch', async () => answers.shift());
  onTestFinished(() => void vi.unstubAllGlobals());
  const modelProvider = new OpenAIProvider({ apiKey: 'secret', baseURL: 'http://127.0.0.1/' });
  const retry = { maxRetries: 1, policy: retryPolicies.httpStatus([429]) };
  const agent = new Agent({ name: 'A', model: 'gpt-5', modelSettings: { retry } });
  const { result, steps } = await replayed(async (flow) => {
    const result = await durable(flow, { modelProvider }).run(agent, 'go', { stream } as { stream: true });
    const shown = stream ? (await Array.fromAsync(result.toTextStream())).join('') : text;
    return [shown, result.finalOutput, result.lastResponseId, result.state.usage.totalTokens];
  });
  expect(result).toEqual([text, text, 'resp_1', 7]);
  expect(steps.map(({ state }) => state)).toEqual(['failed', 'done']);
  expect(JSON.stringify(steps).length).toBeLessThan(3 * text.length + 6_000);
  expect(JSON.stringify(steps)).not.toContain('secret');
});
