// A model that needs no API key, for the first start and for tests. It calls the tools, and knows one story.
import { setTimeout } from 'node:timers/promises';
import type { LanguageModel } from 'ai';
import { MockLanguageModelV4 } from 'ai/test';

type Prompt = Parameters<MockLanguageModelV4['doStream']>[0]['prompt'];

export const story =
  'I am a scripted model, and know only one story. A lighthouse had three keepers, who shared one logbook. ' +
  'Whoever tended the lamp wrote down every ship. One night the keeper on duty fell asleep in the middle of a ' +
  'sentence. The next one climbed the stairs, crossed out the half sentence, and wrote it again. No ship noticed.';

function replyTo(prompt: Prompt): { text: string; toolName?: string; city?: string } {
  const [before, last] = [prompt.at(-2)?.content.at(-1), prompt.at(-1)?.content.at(-1)];
  if (typeof last !== 'object') return { text: story };
  const hasFile = [...prompt.at(-1)!.content].some((part) => typeof part === 'object' && part.type === 'file');
  if (hasFile) return { text: 'I have your file. A real model would read it.' };
  if (last.type === 'tool-result') {
    return { text: last.output.type === 'text' ? last.output.value : 'I have not booked it.' };
  }
  const text = last.type === 'text' ? last.text : '';
  // A message that directly follows a tool's result has come during the answer.
  if (typeof before === 'object' && before.type === 'tool-result' && before.output.type === 'text') {
    return { text: `${before.output.value} I have changed the plan, as you wrote: “${text}”` };
  }
  const trip = /\bplan\b.* to ([^.!?]+)/i.exec(text)?.[1];
  if (trip) return { text: 'I will ask the planner. You can add a wish meanwhile.', toolName: 'planTrip', city: trip };
  const city = /\bbook\b.* in ([^.!?]+)/i.exec(text)?.[1];
  return city ? { text: `I found a room in ${city}.`, toolName: 'bookRoom', city } : { text: story };
}

const usage = {
  inputTokens: { total: 0, noCache: 0, cacheRead: 0, cacheWrite: 0 },
  outputTokens: { total: 0, text: 0, reasoning: 0 },
};

/** `wait` paces the words. A test passes the clock of its simulation. */
export function scriptedModel(wait: (ms: number) => Promise<void> = setTimeout): LanguageModel {
  return new MockLanguageModelV4({
    doStream: async ({ prompt }) => ({
      stream: new ReadableStream({
        async start(stream) {
          const { text, toolName, city } = replyTo(prompt);
          stream.enqueue({ type: 'text-start', id: 'text' });
          for (const delta of text.split(/(?= )/)) {
            await wait(80);
            stream.enqueue({ type: 'text-delta', id: 'text', delta });
          }
          stream.enqueue({ type: 'text-end', id: 'text' });
          if (toolName) {
            const input = JSON.stringify({ city });
            stream.enqueue({ type: 'tool-call', toolCallId: crypto.randomUUID(), toolName, input });
          }
          const unified = toolName ? 'tool-calls' : 'stop';
          stream.enqueue({ type: 'finish', finishReason: { unified, raw: undefined }, usage });
          stream.close();
        },
      }),
    }),
  });
}
