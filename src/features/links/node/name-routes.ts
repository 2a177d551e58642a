/**
 * Decides which names are across a link.
 *
 * A site without a root has its own home, and all else is the hub's or its crew's (`crew-routes.ts`). A mesh with a root asks its own schemes first. What a
 * peer says about its kinds never becomes a scheme: it counts only for a kind of which this mesh has nothing, and a site's
 * word counts only for the keys that begin with its own name.
 */

import type { NamesAcrossLinks, RoutingParts } from '../../../agents/shared/homes/link-routes.ts';
import { isKindKey, kindOfKey, specKey } from '../../../agents/shared/hosts/entries.ts';
import { isSameList } from '../../../agents/shared/policy/host-commands.ts';
import { describesKind, keepsKind } from '../../../agents/shared/policy/usage.ts';
import { reportUnless } from '../../../base/catching.ts';
import { keepNewest } from '../../../base/collections/maps.ts';
import { hubName } from '../../../base/links/links.ts';
import { untilAborted, within } from '../../../base/runtime/waiting.ts';
import type { OrderingOptions } from '../../../protocols/store/options.ts';
import { isExpected } from '../../../protocols/store/store.ts';
import { unknownGraceMs } from '../../../work/gone.ts';
import { zoneIn } from '../../../work/homes/names.ts';
import { kindAbove } from '../../../work/host-lists.ts';
import type { Links } from '../wire/links.ts';
import { type Placement, placeInCrew } from './crew-routes.ts';

interface NameRoutesParts extends RoutingParts {
  readonly links: Links;
}

const maxAnswers = 1_000;
const forever = { retryUnsent: true, withinMs: Number.POSITIVE_INFINITY };

export class NameRoutes implements NamesAcrossLinks {
  readonly #parts: NameRoutesParts;
  /** The kinds that have had a host in this mesh while this node ran. */
  readonly #hosted = new Set<string>();
  /** The kinds that each peer has named, and of which the root has nothing. */
  readonly #accepted = new Map<string, readonly string[]>();
  /** For each kind, whether the root has nothing of it. It is cached, because many sites name the same kinds. */
  readonly #isVacant = new Map<string, Promise<boolean>>();
  /** The running check of each peer's kinds. Each makes one query at a time, which bounds the load on the root. */
  readonly #checks = new Map<string, Promise<void>>();
  /** When this node saw each connected peer come up, by its monotonic clock. */
  readonly #upSince = new Map<string, number>();
  #firstChecks: Promise<unknown> | undefined;

  constructor(parts: NameRoutesParts) {
    const { links, entries } = parts;
    this.#parts = parts;
    const noteHost = (key: string): void => {
      if (isKindKey(key)) this.#hosted.add(kindOfKey(key));
    };
    for (const key of entries.keys()) noteHost(key);
    entries.onAnyKey(noteHost);
    if (!this.#hasRoot) return;
    for (const peer of links.names()) this.#onPeerChange(peer);
    links.onChange((peer) => this.#onPeerChange(peer));
  }

  #onPeerChange(peer: string): void {
    const { links, root } = this.#parts;
    if (!links.isUp(peer)) this.#upSince.delete(peer);
    else if (!this.#upSince.has(peer)) this.#upSince.set(peer, root.store.clock.now());
    this.#check(peer);
  }

  isAwaitedSite(home: string): boolean {
    const now = this.#parts.root.store.clock.now();
    return this.isSite(home) && now - (this.#upSince.get(home) ?? now) < unknownGraceMs;
  }

  get #hasRoot(): boolean {
    return this.#parts.root.link === undefined;
  }

  /** A member that was invited stays a member until it redeems the invitation. */
  isSite(home: string): boolean {
    const { links, policies } = this.#parts;
    if (links.site !== undefined || !links.has(home)) return false;
    return !policies.facts.of('home').has(home) || links.peer(home) !== undefined;
  }

  linkOf(name: string): string | undefined {
    const link = this.#linkWithoutCrew(name);
    return link === hubName && this.#placeInCrew(name) === 'neighbour' ? zoneIn(name) : link;
  }

  doubtOf(name: string): string | undefined {
    if (this.#linkWithoutCrew(name) !== hubName) return undefined;
    const placement = this.#placeInCrew(name);
    return typeof placement === 'string' ? undefined : placement.doubt;
  }

  #placeInCrew(name: string): Placement {
    const { links, policies, expected } = this.#parts;
    if (this.#hasRoot || (links.isReady && !links.isInCrew)) return 'hub';
    const kind = kindAbove(name);
    return placeInCrew(links, name, policies.byKind.get(kind)?.home === 'zone' || expected.has(kind));
  }

  #linkWithoutCrew(name: string): string | undefined {
    const { links, policies, registry, entries } = this.#parts;
    const kind = kindAbove(name);
    const home = zoneIn(name);
    const peer = links.site === undefined ? home : hubName;
    if (links.site === undefined && !this.isSite(home)) return undefined;
    if (policies.byKind.get(kind)?.home === 'zone') {
      const isOfThisSite = home === links.site || (this.#hasRoot && policies.facts.of('home').has(home));
      return links.site !== undefined && isOfThisSite ? undefined : peer;
    }
    if (this.isExpectedHere(name) || !this.#mayHave(peer, kind || name)) return undefined;
    return registry.lookup(name) === undefined && entries.of(specKey(name)).size === 0 ? peer : undefined;
  }

  isExpectedHere(name: string): boolean {
    const { links, expected } = this.#parts;
    return !this.#hasRoot && expected.has(kindAbove(name)) && zoneIn(name) === links.site;
  }

  linksOf(kind: string | undefined): string[] {
    const { links, policies } = this.#parts;
    const peers = [...links.names()].filter((peer) => links.site !== undefined || this.isSite(peer));
    if (kind === undefined || policies.byKind.get(kind)?.home === 'zone') return peers;
    return peers.filter((peer) => this.#mayHave(peer, kind));
  }

  /** Returns the kinds that a peer says it has. A hub says so with its grant. */
  #kindsOf(peer: string): readonly string[] {
    const { links } = this.#parts;
    if (links.site === undefined) return links.peer(peer)?.kinds ?? [];
    return (links.grantAt(peer)?.agents ?? []).flatMap((granted) => {
      if (typeof granted !== 'string' && 'prefix' in granted) return kindAbove(granted.prefix) || [];
      const name = typeof granted === 'string' ? granted : granted.name;
      return kindAbove(name) || name;
    });
  }

  /** Waits only for the checks of the start, so that no peer can hold others up later. */
  async whenChecked(options: OrderingOptions = {}): Promise<void> {
    const { clock, timeoutMs } = this.#parts.root.store;
    this.#firstChecks ??= Promise.all(this.#checks.values());
    await untilAborted(within(clock, options.timeoutMs ?? timeoutMs, this.#firstChecks), options.signal);
  }

  /** Whether a peer may have agents of a kind that has no scheme `zone` here. */
  #mayHave(peer: string, kind: string): boolean {
    const { links, policies, expected } = this.#parts;
    if (this.#hosted.has(kind)) return false;
    if (!this.#hasRoot) return true;
    if (policies.byKind.has(kind)) return false;
    if (links.site === undefined && expected.has(kind)) return true;
    return this.#accepted.get(peer)?.includes(kind) === true;
  }

  #check(peer: string): void {
    if (this.#checks.has(peer)) return;
    const { root, onChange } = this.#parts;
    const named = this.#kindsOf(peer);
    const checking = this.#vacantAmong(named)
      .finally(() => this.#checks.delete(peer))
      .then((vacant) => {
        const hasChanged = !isSameList(vacant, this.#accepted.get(peer) ?? []);
        if (vacant.length === 0) this.#accepted.delete(peer);
        else this.#accepted.set(peer, vacant);
        if (hasChanged) onChange();
        if (!isSameList(named, this.#kindsOf(peer))) this.#check(peer);
      });
    this.#checks.set(
      peer,
      checking.catch(reportUnless(root.store.onError, 'looking up the kinds of a link', isExpected)),
    );
  }

  /** Returns the kinds that this mesh does not use. It asks the root, because all hosts of a kind may be down. */
  async #vacantAmong(kinds: readonly string[]): Promise<string[]> {
    const { root } = this.#parts;
    const vacant: string[] = [];
    for (const kind of kinds) {
      const ask = async (options: OrderingOptions): Promise<boolean> =>
        !(await keepsKind(root, kind, options)) && !(await describesKind(root, kind, options));
      const answer = this.#isVacant.get(kind) ?? root.store.client.retry(ask, forever);
      keepNewest(this.#isVacant, kind, answer, maxAnswers);
      if (await answer) vacant.push(kind);
    }
    return vacant;
  }
}
