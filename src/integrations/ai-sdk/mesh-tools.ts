/** Agents of the mesh as tools of the AI SDK. */
import { type JSONSchema7, jsonSchema, type Tool, tool } from 'ai';
import type { AgentTool, Criteria, Mesh } from '../../index.ts';
import { agentTools, type CallableTool, callable, type MeshToolsOptions } from '../agent-tools.ts';
import { stepOf } from './tool-steps.ts';

/** What one call of `meshTools` has found. It goes with the tools under a symbol, which `{ ...tools }` copies. */
export class MeshToolSet {
  readonly described = new Map<Tool, AgentTool>();
  /** Returns the tool of an agent, whether or not it is registered now. */
  readonly toolOf: (described: AgentTool) => Tool;

  constructor(toolOf: MeshToolSet['toolOf']) {
    this.toolOf = toolOf;
  }

  static in(tools: object): MeshToolSet[] {
    const found = Object.getOwnPropertySymbols(tools).map((key): unknown => Reflect.get(tools, key));
    return found.filter((one) => one instanceof MeshToolSet);
  }
}

/**
 * Returns the agents that match `criteria` now as tools. Each described method whose input is an object is one tool.
 * The agent checks the input, and the model reads its reply or its error. Durable agents are included only if the
 * criteria name their `id` or `kind`.
 *
 * @remarks
 * In a durable loop, each call has its step's idempotency key, and the tools stay those that the loop began with. A
 * call there waits up to 10 s for an agent that is missing, as after a restart.
 *
 * @example
 * await generateText({ model, prompt, tools: meshTools(mesh, { capabilities: 'research' }) });
 */
export function meshTools(
  mesh: Mesh,
  criteria?: Criteria,
  options?: MeshToolsOptions,
): Record<string, Tool<unknown, string>> {
  const toolSet = new MeshToolSet((described) => asTool(callable(mesh, described, options)));
  const named = agentTools(mesh, criteria, options).map((found) => {
    const { call: _call, ...described } = found;
    const made = asTool(found);
    toolSet.described.set(made, described);
    return [found.name, made] as const;
  });
  return { ...Object.fromEntries(named), [Symbol('meshTools')]: toolSet };
}

const asTool = ({ description, inputSchema, call }: CallableTool): Tool<unknown, string> =>
  tool({
    description,
    inputSchema: jsonSchema(inputSchema as JSONSchema7),
    execute: (input, given) => call(input, { signal: given.abortSignal, idempotencyKey: stepOf(given)?.key }),
  });
