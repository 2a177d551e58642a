/** The links of a site, to its hub and to its neighbours, on any of its devices. */

import type { AccessGrant } from '../../../../base/access/access.ts';
import { checkCall } from '../../../../base/checks/arguments.ts';
import { QuorateError } from '../../../../base/errors.ts';
import { createIdentity } from '../../../../base/identity/identity.ts';
import { hubName, subjectOfLink } from '../../../../base/links/links.ts';
import { type Finding, fail, warn } from '../../../../base/reporting/finding.ts';
import { orderingArguments } from '../../../../protocols/store/store.ts';
import type { Home } from '../../../../work/homes/homes.ts';
import type { LinkStatus } from '../../api/mesh-links.ts';
import { backlogsByLink, carriedByLink } from '../../mail/backlogs.ts';
import type { LinkSession } from '../../session/session.ts';
import type { Uplink } from '../../validator/rows.ts';
import { decodeInvitation } from '../../wire/invitation.ts';
import { pendingErasures } from '../calls/notices.ts';
import { decodeGrant, encodeGrant } from '../grants.ts';
import type { WithChunks } from '../link-chunks.ts';
import { offerOf, Peer } from '../peer.ts';
import { newRoster, newTerms, probe, type Terms } from '../requests.ts';
import { LinkRouter } from '../router.ts';
import { onlyAtHub, type Side, type SideParts } from '../side.ts';
import { Crew } from './crew/crew.ts';
import { Neighbours } from './crew/neighbours.ts';
import { Outlook } from './crew/outlook.ts';
import { partiesOfSite } from './crew/parties.ts';
import { Dialer } from './dialer.ts';
import { withTerms } from './handshake.ts';
import { Reporter } from './reporter.ts';
import { StoredUplink } from './stored-uplink.ts';

type LinkOption = NonNullable<SideParts['options']['link']>;

export class SiteSide implements Side {
  readonly router: LinkRouter;
  readonly parties: Side['parties'];
  unnoticedMs = 0;
  readonly #parts: SideParts;
  readonly #link: LinkOption;
  readonly #stored: StoredUplink;
  readonly #reporter: Reporter;
  readonly #dialer: Dialer;
  readonly #crew: Crew;
  readonly #neighbours: Neighbours | undefined;
  readonly #outlook: Outlook;
  readonly #expectsCrew: boolean;
  #peer: Peer | undefined;
  #grant: AccessGrant | undefined;
  /** The highest revision of the hub's terms on this connection. Older terms that arrive late are ignored. */
  #revision = 0;
  #wasUp = false;
  #lastSeenAt: number | undefined;

  constructor(parts: SideParts, link: LinkOption) {
    const { name } = link;
    const offer = offerOf(link.offer, parts.homes);
    // An offer that is too large must fail the start, not each hello.
    encodeGrant(offer);
    this.#parts = parts;
    this.#link = link;
    this.#reporter = new Reporter(parts, () => this.#dialer.via);
    this.#stored = new StoredUplink((parts.homes.own as Home).store, () => this.#onStored());
    const { invitation: line, neighbours } = link;
    const invitation = decodeInvitation(line);
    const chunksOf: WithChunks['chunksOf'] = (...peer) => this.router.chunks.of(...peer);
    const crew = new Crew(parts, name, this.#stored, () => this.#neighbours?.review());
    this.#crew = crew;
    this.#outlook = new Outlook(parts, crew, this.#stored);
    this.parties = partiesOfSite(name, crew, this.#stored);
    this.#expectsCrew = (neighbours ?? invitation.crew) !== undefined;
    const onDetour = (): void => this.#dialer.hurry();
    this.#neighbours =
      neighbours &&
      new Neighbours({ ...parts, site: name, crew, stored: this.#stored, chunksOf, onDetour }, neighbours);
    this.#dialer = new Dialer({
      ...parts,
      name,
      offer,
      invitation,
      stored: this.#stored,
      crew: parts.homes.hasRoot ? undefined : crew,
      chunksOf,
      uplinks: this.#neighbours?.uplinks,
      describe: () => this.#reporter.forHello(),
      onConnected: (session) => {
        this.#revision = 0;
        this.unnoticedMs = session.pace.unnoticedMs;
        void this.#reporter.reportOver(session);
      },
      onChange: () => this.#onChange(),
    });
    this.router = new LinkRouter(parts, {
      sessionOf: (peer, device) => this.#sessionOf(peer, device),
      holderOf: (peer) => (peer === hubName ? this.#dialer.holder : undefined),
      possibleHolders: () => parts.entries.nodes(),
      isGone: (peer) => (peer === hubName ? this.#stored.isBanned : crew.peer(peer) === undefined),
      whyDown: (peer) =>
        peer === hubName ? `This site has no link: ${this.#dialer.problem?.message}.` : this.#whyApart(peer),
    });
    parts.links.serve(newTerms, (terms, { signal }) => this.#takeTerms(terms, signal));
    if (!parts.homes.hasRoot) parts.links.serve(newRoster, async ({ roster }) => crew.takeFromHub(roster));
    parts.links.serve(probe, async ({ mark }, { signal }) => ({
      isOwn: (await this.#stored.read({ signal }))?.ratchet.marks.includes(mark) === true,
    }));
  }

  async start(): Promise<void> {
    await this.#neighbours?.start();
    await this.#dialer.start();
  }

  async stop(): Promise<void> {
    this.#stored.stop();
    this.#crew.stop();
    await Promise.all([this.router.stop(), this.#neighbours?.stop(), this.#dialer.stop()]);
  }

  get origin(): string | undefined {
    return this.#peer?.origin;
  }

  get transports(): Side['transports'] {
    // A simulated node has one for both.
    return [...new Set([this.#dialer.transport, this.#neighbours?.transport])].filter((one) => one !== undefined);
  }

  get crew(): Side['crew'] {
    const { roster, ownGrant: grant } = this.#crew;
    return roster && grant && { name: roster.crew, grant };
  }

  get nearby(): Side['nearby'] {
    return this.#neighbours;
  }

  get isInCrew(): boolean {
    return this.#expectsCrew || this.#crew.roster !== undefined;
  }

  get isStarting(): boolean {
    return this.#dialer.isStarting;
  }

  get isReady(): boolean {
    return this.#stored.isRead;
  }

  readonly ready: Side['ready'] = (options) => this.#stored.readOwn(options);
  readonly refresh: Side['refresh'] = async (options) => void (await this.#stored.read(options));
  readonly forget = onlyAtHub;

  names(): Iterable<string> {
    return [hubName, ...this.#crew.names()];
  }

  has(peer: string): boolean {
    return peer === hubName || this.#crew.has(peer);
  }

  isForgotten(peer: string): boolean {
    return this.#crew.isForgotten(peer);
  }

  peer(name: string): Peer | undefined {
    return name === hubName ? this.#peer : this.#crew.peer(name);
  }

  holds(peer: string): boolean {
    return this.#sessionOf(peer) !== undefined;
  }

  isUp(peer: string): boolean {
    return this.holds(peer) || (peer === hubName && this.#peer !== undefined && this.#dialer.holder !== undefined);
  }

  grantAt(peer: string): AccessGrant | undefined {
    if (peer === hubName) return this.#grant;
    return this.#crew.has(peer) ? this.#crew.ownGrant : undefined;
  }

  findings(): readonly Finding[] {
    return [
      ...this.#uplinkFindings(),
      ...this.#crew.findings(),
      ...this.#outlook.findings(),
      ...(this.#neighbours?.findings() ?? []),
    ];
  }

  #sessionOf(peer: string, device?: string): LinkSession | undefined {
    return peer === hubName ? this.#dialer.session : this.#neighbours?.sessionOf(peer, device);
  }

  #whyApart(neighbour: string): string {
    if (this.#crew.peer(neighbour) === undefined)
      return `The site '${neighbour}' or this one is banned, has no device, or is not in the crew.`;
    if (this.#neighbours === undefined) return 'This device connects to no neighbour, as it lacks link.neighbours.';
    return `The site '${neighbour}' is off, or on another network.`;
  }

  /** A site without its link stays ready, because it is meant to work alone. */
  #uplinkFindings(): readonly Finding[] {
    const { problem, session } = this.#dialer;
    if (problem === undefined) return [];
    const { message, advice, isLasting } = problem;
    if (session !== undefined)
      return [warn('link', `the site keeps its former link, as its new invitation failed: ${message}`, advice)];
    return this.isUp(hubName) ? [] : [(isLasting ? fail : warn)('link', `no link to the hub: ${message}`, advice)];
  }

  readonly api: Side['api'] = {
    invite: onlyAtHub,
    diagnose: onlyAtHub,
    setGrant: onlyAtHub,
    rotateKey: onlyAtHub,
    key: async (options) => {
      checkCall('key', orderingArguments, options);
      const error = (): Error =>
        new QuorateError(
          'TIMED_OUT',
          `This site gets its key when it first connects, but ${this.#dialer.problem?.message}.`,
        );
      return createIdentity((await this.#stored.whenEnrolled(error, options)).seed).id;
    },
    list: async (options) => {
      checkCall('list', orderingArguments, options);
      const { homes, links } = this.#parts;
      const [row, outgoing] = await Promise.all([this.#stored.read(options), backlogsByLink(homes, links, options)]);
      const [erasures, carried] = [await pendingErasures(homes, options), carriedByLink(links)];
      const neighbours = this.#crew.names().map((name) => this.#outlook.statusOf(name));
      return [this.#statusOfHub(row), ...neighbours].map((status) => ({
        ...status,
        backlog: { outgoing: outgoing.get(status.name) ?? 0, incoming: undefined },
        pendingErasures: erasures.get(status.name),
        ...(links.crew && { crew: links.crew.name }),
        ...(carried.has(status.name) && { carried: carried.get(status.name) }),
      }));
    },
  };

  #statusOfHub(row: Uplink | undefined): Omit<LinkStatus, 'backlog'> {
    const isUp = this.isUp(hubName);
    const { via } = this.#dialer;
    const whileDown = this.#stored.isBanned ? 'banned' : 'offline';
    return {
      name: hubName,
      state: isUp ? 'online' : whileDown,
      lastSeenAt: isUp ? this.#parts.clock.wallNow() : this.#lastSeenAt,
      version: row?.enrolment?.version,
      key: row?.enrolment?.hubKey,
      grant: structuredClone(offerOf(this.#link.offer, this.#parts.homes)),
      invitationExpiresAt: undefined,
      problem: isUp ? undefined : this.#dialer.problem?.message,
      ...(via !== undefined && { via }),
    };
  }

  /** Applies the stored link. The hub's open requests go on, because the offer cannot change in one process. */
  #onStored(): void {
    const { name, offer: given } = this.#link;
    const { homes } = this.#parts;
    const offer = homes.hasRoot ? offerOf(given, homes) : given;
    const enrolment = this.#stored.row?.enrolment;
    const facts = enrolment && { name: hubName, origin: enrolment.origin, key: enrolment.hubKey, grant: offer };
    this.#peer = facts && new Peer({ role: 'hub', ...facts }, this.#parts);
    this.#grant = enrolment && { ...decodeGrant(enrolment.grant), subject: subjectOfLink(name) };
    this.#crew.review();
    this.#dialer.review();
  }

  #onChange(): void {
    if (this.#wasUp) this.#lastSeenAt = this.#parts.clock.wallNow();
    this.#wasUp = this.isUp(hubName);
    this.#parts.onChange(hubName);
  }

  async #takeTerms(terms: Terms, signal: AbortSignal): Promise<void> {
    this.#revision = Math.max(this.#revision, terms.revision);
    const change = (row: Uplink | undefined): Uplink => {
      if (row !== undefined && terms.revision < this.#revision) return row;
      const enrolment = row?.enrolment && withTerms(row.enrolment, terms);
      if (row !== undefined && enrolment !== undefined) return { ...row, enrolment };
      throw new QuorateError('INVALID_ARGUMENT', 'These terms do not follow from the key that this site trusts.');
    };
    await this.#stored.update(change, { signal });
  }
}
