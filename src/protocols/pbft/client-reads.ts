/** A client's reads. They go to all validators at once, and are ordered if no quorum agrees. */
import type { NodeId } from '../../node-id.ts';
import type { ClientInput } from './client-contract.ts';
import { agreed, type ClientTurn, patienceOf, settle, silentSince } from './client-state.ts';
import { quorumOf, weakQuorumOf } from './group.ts';
import { digestOf, type ReadReply } from './messages.ts';

export function startRead(turn: ClientTurn, input: Extract<ClientInput, { type: 'read' }>): void {
  const { state, now } = turn;
  const { id, query, ordered } = input;
  if (state.reads.size >= state.options.maxQueued) {
    settle(turn, id, { kind: 'overloaded' });
    return;
  }
  const number = state.nextRead++;
  const { deadlineMs, readTimeoutMs } = state.options;
  const deadline = now + (input.timeoutMs ?? deadlineMs);
  // A read with no ordered fallback gets the whole timeout.
  const orderAt = ordered === undefined ? deadline : Math.min(deadline, now + patienceOf(state, readTimeoutMs));
  state.reads.set(number, { number, id, ordered, replies: new Map(), since: now, deadline, orderAt });
  turn.effects.push({ type: 'send', to: state.group.validators, message: { type: 'read', number, query } });
}

export function onReadReply(turn: ClientTurn, from: NodeId, { number, result }: ReadReply): void {
  const { state } = turn;
  const read = state.reads.get(number);
  if (read === undefined) return;
  read.replies.set(from, digestOf(result));
  const needed = read.ordered === undefined ? weakQuorumOf(state.group) : quorumOf(state.group);
  if (!agreed(read.replies, from, needed)) return;
  state.reads.delete(number);
  settle(turn, read.id, { kind: 'result', result: { ok: true, value: result } });
}

/** Fails reads that have timed out, and orders reads that found no quorum. */
export function expireReads(turn: ClientTurn): void {
  const { state, now } = turn;
  for (const [number, { id, since, deadline, orderAt, ordered }] of state.reads) {
    if (now < orderAt) continue;
    state.reads.delete(number);
    if (ordered === undefined || now >= deadline) {
      settle(turn, id, { kind: 'unsent', silent: silentSince(turn, since) });
    } else state.queue.push({ id, operation: ordered, since, deadline });
  }
}
