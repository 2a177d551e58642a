/** A client's reads. They go to all validators at once, and are ordered if no quorum agrees. The proof is in reads.ts. */
import type { NodeId } from '../../base/identity/node-id.ts';
import type { ClientInput } from './client-contract.ts';
import {
  agreed,
  type ClientTurn,
  complete,
  type OutstandingRead,
  retryTimeoutOf,
  silentSince,
} from './client-state.ts';
import { quorumOf, weakQuorumOf } from './group.ts';
import type { ReadReply } from './messages.ts';

export function startRead(turn: ClientTurn, input: Extract<ClientInput, { type: 'read' }>): void {
  const { state, now } = turn;
  const { id, query, ordered } = input;
  if (state.reads.size >= state.options.maxQueued) {
    complete(turn, id, { kind: 'overloaded' });
    return;
  }
  const number = state.nextRead++;
  const deadline = now + (input.timeoutMs ?? state.options.deadlineMs);
  const read: OutstandingRead = { number, id, query, ordered, replies: new Map(), since: now, deadline, dueAt: now };
  state.reads.set(number, read);
  ask(turn, read);
}

function ask({ state, now, effects }: ClientTurn, read: OutstandingRead): void {
  const { number, query, ordered, since, deadline } = read;
  const { readTimeoutMs, retryMs } = state.options;
  // A read that cannot be ordered is repeated, at intervals that double.
  const shortestMs = ordered === undefined ? Math.max(retryMs, now - since) : readTimeoutMs;
  read.dueAt = Math.min(deadline, now + retryTimeoutOf(state, shortestMs, deadline - now));
  effects.push({ type: 'send', to: state.group.validators, message: { type: 'read', number, query } });
}

/** Puts the open reads to the validators of a new epoch. Answers of different epochs never add up to a quorum. */
export function restartReads(turn: ClientTurn): void {
  for (const read of turn.state.reads.values()) {
    read.replies.clear();
    ask(turn, read);
  }
}

export function onReadReply(turn: ClientTurn, from: NodeId, { number, epoch, result }: ReadReply): void {
  const { state } = turn;
  const read = state.reads.get(number);
  // A replica in an earlier epoch lacks writes. In a later epoch, the quorum is not the one that this client knows.
  if (read === undefined || epoch !== state.group.epoch) return;
  const needed = read.ordered === undefined ? weakQuorumOf(state.group) : quorumOf(state.group);
  if (!agreed(read.replies, from, result, needed)) return;
  state.reads.delete(number);
  complete(turn, read.id, { kind: 'result', result: { ok: true, value: result } });
}

/** Fails reads that have timed out. Orders or repeats those that found no quorum. */
export function expireReads(turn: ClientTurn): void {
  const { state, now } = turn;
  for (const read of state.reads.values()) {
    const { number, id, since, deadline, dueAt, ordered } = read;
    if (now < dueAt) continue;
    if (now >= deadline) {
      state.reads.delete(number);
      complete(turn, id, { kind: 'unsent', silent: silentSince(turn, since) });
    } else if (ordered !== undefined) {
      state.reads.delete(number);
      state.queue.push({ id, operation: ordered, since, deadline });
    } else ask(turn, read);
  }
}
