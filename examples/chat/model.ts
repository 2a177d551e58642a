// A scripted model. Put a call of a real one here: any async iterable of text will do.
import { setTimeout as pause } from 'node:timers/promises';

const story = `Here is a story while I think about it. A lighthouse had three keepers, who shared one logbook. Whoever \
tended the lamp wrote down every ship. One night the sea took the keeper on duty in the middle of a sentence. The next \
one climbed the stairs, crossed out the half sentence, and wrote it again. No ship noticed a thing.`;

export async function* model(earlier: readonly { question: string }[], question: string): AsyncIterable<string> {
  const last = earlier.at(-1);
  const memory = last === undefined ? 'That is your first question.' : `Before that, you asked “${last.question}”.`;
  for (const word of `You ask “${question}”. ${memory} ${story}`.split(/(?= )/)) {
    await pause(60);
    yield word;
  }
}
