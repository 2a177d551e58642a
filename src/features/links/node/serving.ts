/** Runs one request of a peer: checks its input, ends it when the grant changes, and redacts its error. */

import type { ClientLimits } from '../../../base/access/access.ts';
import { redacted } from '../../../base/access/redact.ts';
import { isQuorateError, QuorateError } from '../../../base/errors.ts';
import { untilAborted } from '../../../base/runtime/waiting.ts';
import type { Replies } from '../session/responder.ts';
import type { SessionLimits } from '../session/session.ts';
import type { LinkContext, LinkPeer, Role } from '../wire/links.ts';
import { checkInput } from './requests.ts';
import type { SideParts } from './side.ts';

/** Room for the request around a value of `maxBytes`. */
const envelopeBytes = 64 * 1024;
/**
 * One reply from the other side of a link, unless its `maxBytes` is higher. More fails with `PAYLOAD_TOO_LARGE`.
 * @limit Links
 */
const maxReplyBytes = 8 * 2 ** 20;

export const sessionLimits = (limits: ClientLimits): SessionLimits => ({
  ...limits,
  maxBytes: limits.maxBytes + envelopeBytes,
  maxReplyBytes: Math.max(limits.maxBytes, maxReplyBytes) + envelopeBytes,
});

/** Returns the error that a peer may see, and logs one that no part of the mesh has expected. */
export function logAndRedact(error: unknown, { onError }: Pick<SideParts, 'onError'>): Error {
  if (isQuorateError(error)) return redacted(error);
  onError(error, 'serving a link');
  return redacted(new QuorateError('HANDLER_FAILED', 'A request over a link has failed.'));
}

/** What this side is to a peer of each role. */
const roleTowards: Readonly<Record<Role, Role>> = { hub: 'site', site: 'hub', neighbour: 'neighbour' };

/** Returns undefined for a request that this side does not serve. */
export function serve(
  parts: Pick<SideParts, 'served' | 'onError'>,
  peer: LinkPeer,
  name: string,
  given: unknown,
  cancelled: AbortSignal,
): Replies | undefined {
  const served = parts.served.get(name);
  if (served === undefined) return undefined;
  if (!served.request.servedBy.includes(roleTowards[peer.role])) {
    const text = `A ${peer.role} may not send the request '${name}'. Nothing was done.`;
    throw new QuorateError('NOT_PERMITTED', text, { reason: 'not-granted' });
  }
  const input = checkInput(served.request, given);
  const ended = new AbortController();
  const context: LinkContext = { peer, signal: ended.signal };
  cancelled.addEventListener('abort', () => ended.abort(cancelled.reason));
  const release = peer.principal.onEnd((reason) => ended.abort(reason));
  const fail = (error: unknown): never => {
    ended.signal.throwIfAborted();
    throw logAndRedact(error, parts);
  };

  async function* guarded(items: AsyncIterable<unknown>): AsyncIterable<unknown> {
    try {
      for await (const item of items) {
        ended.signal.throwIfAborted();
        yield item;
      }
      // The peer must not take an aborted stream for a complete one.
      ended.signal.throwIfAborted();
    } catch (error) {
      fail(error);
    } finally {
      release();
    }
  }

  try {
    const replies = served.handler(input, context);
    return Symbol.asyncIterator in replies ? guarded(replies) : replies.catch(fail).finally(release);
  } catch (error) {
    release();
    return fail(error);
  }
}

/** Holds a request until a handshake has ended. The peer may send one before that. */
export function serveLater(
  parts: Pick<SideParts, 'served' | 'onError'>,
  admitted: Promise<{ readonly peer: LinkPeer | undefined }>,
  name: string,
  input: unknown,
  signal: AbortSignal,
): Replies | undefined {
  async function* later(): AsyncIterable<unknown> {
    const { peer } = await untilAborted(admitted, signal);
    const replies = peer && serve(parts, peer, name, input, signal);
    if (replies !== undefined && Symbol.asyncIterator in replies) yield* replies;
    else yield replies;
  }
  return parts.served.has(name) ? later() : undefined;
}
