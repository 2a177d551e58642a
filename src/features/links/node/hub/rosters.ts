/** Signs the rosters of a hub's crews, and keeps those of the sites that are connected to this node up to date. */
import * as v from 'valibot';
import { codeOf } from '../../../../base/catching.ts';
import { SetMap } from '../../../../base/collections/maps.ts';
import { parseReply, unwrap } from '../../../../protocols/store/store.ts';
import { ended, type LinkSession } from '../../session/session.ts';
import { digestOfRoster, rosterContent, signRoster } from '../../wire/roster.ts';
import { type Hello, newRoster, type RosterOrNone } from '../requests.ts';
import type { SideParts } from '../side.ts';
import type { Directory, Entry } from './directory.ts';

interface Follower {
  readonly site: string;
  readonly session: LinkSession;
  /** The digest of the roster that the site has from this hub. */
  has: string | null;
  /** Settles when the site has been told all that is known so far. One request at a time keeps them in order. */
  telling: Promise<unknown>;
}

export class Rosters {
  readonly #parts: SideParts;
  readonly #directory: Directory;
  readonly #members = new SetMap<string, string>();
  readonly #signed = new Map<string, Promise<RosterOrNone>>();
  readonly #followers = new Map<string, Follower>();

  constructor(parts: SideParts, directory: Directory) {
    this.#parts = parts;
    this.#directory = directory;
  }

  /** Returns the sites of a crew. */
  membersOf(crew: string | undefined): Iterable<string> {
    return (crew !== undefined && this.#members.get(crew)) || [];
  }

  /** Resolves with the roster for the reply to a hello, unless the site has that. Later ones follow over its session. */
  async follow({ name: site, roster: has }: Hello, session: LinkSession): Promise<RosterOrNone | undefined> {
    if (has === undefined) return undefined;
    const follower: Follower = { site, session, has, telling: Promise.resolve() };
    const news = this.#newsFor(follower);
    follower.telling = Promise.allSettled([news]);
    this.#followers.set(site, follower);
    void session.closed.then(() => this.#followers.get(site) === follower && this.#followers.delete(site));
    return news;
  }

  onSite(name: string, before: Entry | undefined, now: Entry | undefined): void {
    if (before?.crew !== undefined) this.#members.remove(before.crew, name);
    if (now?.crew !== undefined) this.#members.add(now.crew, name);
    if (before?.rosterChange === now?.rosterChange) return;
    for (const crew of new Set([before?.crew, now?.crew])) {
      if (crew !== undefined) this.#signed.delete(crew);
      for (const site of this.membersOf(crew)) this.#tell(site);
    }
    if (now?.crew === undefined) this.#tell(name);
  }

  reviseAll(): void {
    this.#signed.clear();
    for (const site of this.#followers.keys()) this.#tell(site);
  }

  /** On failure the connection is closed, so that the site gets the roster when it reconnects. */
  #tell(site: string): void {
    const follower = this.#followers.get(site);
    if (follower === undefined) return;
    const { session } = follower;
    follower.telling = follower.telling
      .then(() => (session.isOpen ? this.#newsFor(follower) : undefined))
      .then((roster) => roster !== undefined && session.ask(newRoster.name, { roster }))
      .catch((error: unknown) => session.close(ended(`the site did not get its roster (${codeOf(error)})`)));
  }

  /** A restored hub may have lost a ban. So it says nothing until an operator has confirmed the restore. */
  async #newsFor(follower: Follower): Promise<RosterOrNone | undefined> {
    const { summary, sites } = this.#directory;
    if (summary.isRestored) return undefined;
    const crew = sites.get(follower.site)?.crew;
    const roster = crew === undefined ? null : await this.#rosterOf(crew);
    const digest = roster && digestOfRoster(roster);
    if (digest === follower.has) return undefined;
    follower.has = digest;
    return roster;
  }

  async #rosterOf(crew: string): Promise<RosterOrNone> {
    const signing = this.#signed.getOrInsertComputed(crew, () => this.#sign(crew));
    try {
      return await signing;
    } catch (error) {
      if (this.#signed.get(crew) === signing) this.#signed.delete(crew);
      throw error;
    }
  }

  async #sign(name: string): Promise<RosterOrNone> {
    const hub = await this.#directory.signing();
    const answer = await this.#parts.homes.root.store.client.query({ kind: 'links.crew', name });
    const content = parseReply(v.optional(rosterContent), unwrap(answer));
    return content === undefined ? null : signRoster({ ...content, hub: hub.origin }, hub);
  }
}
