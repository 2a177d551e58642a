/** Presents agents as tools for an LLM: functions with a name, a description and a JSON Schema. */
import { hash } from 'node:crypto';
import type { AgentId } from '../../base/value.ts';
import { anyReplicaOf, hasKey } from '../../base/value.ts';
import type { Test } from '../../crdt/registry/criteria.ts';
import type { AgentRecord, JsonSchema } from '../../crdt/registry/record.ts';

/** A method of an agent, in the form that LLM APIs and the Model Context Protocol accept. */
export interface AgentTool {
  /**
   * A name that LLM APIs accept: 1 to 64 characters of `a-z A-Z 0-9 _ -`, unique within its list. For example,
   * `ada_ask` for the method `ask` of `ada`. The replicas of a kind share one tool, which is named after the kind.
   */
  readonly name: string;
  /** The description of the agent, followed on a new line by that of the method. */
  readonly description: string;
  readonly inputSchema: JsonSchema & { readonly type: 'object' };
  /** The agent to call, or `KIND@*` for any of its replicas. Pass `method` as the `method` option of the call. */
  readonly agent: AgentId;
  readonly method: string;
}

const maxNameLength = 64;

export interface Replicas {
  /** Returns the agents that a kind declares with `count`, `perZone` or `onEveryNode`. */
  readonly of: (kind: string) => readonly AgentId[];
  /** False if the caller has chosen among them, so that a call must go to one of the given records. */
  readonly areAlike: boolean;
}

export const withoutKey: Test = {
  path: ['id'],
  op: 'neq',
  value: '',
  index: undefined,
  keys: [],
  holds: (record) => !hasKey(record),
};

/** Returns the tools of these agents. It omits methods whose input is not an object, because LLMs send only objects. */
export function toolsOf(records: readonly AgentRecord<unknown>[], replicas?: Replicas): AgentTool[] {
  const tools = new Map<string, AgentTool>();
  /** The replicas of each kind, and the methods that have a tool already. */
  const kinds = new Map<string, { readonly ids: ReadonlySet<AgentId>; readonly listed: Set<string> }>();
  for (const { id, kind = '', description: ofAgent, inputSchema: ofFunction, methods } of records) {
    const group = kinds.get(kind) ?? { ids: new Set(replicas?.of(kind)), listed: new Set() };
    kinds.set(kind, group);
    const isReplica = group.ids.has(id);
    const agent = isReplica && replicas?.areAlike === true ? anyReplicaOf(kind) : id;
    const described = ofFunction === undefined ? methods : { '': { inputSchema: ofFunction }, ...methods };
    for (const [method, { description: ofMethod, inputSchema }] of Object.entries(described)) {
      const schema = { type: 'object', ...inputSchema } as AgentTool['inputSchema'];
      if (schema.type !== 'object' || (isReplica && group.listed.has(method))) continue;
      if (isReplica) group.listed.add(method);
      const name = nameOf(isReplica ? kind : id, method, tools);
      const description = [ofAgent, ofMethod].filter((text) => text !== undefined).join('\n');
      tools.set(name, { name, description, inputSchema: schema, agent, method });
    }
  }
  return [...tools.values()];
}

/** Returns the name of a tool. It depends on the other tools only if two names collide. */
function nameOf(agent: AgentId, method: string, taken: ReadonlyMap<string, unknown>): string {
  const name = (method === '' ? agent : `${agent}_${method}`).replace(/[^\w-]/g, '_');
  if (name.length <= maxNameLength && !taken.has(name)) return name;
  for (let attempt = 0; ; attempt++) {
    const suffix = hash('sha256', JSON.stringify([agent, method, attempt]), 'hex').slice(0, 8);
    const other = `${name.slice(0, maxNameLength - suffix.length - 1)}_${suffix}`;
    if (!taken.has(other)) return other;
  }
}
