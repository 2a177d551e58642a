import * as sdk from '@openai/agents';
import { createMesh } from 'quorate';
import { durable } from 'quorate/openai-agents';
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

await using mesh = await createMesh({ mode: 'cluster' });
const agent = mesh.workflows.define('agent', async (flow) => (await durable(flow).run(desk, prompt)).finalOutput);
const finalOutput = await (await agent.start(undefined, { id: 'nile' })).result();
console.log(finalOutput);
