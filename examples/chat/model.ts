// A scripted model. Put a real one here, such as openai('gpt-5').
import { simulateReadableStream } from 'ai';
import { MockLanguageModelV4 } from 'ai/test';

export const story = `Here is a story while I think about it. A lighthouse had three keepers, who shared one logbook. Whoever \
tended the lamp wrote down every ship. One night the sea took the keeper on duty in the middle of a sentence. The next \
one climbed the stairs, crossed out the half sentence, and wrote it again. No ship noticed a thing.`;

export function answerTo(questions: readonly string[]): string {
  const memory =
    questions.length < 2 ? 'That is your first question.' : `Before that, you asked “${questions.at(-2)}”.`;
  return `You ask “${questions.at(-1)}”. ${memory} ${story}`;
}

const usage = {
  inputTokens: { total: 0, noCache: 0, cacheRead: 0, cacheWrite: 0 },
  outputTokens: { total: 0, text: 0, reasoning: 0 },
};

export const model = new MockLanguageModelV4({
  async doStream({ prompt }) {
    const parts = prompt.flatMap(({ role, content }) => (role === 'user' ? content : []));
    const words = answerTo(parts.flatMap((part) => (part.type === 'text' ? part.text : []))).split(/(?= )/);
    const chunks = [
      { type: 'text-start', id: 't' } as const,
      ...words.map((delta) => ({ type: 'text-delta', id: 't', delta }) as const),
      { type: 'text-end', id: 't' } as const,
      { type: 'finish', finishReason: { unified: 'stop', raw: undefined }, usage } as const,
    ];
    return { stream: simulateReadableStream({ chunks, chunkDelayInMs: 60 }) };
  },
});
