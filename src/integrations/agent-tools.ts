/** Agents of the mesh as tools that any agent framework can wrap. */
import { isQuorateError } from '../base/errors.ts';
import { describeThrown, withCauses } from '../base/thrown.ts';
import { plainValue } from '../control/json.ts';
import { type AgentTool, type Criteria, type Mesh, QuorateError } from '../index.ts';

export interface MeshToolsOptions {
  /** The time limit of each call, in milliseconds. Default: that of `mesh.call`. */
  readonly timeoutMs?: number | undefined;
}

export interface ToolCallOptions {
  readonly signal?: AbortSignal | undefined;
  /**
   * The key of the workflow step that makes the call. A repeat with the same key gets the first reply, and a
   * missing agent is awaited for ten seconds.
   */
  readonly idempotencyKey?: string | undefined;
}

export interface CallableTool extends AgentTool {
  /**
   * Calls the agent, and resolves with its reply as text: a string unchanged, anything else as JSON. Rejects with the
   * `QuorateError` of the call, whose message alone tells a model what went wrong.
   */
  call(input: unknown, options?: ToolCallOptions): Promise<string>;
}

/** Returns the tools of the agents that match `criteria` now. */
export function agentTools(mesh: Mesh, criteria?: Criteria, options?: MeshToolsOptions): readonly CallableTool[] {
  return mesh.registry.tools(criteria).map((tool) => callable(mesh, tool, options));
}

/** Makes a tool of its description, which a workflow may have stored. The agent need not be registered now. */
export function callable(mesh: Mesh, tool: AgentTool, { timeoutMs }: MeshToolsOptions = {}): CallableTool {
  return {
    ...tool,
    // Some providers refuse a schema of an object that lists no properties.
    inputSchema: { properties: {}, ...tool.inputSchema },
    async call(input: unknown, { signal, idempotencyKey }: ToolCallOptions = {}): Promise<string> {
      const send = (): Promise<unknown> =>
        mesh.call(tool.agent, input, {
          ...(tool.method !== '' && { method: tool.method }),
          ...(signal !== undefined && { signal }),
          ...(idempotencyKey !== undefined && { idempotencyKey }),
          ...(timeoutMs !== undefined && { timeoutMs }),
        });
      const sendAgain = async (error: unknown): Promise<unknown> => {
        const isMissing = isQuorateError(error, 'REJECTED') && error.data['reason'] === 'no-such-agent';
        if (!isMissing || idempotencyKey === undefined) throw error;
        await arrivalOf(mesh, tool.agent, Math.min(timeoutMs ?? arrivalMs, arrivalMs), signal);
        return send();
      };
      try {
        return plainValue(await send().catch(sendAgain));
      } catch (error) {
        throw readable(error);
      }
    },
  };
}

/** How long a step waits for a missing agent. After a restart, a run may go on before its agents are registered. */
const arrivalMs = 10_000;

/** Resolves when the agent is registered, the time is over, or `signal` has aborted. */
async function arrivalOf(mesh: Mesh, id: string, ms: number, signal: AbortSignal | undefined): Promise<void> {
  const late = new AbortController();
  const timer = setTimeout(() => late.abort(), ms);
  const over = signal === undefined ? late.signal : AbortSignal.any([signal, late.signal]);
  try {
    for await (const _event of mesh.registry.watch({ id }, { signal: over })) return;
  } catch (error) {
    if (!over.aborted) throw error;
  } finally {
    clearTimeout(timer);
  }
}

/** Frameworks show a model only the message of an error, so it must tell the causes too. */
function readable(error: unknown): unknown {
  if (!isQuorateError(error)) return error;
  const message = withCauses(error.message, describeThrown(error));
  return message === error.message ? error : new QuorateError(error.code, message, error.data, { cause: error.cause });
}
