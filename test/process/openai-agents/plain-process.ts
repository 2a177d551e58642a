import * as sdk from '@openai/agents';
import * as z from 'zod';
import { lengthOf, model } from './model.ts';

sdk.setTracingDisabled(true);
const atlas = sdk.tool({
  name: 'atlas',
  description: 'Tells how long a river is',
  parameters: z.object({ river: z.string() }),
  execute: ({ river }) => lengthOf(river),
});
const geographer = new sdk.Agent({ name: 'Geographer', model, tools: [atlas] });
const desk = new sdk.Agent({ name: 'Desk', model, handoffs: [geographer] });
const prompt = 'How long is the Nile?';

const { finalOutput } = await sdk.run(desk, prompt);
console.log(finalOutput);
