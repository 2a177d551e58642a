/**
 * Executes committed batches in order, without gaps, exactly once. Sends replies to clients, and answers reads that
 * were waiting for a sequence.
 */

import type { NodeId } from '../../base/identity/node-id.ts';
import { backoffDelay } from '../../base/runtime/backoff.ts';
import { makeCheckpoint } from './checkpoints.ts';
import { encodeMessage } from './encoding.ts';
import { isValidator, primaryOf } from './group.ts';
import type { Slot } from './log.ts';
import { type Batch, type FetchBatch, type Message, nullBatch, type Request } from './messages.ts';
import { batchesToCheckpoint, noteExecuted, sliceCost } from './pacing.ts';
import { admit, hasFilled, passOnNow, removeExecuted } from './pending.ts';
import { needVotes, persist } from './persistence.ts';
import { answerWaitingReads } from './reads.ts';
import { executeBatch } from './replicated.ts';
import { answersItself } from './replies.ts';
import { requestStatus } from './sessions.ts';
import {
  answer,
  answerTimeOf,
  armSuspicion,
  executedBy,
  isPrimary,
  parametersOf,
  type ReplicaState,
  report,
  send,
  type Turn,
  votes,
} from './state.ts';
import { noteAgreed } from './timekeeping.ts';
import { inviteUnsigned, takesRequest } from './unsigned.ts';

/** Executes the batches that are ready, or as many as one input may. Returns true if it executed any. */
export function executeReady(turn: Turn): boolean {
  const { state, now } = turn;
  if (state.isDamaged || state.isCongested) return false;
  let last: Slot | undefined;
  let next = state.log.slots.get(executedBy(state) + 1);
  while (next?.committed !== undefined && turn.spent < sliceCost) {
    const batch = next.committed === nullBatch.digest ? nullBatch : next.batches.get(next.committed);
    if (batch === undefined) {
      fetchMissing(turn);
      break;
    }
    if (next.proposal?.digest !== batch.digest) persistLearnt(turn, next.seq, batch);
    needVotes(state.records, next);
    run(turn, batch);
    // The timestamp of an old batch does not reflect the current time.
    const isOld = next.seq <= Math.max(state.viewFloor, state.readFromLog);
    // An outage can hold up the votes. Counting from now would set this replica's clock back by that time.
    const seenAt = next.proposal?.digest === batch.digest ? next.acceptedAt : now.monotonicMs;
    if (!isOld && !next.byClaims) noteAgreed(state, batch, seenAt);
    last = next;
    next = state.log.slots.get(executedBy(state) + 1);
  }
  if (last === undefined) return false;
  // A replica that is catching up asks for more at once, instead of waiting for its next status.
  if (last.byClaims && next?.committed === undefined) state.statusAt = now.monotonicMs;
  answerWaitingReads(turn);
  return true;
}

/**
 * Persists a decided batch whose proposal this replica missed. A restart would fetch it again, but a mesh that is
 * recovered from this log alone would lose everything after the gap.
 */
function persistLearnt(turn: Turn, seq: number, batch: Batch): void {
  const { epoch } = turn.state.group;
  const { digest } = batch;
  const message: Message =
    digest === nullBatch.digest ? { type: 'committed', epoch, seq, digest } : { type: 'batch', seq, batch };
  const { view } = turn.state;
  persist(turn, { kind: 'proposal', epoch, seq, view, bytes: encodeMessage(message) });
}

function run(turn: Turn, batch: Batch): void {
  const { state, now } = turn;
  const seq = executedBy(state) + 1;
  const results = executeBatch(state.replicated, batch, parametersOf(state));
  turn.spent += noteExecuted(state, batch, state.replicated.work);
  removeExecuted(state.pending, batch.requests, state.replicated.sessions, parametersOf(state), now.monotonicMs);
  state.progressAt = now.monotonicMs;
  if (batch.requests.length > 0) decayBackoff(turn);
  for (const { request, result } of votes(state) ? results : []) {
    if (!answersItself(turn, request.client, seq)) reply(turn, request, result);
  }
  report(turn, { kind: 'executed', seq, digest: batch.digest, batch, time: state.replicated.time, results });
  if (seq % parametersOf(state).checkpointInterval === 0) makeCheckpoint(turn);
  // A checkpoint writes all changed pages at once. Ending the input lets the driver write most of them in slices first.
  if (batchesToCheckpoint(state) === 1 && state.replicated.application.isSnapshotSlow === true) turn.spent += sliceCost;
}

/** A view must work for this many `requestTimeoutMs` before one doubling of the timeout is undone. */
const timeoutsPerDecay = 20;

function decayBackoff({ state, now }: Turn): void {
  const since = Math.max(state.decayedAt, state.viewSince);
  if (state.attempt === 0 || !state.active) return;
  if (now.monotonicMs - since < timeoutsPerDecay * state.options.requestTimeoutMs) return;
  state.attempt--;
  state.decayedAt = now.monotonicMs;
}

function reply(turn: Turn, { client, session, number }: Request, result: Uint8Array): void {
  const { group, view } = turn.state;
  answer(turn, client, { type: 'reply', client, session, number, epoch: group.epoch, view, result });
}

/**
 * Handles a request from its client, or forwarded by another replica. If it was already executed, the client gets the
 * cached reply, but a peer that replays it gets none. Otherwise it is queued, and a backup forwards it to the primary.
 */
export function onRequest(turn: Turn, from: NodeId, request: Request): void {
  const { state, now } = turn;
  if (!takesRequest(state, from, request)) return;
  inviteUnsigned(turn, from, request);
  const status = requestStatus(state.replicated.sessions, request, parametersOf(state));
  if (status.kind === 'answered') {
    if (from !== request.client) return;
    // A refusal of the taken incarnation comes first, so that the client's next try is above it.
    if (status.taken !== undefined) reply(turn, { ...request, number: status.taken }, status.result);
    reply(turn, request, status.result);
    return;
  }
  // A request for an unknown session is ordered only if its client sent it: other peers could replay it forever.
  if (status.kind === 'unknown-session' && from !== request.client) return;
  // Forwarded requests have more room: each backup may hold a window of them, and blames the primary if it drops one.
  const isForwarded = from !== request.client && isValidator(state.group, from);
  const windows = isForwarded ? state.group.validators.length : 1;
  if (request.operation.kind !== 'open' && hasFilled(state.pending, request.client, windows, parametersOf(state)))
    return;
  if (!admit(state.pending, request, status, state.options, now.monotonicMs)) return;
  armSuspicion(turn);
  const known = status.kind === 'fresh' && from === request.client;
  if (!known || !state.active || isPrimary(state)) return;
  if (passOnNow(state.pending, request, now.monotonicMs)) send(turn, primaryOf(state.group, state.view), request);
}

/**
 * Fetches batches of which only the digest is known: committed ones, and those that a new view proposes again.
 * Asks one node at a time, and tries the next if it does not answer.
 */
export function fetchMissing(turn: Turn): void {
  const { state, now } = turn;
  let asked = 0;
  for (let seq = state.log.low + 1; seq <= state.log.highest && asked < maxFetches; seq++) {
    const slot = state.log.slots.get(seq);
    const wanted = slot && missingDigest(state, slot);
    if (slot === undefined || wanted === undefined) continue;
    asked++;
    const from = holders(state, slot);
    // On a narrow link the answer may be queued behind others. Asking again and again would fill the link with copies.
    const quietSince = slot.fetches === 0 ? slot.fetchedAt : Math.max(slot.fetchedAt, state.progressAt);
    const doublings = Math.min(maxDoublings, Math.floor(slot.fetches / (from.length + 1)));
    if (now.monotonicMs - quietSince < backoffDelay(doublings, answerTimeOf(state))) continue;
    slot.fetchedAt = now.monotonicMs;
    const holder = from[slot.fetches++ % from.length];
    if (holder !== undefined) send(turn, holder, { type: 'fetchBatch', seq, digest: wanted });
  }
}

/** The most batches requested at once, so that responses do not pile up. */
const maxFetches = 8;
/** The wait for a batch doubles whenever all its holders were asked in vain, up to this many times. */
const maxDoublings = 3;

function missingDigest(state: ReplicaState, slot: Slot): string | undefined {
  const { committed, awaiting } = slot;
  const decided = slot.seq > executedBy(state) ? committed : undefined;
  for (const digest of [decided, awaiting?.digest]) {
    if (digest !== undefined && digest !== nullBatch.digest && !slot.batches.has(digest)) return digest;
  }
  return undefined;
}

/** Returns the validators that claim to have the batch, or else all, the primary first. Any may be malicious. */
function holders(state: ReplicaState, slot: Slot): NodeId[] {
  const digest = missingDigest(state, slot);
  const said = [...slot.claims].filter(([, claim]) => claim === digest).map(([id]) => id);
  const { validators } = state.group;
  const first = state.view % validators.length;
  const everybody = [...validators.slice(first), ...validators.slice(0, first)];
  return (said.length > 0 ? said : everybody).filter((id) => id !== state.self);
}

/** Sends a batch to a peer that names its sequence and digest. */
export function onFetchBatch(turn: Turn, from: NodeId, { seq, digest }: FetchBatch): void {
  const batch = turn.state.log.slots.get(seq)?.batches.get(digest);
  if (batch !== undefined) send(turn, from, { type: 'batch', seq, batch });
}
