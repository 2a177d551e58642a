/** Agents of the mesh as tools of the OpenAI Agents SDK. */
import { type FunctionTool, type Tool, tool } from '@openai/agents';
import { messageOf } from '../../base/errors.ts';
import { type AgentTool, type Criteria, isQuorateError, type Mesh } from '../../index.ts';
import { callable, type MeshToolsOptions } from '../agent-tools.ts';
import type { Steps } from './steps.ts';
import { noApproval, stepOf } from './tool-steps.ts';

/** A symbol, so that `{ ...tool, needsApproval }` is still a tool of the mesh. */
const origin = Symbol('meshTools');

interface Origin {
  readonly described: AgentTool | undefined;
  /** Returns the tool of an agent, whether or not it is registered now. */
  readonly toolOf: (described: AgentTool) => FunctionTool;
}

const originOf = (given: Tool): Origin | undefined => Reflect.get(given, origin);

/**
 * Returns the agents that match `criteria` now as tools. Each described method whose input is an object is one tool.
 * The agent checks the input, and the model reads its reply or its error. Durable agents are included only if the
 * criteria name their `id` or `kind`. If no agent matches, the list has one disabled tool, which no model sees.
 *
 * @example
 * new Agent({ name: 'Editor', tools: meshTools(mesh, { capabilities: 'research' }) });
 */
export function meshTools(mesh: Mesh, criteria?: Criteria, options?: MeshToolsOptions): FunctionTool[] {
  const toolOf = (described: AgentTool): FunctionTool => {
    const { name, description, inputSchema, call } = callable(mesh, described, options);
    const made = tool({
      name,
      description,
      parameters: inputSchema as never,
      // Strict mode would need every field to be required.
      strict: false,
      execute: (input, _context, details) =>
        call(input, { signal: details?.signal, idempotencyKey: stepOf(details)?.key }),
      errorFunction(_context, error): string {
        if (isQuorateError(error, 'STOPPED')) throw error;
        return messageOf(error);
      },
    });
    // The SDK replaces hyphens, which could give two agents one name.
    return { ...made, name, needsApproval: noApproval } as FunctionTool;
  };
  const found = mesh.registry.tools(criteria);
  if (found.length > 0) return found.map((described) => ({ ...toolOf(described), [origin]: { described, toolOf } }));
  // A process that takes a run over may know no agents yet. It still needs the way to those that the run has called.
  const none = toolOf({ name: 'no_agents', description: '', inputSchema: { type: 'object' }, agent: '', method: '' });
  return [Object.assign(none, { isEnabled: async () => false, [origin]: { described: undefined, toolOf } })];
}

/** Returns `tools` with the agents that were listed when the run first got here. A later process may know others. */
export async function withFirstTools(steps: Steps, tools: readonly Tool[]): Promise<readonly Tool[]> {
  const listed = tools.filter((one) => originOf(one) !== undefined) as FunctionTool[];
  const toolOf = listed[0] && originOf(listed[0])?.toolOf;
  if (toolOf === undefined) return tools;
  const first = await steps.run('mesh tools', () =>
    listed.flatMap((one) => {
      const { described } = originOf(one) as Origin;
      return described === undefined
        ? []
        : [{ name: one.name, described, isGuarded: one.needsApproval !== noApproval }];
    }),
  );
  const known = new Map(listed.map((one) => [one.name, one]));
  const pinned = first.map(
    ({ name, described, isGuarded }) =>
      known.get(name) ?? { ...toolOf(described), name, ...(isGuarded && { needsApproval: async () => true }) },
  );
  return [...tools.filter((one) => originOf(one) === undefined), ...pinned];
}
