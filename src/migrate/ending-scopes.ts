/** A group in format 9 lacks some scopes of an ending. */
import type { CommandClient } from '../protocols/store/client/client.ts';
import type { OrderingOptions } from '../protocols/store/options.ts';
import type { Scope } from '../work/ended-work.ts';

/** It cannot tell a link's requests from its messages, so it keeps both. */
const substitutes: Partial<Record<Scope, Scope>> = { requests: 'unstored', ban: 'all', alarms: 'all' };

/** Resolves with the nearest scope that the group knows. */
export async function knownScope(client: CommandClient, scope: Scope, options: OrderingOptions): Promise<Scope> {
  return (await client.supports('debts', options)) ? scope : (substitutes[scope] ?? scope);
}
