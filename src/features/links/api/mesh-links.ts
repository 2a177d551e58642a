/** `mesh.links`: the sites of a hub, or the hub and the neighbours of a site. */

import type { AccessGrant } from '../../../base/access/access.ts';
import type { CarriedMessages, CrewReport } from '../../../base/links/crew-report.ts';
import type { SiteReport, SiteTrouble } from '../../../base/links/site-report.ts';
import type { Finding } from '../../../base/reporting/finding.ts';
import type { OrderingOptions } from '../../../protocols/store/options.ts';
import type { Crews } from './crews.ts';
import type { FleetEnrolment, NamedGrants } from './enrolment.ts';

/** What the other side of a link may do: a client's grant, whose subject is `link:NAME`. At most 24 KiB. */
export type LinkGrant = Omit<AccessGrant, 'subject'>;

export interface InviteOptions extends OrderingOptions {
  /** A grant, or the name of one in `grants`. A new site needs it, and otherwise the default is the grant that it has. */
  readonly grant?: LinkGrant | string | undefined;
  /** The name of a crew in `crews`, which the site joins. Default: the one that it is in, if any. */
  readonly crew?: string | undefined;
  /** How long the invitation can be redeemed, by the hub's clock. Default: 7 days. At most 366 days. */
  readonly expiresInMs?: number | undefined;
  /**
   * Gives a name that is in use to another device, or to one that was refused as a copy. The former device loses the link
   * when the invitation is redeemed, or at once if the site is banned. An earlier invitation ends at once.
   */
  readonly replace?: boolean | undefined;
}

/** The other side of one link. Times are milliseconds since 1970. */
export interface LinkStatus {
  /** The name of a site, or `hub`. */
  readonly name: string;
  /** At a site: it is another site of the crew. Its `state` and `lastSeenAt` are as this device sees it. */
  readonly isNeighbour?: true | undefined;
  /** `invited`, `expired` and `pending` mean that no device has the name. A restore of the hub makes invitations expire. */
  readonly state: 'online' | 'offline' | 'invited' | 'expired' | 'banned' | 'pending';
  /** Now, while it is online. Undefined if it has never connected, or if a device has not seen it since its own start. */
  readonly lastSeenAt: number | undefined;
  /** The neighbour through whose uplink a site's link to its hub goes, if any. A hub learns it with `crewReport`. */
  readonly via?: string | undefined;
  /** Its release of Quorate. */
  readonly version: string | undefined;
  /** Its public key, written like the id of a node. */
  readonly key: string | undefined;
  /**
   * The messages that wait here to go to it, and those that wait there, including those that a grant has refused.
   * A site reports a change within 15 s while it is online, and the hub keeps the last report. A hub reports nothing.
   */
  readonly backlog: { readonly outgoing: number; readonly incoming: number | undefined };
  /** The erasures of users that the other side has not carried out yet, if there are any. */
  readonly pendingErasures?: number | undefined;
  /**
   * A site's findings, releases, storage and mirror. Without it, the site's health is unknown: it has just linked, or its
   * offer does not allow reports.
   */
  readonly report?: SiteReport | undefined;
  /** The option `release` of a site that reports. If its devices differ, it has all, with spaces between them. */
  readonly release?: string | undefined;
  /** At a hub: the sorts of the findings in `report`. A site that is online or offline without one has `unknown`. */
  readonly troubles?: readonly SiteTrouble[] | undefined;
  /** What it may do here. */
  readonly grant: LinkGrant;
  /** The named grant from which `grant` is made, if any. */
  readonly grantName?: string | undefined;
  /** The crew of the site, if any. At a site, all links have it. */
  readonly crew?: string | undefined;
  /** At a hub: whom a member of a crew reaches, and what waits there. Like `report`, it needs the site's consent. */
  readonly crewReport?: CrewReport | undefined;
  /** The messages of others that this mesh carries for it as their courier, if there are any. */
  readonly carried?: readonly CarriedMessages[] | undefined;
  /** The enrolment key with which it came, if any. */
  readonly enrolmentKey?: string | undefined;
  /** Set while an invitation is open. */
  readonly invitationExpiresAt: number | undefined;
  /**
   * At a hub: that the site is too old, that a copy of it was refused in the last day, or that another device asks for
   * its name. At a site: why it has no link.
   */
  readonly problem: string | undefined;
}

/**
 * Any node of a hub can use these, once one has the option `acceptLinks`. A site has only `site`, `list` and `key`. To end a
 * link, use `mesh.access.ban('link:NAME')`. To give up a site and its messages, use `mesh.homes.forget(NAME)`.
 */
export interface MeshLinks {
  /** The name of the site to which this node belongs, if any. It is known before the first contact with the hub. */
  readonly site: string | undefined;
  readonly grants: NamedGrants;
  readonly enrolment: FleetEnrolment;
  readonly crews: Crews;
  /**
   * Resolves with one line, which admits one site. Keep it secret until it is used. Rejects with `ALREADY_EXISTS` if the
   * name has a device or an open invitation, unless `replace` is set.
   *
   * @example
   * const line = await mesh.links.invite('shop-7', { grant: { agents: [{ name: 'ledger/shop-7', methods: ['count'], can: ['call'] }] } });
   */
  invite(name: string, options: InviteOptions): Promise<string>;
  /** Lists the links by name. At a site, the hub is first, and the neighbours follow. It sends nothing across them. */
  list(options?: OrderingOptions): Promise<LinkStatus[]>;
  /**
   * Asks a site for the present findings of all its devices, with their reasons. The hub keeps nothing of them. Rejects
   * with `NOT_DELIVERED` while the site is off, `NOT_PERMITTED` if its offer does not allow it, and `TIMED_OUT`
   * after `timeoutMs` (default: 30 s).
   */
  diagnose(name: string, options?: OrderingOptions): Promise<Finding[]>;
  /** Gives a site another grant, or a named one, and aborts its open requests. Rejects with `NOT_FOUND`. */
  setGrant(name: string, grant: LinkGrant | string, options?: OrderingOptions): Promise<void>;
  /**
   * Gives the hub a new key, which the former one signs. Sites follow when they are online, and invitations stay valid.
   * Take a backup afterwards: sites refuse a hub that was restored with an earlier key.
   */
  rotateKey(options?: OrderingOptions): Promise<void>;
  /** Resolves with this side's public key. A site gets one with each invitation that it redeems, and waits for its first. */
  key(options?: OrderingOptions): Promise<string>;
}
