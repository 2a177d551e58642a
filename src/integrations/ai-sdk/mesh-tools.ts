/** Agents of the mesh as tools of the AI SDK. */
import { type JSONSchema7, jsonSchema, type Tool, tool } from 'ai';
import type { Criteria, Mesh, StepContext } from '../../index.ts';
import { agentTools, type MeshToolsOptions } from '../agent-tools.ts';

/**
 * Returns the agents that match `criteria` now, by default all, as tools. Each method whose input is an object is one
 * tool. The agent checks the input, and the model reads its reply or its error.
 *
 * @example
 * await generateText({ model, prompt, tools: meshTools(mesh, { capabilities: 'research' }) });
 */
export function meshTools(
  mesh: Mesh,
  criteria?: Criteria,
  options?: MeshToolsOptions,
): Record<string, Tool<unknown, string>> {
  return Object.fromEntries(
    agentTools(mesh, criteria, options).map(({ name, description, inputSchema, call }) => [
      name,
      tool({
        description,
        inputSchema: jsonSchema(inputSchema as JSONSchema7),
        execute(input, given): Promise<string> {
          const { step } = given as { readonly step?: StepContext };
          return call(input, { signal: given.abortSignal, idempotencyKey: step?.key });
        },
      }),
    ]),
  );
}
