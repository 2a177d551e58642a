// A model that needs no API key, for the first start and for tests. After three seconds it returns the first sentence.
import { setTimeout } from 'node:timers/promises';
import type { LanguageModel } from 'ai';
import { MockLanguageModelV4 } from 'ai/test';

/** As `wait`, a test passes the clock of its simulation. */
export function scriptedModel(wait: (ms: number) => Promise<void> = setTimeout): LanguageModel {
  return new MockLanguageModelV4({
    async doGenerate({ prompt, abortSignal }) {
      await wait(3_000);
      abortSignal?.throwIfAborted();
      const last = prompt.at(-1)?.content.at(-1);
      const [text = ''] = typeof last === 'object' && last.type === 'text' ? last.text.split(/(?<=[.!?])\s/) : [];
      return {
        content: [{ type: 'text', text }],
        finishReason: { unified: 'stop', raw: undefined },
        usage: {
          inputTokens: { total: 0, noCache: 0, cacheRead: 0, cacheWrite: 0 },
          outputTokens: { total: 0, text: 0, reasoning: 0 },
        },
        warnings: [],
      };
    },
  });
}
