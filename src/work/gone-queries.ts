/** Asks a home what `gone.ts` keeps about its agents. */

import * as v from 'valibot';
import type { AgentId } from '../base/value.ts';
import type { OrderingOptions } from '../protocols/store/options.ts';
import { parseReply, type Store, unwrap } from '../protocols/store/store.ts';
import { maxProbedIds } from './gone.ts';

const idsSchema = v.array(v.string());

/** Resolves with those of a home's agents that are deleted and asleep, or that are guests. */
export async function agentsThatAre(
  what: 'deleted' | 'guests',
  { client }: Store,
  agents: readonly AgentId[],
  options: OrderingOptions,
): Promise<AgentId[]> {
  const found: AgentId[] = [];
  for (let at = 0; at < agents.length; at += maxProbedIds) {
    const query = { kind: `states.${what}`, ids: agents.slice(at, at + maxProbedIds) };
    found.push(...parseReply(idsSchema, unwrap(await client.query(query, options))));
  }
  return found;
}
