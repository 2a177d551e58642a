/**
 * Which validators reply when they execute a request.
 *
 * Intuition: where no validator lies (f = 0), one reply is enough, and a client that is a validator gets it soonest from
 * its own replica. The others reply only if that replica may be late. Nothing but speed depends on this: every validator
 * answers a repeated request.
 */
import type { NodeId } from '../../base/identity/node-id.ts';
import { transitTimeOf } from './adaptive-timeout.ts';
import { isValidator, primaryOf } from './group.ts';
import type { Turn } from './state.ts';

/** Returns true if the client can do without this replica's reply to a request in the batch `seq`. */
export function answersItself(turn: Turn, client: NodeId, seq: number): boolean {
  const { group, view, self, log } = turn.state;
  if (group.f > 0 || client === self || !isValidator(group, client) || lags(turn, client, seq)) return false;
  if (log.slots.get(seq)?.commits.has(client) === true) return true;
  // Its disk may be slow. A backup need not see the vote of another, and leaves that to the primary.
  const primary = primaryOf(group, view);
  return self !== primary && client !== primary;
}

/** Returns true if the validator's last status lacks a batch that it should have reported as executed by now. */
function lags({ state, now }: Turn, validator: NodeId, seq: number): boolean {
  const first = state.log.slots.get(Math.min(seq, (state.peers.get(validator)?.executed ?? 0) + 1));
  const dueMs = state.options.statusIntervalMs + 2 * transitTimeOf(state);
  return first === undefined || now.monotonicMs - first.acceptedAt > dueMs;
}
