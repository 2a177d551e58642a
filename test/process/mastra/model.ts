/** The model and the weather service of both agents. They report each call, and `HANG_AT` names one that never ends. */
import { MockLanguageModelV4 } from 'ai/test';
import { report } from '../report.ts';

let calls = 0;
export const model = new MockLanguageModelV4({
  async doGenerate({ prompt }) {
    const seen = JSON.stringify(prompt).match(/sun in \w+/g) ?? [];
    await report(`model after ${seen.length}`);
    const cities = { 0: ['Oslo', 'Bern'], 2: ['Rome'] }[seen.length];
    return {
      content: cities?.map((city) => ({
        type: 'tool-call',
        toolCallId: `${process.pid}-${calls++}`,
        toolName: 'weather',
        input: JSON.stringify({ city }),
      })) ?? [{ type: 'text', text: seen.join(', ') }],
      finishReason: { unified: cities === undefined ? 'stop' : 'tool-calls', raw: undefined },
      usage: {
        inputTokens: { total: 9, noCache: 9, cacheRead: 0, cacheWrite: 0 },
        outputTokens: { total: 3, text: 3, reasoning: 0 },
      },
      warnings: [],
    };
  },
});

export async function forecast(city: string): Promise<string> {
  await report(`weather ${city}`);
  return `sun in ${city}`;
}
