/** Turns the details of a failed dial into one coded error that explains what happened and what to do. */
import { InvalidPeerIdError } from '@libp2p/interface';
import { isQuorateError, messageOf, QuorateError } from '../../base/errors.ts';
import type { NodeId } from '../../base/identity/node-id.ts';
import { ownAddress, refused, unanswered, unreachable } from '../network-errors.ts';
import type { GuardedConnection } from './connection.ts';
import { nonceBytes } from './opening.ts';
import { DialFailure } from './transport.ts';

export interface DialContext {
  readonly address: string;
  readonly keyed: boolean;
  readonly self: NodeId;
  /** True if the dial arrived at this node's own listener. */
  readonly reachedOurselves: boolean;
}

/** Returns whether libp2p ended a handshake because the other end has this node's own key. */
export function isOwnKey(error: unknown): boolean {
  const cause = error instanceof DialFailure ? error.cause : error;
  return cause instanceof Error && cause.name === InvalidPeerIdError.name;
}

export function dialError(error: unknown, context: DialContext): QuorateError {
  const { address, keyed } = context;
  const connection = error instanceof DialFailure ? error.connection : undefined;
  const cause = error instanceof DialFailure ? error.cause : error;
  const message = messageOf(cause);
  if (isOwnKey(cause)) {
    return context.reachedOurselves ? ownAddress(address) : identityInUse(address, context.self);
  }
  if (connection === undefined) {
    if (isQuorateError(cause)) return cause;
    const isRefused = (cause as { readonly code?: unknown } | undefined)?.code === 'ECONNREFUSED';
    return isRefused ? refused(address, cause) : unanswered(address, message, cause);
  }
  if (keysDiffer(connection, keyed)) return wrongNetworkKey(address, keyed, cause);
  if (looksLikeText(connection.first))
    return unreachable(address, 'the process that listens there does not speak libp2p', cause);
  if (connection.wrongPeer) {
    return unreachable(address, 'the node that answered is not the one in the address', cause);
  }
  return unreachable(address, `the connection could not be secured (${message})`, cause);
}

/** Describes why an inbound connection failed, for the log. */
export function inboundFailure(error: unknown, connection: GuardedConnection | undefined, keyed: boolean): string {
  if (connection === undefined) return `a connection that was not accepted (${messageOf(error)})`;
  if (keysDiffer(connection, keyed)) return 'WRONG_NETWORK_KEY: a connection with another network key, or without one';
  if (connection.hasWrongOpening) return 'a connection that does not speak libp2p';
  // A dialler hangs up if it meets another node than it wanted, as at the address of a replaced machine.
  return `a connection that could not be secured (${connection.wasHungUp ? 'its dialler hung up' : messageOf(error)})`;
}

/** Goes by what the peer has sent. The end of a connection proves nothing. */
function keysDiffer({ hasWrongOpening, first, bytesRead }: GuardedConnection, keyed: boolean): boolean {
  // A peer with a key sends its nonce, and then waits for one.
  return hasWrongOpening && !looksLikeText(first) && (keyed || bytesRead === nonceBytes);
}

/** The start of a nonce may be printable for a few bytes, but almost never for this many. */
const minTextBytes = 12;

function looksLikeText(bytes: Uint8Array): boolean {
  const isPrintable = (byte: number): boolean => (byte >= 0x20 && byte < 0x7f) || byte === 0x0a || byte === 0x0d;
  return bytes.length >= minTextBytes && bytes.every(isPrintable);
}

/** Returns the error for an address that was not dialled because its host is in backoff. */
export function inBackoff(address: string): QuorateError {
  return unanswered(address, 'several dials there have found no node of this mesh, so it is not dialled for a while');
}

function identityInUse(address: string, self: NodeId): QuorateError {
  return new QuorateError(
    'IDENTITY_IN_USE',
    `The node at ${address} answers with this node's own identity ${self}. Stop one of the two, or give each its own data directory, so that each has its own key.`,
    { address, peer: self },
  );
}

function wrongNetworkKey(address: string, keyed: boolean, cause: unknown): QuorateError {
  return new QuorateError(
    'WRONG_NETWORK_KEY',
    `The node at ${address} ${keyed ? 'has another network key, or none' : 'has a network key, and this one has none'}. Give all nodes of a mesh the same networkKey. After a rotation, that is the new one.`,
    { address },
    { cause },
  );
}
