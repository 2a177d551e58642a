/** The links of a hub or a site, in the words that the command line and the dashboard share. Pure. */
import { hubName } from '../../base/links/links.ts';
import { linkStates } from '../../base/reporting/link-counts.ts';
import type { LinkRow } from './overview.ts';
import type { Tone } from './words.ts';

/** Leaves out the grant, and the time of an online link, so that the row is small and changes rarely. */
export function rowOfLink({ name, state, lastSeenAt, version, backlog, problem }: LinkRow): LinkRow {
  return { name, state, lastSeenAt: state === 'online' ? undefined : lastSeenAt, version, backlog, problem };
}

/** Being off is normal for a site, so by itself that is not doubtful. */
export function toneOfLink({ name, state, backlog, problem }: LinkRow): Tone {
  if (problem !== undefined) return name === hubName ? 'doubtful' : 'bad';
  if (state === 'online') return 'good';
  return state === 'expired' || (state === 'offline' && backlog.outgoing > 0) ? 'doubtful' : 'quiet';
}

const worstFirst: readonly Tone[] = ['bad', 'doubtful', 'quiet', 'good'];
const byNumber = new Intl.Collator('en', { numeric: true });

/** Compares so that `shop-9` comes before `shop-10`. */
export const byLinkName = (a: LinkRow, b: LinkRow): number => byNumber.compare(a.name, b.name);

export function notableLinksFirst(links: readonly LinkRow[]): LinkRow[] {
  const rankOf = (link: LinkRow): number => worstFirst.indexOf(toneOfLink(link));
  const stateOf = (link: LinkRow): number => linkStates.indexOf(link.state);
  return links.toSorted((a, b) => rankOf(a) - rankOf(b) || stateOf(a) - stateOf(b) || byLinkName(a, b));
}
