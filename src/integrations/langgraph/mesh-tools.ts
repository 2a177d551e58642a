import { DynamicStructuredTool } from '@langchain/core/tools';
import type { Criteria, Mesh } from '../../index.ts';
import { agentTools, type MeshToolsOptions } from '../agent-tools.ts';

/**
 * Returns the agents that match `criteria` now as LangChain tools. A reply reaches the model as text. Durable
 * agents are included only if the criteria name their `id` or `kind`.
 *
 * @example
 * const tools = meshTools(mesh, { capabilities: 'search' });
 * builder.addNode('tools', new ToolNode(tools));
 */
export function meshTools(mesh: Mesh, criteria?: Criteria, options?: MeshToolsOptions): DynamicStructuredTool[] {
  return agentTools(mesh, criteria, options).map(
    ({ name, description, inputSchema, call }) =>
      new DynamicStructuredTool({
        name,
        description,
        // LangChain's validator marks the schema that it is given.
        schema: structuredClone(inputSchema),
        func: (input: unknown, _run, config) => call(input, { signal: config?.signal }),
      }),
  );
}
