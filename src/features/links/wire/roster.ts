/**
 * The *roster* of a crew: its members with their keys, and what they may do at each other. The hub signs it, and sites
 * pass it on. Of two, the one with the higher revision counts, so it needs no clock. Pure.
 */
import { hash } from 'node:crypto';
import * as v from 'valibot';
import { decodeValue, encodeValue } from '../../../base/encoding/codec.ts';
import { isSignedBy } from '../../../base/identity/foreign-signature.ts';
import type { Identity } from '../../../base/identity/identity.ts';
import { type NodeId, nodeIdFromPublicKey, publicKeyFromNodeId } from '../../../base/identity/node-id.ts';
import { followLineage, type Lineage, statement, type Trust } from './keys.ts';
import { count, key, label, listOf, secret, signature, siteName, successionSchema } from './shapes.ts';

/**
 * Sites in one crew. More are refused with `LIMIT_EXCEEDED`.
 * @limit Links
 */
export const maxCrewSize = 256;
/** With these, the largest roster still fits into a command. */
export const maxForgottenSites = 64;
const maxSuccessions = 16;
const maxRosterBytes = 62 * 1024;

const bytes = v.custom<Uint8Array>((given) => given instanceof Uint8Array);
/** A roster as it travels and is stored. */
export const signedRoster = v.pipe(
  bytes,
  v.check(({ length }) => length <= maxRosterBytes),
);

const terms = { crew: label, revision: count, grant: bytes, forgotten: listOf(siteName, maxForgottenSites) };

/** Stands in place of the key of a member that the hub has banned. */
export const bannedMember = 'banned';

/** What the hub's validators say of a crew. A site without a device has an empty text as its key. */
export const rosterContent = v.object({ ...terms, sites: v.array(v.tuple([siteName, v.string()])) });
export type RosterContent = v.InferOutput<typeof rosterContent> & { readonly hub: NodeId };

/** The body is signed as bytes, so that a site can pass on the fields of a later release. */
const envelopeSchema = v.object({
  body: bytes,
  signature,
  generation: count,
  successions: listOf(successionSchema, maxSuccessions),
});
const bodySchema = v.object({
  ...terms,
  hub: key,
  sites: listOf(v.tuple([siteName, v.nullable(v.union([secret, v.literal(bannedMember)]))]), maxCrewSize),
});

export interface Roster extends Omit<RosterContent, 'sites'>, Readonly<v.InferOutput<typeof envelopeSchema>> {
  /** All members. One that is banned, or has no device yet, has no key. */
  readonly keys: ReadonlyMap<string, NodeId | undefined>;
  readonly banned: ReadonlySet<string>;
  readonly signed: Uint8Array;
}

/** Orders the rosters of one crew. */
export type Edition = Pick<Roster, 'revision' | 'generation'>;

export const digestOfRoster = (signed: Uint8Array): string => hash('sha256', signed, 'base64url');

export function signRoster(content: RosterContent, hub: Lineage & { readonly identity: Identity }): Uint8Array {
  const sites = content.sites.map(([name, id]) => [name, id === bannedMember ? id : (publicKeyFromNodeId(id) ?? null)]);
  const body = encodeValue({ ...content, sites });
  return encodeValue({
    body,
    signature: hub.identity.sign(statement('roster', body)),
    generation: hub.generation,
    successions: hub.successions.slice(-maxSuccessions),
  });
}

function parsed<Output>(schema: v.GenericSchema<unknown, Output>, encoded: Uint8Array): Output | undefined {
  const decoded = decodeValue(encoded);
  const result = v.safeParse(schema, decoded.ok ? decoded.value : undefined, { abortEarly: true });
  return result.success ? result.output : undefined;
}

/** Returns undefined if the bytes are no roster. It does not check the signature. */
export function readRoster(signed: Uint8Array): Roster | undefined {
  const envelope = parsed(envelopeSchema, signed);
  const body = envelope && parsed(bodySchema, envelope.body);
  if (envelope === undefined || body === undefined) return undefined;
  const { sites, ...rest } = body;
  const keys = new Map(
    sites.map(([name, own]) => [name, own instanceof Uint8Array ? nodeIdFromPublicKey(own) : undefined]),
  );
  const banned = new Set(sites.flatMap(([name, own]) => (own === bannedMember ? [name] : [])));
  return { ...envelope, ...rest, keys, banned, signed };
}

/** Returns the hub's key that has signed a roster, if that is the trusted one or a later one. */
export function signerOf(roster: Roster, trust: Trust & { readonly origin: NodeId }): Trust | undefined {
  const signer = roster.hub === trust.origin ? followLineage(trust, roster) : undefined;
  return signer && isSignedBy(signer.hubKey, statement('roster', roster.body), roster.signature) ? signer : undefined;
}

/** The hub signs a roster again after it has rotated its key, and that spreads the new key. */
export const isNewer = (one: Edition, other: Edition): boolean =>
  one.generation >= other.generation && (one.revision - other.revision || one.generation - other.generation) > 0;
