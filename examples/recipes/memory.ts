// The chats of a user share one memory, which the model writes and searches with tools.
import { type LanguageModel, tool } from 'ai';
import MiniSearch from 'minisearch';
import { type AgentList, defineAgent } from 'quorate';
import { defineChat, subAgent } from 'quorate/ai-sdk';
import * as z from 'zod';

/** Adds the notes that the index lacks. A note's id is its place in the list. */
async function update(index: MiniSearch, notes: Pick<AgentList<string>, 'slice'>): Promise<MiniSearch> {
  const from = index.documentCount;
  for (const [offset, text] of (await notes.slice(from)).entries()) {
    if (!index.has(from + offset)) index.add({ id: from + offset, text }); // Queries run in parallel.
  }
  return index;
}

export const memory = defineAgent({
  name: 'memory',
  local: ({ lists }) => update(new MiniSearch({ fields: ['text'], storeFields: ['text'] }), lists.get('notes')),
  actions: {
    // The index is left to `recall`, which sees only committed notes.
    remember: ({ lists }, { note }: { note: string }) => lists.get('notes').push(note),
  },
  queries: {
    async recall({ lists, local }, words: string): Promise<string[]> {
      const index = await update(local, lists.get('notes'));
      const best = index.search(words, { prefix: true, fuzzy: 0.2 }).slice(0, 5);
      return best.map(({ text }) => text);
    },
  },
});

export const chatWith = (model: LanguageModel) =>
  defineChat({
    name: 'chat',
    settings({ agents, key }) {
      const user = key.split('/')[0]!;
      const note = z.object({ note: z.string().describe('A fact about the user, to keep for later chats') });
      const remember = subAgent(memory, 'remember', { key: user, inputSchema: note });
      const recall = tool({
        inputSchema: z.object({ words: z.string().describe('Keywords to find in the notes about the user') }),
        execute: ({ words }) => agents.get(memory, user).recall(words),
      });
      return { model, tools: { remember, recall } };
    },
  });
