// The application: a queue of texts, and what a worker does with each.
import { generateText, type LanguageModel } from 'ai';
import type { Mesh, Tasks } from 'quorate';

/** Any node can add a text to this queue, and wait for its summary. */
export const summaries = (mesh: Mesh): Tasks<string, string> => mesh.coordination.tasks('summaries');

/** Takes tasks until `shutdown` aborts or the mesh stops. Resolves when the running ones have ended. */
export function work(mesh: Mesh, model: LanguageModel, shutdown?: AbortSignal): Promise<void> {
  return summaries(mesh).work(
    // A task runs again if this throws or the process dies, so its side effects must be safe to repeat.
    async ({ key, input, signal }) => {
      console.log(`Working on ${key}`);
      const { text } = await generateText({
        model,
        instructions: 'Summarize the text in one sentence.',
        prompt: input,
        abortSignal: signal,
        maxRetries: 0, // The queue retries.
      }).catch((error) => {
        if (!signal.aborted) console.error(`An attempt at ${key} failed: ${error}`);
        throw error;
      });
      console.log(`Summary of ${key}: ${text}`);
      return text;
    },
    { concurrency: 4, signal: shutdown },
  );
}
