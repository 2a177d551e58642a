/** The errors of operations, as they leave one side of a link and enter the other. Pure. */
import { agentOfRun } from '../../../../base/access/owned-ids.ts';
import { redacted } from '../../../../base/access/redact.ts';
import { type ErrorData, isQuorateError, QuorateError } from '../../../../base/errors.ts';
import { hubName } from '../../../../base/links/links.ts';
import { describeThrown, reviveThrown, type Thrown, thrownIn } from '../../../../base/thrown.ts';
import { handlerFailed } from '../../../../protocols/messaging/outcome.ts';

/** The agent or the run that an operation names. */
export type Target = { readonly agent?: unknown; readonly id?: unknown; readonly method?: unknown };

/** The fields of an error's data that tell a caller whether to wait. They reveal no names. */
const obstacles = ['what', 'hosts'];
const accepted = [...obstacles, 'reason', 'retryAfterMs', 'afterMs', 'state', 'limit', 'most', 'issues', 'fields'];

export const peerInWords = (peer: string): string => (peer === hubName ? 'the hub' : `the site '${peer}'`);

/** Returns the fields of `data` with these names, and its `id` if that is a run of the target. */
function picked(data: ErrorData, names: readonly string[], { agent, id }: Target): ErrorData {
  const run = data['id'];
  const isOfTarget = typeof run === 'string' && (run === id || (agent !== undefined && agentOfRun(run) === agent));
  return Object.fromEntries(
    Object.entries(data).filter(([name]) => names.includes(name) || (name === 'id' && isOfTarget)),
  );
}

/** What the application has thrown stays whole. An error of the mesh is redacted, as for a client. */
export function errorForPeer(error: unknown, target: Target): Thrown {
  const shown = redacted(error);
  if (!isQuorateError(error) || !isQuorateError(shown)) return describeThrown(shown);
  const data = { ...shown.data, ...picked(error.data, obstacles, target) };
  const head = describeThrown(new QuorateError(shown.code, shown.message, data));
  return shown.cause === undefined ? head : { ...head, cause: causeForPeer(describeThrown(error.cause), target) };
}

function causeForPeer(thrown: Thrown, target: Target): Thrown {
  const error = reviveThrown(thrown);
  if (isQuorateError(error) && error.data['reason'] !== 'declined') return nestedForPeer(error, target);
  const { cause, errors } = thrown;
  return {
    ...thrown,
    ...(cause && { cause: causeForPeer(cause, target) }),
    ...(errors && { errors: errors.map((one) => causeForPeer(one, target)) }),
  };
}

/** Redacts a mesh error that a handler has rethrown. Its text is always dropped, as it may name any agent. */
function nestedForPeer(error: QuorateError, target: Target): Thrown {
  const { message } = redacted(new QuorateError('HANDLER_FAILED', '', {}, { cause: error }));
  const data = picked(error.data, [...obstacles, 'reason', 'retryAfterMs', 'state', 'limit', 'most'], target);
  const head = describeThrown(new QuorateError(error.code, message, data));
  const hasThrown = (error.code === 'HANDLER_FAILED' || error.code === 'WORKFLOW_FAILED') && error.cause !== undefined;
  return hasThrown ? { ...head, cause: causeForPeer(describeThrown(error.cause), target) } : head;
}

/** Returns an error that speaks only of the target, whatever the peer has sent. */
export function errorFromPeer(peer: string, sent: unknown, target: Target): QuorateError {
  const error = reviveThrown(thrownIn(sent));
  const { agent, id, method = '' } = target;
  const { message, cause } = error;
  if (isQuorateError(error, 'HANDLER_FAILED') && typeof agent === 'string' && cause !== undefined)
    return handlerFailed(agent, `${method}`, cause);
  const lacksHost = isQuorateError(error) && error.data['hosts'] === 0;
  const why = lacksHost ? 'No node hosts its kind. Check the id, or start a host there.' : message;
  const isUnoffered = peer !== hubName && isQuorateError(error) && error.data['reason'] === 'not-granted';
  const hint = isUnoffered ? " A site opens its agents in 'link.offer', and never a method in 'serverOnly'." : '';
  const text = `For '${agent ?? id}', ${peerInWords(peer)} answers: ${why}${hint}`;
  const about = { link: peer, ...(agent === undefined ? { id } : { agent }) };
  if (!isQuorateError(error)) return new QuorateError('UNKNOWN_OUTCOME', text, about);
  // Code on this side would take `STOPPED` for the end of its own mesh.
  if (error.code === 'STOPPED') return new QuorateError('UNKNOWN_OUTCOME', text, { ...about, reason: 'stopped' });
  return new QuorateError(error.code, text, { ...picked(error.data, accepted, target), ...about }, { cause });
}
