/** A *survey* reads which agents the waits of one home name, and stores or releases their keeps (`validator/keeps.ts`) to match. */
import * as v from 'valibot';
import { parseReply, type Store, unwrap } from '../../../protocols/store/store.ts';
import { keepsPage, keepsPerPage, maxKeepIds } from '../validator/commands.ts';
import type { Keep } from '../validator/keeps.ts';
import { namedIn } from './named-agents.ts';

/** Agents of a kind, and the home whose waits name them. */
interface NamedAgents {
  readonly of: string;
  readonly home: string;
  readonly ids: readonly string[];
}

const idsSchema = v.array(v.string());

export async function keepsIn({ client }: Store, kind: string): Promise<Keep[]> {
  const pages = client.pages({ kind: 'expiry.keeps', of: kind }, keepsPage, (page) => page[keepsPerPage - 1]);
  return (await Array.fromAsync(pages)).flat();
}

/** Asks first which keeps are missing, so that a survey without news orders no command. */
export async function storeKeeps({ client }: Store, named: NamedAgents): Promise<void> {
  for (const portion of portionsOf(named)) {
    const ids = parseReply(idsSchema, unwrap(await client.query({ kind: 'expiry.unkept', ...portion })));
    if (ids.length > 0) unwrap(await client.repeat({ kind: 'expiry.keep', ...portion, ids }));
  }
}

export async function releaseKeeps({ client }: Store, named: NamedAgents): Promise<void> {
  for (const portion of portionsOf(named)) unwrap(await client.repeat({ kind: 'expiry.release', ...portion }));
}

function* portionsOf({ of, home, ids }: NamedAgents): Generator<NamedAgents, void> {
  for (let at = 0; at < ids.length; at += maxKeepIds) yield { of, home, ids: ids.slice(at, at + maxKeepIds) };
}

/** Brings up to date the keeps that a home has for its own waits, among the agents of one kind. */
export async function surveyOwnHome(store: Store, queries: readonly string[], of: string): Promise<void> {
  const { home } = store;
  const [named, keeps] = await Promise.all([namedIn(store, queries, of), keepsIn(store, of)]);
  const kept = new Set(keeps.filter((one) => one[1] === home).map(([id]) => id));
  await storeKeeps(store, { of, home, ids: [...named.difference(kept)] });
  await releaseKeeps(store, { of, home, ids: [...kept.difference(named)] });
}
