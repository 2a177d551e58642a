/** The rows of links. A hub has its key and its sites in the root, and a site has its *uplink* in its home. */

import * as v from 'valibot';
import { encodeValue } from '../../../base/encoding/codec.ts';
import { type NodeId, noNode } from '../../../base/identity/node-id.ts';
import { hubName } from '../../../base/links/links.ts';
import { peerIn } from '../../../base/links/users.ts';
import type { Cap } from '../../../base/reporting/caps.ts';
import { bytes, node, type Payer, type RowReader, since, table } from '../../../protocols/store/declare.ts';
import { storedReportSchema } from '../wire/condition.ts';
import { addresses, count, key, kinds, label, secret, successionSchema, voucher, word } from '../wire/shapes.ts';
import { ratchetSchema } from './ratchet.ts';

/**
 * The grant or the offer of a link, when encoded. More is refused with `PAYLOAD_TOO_LARGE`.
 * @limit Links
 */
export const maxGrantBytes = 24 * 1024;
/**
 * Rotations of the hub's key that a site or an invitation can miss. After more, the site needs a new invitation.
 * @limit Links
 */
export const maxSuccessions = 64;
export const missedKeysCap: Cap = {
  what: "rotations of the hub's key that a site has missed",
  most: maxSuccessions,
  advice: "Connect the site before you rotate again, or give it up with 'quorate homes forget NAME'.",
};

/** The rows of links are charged to no node's quota, whichever node writes them. */
export const payer: Payer = { node: noNode, name: 'links' };

export const maxInvitationMs = 366 * 86_400_000;

export const encodedGrant = bytes(maxGrantBytes);
/** What a site with a named grant has as its own. */
export const emptyGrant = encodeValue({});

export const hubSchema = v.object({
  /** The hub's first key, which stays its id after rotations. */
  origin: key,
  generation: count,
  /** The latest keys, oldest first. The last is the present one. */
  successions: v.array(successionSchema),
  /** The dates of the latest rotations. */
  rotatedAt: v.optional(v.array(v.number())),
  restores: count,
});
export type Hub = v.InferOutput<typeof hubSchema>;

export const keyOf = ({ origin, successions }: Hub): NodeId => successions.at(-1)?.key ?? origin;

/** The connection of a site: at which process it ends, and its random id. */
export const holderSchema = v.object({ node, process: word, connection: word });

const deviceSchema = v.object({
  key,
  origin: word,
  /** The digest of the invitation that it has redeemed. */
  redeemed: word,
  ratchet: ratchetSchema,
  offer: encodedGrant,
  kinds,
  version: word,
  backlog: count,
  /** When its last connection began or ended. */
  seenAt: v.number(),
  holder: v.optional(holderSchema),
  report: v.optional(storedReportSchema),
  /** When a clone of the device's disk was last refused, and the ratchet marks by which clones are recognised. */
  copies: v.optional(v.object({ seenAt: v.number(), marks: v.array(word) })),
});
export type Device = v.InferOutput<typeof deviceSchema>;

/** A forgotten site has no `grant`. */
export const siteSchema = v.object({
  /** The token of this row's last change, under which the table `changes` lists the site. */
  change: count,
  grant: v.optional(encodedGrant),
  /** The named grant that counts in place of `grant`. */
  grantName: v.optional(label),
  enrolmentKey: v.optional(label),
  crew: v.optional(label),
  /** The token of the last change of this row that has also changed a roster. */
  rosterChange: v.optional(count),
  /** The token at which the name last changed hands. A voucher with a higher one is from after the hub's backup. */
  serial: v.optional(count),
  /**
   * `restores` is the hub's count of restores when it invited. A later restore voids the invitation. If enrolment has
   * made it, `digest` is the key of the one device that can redeem it, and `serial` that of the device's voucher.
   */
  invitation: v.optional(v.object({ digest: word, expiresAt: v.number(), restores: count, serial: v.optional(count) })),
  device: v.optional(deviceSchema),
  /** The key of the last replaced or forgotten device, so that the hub can tell that device why it is refused. */
  formerKey: v.optional(key),
});
export type Site = v.InferOutput<typeof siteSchema>;

/** What a site has from redeeming an invitation, and what its hub has told it since. */
const enrolmentSchema = v.object({
  /** The seed of the site's key at this hub. */
  seed: secret,
  origin: key,
  hubKey: key,
  generation: count,
  addresses,
  grant: encodedGrant,
  version: word,
});
export type Enrolment = v.InferOutput<typeof enrolmentSchema>;

/** With what a group of a site shows itself to the hub. */
const identitySchema = v.object({ secret, ratchet: ratchetSchema, voucher: v.optional(voucher) });
export type SiteIdentity = v.InferOutput<typeof identitySchema>;

/** More would not fit into a command. A spare matters only if its group was left in the middle of its first hello. */
export const maxSpares = 16;

export const uplinkSchema = v.object({
  revision: count,
  /** The site's origin, and its key for each invitation, are derived from this. */
  secret,
  ratchet: ratchetSchema,
  /** The digests of the last invitations that the site has redeemed. */
  redeemed: v.array(word),
  enrolment: v.optional(enrolmentSchema),
  voucher: since(10, v.optional(voucher)),
  /** The identities of former groups, until the hub has admitted the site (`node/site/identities.ts`). */
  spares: since(11, v.optional(v.pipe(v.array(identitySchema), v.maxLength(maxSpares)))),
});
export type Uplink = v.InferOutput<typeof uplinkSchema>;

export const hubRow = table<[], Hub>('links.hub');
/** The seed of the hub's present key. It is apart, so that only the nodes that sign read it. */
export const seedRow = table<[], Uint8Array>('links.seed');
export const sites = table<[name: string], Site>('links.site');
/** Each site under the token of its last change, so that a node reads only what is new to it. */
export const changes = table<[change: number], string>('links.change');
export const bannedPeers = table<[name: string]>('links.ban');
/** At a site: all that have ever been in its crew, whose work may still be stored, with their last addresses. */
export const knownNeighbours = table<[name: string], readonly string[]>('links.neighbour');
export const uplinkRow = table<[], Uplink>('links.uplink');

/** Returns the seed of this site's key and the origin of its hub, once it has redeemed an invitation. */
export function siteKeyOf(rows: RowReader): { readonly seed: Uint8Array; readonly hub: string } | undefined {
  const enrolment = rows.get(uplinkRow, [])?.enrolment;
  return enrolment && { seed: enrolment.seed, hub: enrolment.origin };
}

/** Returns whether a subject is a peer's. Only a hub's root and a site's own home store links, so only they can tell. */
export function isOfLink(rows: RowReader, subject: string | undefined): boolean {
  const peer = peerIn(subject);
  if (peer === undefined) return false;
  return peer === hubName ? rows.has(uplinkRow, []) : rows.has(sites, [peer]) || rows.has(knownNeighbours, [peer]);
}
