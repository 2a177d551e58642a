import { generateText, isStepCount, tool } from 'ai';
import { createMesh } from 'quorate';
import { durable } from 'quorate/ai-sdk';
import * as z from 'zod';
import { forecast, model } from './model.ts';

const weather = tool({
  description: 'Tells the weather in a city',
  inputSchema: z.object({ city: z.string() }),
  execute: ({ city }) => forecast(city),
});
const settings = { model, tools: { weather }, stopWhen: isStepCount(5), prompt: 'Oslo or Rome?' };

await using mesh = await createMesh({ mode: 'cluster' });
const agent = mesh.workflows.define('agent', async (flow) => (await generateText(durable(flow, settings))).text);
const text = await (await agent.start(undefined, { id: 'trip' })).result();
console.log(text);
