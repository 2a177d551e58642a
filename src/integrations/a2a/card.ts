/** Describes an agent of the mesh to A2A clients. */
import { AgentCard } from '@a2a-js/sdk';
import { RequestMalformedError } from '@a2a-js/sdk/errors';
import { demand } from '../../control/access/guard.ts';
import type { AgentRecord, Criteria, Principal } from '../../index.ts';

export interface ServedAgent {
  readonly id: string;
  /** Undefined while the agent sleeps, or moves to another node. */
  readonly record: AgentRecord<unknown> | undefined;
  /** Set if the request has a grant. */
  readonly client?: Principal;
}

/** Returns the agent with only the methods that a client may call. Throws `NOT_PERMITTED` if it is not granted at all. */
export function grantedTo(client: Principal, { id, record }: ServedAgent, usualMethod = ''): ServedAgent {
  const calling = { verb: 'call', resource: 'agents', name: id } as const;
  const mayCall = (part: string): boolean => client.may({ ...calling, part });
  const methods = Object.entries(record?.methods ?? {}).filter(([name]) => mayCall(name));
  if (methods.length === 0 && !mayCall(usualMethod) && !client.may({ ...calling, verb: 'read' }))
    demand(client, calling);
  return { id, client, record: record && { ...record, methods: Object.fromEntries(methods) } };
}

/** `KIND@*` stands for any replica of a kind, and has no record of its own. */
export const targetOf = (id: string): string | Criteria => (id.endsWith('@*') ? { kind: id.slice(0, -2) } : id);

/** The described methods are the skills. An agent without any has its capabilities as skills, or else itself. */
function skillsOf({ id, record }: ServedAgent): { id: string; name: string; description: string; tags: string[] }[] {
  const { methods = {}, capabilities = [], description: ofAgent, inputSchema: ofFunction } = record ?? {};
  const names = [Object.keys(methods), capabilities, [id]].find(({ length }) => length > 0) ?? [];
  return names.map((name) => {
    const { description = ofAgent ?? name, inputSchema } = Object.hasOwn(methods, name)
      ? (methods[name] ?? {})
      : { inputSchema: ofFunction };
    const { $schema, ...schema } = inputSchema ?? {};
    const input =
      schema.type === 'object' ? `\nTakes a data part with this JSON Schema: ${JSON.stringify(schema)}` : '';
    return { id: name, name, description: description + input, tags: [...new Set([name, ...capabilities])] };
  });
}

/** Returns the method for the skill that a message names, or ''. Clients reach no method that the card leaves out. */
export function methodOf(agent: ServedAgent, skill: unknown): string {
  const methods = Object.keys(agent.record?.methods ?? {});
  if (skill === undefined) return '';
  const skills = skillsOf(agent).map(({ id }) => id);
  if (typeof skill === 'string' && skills.includes(skill)) return methods.includes(skill) ? skill : '';
  throw new RequestMalformedError(`metadata.skill must be one of: ${skills.join(', ')}.`);
}

export function onlyMethodOf(record: AgentRecord<unknown> | undefined): string {
  const [method = '', other] = Object.keys(record?.methods ?? {});
  return other === undefined && record?.inputSchema === undefined ? method : '';
}

export function cardOf(agent: ServedAgent, url: string, needsToken: boolean): AgentCard {
  const modes = ['text/plain', 'application/json'];
  return AgentCard.fromJSON({
    name: agent.id,
    description: agent.record?.description || `The agent ${agent.id}`,
    version: agent.record?.version || '0.0.0',
    supportedInterfaces: ['JSONRPC', 'HTTP+JSON'].map((protocolBinding) => ({
      url,
      protocolBinding,
      protocolVersion: '1.0',
    })),
    capabilities: { streaming: true, pushNotifications: false },
    defaultInputModes: modes,
    defaultOutputModes: modes,
    skills: skillsOf(agent),
    ...(needsToken && {
      securitySchemes: { token: { httpAuthSecurityScheme: { scheme: 'Bearer' } } },
      securityRequirements: [{ schemes: { token: { list: [] } } }],
    }),
  });
}
