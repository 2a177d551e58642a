/** The links of a hub, on any of its nodes. Only a node with `acceptLinks` has connections. */

import { isDeepStrictEqual } from 'node:util';
import type { AccessGrant } from '../../../../base/access/access.ts';
import type { NodeId } from '../../../../base/identity/node-id.ts';
import { hubName, subjectOfLink } from '../../../../base/links/links.ts';
import type { Reporting } from '../../../../base/links/site-report.ts';
import type { Fill } from '../../../../base/reporting/caps.ts';
import { isNearlyFull } from '../../../../base/reporting/caps.ts';
import { type Finding, warn } from '../../../../base/reporting/finding.ts';
import { namedGrantsCap } from '../../validator/enrolment/rows.ts';
import { missedKeysCap } from '../../validator/rows.ts';
import { decodeGrant } from '../grants.ts';
import { Peer } from '../peer.ts';
import { LinkRouter } from '../router.ts';
import type { Side, SideParts } from '../side.ts';
import { Connections } from './connections.ts';
import { CrewReports } from './crew-reports.ts';
import { crewsOf } from './crews.ts';
import { Directory, type Entry } from './directory.ts';
import { enrolmentFindings, HubEnrolment } from './enrolment/enrolment.ts';
import { namedGrantsOf } from './enrolment/named-grants.ts';
import { Fleet, hasRecentCopy } from './fleet.ts';
import { Listeners } from './listeners.ts';
import { OldSites } from './old-sites.ts';
import { partiesOfHub } from './parties.ts';
import { Rosters } from './rosters.ts';
import { fleetFindings } from './troubles.ts';

const maxNamed = 5;

const rightsOf = (site: Entry | undefined): unknown => [
  site?.device?.key,
  site?.grant,
  site?.grantName,
  site?.isBanned,
];

export class HubSide implements Side {
  readonly api: Fleet;
  readonly ofHub: NonNullable<Side['ofHub']>;
  readonly router: LinkRouter;
  readonly parties: Side['parties'];
  readonly #parts: SideParts;
  readonly #directory: Directory;
  readonly #listeners: Listeners;
  readonly #rosters: Rosters;
  readonly #crewReports: CrewReports;
  readonly #connections: Connections;
  readonly #peers = new Map<string, Peer>();
  readonly #copied = new Set<string>();
  readonly #oldSites: OldSites;

  constructor(parts: SideParts) {
    this.#parts = parts;
    this.#listeners = new Listeners(parts, (nodes) => this.#onListeners(nodes));
    this.#directory = new Directory(parts.homes.root.store, {
      onSite: (name, before) => this.#onSite(name, before),
      onKey: () => {
        this.#listeners.announceHub();
        this.#connections.updateAll();
        this.#rosters.reviseAll();
        for (const [name, { crew }] of this.#directory.sites) if (crew !== undefined) parts.onChange(name);
      },
      onRestoreConfirmed: () => this.#rosters.reviseAll(),
    });
    this.#rosters = new Rosters(parts, this.#directory);
    const crewReports = new CrewReports(this.#directory, parts.clock);
    this.#crewReports = crewReports;
    const oldSites = new OldSites(this.#directory, parts);
    this.#oldSites = oldSites;
    this.parties = partiesOfHub(this.#directory, this.#rosters, parts.homes.root.store);
    this.#connections = new Connections(
      {
        ...parts,
        rosters: this.#rosters,
        crewReports,
        oldSites,
        chunksOf: (...peer) => this.router.chunks.of(...peer),
      },
      this.#directory,
      this.#listeners,
    );
    this.router = new LinkRouter(parts, {
      sessionOf: (name) => this.#connections.sessionOf(name),
      holderOf: (name) => this.#holderOf(name),
      possibleHolders: () => this.#listeners.nodes(),
      isGone: (name) => !this.has(name) || this.#directory.sites.get(name)?.isBanned === true,
      refresh: () => this.refresh(),
      whyDown: (name) => this.#whyDown(name),
      backlogs: () => this.#connections.backlogs(),
      crewReports: () => crewReports.all(),
    });
    const hubParts = { ...parts, directory: this.#directory, listeners: this.#listeners };
    this.ofHub = { grants: namedGrantsOf(hubParts), enrolment: new HubEnrolment(hubParts), crews: crewsOf(hubParts) };
    this.api = new Fleet({ ...hubParts, enrolment: this.ofHub.enrolment, router: this.router, oldSites });
  }

  async start(): Promise<void> {
    const { acceptLinks } = this.#parts.options;
    if (acceptLinks !== undefined) await this.#connections.listen(acceptLinks);
  }

  async stop(): Promise<void> {
    this.#directory.stop();
    this.#listeners.stop();
    await Promise.all([this.router.stop(), this.#connections.stop()]);
  }

  get origin(): string | undefined {
    return this.#directory.hub?.origin;
  }

  get transports(): Side['transports'] {
    return [this.#connections.transport].filter((one) => one !== undefined);
  }

  get isReady(): boolean {
    return Number.isFinite(this.#directory.confirmedAt);
  }

  readonly ready: Side['ready'] = (options) => this.refresh(options);
  readonly refresh: Side['refresh'] = (options) => this.#directory.refresh(options);
  readonly forget: Side['forget'] = (name, options) => this.api.forget(name, options);

  names(): Iterable<string> {
    return this.#directory.sites.keys().filter((name) => this.has(name));
  }

  has(name: string): boolean {
    return this.#directory.sites.get(name)?.grant !== undefined;
  }

  isForgotten(name: string): boolean {
    return this.#directory.sites.has(name) && !this.has(name);
  }

  peer(name: string): Peer | undefined {
    const { device, grant, isBanned } = this.#directory.sites.get(name) ?? {};
    if (device !== undefined && grant !== undefined && !this.#peers.has(name)) {
      const { origin, key } = device;
      this.#peers.set(
        name,
        new Peer(
          { role: 'site', name, origin, key, grant: isBanned ? {} : this.#directory.grantOf(name) },
          this.#parts,
        ),
      );
    }
    const peer = this.#peers.get(name);
    if (peer !== undefined) peer.kinds = device?.kinds ?? [];
    return peer;
  }

  holds(name: string): boolean {
    return this.#connections.sessionOf(name) !== undefined;
  }

  isUp(name: string): boolean {
    const holder = this.#holderOf(name);
    return holder === this.#parts.entries.self ? this.holds(name) : holder !== undefined;
  }

  grantAt(name: string): AccessGrant | undefined {
    const offer = this.#directory.sites.get(name)?.device?.offer;
    return offer && { ...decodeGrant(offer), subject: subjectOfLink(hubName) };
  }

  /** Warns of what sites report, of old ones and clones, and if no node accepts links. An offline site is normal, and is not reported. */
  findings(): readonly Finding[] {
    const findings = [...fleetFindings(this.sites()), ...this.#oldSites.findings()];
    const now = this.#parts.clock.wallNow();
    const copied = [...this.#copied].filter((name) => hasRecentCopy(this.#directory.sites.get(name), now));
    if (copied.length > 0) {
      const named = copied.slice(0, maxNamed).map((name) => `'${name}'`);
      const more = copied.length > maxNamed ? ` and ${copied.length - maxNamed} more` : '';
      findings.push(
        warn(
          'clones',
          `a clone or an old disk image of ${named.join(', ')}${more} was refused`,
          "Find that device, which goes on working alone. To make it the site, start it with the line of 'quorate invite NAME --replace'.",
        ),
      );
    }
    if (this.#listeners.nodes().length === 0 && this.#directory.sites.keys().some((name) => this.has(name)))
      findings.push(
        warn(
          'links',
          'no node within reach accepts links, so no site can be reached',
          'Start a node with acceptLinks.',
        ),
      );
    const { summary, sites } = this.#directory;
    const withholdsRosters = summary.isRestored && sites.values().some(({ crew }) => crew !== undefined);
    return [...findings, ...this.#crewReports.findings(), ...enrolmentFindings(summary, withholdsRosters)];
  }

  sites(): Reporting[] {
    return Array.from(this.names(), (name) => this.api.summaryOf(name));
  }

  fills(): Fill[] {
    return [{ ...namedGrantsCap, used: this.#directory.grants.size }, ...this.#missedKeys()];
  }

  #missedKeys(): Fill[] {
    const rotatedAt = this.#directory.hub?.rotatedAt ?? [];
    // A hub may have many sites, and most hubs never rotate this often.
    if (!isNearlyFull({ ...missedKeysCap, used: rotatedAt.length })) return [];
    return [...this.#directory.sites].flatMap(([name, { device, isBanned }]) =>
      device === undefined || isBanned || this.#holderOf(name) !== undefined
        ? []
        : [{ ...missedKeysCap, of: name, used: rotatedAt.filter((at) => at >= device.seenAt).length }],
    );
  }

  #holderOf(name: string): NodeId | undefined {
    const { device, isBanned } = this.#directory.sites.get(name) ?? {};
    return !isBanned && this.#listeners.isLive(device?.holder) ? device?.holder?.node : undefined;
  }

  #whyDown(name: string): string {
    const { grant, device, isBanned } = this.#directory.sites.get(name) ?? {};
    if (grant === undefined) return `This node knows no site '${name}'.`;
    if (isBanned) return `The site '${name}' is banned.`;
    return `The site '${name}' ${device === undefined ? 'has not redeemed its invitation' : 'is offline'}.`;
  }

  #onSite(name: string, before: Entry | undefined): void {
    const site = this.#directory.sites.get(name);
    if (!isDeepStrictEqual(rightsOf(before), rightsOf(site))) {
      const former = this.#peers.get(name);
      this.#peers.delete(name);
      former?.end();
    }
    if (site?.device?.copies === undefined) this.#copied.delete(name);
    else this.#copied.add(name);
    this.#oldSites.review(name);
    this.#connections.reconcile(name);
    this.#crewReports.review(name);
    this.#rosters.onSite(name, before, site);
    this.#parts.onChange(name);
  }

  #onListeners(nodes: ReadonlySet<NodeId>): void {
    for (const [name, { device }] of this.#directory.sites) {
      if (device?.holder === undefined || !nodes.has(device.holder.node)) continue;
      this.#connections.reconcile(name);
      this.#parts.onChange(name);
    }
    this.#connections.updateAll();
  }
}
