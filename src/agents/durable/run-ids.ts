/** The id of a durable call's run follows from its key, so that any process can find it. Users keep these ids. */
import { createHash } from 'node:crypto';
import type { AgentId } from '../../base/value.ts';

const maxAgentLength = 120;

const digestOf = (text: string): string => `~${createHash('sha256').update(text).digest('hex').slice(0, 32)}`;
const short = (text: string): string => (/^[\w.@-]{1,40}$/.test(text) ? text : digestOf(text));

/** No two calls share an id: the last part has one colon and no slash, and a shortened agent is longer than any other. */
export function runIdOf(agent: AgentId, method: string, key: string): string {
  const owner = agent.length <= maxAgentLength ? agent : agent.slice(0, 100).toWellFormed() + digestOf(agent);
  return `${owner}/${short(method)}:${short(key)}`;
}
