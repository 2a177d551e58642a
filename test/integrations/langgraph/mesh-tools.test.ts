import { AIMessage } from '@langchain/core/messages';
import { convertToOpenAITool } from '@langchain/core/utils/function_calling';
import { ToolNode } from '@langchain/langgraph/prebuilt';
import { expect, it } from 'vitest';
import { z } from 'zod';
import { createMesh } from '../../../src/index.ts';
import { meshTools } from '../../../src/langgraph.ts';
import { contents } from './graphs.ts';

it('offers the chosen agents to a model, and tells it their replies and errors', async () => {
  await using mesh = await createMesh({ mode: 'local' });
  const forecast = ({ city }: { city: string }) => {
    if (city === 'Atlantis') throw new Error('no station there');
    return { city, degrees: 4 };
  };
  const input = z.object({ city: z.string() });
  await mesh.registry.register('weather', forecast, { capabilities: ['weather'], description: 'The forecast', input });
  await mesh.registry.register('other', forecast, { description: 'Not chosen', input });
  const tools = meshTools(mesh, { capabilities: 'weather' });
  expect(tools.map((tool) => convertToOpenAITool(tool).function)).toMatchObject([
    { name: 'weather', description: 'The forecast', parameters: { properties: { city: { type: 'string' } } } },
  ]);
  const tool_calls = ['Oslo', 'Atlantis', 5].map((city) => ({ id: `call ${city}`, name: 'weather', args: { city } }));
  const answers = contents(
    await new ToolNode(tools).invoke({ messages: [new AIMessage({ content: '', tool_calls })] }),
  );
  expect(JSON.parse(answers[0] as string)).toEqual({ city: 'Oslo', degrees: 4 });
  expect(answers.slice(1)).toEqual([expect.stringContaining('no station there'), expect.stringContaining('schema')]);
});
