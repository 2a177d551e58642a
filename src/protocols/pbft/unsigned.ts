/**
 * Requests and pre-prepares without signatures, where no validator lies (f = 0). The channel proves who sent a message,
 * and a validator is believed when it passes one on. The group id stands in place of the signature, so the message
 * still counts in no other group.
 *
 * Invariants:
 * - No unsigned message starts before `Application.allowsUnsigned`. Until then it may be taken for a forgery.
 * - With f > 0 no unsigned request is pending, so an honest validator never proposes or forwards one.
 *
 * A client signs until a validator invites it not to, and signs every retry. So a validator may drop any unsigned
 * request. Both forms have the same session and number, and so run once.
 */
import type { NodeId } from '../../base/identity/node-id.ts';
import { type Group, isValidator } from './group.ts';
import { isUnsigned, type Request } from './messages.ts';
import { removeWhere } from './pending.ts';
import { answer, type ReplicaState, type Turn, votes } from './state.ts';

export const omitsSignatures = ({ group, replicated }: ReplicaState): boolean =>
  group.f === 0 && replicated.application.allowsUnsigned === true;

/** Returns false for an unsigned request that this replica must not believe, or could not pass on. */
export function takesRequest(state: ReplicaState, from: NodeId, request: Request): boolean {
  if (!isUnsigned(request, state.context)) return true;
  if (from === request.client) return omitsSignatures(state);
  return state.group.f === 0 && isValidator(state.group, from);
}

/** Tells a client that has signed that it need not. No request has number 0, so this reply answers none. */
export function inviteUnsigned(turn: Turn, from: NodeId, request: Request): void {
  const { state } = turn;
  const { client } = request;
  if (from !== client || isUnsigned(request, state.context) || !omitsSignatures(state) || !votes(state)) return;
  const { group, view, context } = state;
  answer(turn, client, {
    type: 'reply',
    client,
    session: 0,
    number: 0,
    epoch: group.epoch,
    view,
    result: context.groupId,
  });
}

/** Call it before entering the epoch of `next`. Unsigned requests stay only if no epoch on the way has liars. */
export function dropUnsigned({ group, pending, context }: ReplicaState, next: Group): void {
  if (next.f > 0 || next.epoch > group.epoch + 1) removeWhere(pending, (request) => isUnsigned(request, context));
}
