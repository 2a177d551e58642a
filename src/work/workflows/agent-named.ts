/** Checks the kind and the key by which `agents.get` and the verbs of a flow name an agent. */

import * as v from 'valibot';
import { checked, invalid, text } from '../../base/checks/arguments.ts';
import { checkAgentId } from '../../crdt/registry/record.ts';
import { type AgentDefinition, isAgentDefinition } from './agent-definition.ts';

const keyText = 'must be a number, or a string that is not empty';
const nameArguments = v.object({
  kind: text(128),
  key: v.union([v.pipe(v.string(), v.nonEmpty(keyText)), v.number(), v.bigint()], keyText),
});

/** Returns the kind and the id of the agent that the arguments of the function `caller` name. */
export function agentNamed(caller: string, of: string | AgentDefinition, which: unknown): { kind: string; id: string } {
  const kind = isAgentDefinition(of) ? of.name : of;
  const key = isAgentDefinition(of) ? keyIn(kind, which) : which;
  checked(nameArguments, { kind, key }, `${caller} needs a key and a kind`);
  const id = `${kind}/${key}`;
  checkAgentId(id);
  return { kind, id };
}

/** Returns the key of an agent that a result names by `id` or `agent`. Anything else stays as it is. */
function keyIn(kind: string, which: unknown): unknown {
  const { agent, id = agent } = (which ?? {}) as { readonly id?: unknown; readonly agent?: unknown };
  if (typeof id !== 'string') return which;
  if (id.startsWith(`${kind}/`)) return id.slice(kind.length + 1);
  throw invalid(`'${id}' is no agent of the kind '${kind}'`, {
    key: 'must name one. Pass the definition of its own kind',
  });
}
