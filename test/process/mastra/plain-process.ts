import { Agent } from '@mastra/core/agent';
import { createTool } from '@mastra/core/tools';
import * as z from 'zod';
import { forecast, model } from './model.ts';

const weather = createTool({
  id: 'weather',
  description: 'Tells the weather in a city',
  inputSchema: z.object({ city: z.string() }),
  execute: ({ city }) => forecast(city),
});
const config = { id: 'guide', name: 'Guide', instructions: 'Find the sun.', model, tools: { weather } };
const ask = async (agent: Agent): Promise<string> => (await agent.generate('Where?', { toolCallConcurrency: 1 })).text;

const text = await ask(new Agent(config));
console.log(text);
