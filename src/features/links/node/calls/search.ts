/**
 * Adds the agents of peers to searches and listings. The ids of a site begin with `KIND/SITE`, so the sites are asked in
 * that order until the page is full, and reading all pages costs about one request for each site and page.
 */

import { ignoring } from '../../../../base/catching.ts';
import { byText } from '../../../../base/collections/sorted.ts';
import { isQuorateError } from '../../../../base/errors.ts';
import { hubName } from '../../../../base/links/links.ts';
import type { AgentId } from '../../../../base/value.ts';
import type { Names } from '../../../../crdt/documents/names.ts';
import { isRetryable } from '../../../../protocols/store/store.ts';
import type { Homes } from '../../../../work/homes/homes.ts';
import { rootName, zoneIn } from '../../../../work/homes/names.ts';
import { kindAbove } from '../../../../work/host-lists.ts';
import { readableIn } from '../../wire/readable.ts';
import { isKindOfCrew } from '../crew-routes.ts';
import { emptyPage, type Listed, mergedPages, type Page, prefixWithin, type Range, type SentPage } from './pages.ts';
import type { Peers } from './peers.ts';

/**
 * Sites that one search, listing, selection or erasure asks at the same time. The others wait for their turn.
 * @limit Links
 */
export const maxSitesAsked = 32;

/** Takes sites from the front of a queue while `goesOn`, and asks `width` at a time. A slow one holds only its place. */
export async function askInTurns<Site>(
  queue: Site[],
  ask: (site: Site) => Promise<void>,
  { width = maxSitesAsked, goesOn = (): boolean => true } = {},
): Promise<void> {
  const work = async (): Promise<void> => {
    while (queue.length > 0 && goesOn()) await ask(queue.shift() as Site);
  };
  await Promise.all(Array.from({ length: width }, work));
}

export interface Search<Item extends Listed> extends Range {
  /** Only these kinds can match. Default: all. */
  readonly kinds?: readonly string[] | undefined;
  /** Only the agents of these homes can match. Default: all. */
  readonly homes?: readonly string[] | undefined;
  readonly signal: AbortSignal | undefined;
  ask(peer: string): Promise<SentPage<Item>>;
}

/** Returns the only kinds that can match among the ids with a prefix, or undefined if any can. */
const kindsUnder = (prefix: string, { kinds }: Search<Listed>): readonly string[] | undefined =>
  kinds ?? (prefix.includes('/') ? [kindAbove(prefix)] : undefined);

/** A neighbour names no kinds, so this returns those that the crew's grant shows there, or undefined for any. */
function grantedKinds(granted: readonly Names[], site: string, search: Search<Listed>): string[] | undefined {
  const all: string[] = [];
  for (const { start, isExact } of granted) {
    const prefix = prefixWithin(search, start);
    if (prefix === undefined || (isExact && zoneIn(start) !== site)) continue;
    const kinds = kindsUnder(prefix, search);
    if (kinds === undefined) return undefined;
    all.push(...kinds.filter((kind) => prefixWithin({ ...search, prefix }, `${kind}/${site}/`) !== undefined));
  }
  return all;
}

export class PeerSearch {
  readonly #peers: Peers;
  readonly #homes: Homes;

  constructor(peers: Peers, homes: Homes) {
    this.#peers = peers;
    this.#homes = homes;
  }

  /** Resolves with the page that this mesh and its peers have together. */
  async extend<Item extends Listed>(own: Page<Item>, search: Search<Item>): Promise<Page<Item>> {
    // Without its list of links, a hub cannot tell which sites are missing.
    const routing = this.#homes.whenRouted({ signal: search.signal }).then(() => true, ignoring(isRetryable));
    if (!(await routing)) return mergedPages([own, { ...emptyPage, absent: [rootName] }], search.limit);
    const { links, lacksRoster } = this.#peers;
    if (search.homes?.every((home) => home === links.site)) return own;
    // Nor can a site without its roster.
    if (lacksRoster) return mergedPages([own, { ...emptyPage, absent: [hubName] }], search.limit);
    const waiting = [...this.#hubFor(search), ...this.#sitesFor(search)];
    let page = own;
    for (;;) {
      const { next } = page;
      const asked = waiting.splice(0, maxSitesAsked).filter(([, first]) => next === undefined || first <= next);
      if (asked.length === 0) return page;
      const pages = await Promise.all(asked.map(([peer]) => this.#pageOf(peer, search)));
      page = mergedPages([page, ...pages], search.limit);
    }
  }

  /** Returns the sites or neighbours that may have matches, each with the least id that it may have, in that order. */
  #sitesFor(search: Search<Listed>): [site: string, first: AgentId][] {
    const { links } = this.#peers;
    const ofCrew = links.crew === undefined ? [] : readableIn(links.crew.grant, 'agents');
    const firsts = new Map<string, AgentId>();
    for (const site of search.homes ?? links.names()) {
      // A site that has only been invited, or a banned neighbour, is neither asked nor reported as absent.
      const peer = links.peer(site);
      if (peer === undefined || peer.role === 'hub') continue;
      const kinds = peer.role === 'site' ? peer.kinds : grantedKinds(ofCrew, site, search);
      const units = kinds
        ?.filter((kind) => search.kinds?.includes(kind) ?? true)
        .map((kind) => `${kind}/${site}`)
        .filter((id) => prefixWithin(search, `${id}/`) !== undefined && this.#homes.linkOf(id) === site);
      const [first] = units?.sort(byText) ?? [''];
      if (first !== undefined) firsts.set(site, first);
    }
    return [...firsts].sort(([, a], [, b]) => byText(a, b));
  }

  #hubFor(search: Search<Listed>): [hub: string, first: AgentId][] {
    const { links } = this.#peers;
    const isOfCrew = (home: string): boolean => home === links.site || (home !== hubName && links.has(home));
    if (links.site === undefined || search.homes?.every(isOfCrew)) return [];
    const grant = links.grantAt(hubName);
    const granted = grant === undefined ? [''] : readableIn(grant, 'agents').map(({ start }) => start);
    const hasHome = (kind: string): boolean => this.#homes.schemeOf(kind) !== undefined || isKindOfCrew(links, kind);
    const mayMatch = granted.some((start) => {
      const prefix = prefixWithin(search, start);
      if (prefix === undefined) return false;
      // The other agents of a kind with a home are at other sites, to which the hub passes nothing on.
      const isOfHub = (kind: string): boolean =>
        prefixWithin({ ...search, prefix }, kind) !== undefined && (!hasHome(kind) || start.startsWith(`${kind}/`));
      return kindsUnder(prefix, search)?.some(isOfHub) ?? true;
    });
    return mayMatch ? [[hubName, '']] : [];
  }

  /** A peer that fails, or names what is not its own, counts as absent. So no peer can fail the search of others. */
  async #pageOf<Item extends Listed>(peer: string, search: Search<Item>): Promise<Page<Item>> {
    const { prefix, after = '', signal } = search;
    const absent = { ...emptyPage, absent: [peer] };
    await this.#peers.whenDialled(peer, signal);
    if (this.#peers.isAway(peer)) return absent;
    const isInRange = (id: AgentId): boolean => id > after && id.startsWith(prefix);
    const isOwn = (id: AgentId): boolean => isInRange(id) && this.#homes.linkOf(id) === peer;
    try {
      const { agents, next, isPartial } = await search.ask(peer);
      const own = agents.filter(({ id }) => isOwn(id));
      // `next` must end a full page. Otherwise a peer could keep a listing from ever reaching the next site.
      if (next !== undefined && !(own.length >= search.limit && next === own.at(-1)?.id)) return absent;
      return { agents: own, next, indexing: [], absent: isPartial ? [peer] : undefined };
    } catch (error) {
      if (signal?.aborted || isQuorateError(error, 'STOPPED')) throw error;
      return absent;
    }
  }
}
