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
export const address = v.pipe(v.string(), v.regex(/^\/[!-~]{1,320}$/));
export const addresses = listOf(address, maxAddresses);

export const maxNearbyAddresses = 4;
/** Where a neighbour listens. It has no name in it, so that a neighbour cannot have others look one up. */
export const nearbyAddress = v.pipe(
  v.string(),
  v.regex(/^\/(?:ip[46]\/[\da-f.:]{2,45}\/tcp\/\d{1,5}|memory\/\w{1,32})$/),
);
export const nearbyAddresses = listOf(nearbyAddress, maxNearbyAddresses);

/**
 * Kinds that a hub learns from one site. It reaches further ones only if its own code defines them.
 * @limit Links
 */
export const maxKinds = 64;
export const kind = v.pipe(v.string(), v.regex(/^[\w.@-]{1,30}$/));
export const kinds = listOf(kind, maxKinds);

/** The name of a named grant or of an enrolment key. */
export const label = v.custom<string>(
  (given) => typeof given === 'string' && /^[a-z\d][\w.-]{0,63}$/i.test(given),
  "must have 1 to 64 letters, digits, '.', '_' or '-', and begin with a letter or digit",
);
export const namePrefix = v.custom<string>(
  (given) => given === '' || (v.is(label, given) && given.length <= 32),
  "must have up to 32 letters, digits, '.', '_' or '-', and begin with a letter or digit",
);
/** A name that a device chooses ends up in commands and paths, so it must not look like a flag, or like `..`. */
export const isChoosable = (name: string, prefix: string): boolean => v.is(label, name) && name.startsWith(prefix);

/** A key of the hub, signed by the one before it. */
export const successionSchema = v.object({ key, signature });
export type Succession = v.InferOutput<typeof successionSchema>;

/** The hub's signed word that it has admitted a device. Of two for one name, the later has the higher `serial`. */
export const voucher = v.object({
  serial: count,
  grantName: v.optional(label),
  enrolmentKey: v.optional(label),
  signature,
});
export type Voucher = v.InferOutput<typeof voucher>;
