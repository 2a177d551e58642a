/** A model that takes no time, and the messages of a turn: 2,000 characters that no other turn shares. */
import { randomBytes, randomUUID } from 'node:crypto';
import type { UIMessage } from 'ai';
import { MockLanguageModelV4 } from 'ai/test';

type Answer = Awaited<ReturnType<MockLanguageModelV4['doStream']>>;
type Part = Answer['stream'] extends ReadableStream<infer One> ? One : never;

export const answerLength = 1_600;
const deltas = 20;

const textOf = (length: number): string => randomBytes(length).toString('base64url').slice(0, length);

export const question = (): UIMessage => ({
  id: randomUUID(),
  role: 'user',
  parts: [{ type: 'text', text: textOf(400) }],
});

function* parts(): Generator<Part, void> {
  yield { type: 'text-start', id: 'text' };
  for (let n = 0; n < deltas; n++) yield { type: 'text-delta', id: 'text', delta: textOf(answerLength / deltas) };
  yield { type: 'text-end', id: 'text' };
  yield {
    type: 'finish',
    finishReason: { unified: 'stop', raw: 'stop' },
    usage: {
      inputTokens: { total: 100, noCache: 100, cacheRead: 0, cacheWrite: 0 },
      outputTokens: { total: 400, text: 400, reasoning: 0 },
    },
  };
}

export function instantModel(onCall: (messages: number) => void): MockLanguageModelV4 {
  const model = new MockLanguageModelV4();
  // The mock's own method would keep every prompt.
  model.doStream = async ({ prompt }) => {
    onCall(prompt.length);
    return { stream: ReadableStream.from(parts()) as Answer['stream'] };
  };
  return model;
}
