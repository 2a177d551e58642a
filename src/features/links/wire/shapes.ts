/** The values that invitations, the requests and the rows of links share. A change is a protocol change. */
import * as v from 'valibot';
import { isNodeId, type NodeId } from '../../../base/identity/node-id.ts';
import { hubName } from '../../../base/links/links.ts';

/**
 * Addresses of the hub in an invitation, and on a site's disk. Further ones are left out.
 * @limit Links
 */
export const maxAddresses = 16;
export const secretBytes = 32;

export const listOf = <Item extends v.GenericSchema>(item: Item, most: number) =>
  v.pipe(v.array(item), v.maxLength(most));

/** The name of a home in the peer's mesh. The root's is empty. */
export const home = v.pipe(v.string(), v.regex(/^[\w.-]{0,64}$/));
export const siteName = v.custom<string>(
  (given) => typeof given === 'string' && /^[\w.-]{1,64}$/.test(given) && given !== hubName,
  `must have 1 to 64 letters, digits, '.', '_' or '-', and must not be '${hubName}'`,
);
export const count = v.pipe(v.number(), v.safeInteger(), v.minValue(0));
/** An Ed25519 public key, written like the id of a node. */
export const key = v.custom<NodeId>(isNodeId);
export const secret = v.custom<Uint8Array>((given) => given instanceof Uint8Array && given.length === secretBytes);
export const signature = v.custom<Uint8Array>((given) => given instanceof Uint8Array && given.length === 64);
/** A digest, a random id or a version. Its characters are safe to print. */
export const word = v.pipe(v.string(), v.regex(/^[\w.+-]{1,64}$/));
export const addresses = listOf(v.pipe(v.string(), v.regex(/^\/[!-~]{1,320}$/)), maxAddresses);

/**
 * Kinds that a hub learns from one site. It reaches further ones only if its own code defines them.
 * @limit Links
 */
export const maxKinds = 64;
export const kind = v.pipe(v.string(), v.regex(/^[\w.@-]{1,30}$/));
export const kinds = listOf(kind, maxKinds);
