/** `mesh.links.crews`: sites that work together, also without their hub. */
import type { AccessGrant } from '../../../base/access/access.ts';
import type { OrderingOptions } from '../../../protocols/store/options.ts';

/** What each site of a crew may do at each other one. A site's `offer` narrows it. At most 24 KiB. */
export type CrewGrant = Pick<AccessGrant, 'agents' | 'documents' | 'limits'>;

export interface Crew {
  readonly name: string;
  readonly grant: CrewGrant;
  /** The names of its sites, in order, also those that are banned or only invited. */
  readonly sites: readonly string[];
}

/** A change reaches each site over its link, or from a neighbour. See docs/guide/sites.md. */
export interface Crews {
  /**
   * Creates a crew, or replaces its grant. In a name or prefix, `{site}` stands for the site that acts. A site joins
   * through the option `crew` of its invitation, enrolment key or approval, or through `add`.
   *
   * @example
   * await mesh.links.crews.set('shop-7', { agents: [{ prefix: 'kitchen/', methods: ['cook'], can: ['call'] }] });
   */
  set(name: string, grant: CrewGrant, options?: OrderingOptions): Promise<void>;
  list(options?: OrderingOptions): Promise<Crew[]>;
  /** Rejects with `NOT_FOUND`, and with `CONFLICT` while it has a site or an unrevoked key. */
  delete(name: string, options?: OrderingOptions): Promise<void>;
  /** Moves a site into a crew, out of any other. Rejects with `NOT_FOUND`, and with `LIMIT_EXCEEDED` beyond 256 sites. */
  add(name: string, site: string, options?: OrderingOptions): Promise<void>;
  /** Takes a site out of a crew. Messages between it and the others wait, in case it returns. Rejects with `NOT_FOUND`. */
  remove(name: string, site: string, options?: OrderingOptions): Promise<void>;
}
