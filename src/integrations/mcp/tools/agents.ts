/** Tools that reach other agents of the mesh. */
import * as v from 'valibot';
import { isInternal } from '../../../base/access/owned-ids.ts';
import { QuorateError } from '../../../base/errors.ts';
import { hasKey, kindOfReplicas, maxDepth, type Value } from '../../../base/value.ts';
import { refuseInternal } from '../../../control/internal-names.ts';
import { plainValue } from '../../../control/json.ts';
import { untagged } from '../../../control/json-form.ts';
import { wantsPlainJson } from '../../../control/plain-json.ts';
import { typeOf } from '../../../control/schema-text.ts';
import { few } from '../../../control/text.ts';
import type { AgentRecord } from '../../../index.ts';
import type { CodingSession } from '../../sessions/session.ts';
import { longestWaitSeconds, tool } from '../../sessions/tool.ts';
import { anyObject } from '../lenient.ts';

/** Some models reject tools that have a parameter of unrestricted type. */
const message = v.union([v.string(), v.number(), anyObject]);

const maxFound = 20;
/** The maximum length of an agent's description, in characters. */
const maxAbout = 500;
const longestWaitMs = longestWaitSeconds * 1_000;

export const agents = {
  find_agents: tool({
    description: 'Find agents that can do something for you.',
    input: { capability: v.optional(v.string()) },
    isReadOnly: true,
    async run(session, { capability }, signal) {
      const find = async (criteria: Readonly<Record<string, string>>): Promise<readonly AgentRecord[]> =>
        (await offeredTo(session, criteria, signal)).slice(0, maxFound);
      const found = await find(capability === undefined ? {} : { capabilities: capability });
      const lines = found.map((agent) => `\n${agent.id}: ${aboutOf(agent)}`);
      if (found.length > 0) return `Call one with call_agent:${lines.join('')}`;
      const others = new Set((await find({})).flatMap(({ capabilities }) => capabilities));
      const instead = others.size === 0 ? 'Do it yourself' : `Others can: ${few([...others], maxFound)}`;
      return `No agent can do that. ${instead}.`;
    },
  }),
  call_agent: tool({
    description: 'Send a message to an agent and get its reply.',
    input: { agent: v.string(), message, method: v.optional(v.string()) },
    async run(session, { agent, message, method }, signal) {
      refuseRounded(message);
      const named = method === undefined ? {} : { method };
      const call = {
        agent,
        message: wantsPlainJson() ? (message as Value) : untagged(message),
        timeoutMs: longestWaitMs,
        ...named,
      };
      refuseInternal(call);
      await demandOffered(session, agent, method, signal);
      return plainValue(await session.ask('call', call, signal));
    },
  }),
  decide_together: tool({
    description: 'Have agents vote on a proposal; more than half must agree.',
    input: { proposal: v.string(), voters: v.array(v.string()) },
    async run(session, { proposal, voters }, signal) {
      const participants = voters.map((voter) => [voter, 1] as const);
      const asked = { proposal, participants, deadlineMs: longestWaitMs };
      refuseInternal(asked);
      for (const voter of voters) await demandOffered(session, voter, undefined, signal);
      const decision = (await session.ask('propose', asked, signal)) as { readonly accepted: boolean };
      return decision.accepted ? 'Accepted: go ahead.' : 'Not accepted: change the proposal.';
    },
  }),
};

/** Returns the agents that a model may use. A durable one is somebody's, so only a grant opens it. */
async function offeredTo(
  session: CodingSession,
  where: Readonly<Record<string, string>>,
  signal: AbortSignal,
): Promise<readonly AgentRecord[]> {
  const found = await session.list<AgentRecord>('agents list', { where }, signal);
  return found.filter((record) => !isInternal(record.id) && (session.hasGrant || !hasKey(record)));
}

/** Without a grant, the node would let the model call any method of any id that it writes. */
async function demandOffered(
  session: CodingSession,
  id: string,
  method: string | undefined,
  signal: AbortSignal,
): Promise<void> {
  if (session.hasGrant) return;
  const kind = kindOfReplicas(id);
  const [record] = await offeredTo(session, kind === undefined ? { id } : { kind }, signal);
  if (record !== undefined && (!method || Object.hasOwn(record.methods, method))) return;
  const text =
    record === undefined
      ? `'${id}' is not among the agents of find_agents. A durable agent needs a token whose grant names it.`
      : `'${id}' does not describe the method '${method}'. Use one that find_agents shows, or add it to the agent's 'methods'.`;
  throw new QuorateError('NOT_PERMITTED', text, { reason: 'not-granted' });
}

/** The request was parsed before it came here, so an integer of this size may have lost digits. */
function refuseRounded(json: unknown, depth = 0): void {
  if (typeof json === 'object' && json !== null && depth < 4 * maxDepth) {
    for (const part of Object.values(json)) refuseRounded(part, depth + 1);
  } else if (typeof json === 'number' && Math.abs(json) > Number.MAX_SAFE_INTEGER && Math.abs(json) < 1e21) {
    const message = 'An integer of the message is too long for a JSON number. Write it as {"$bigint": "DIGITS"}.';
    throw new QuorateError('INVALID_ARGUMENT', message);
  }
}

/** Describes an agent's purpose and inputs, such as `Reviews a change; review { diff: string }`. */
function aboutOf({ description, capabilities, inputSchema, methods }: AgentRecord): string {
  const takes = (schema: unknown): string => (schema === undefined ? '' : ` ${typeOf(schema)}`);
  const own = inputSchema === undefined ? [] : [`Takes${takes(inputSchema)}`];
  const named = Object.entries(methods).map(([name, method]) => `${name}${takes(method.inputSchema)}`);
  return [description ?? capabilities.join(', '), ...own, ...named].join('; ').slice(0, maxAbout);
}
