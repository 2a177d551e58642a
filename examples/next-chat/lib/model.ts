// A scripted model, unless MODEL_URL names a server with OpenAI's API.
import { createOpenAICompatible } from '@ai-sdk/openai-compatible';
import { simulateReadableStream } from 'ai';
import { MockLanguageModelV4 } from 'ai/test';

type Prompt = Parameters<MockLanguageModelV4['doStream']>[0]['prompt'];

const story =
  'The night train left Vienna at seven. It climbed through the dark into the Alps, changed its engine at the border ' +
  'while everybody slept, and rolled on through Tuscany at dawn. Nobody noticed that another driver had brought them to Rome.';

function reply(prompt: Prompt): { text: string; call?: { toolName: string; input: string } } {
  const part = prompt.at(-1)?.content.at(-1);
  if (typeof part === 'object' && part.type === 'tool-result') {
    return { text: part.output.type === 'text' ? `Done. ${part.output.value}` : 'All right, I have not done it.' };
  }
  const asked = typeof part === 'object' && part.type === 'text' ? part.text : '';
  const [, due] = /^The reminder is due: (.+)/.exec(asked) ?? [];
  if (due) return { text: `It is time to ${due}.` };
  const [, seconds, what] = /remind me in (\d+) seconds to ([^.]+)/i.exec(asked) ?? [];
  if (what)
    return { text: 'Gladly.', call: { toolName: 'remind', input: JSON.stringify({ seconds: +seconds, what }) } };
  const [, city] = /^book a room in ([^.]+)/i.exec(asked) ?? [];
  if (city) return { text: 'I found a room.', call: { toolName: 'book', input: JSON.stringify({ city }) } };
  return { text: story };
}

const scripted = new MockLanguageModelV4({
  async doStream({ prompt }) {
    const { text, call } = reply(prompt);
    const usage = {
      inputTokens: { total: 0, noCache: 0, cacheRead: 0, cacheWrite: 0 },
      outputTokens: { total: 0, text: 0, reasoning: 0 },
    };
    const chunks = [
      { type: 'text-start', id: 't' } as const,
      ...text.split(/(?<= )/).map((delta) => ({ type: 'text-delta', id: 't', delta }) as const),
      { type: 'text-end', id: 't' } as const,
      ...(call ? [{ type: 'tool-call', toolCallId: crypto.randomUUID(), ...call } as const] : []),
      { type: 'finish', finishReason: { unified: call ? 'tool-calls' : 'stop', raw: undefined }, usage } as const,
    ];
    return { stream: simulateReadableStream({ chunks, chunkDelayInMs: 150 }) };
  },
});

const { MODEL_URL: baseURL, MODEL_KEY: apiKey, MODEL_NAME: name = 'default' } = process.env;
export const model = baseURL
  ? createOpenAICompatible({ name: 'model', baseURL, apiKey, includeUsage: true })(name)
  : scripted;
