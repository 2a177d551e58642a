/** A mock model whose answer depends only on the conversation, so it is the same in every process. */
import type { LanguageModelV4Content, LanguageModelV4Prompt, LanguageModelV4StreamPart } from '@ai-sdk/provider';
import { MockLanguageModelV4 } from 'ai/test';

export type Answer = readonly LanguageModelV4Content[];

export const says = (text: string): Answer => [{ type: 'text', text }];

export const calls = (...wanted: readonly (readonly [name: string, input: unknown])[]): Answer =>
  wanted.map(([toolName, input], at) => ({
    type: 'tool-call',
    toolCallId: `call-${at}`,
    toolName,
    input: JSON.stringify(input),
  }));

/** What the model has been told of its tool calls. */
export const outputsIn = (prompt: LanguageModelV4Prompt) =>
  prompt.flatMap(({ role, content }) =>
    role === 'tool' ? content.flatMap((part) => (part.type === 'tool-result' ? [part.output] : [])) : [],
  );

function endOf(content: Answer) {
  const hasCalls = content.some(({ type }) => type === 'tool-call');
  return {
    finishReason: { unified: hasCalls ? 'tool-calls' : 'stop', raw: undefined },
    usage: {
      inputTokens: { total: 3, noCache: 3, cacheRead: 0, cacheWrite: 0 },
      outputTokens: { total: 2, text: 2, reasoning: 0 },
    },
  } as const;
}

export const partsOf = (content: Answer): LanguageModelV4StreamPart[] => [
  { type: 'stream-start', warnings: [] },
  ...content.flatMap((part): LanguageModelV4StreamPart[] =>
    part.type === 'text'
      ? [
          { type: 'text-start', id: 't' },
          ...part.text.split(/(?<= )/).map((delta) => ({ type: 'text-delta' as const, id: 't', delta })),
          { type: 'text-end', id: 't' },
        ]
      : [part as LanguageModelV4StreamPart],
  ),
  { type: 'finish', ...endOf(content) },
];

/** `turn` is the number of the model's earlier answers. */
export function scripted(answer: (turn: number, prompt: LanguageModelV4Prompt) => Answer | Promise<Answer>) {
  const to = (prompt: LanguageModelV4Prompt) =>
    answer(prompt.filter(({ role }) => role === 'assistant').length, prompt);
  return new MockLanguageModelV4({
    async doGenerate({ prompt }) {
      const content = [...(await to(prompt))];
      return { content, ...endOf(content), warnings: [], request: { body: prompt }, response: { body: prompt } };
    },
    doStream: async ({ prompt }) => ({
      stream: ReadableStream.from(partsOf(await to(prompt))),
      request: { body: prompt },
    }),
  });
}
