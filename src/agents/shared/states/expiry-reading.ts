/** Asks the validators of a home when an agent will expire, and how many have. */

import * as v from 'valibot';
import { whole } from '../../../protocols/store/declare.ts';
import type { OrderingOptions } from '../../../protocols/store/options.ts';
import { parseReply, type Store, unwrap } from '../../../protocols/store/store.ts';
import { maxCreditOf } from '../../../work/expiring-kinds.ts';
import { workRules } from '../../../work/rules.ts';
import type { AgentDetails } from '../../api/agents.ts';

/** The agent expires `leftMs` after the date `tickedOn`, if the ticks go on. */
const prospectSchema = v.optional(
  v.union([v.object({ keptBy: v.string() }), v.object({ afterMs: whole(), tickedOn: v.number(), leftMs: v.number() })]),
);

export async function expiryOf(
  { client, clock }: Store,
  id: string,
  options?: OrderingOptions,
): Promise<Pick<AgentDetails, 'expiresAt' | 'keptBy'>> {
  if (!(await client.supports(workRules.idleExpiry, options))) return {};
  const query = {
    kind: 'expiry.agent',
    id,
    ...(client.isKnownToSupport(workRules.awaitedAgents) && { awaitedKeys: true }),
  };
  const prospect = parseReply(prospectSchema, unwrap(await client.query(query, options)));
  if (prospect === undefined || 'keptBy' in prospect) return { ...prospect };
  const { afterMs, tickedOn, leftMs } = prospect;
  // The date recedes for as long as no host ticks.
  return { expiresAt: Math.round(Math.max(tickedOn, clock.wallNow() - maxCreditOf(afterMs)) + leftMs) };
}

export async function countExpired({ client }: Store, kind: string, options: OrderingOptions): Promise<number> {
  if (!(await client.supports(workRules.idleExpiry, options))) return 0;
  return parseReply(whole(), unwrap(await client.query({ kind: 'expiry.count', of: kind }, options)));
}
