/**
 * A lease lets a client hold a task, a lock or a claim with short requests. The node holds the thing through the public
 * API, and lets go of it when the client stops renewing.
 *
 * Fencing tokens can be guessed, so the client proves that it is the holder with the id of the lease, which has a
 * random part. The id also names the holding node, so that any node can pass a request on.
 */
import { randomBytes } from 'node:crypto';
import * as v from 'valibot';
import { QuorateError } from '../../base/errors.ts';
import type { Value } from '../../base/value.ts';

const subject = v.object({
  /** The key of a task, or the name of a lock or claim. */
  name: v.string(),
  token: v.number(),
  queue: v.optional(v.string()),
  scope: v.optional(v.picklist(['cluster', 'home', 'zone'])),
});
/** What a lease is for. A client can change this part of the id, so it gives no right to anything. */
export type Subject = v.InferOutput<typeof subject>;

/** What the holder of a lease asks for. */
export const act = v.object({
  lease: v.string(),
  action: v.picklist(['renew', 'progress', 'release', 'finish', 'fail']),
  /** The note, result or error. */
  value: v.optional(v.custom<Value>(() => true)),
  retry: v.optional(v.boolean()),
});
export type LeaseRequest = v.InferOutput<typeof act>;

export interface Renewal {
  readonly expiresInMs: number;
}

export function newLeaseId(node: string, of: Subject): string {
  const parts = [randomBytes(18), Buffer.from(JSON.stringify(of))];
  return [node, ...parts.map((part) => part.toString('base64url'))].join('.');
}

/** Room for the longest names. The JSON inside an id is not counted with that of its request. */
const maxIdLength = 65_536;

export function readLeaseId(lease: string): Subject & { readonly node: string } {
  const [node = '', , encoded = ''] = lease.length > maxIdLength ? [] : lease.split('.');
  const read = v.safeParse(v.pipe(v.string(), v.parseJson(), subject), Buffer.from(encoded, 'base64url').toString());
  if (read.success) return { ...read.output, node };
  throw new QuorateError(
    'INVALID_ARGUMENT',
    "This is not the id of a lease. Send the field 'lease' of the reply that gave you the task, lock or claim, unchanged.",
  );
}

const losses = {
  expired: 'it was not renewed in time',
  released: 'its holder has already ended it',
  unknown: 'its node has no record of it, because it ended long ago or the node has restarted',
  'node-lost': 'the node that held it has stopped, or cannot be reached',
};

export function leaseLost({ name, token }: Subject, reason: keyof typeof losses): QuorateError {
  return new QuorateError(
    'GRANT_LOST',
    `The lease on '${name}' (token ${token}) is lost: ${losses[reason]}. Stop the work that it protected.`,
    { name, token, reason },
  );
}
