/**
 * The caller identity that a handler sees.
 *
 * A node sometimes forwards a message that another node wrote: a queued cast whose agent moved, or the outbox of a lost
 * device. The handler must not treat the forwarder as the author, or any member could use the forwarder's permissions.
 * Nor can it trust the forwarder's claim about the author. So such a caller is not equal to any node id.
 */
import type { NodeId } from '../../base/identity/node-id.ts';

/** The id of the node that wrote a message, or `via <id>` if that node only forwarded it. */
export type CallerNode = NodeId | `via ${NodeId}`;

const prefix = 'via ';

export const via = (forwarder: NodeId): CallerNode => `${prefix}${forwarder}`;

/** Returns the node that delivered a message. Limits and idempotency keys belong to that node. */
export const senderOf = (caller: CallerNode): NodeId =>
  (caller.startsWith(prefix) ? caller.slice(prefix.length) : caller) as NodeId;
