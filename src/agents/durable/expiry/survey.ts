/** A *survey* reads which agents the waits of one home name, and brings their keeps (`keeps.ts`) up to date. */
import * as v from 'valibot';
import { agentInIds } from '../../../base/access/owned-ids.ts';
import { namedPage } from '../../../protocols/coordination/primitives/named.ts';
import type { ReadOptions } from '../../../protocols/store/options.ts';
import { parseReply, type Store, unwrap } from '../../../protocols/store/store.ts';
import { keepsPage, keepsPerPage, maxKeepIds } from './commands.ts';
import type { Keep } from './keeps.ts';

/** Agents of a kind, and the home whose waits name them. */
interface Named {
  readonly of: string;
  readonly home: string;
  readonly ids: readonly string[];
}

const idsSchema = v.array(v.string());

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

/** Reads one page of each query, so it may miss a wait among hundreds. The agent's keep shows that one a little later. */
export async function isNamedIn(
  { client }: Store,
  queries: readonly string[],
  agent: string,
  options?: ReadOptions,
): Promise<boolean> {
  if (!(await client.supports('awaitedAgents', options))) return false;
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

export async function keepsIn({ client }: Store, kind: string): Promise<Keep[]> {
  const pages = client.pages({ kind: 'expiry.keeps', of: kind }, keepsPage, (page) => page[keepsPerPage - 1]);
  return (await Array.fromAsync(pages)).flat();
}

export async function keep({ client }: Store, named: Named): Promise<void> {
  for (const portion of portionsOf(named)) {
    const ids = parseReply(idsSchema, unwrap(await client.query({ kind: 'expiry.unkept', ...portion })));
    if (ids.length > 0) unwrap(await client.repeat({ kind: 'expiry.keep', ...portion, ids }));
  }
}

export async function release({ client }: Store, named: Named): Promise<void> {
  for (const portion of portionsOf(named)) unwrap(await client.repeat({ kind: 'expiry.release', ...portion }));
}

function* portionsOf({ of, home, ids }: Named): Generator<Named, void> {
  for (let at = 0; at < ids.length; at += maxKeepIds) yield { of, home, ids: ids.slice(at, at + maxKeepIds) };
}

/** Surveys a home for its own agents of a kind. */
export async function surveyOwn(store: Store, queries: readonly string[], of: string): Promise<void> {
  const { home } = store;
  const [named, keeps] = await Promise.all([namedIn(store, queries, of), keepsIn(store, of)]);
  const kept = new Set(keeps.filter((one) => one[1] === home).map(([id]) => id));
  await keep(store, { of, home, ids: [...named.difference(kept)] });
  await release(store, { of, home, ids: [...kept.difference(named)] });
}
