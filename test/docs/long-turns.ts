// The code of docs/guide/long-turns.md. Each function returns a definition for `mesh.agents.host`.
import { generateText, isStepCount, type LanguageModel, tool } from 'ai';
import * as z from 'zod';
import { defineChat, durable, subAgent } from '../../src/ai-sdk.ts';
import { defineAgent } from '../../src/index.ts';

const tools = {
  plan: tool({ inputSchema: z.object({ todos: z.array(z.string()) }), execute: () => 'Noted.' }),
};

export const coderWith = (model: LanguageModel) =>
  defineChat({
    name: 'chat',
    overlap: 'steer',
    state: { todos: [] as string[] },
    queries: { todos: ({ state }) => state.todos },
    settings: () => ({ model, tools, stopWhen: isStepCount(500) }),
    async beforeStep({ flow, state }, step) {
      for (const { toolName, input } of step.toolResults) {
        if (toolName === 'plan') state.todos = input.todos;
      }
      if (step.contextTokens < 150_000) return;
      const messages = await step.messages();
      messages.push({ role: 'user', content: 'Summarize your work so far, and what is left to do.' });
      step.compact((await generateText(durable(flow, { model, messages }))).text);
    },
  });

export const cleaner = defineAgent({
  name: 'cleaner',
  actions: {
    async clean({ flow }, { folder }: { folder: string }) {
      await flow.approve('delete', `Delete ${folder}?`);
      return `${folder} is gone.`;
    },
  },
});

export const withCleaner = (model: LanguageModel) =>
  defineChat({
    name: 'chat',
    settings({ key }) {
      const clean = subAgent(cleaner, 'clean', {
        key,
        inputSchema: z.object({ folder: z.string() }),
        showProgress: true,
        askUser: { cleaner: ['delete'] },
      });
      return { model, tools: { clean } };
    },
  });
