/** Asks a home which agents its open waits name. */

import { agentInIds } from '../../../base/access/owned-ids.ts';
import { namedPage } from '../../../protocols/coordination/primitives/named.ts';
import type { ReadOptions } from '../../../protocols/store/options.ts';
import { parseReply, type Store, unwrap } from '../../../protocols/store/store.ts';

/** `queries` are the `namedBy` of the kinds of wait. */
export async function namedIn({ client }: Store, queries: readonly string[], kind: string): Promise<Set<string>> {
  const named = new Set<string>();
  const read = async (query: string): Promise<void> => {
    for await (const { ids } of client.pages({ kind: query, prefix: `${kind}/` }, namedPage, ({ next }) => next))
      for (const id of ids) named.add(id);
  };
  await Promise.all(queries.map(read));
  return named;
}

/** Reads only one page of each query, so it may miss a wait among hundreds. The next survey finds that one too. */
export async function isNamedIn(
  { client }: Store,
  queries: readonly string[],
  agent: string,
  options?: ReadOptions,
): Promise<boolean> {
  const find = async (kind: string, prefix: string): Promise<boolean> => {
    const answer = await client.query({ kind, prefix }, options);
    // The list is still being built after an upgrade.
    if (!answer.ok && answer.data['reason'] === 'not-listed') return false;
    return parseReply(namedPage, unwrap(answer)).ids.includes(prefix);
  };
  const forms = [...new Set([agent, agentInIds(agent)])];
  const found = await Promise.all(queries.flatMap((kind) => forms.map((prefix) => find(kind, prefix))));
  return found.includes(true);
}
