/**
 * The crew of a site, as its newest roster has it. A new roster counts at once, and is stored as soon as the site's
 * validators can. So a device that is cut off from them still learns of a ban.
 */
import { isDeepStrictEqual } from 'node:util';
import type { AccessGrant } from '../../../../../base/access/access.ts';
import { reportUnless } from '../../../../../base/catching.ts';
import { messageOf, QuorateError } from '../../../../../base/errors.ts';
import { createIdentity, type Identity } from '../../../../../base/identity/identity.ts';
import type { NodeId } from '../../../../../base/identity/node-id.ts';
import { hubName, subjectOfLink } from '../../../../../base/links/links.ts';
import { type Finding, warn } from '../../../../../base/reporting/finding.ts';
import { Alarm } from '../../../../../base/runtime/alarm.ts';
import type { LinkGrant } from '../../../api/mesh-links.ts';
import { isNewer, type Roster, readRoster, signerOf } from '../../../wire/roster.ts';
import { decodeGrant } from '../../grants.ts';
import { Peer } from '../../peer.ts';
import type { RosterOrNone } from '../../requests.ts';
import type { SideParts } from '../../side.ts';
import { grantFor } from '../../template.ts';
import type { StoredUplink } from '../stored-uplink.ts';

const saveAgainMs = 5_000;

/** Returns the roster that a site has after it has heard of another. */
type Revision = (held: Roster | undefined) => Roster | undefined;

const isSameCrew = (one: Roster, other: Roster): boolean => one.hub === other.hub && one.crew === other.crew;

/** A neighbour can only update the roster. */
const byNeighbour =
  (given: Roster): Revision =>
  (held) =>
    held !== undefined && isSameCrew(given, held) && isNewer(given, held) ? given : held;

/** The hub's word counts, unless a neighbour has been quicker than the hub's own node. */
const byHub =
  (given: Roster | undefined): Revision =>
  (held) => {
    const isLate = given && held && isSameCrew(given, held) && given.generation === held.generation;
    return isLate && !isNewer(given, held) ? held : given;
  };

export class Crew {
  roster: Roster | undefined;
  /** This site's key, while the roster lists it. */
  identity: Identity | undefined;
  /** What this site may do at each neighbour. */
  ownGrant: AccessGrant | undefined;
  readonly #parts: SideParts;
  readonly #site: string;
  readonly #stored: StoredUplink;
  readonly #onChange: () => void;
  readonly #saveAgain: Alarm;
  #peers = new Map<string, Peer>();
  #basis: string | undefined;
  /** What is not stored yet, and why. */
  #unsaved: { readonly revise: Revision; why?: string } | undefined;

  constructor(parts: SideParts, site: string, stored: StoredUplink, onChange: () => void) {
    this.#parts = parts;
    this.#site = site;
    this.#stored = stored;
    this.#onChange = onChange;
    this.#saveAgain = new Alarm(parts.clock, () => this.#save());
  }

  stop(): void {
    this.#unsaved = undefined;
    this.#saveAgain.cancel();
  }

  /** Returns the other members, also those that are banned or only invited. */
  names(): string[] {
    return [...(this.roster?.keys.keys() ?? [])].filter((name) => name !== this.#site);
  }

  has(name: string): boolean {
    return name !== this.#site && this.roster?.keys.has(name) === true;
  }

  isForgotten(name: string): boolean {
    return this.roster?.forgotten.includes(name) === true;
  }

  /** Returns undefined unless both this site and that one are members with a key. */
  peer(name: string): Peer | undefined {
    return this.#peers.get(name);
  }

  /** Returns the names of those that have a `peer`. */
  reachable(): string[] {
    return [...this.#peers.keys()];
  }

  /** Resolves after the first attempt to store it. */
  takeFromHub(signed: RosterOrNone): Promise<void> {
    const roster = signed === null ? undefined : readRoster(signed);
    if (signed !== null && roster === undefined)
      throw new QuorateError('WRONG_VERSION', 'This release cannot read the roster of its crew. Upgrade this site.');
    return this.#take(byHub(roster));
  }

  /** Ignores a roster that the hub has not signed, or that is not newer. */
  takeFromNeighbour(signed: Uint8Array | undefined): void {
    const enrolment = this.#stored.row?.enrolment;
    const roster = signed && readRoster(signed);
    if (roster === undefined || enrolment === undefined || byNeighbour(roster)(this.roster) !== roster) return;
    if (signerOf(roster, enrolment) !== undefined) void this.#take(byNeighbour(roster));
  }

  findings(): Finding[] {
    const why = this.#unsaved?.why;
    if (why === undefined) return [];
    return [warn('crew', 'the newest roster is only in memory, so a restart would lose it', why)];
  }

  /** Call it when the stored link has changed. */
  review(): void {
    const { row, roster: stored, banned } = this.#stored;
    const newest = this.#unsaved === undefined ? stored : this.#unsaved.revise(stored);
    const roster = newest !== undefined && newest.hub === row?.enrolment?.origin ? newest : undefined;
    if (roster === undefined && this.roster === undefined) return;
    const own = row?.enrolment && createIdentity(row.enrolment.seed);
    const template = roster && decodeGrant(roster.grant);
    const [formerNames, formerPeers] = [this.names(), this.#peers];
    // Couriers begin with a stored roster, and follow the hub's key.
    const basis = `${stored !== undefined} ${roster?.crew} ${roster?.generation}`;
    const isSameBasis = basis === this.#basis;
    this.#basis = basis;
    const isSameSelf = own?.id === this.identity?.id;
    this.roster = roster;
    this.identity = own !== undefined && roster?.keys.get(this.#site) === own.id ? own : undefined;
    this.ownGrant = template && { ...grantFor(this.#site, template), subject: subjectOfLink(this.#site) };
    this.#peers = new Map();
    for (const name of this.identity === undefined ? [] : this.names()) {
      const key = roster?.keys.get(name);
      if (key === undefined || template === undefined || banned.includes(name)) continue;
      this.#peers.set(name, this.#peerFor(name, key, grantFor(name, template), isSameSelf && formerPeers.get(name)));
    }
    for (const [name, peer] of formerPeers) if (peer !== this.#peers.get(name)) peer.end();
    this.#onChange();
    const names = new Set(this.names());
    for (const name of names.union(new Set(formerNames))) {
      const isSame = names.has(name) && formerNames.includes(name) && formerPeers.get(name) === this.#peers.get(name);
      if (!isSame || !isSameBasis) this.#parts.onChange(name);
    }
    if (!isSameBasis) this.#parts.onChange(hubName);
  }

  /** Keeps a neighbour whose key and grant are the same, so that its open requests go on. */
  #peerFor(name: string, key: NodeId, grant: LinkGrant, former: Peer | false | undefined): Peer {
    const { subject: _, ...formerGrant } = { ...(former ? former.grant : undefined) };
    if (former && former.origin === key && isDeepStrictEqual(formerGrant, grant)) return former;
    const offer = this.#parts.options.link?.offer;
    return new Peer({ role: 'neighbour', name, origin: key, key, grant, offer }, this.#parts);
  }

  #take(revise: Revision): Promise<void> {
    const earlier = this.#unsaved?.revise ?? ((held) => held);
    this.#unsaved = { revise: (held) => revise(earlier(held)) };
    this.review();
    return this.#save();
  }

  /** Never rejects. */
  async #save(): Promise<void> {
    const { clock, onError } = this.#parts;
    const unsaved = this.#unsaved;
    if (unsaved === undefined) return;
    try {
      await this.#stored.updateRoster(unsaved.revise);
      if (this.#unsaved === unsaved) this.#unsaved = undefined;
    } catch (error) {
      reportUnless(onError, 'storing the roster', QuorateError)(error);
      unsaved.why = messageOf(error);
      if (this.#unsaved === unsaved) this.#saveAgain.set(clock.now() + saveAgainMs);
    }
  }
}
