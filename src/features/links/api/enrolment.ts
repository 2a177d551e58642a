/** `mesh.links.grants` and `mesh.links.enrolment`: one grant and one key for a whole fleet. */
import type { AccessGrant } from '../../../base/access/access.ts';
import type { OrderingOptions } from '../../../protocols/store/options.ts';

export interface NamedGrant {
  readonly name: string;
  readonly grant: Omit<AccessGrant, 'subject'>;
  /** How many sites have it. */
  readonly sites: number;
}

/** Grants that many sites share. */
export interface NamedGrants {
  /**
   * Creates or replaces a grant, at once for all its sites. In a name or prefix, `{site}` stands for the name of each.
   * It must be a whole segment after a `/`, so that `shop-1` gets nothing of `shop-10`.
   *
   * @example
   * await mesh.links.grants.set('shop', { agents: [{ name: 'takings/{site}', methods: ['book'], can: ['call'] }] });
   */
  set(name: string, grant: NamedGrant['grant'], options?: OrderingOptions): Promise<void>;
  list(options?: OrderingOptions): Promise<NamedGrant[]>;
  /** Rejects with `NOT_FOUND`, and with `CONFLICT` while a site or an unrevoked key has the grant. */
  delete(name: string, options?: OrderingOptions): Promise<void>;
}

export interface EnrolmentKeyOptions extends OrderingOptions {
  /** The name of a grant. An object becomes a new named grant, with the name of the key. */
  readonly grant: string | NamedGrant['grant'];
  /** The crew that each new site joins. */
  readonly crew?: string | undefined;
  /** How many sites the key can add. A device that replaces another does not count. */
  readonly maxSites: number;
  /** How long devices can enrol, by the hub's clock. Default: 90 days. At most 3,660 days. */
  readonly expiresInMs?: number | undefined;
  /** Admits only names that begin with this, such as `shop-`. */
  readonly prefix?: string | undefined;
  /** Lets each device wait until an operator approves it. */
  readonly approval?: boolean | undefined;
}

export interface EnrolmentKey {
  readonly name: string;
  readonly state: 'open' | 'exhausted' | 'expired' | 'revoked';
  readonly grantName: string;
  readonly crew?: string | undefined;
  readonly prefix: string;
  /** Also true for a key from before a restore of the hub, and for every key until that restore is confirmed. */
  readonly approval: boolean;
  readonly maxSites: number;
  readonly enrolled: number;
  readonly pending: number;
  /** Milliseconds since 1970. */
  readonly expiresAt: number;
}

/** A device that waits for approval. It keeps working, and stores its messages. */
export interface PendingDevice {
  /** The name that it has asked for. */
  readonly name: string;
  /** Its public key, which its own health shows too. */
  readonly key: string;
  /** Its release of Quorate. */
  readonly version: string;
  /** When it first asked, in milliseconds since 1970. */
  readonly since: number;
  readonly enrolmentKey: string | undefined;
  /** The named grant that it gets, unless its name has a grant already. */
  readonly grantName: string | undefined;
  /** The crew that it joins, unless its name is that of a site already. */
  readonly crew?: string | undefined;
  /** It has proved that this hub admitted it under this name, which a restore has made the hub forget. */
  readonly isReturning: boolean;
  /** What has the name already: a site in one of these states, or agents, messages or other `data` of the hub. */
  readonly conflict: 'site' | 'invited' | 'banned' | 'forgotten' | 'data' | undefined;
}

/** Pending devices: by name, or the new ones of an enrolment key, or all that return after a restore. */
export type PendingDevices = string | readonly string[] | { readonly key: string } | { readonly returning: true };

export interface ApproveDevicesOptions extends OrderingOptions {
  /** Approves named devices despite a `conflict`. The former device of a site loses its link. */
  readonly replace?: boolean | undefined;
  /** The name of a grant, in place of the one that each would get. Needed if a restore has lost a site's own grant. */
  readonly grant?: string | undefined;
  /** A crew, in place of the one that each would join. A device that returns after a restore joins none without it. */
  readonly crew?: string | undefined;
}

/** Keys with which devices join by themselves. See docs/operations/enrolment.md. */
export interface FleetEnrolment {
  /**
   * Resolves with one secret line, which many devices can have in `QUORATE_LINK`. Rejects with `ALREADY_EXISTS` if a key
   * has had this name.
   *
   * @example
   * const line = await mesh.links.enrolment.createKey('shops', { grant: 'shop', maxSites: 300, prefix: 'shop-' });
   */
  createKey(name: string, options: EnrolmentKeyOptions): Promise<string>;
  keys(options?: OrderingOptions): Promise<EnrolmentKey[]>;
  /** Ends a key, and drops its pending devices. Those that it has enrolled stay. */
  revoke(name: string, options?: OrderingOptions): Promise<void>;
  pending(options?: OrderingOptions): Promise<PendingDevice[]>;
  /**
   * Resolves with the names of the devices, which connect when they next dial. Only a list of names reaches those with a
   * `conflict`. Each 100 are approved together or not at all, and an error has the earlier ones in `data.done`.
   */
  approve(devices: PendingDevices, options?: ApproveDevicesOptions): Promise<string[]>;
  /** Resolves with the names of the devices. They keep their data, but need a new line to ask again. */
  reject(devices: PendingDevices, options?: OrderingOptions): Promise<string[]>;
  /** Ends the warning after a restore. Call it when you have repeated the bans and revocations since the backup. */
  confirmRestore(options?: OrderingOptions): Promise<void>;
}
