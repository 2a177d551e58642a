/** A *survey* reads which agents the waits of one home name, and brings their keeps (`keeps.ts`) up to date. */
import * as v from 'valibot';
import { parseReply, type Store, unwrap } from '../../../protocols/store/store.ts';
import { namedIn } from '../../../work/named-queries.ts';
import { keepsPage, keepsPerPage, maxKeepIds } from './commands.ts';
import type { Keep } from './keeps.ts';

/** Agents of a kind, and the home whose waits name them. */
interface Named {
  readonly of: string;
  readonly home: string;
  readonly ids: readonly string[];
}

const idsSchema = v.array(v.string());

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
