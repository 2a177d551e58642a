/** Asks the validators of a home when an agent will expire, and how many have. */

import * as v from 'valibot';
import type { AgentDetails } from '../../../agents/api/agents.ts';
import type { KindCounter } from '../../../agents/shared/states/home-records.ts';
import { whole } from '../../../protocols/store/declare.ts';
import type { OrderingOptions } from '../../../protocols/store/options.ts';
import { parseReply, type Store, unwrap } from '../../../protocols/store/store.ts';
import { maxUptimePerTick } from '../validator/uptime.ts';
import { isNamedIn } from './named-agents.ts';

/** The answer to `expiry.agent`: what keeps the agent, or that it expires `leftMs` after the date of the last tick. */
const forecastSchema = v.optional(
  v.union([v.object({ keptBy: v.string() }), v.object({ afterMs: whole(), tickedOn: v.number(), leftMs: v.number() })]),
);

/** `queries` list the agents that the open waits of the home name. */
export async function expiryOf(
  store: Store,
  queries: readonly string[],
  id: string,
  options: OrderingOptions,
): Promise<Pick<AgentDetails, 'expiresAt' | 'keptBy'>> {
  const { client, clock } = store;
  const query = { kind: 'expiry.agent', id, awaitedKeys: true };
  const forecast = parseReply(forecastSchema, unwrap(await client.query(query, options)));
  if (forecast === undefined || 'keptBy' in forecast) return { ...forecast };
  const { afterMs, tickedOn, leftMs } = forecast;
  // Time without ticks does not count as idle, so the date moves on while no host ticks.
  const expiresAt = Math.round(Math.max(tickedOn, clock.wallNow() - maxUptimePerTick(afterMs)) + leftMs);
  // The reducer hears of a new wait only with the next tick, which may be hours away.
  return (await isNamedIn(store, queries, id, options)) ? { keptBy: 'waits' } : { expiresAt };
}

export const expiredCounter: KindCounter = {
  field: 'expired',
  async count({ client }, kind, options) {
    return parseReply(whole(), unwrap(await client.query({ kind: 'expiry.count', of: kind }, options)));
  },
};
