/**
 * Executes committed batches in order, without gaps, exactly once. Sends replies to clients, and answers reads that
 * were waiting for a sequence.
 */
import type { NodeId } from '../../node-id.ts';
import { noteAgreed } from './agreed-time.ts';
import { makeCheckpoint } from './checkpoints.ts';
import { isValidator, primaryOf } from './group.ts';
import type { Slot } from './log.ts';
import {
  type Batch,
  type FetchBatch,
  nullBatch,
  type Read,
  type ReadReply,
  type Reply,
  type Request,
} from './messages.ts';
import { admit, hasFilled, passOnNow, settle } from './pending.ts';
import { executeBatch } from './replicated.ts';
import { standingOf } from './sessions.ts';
import {
  answerTimeOf,
  armSuspicion,
  executedBy,
  isPrimary,
  parametersOf,
  type ReplicaState,
  report,
  send,
  type Turn,
} from './state.ts';

/** Executes all batches that are ready. Returns true if it executed any. */
export function executeReady(turn: Turn): boolean {
  const { state, now } = turn;
  let last: Slot | undefined;
  let next = state.log.slots.get(executedBy(state) + 1);
  while (next?.committed !== undefined) {
    const batch = next.committed === nullBatch.digest ? nullBatch : next.batches.get(next.committed);
    if (batch === undefined) {
      fetchMissing(turn);
      break;
    }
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

function run(turn: Turn, batch: Batch): void {
  const { state, now } = turn;
  const seq = executedBy(state) + 1;
  const results = executeBatch(state.replicated, batch, parametersOf(state));
  settle(state.pending, batch.requests, state.replicated.sessions, parametersOf(state), now.monotonicMs);
  state.progressAt = now.monotonicMs;
  if (batch.requests.length > 0) easeUp(turn);
  for (const { request, result } of results) reply(turn, request, result);
  report(turn, { kind: 'executed', seq, digest: batch.digest, time: state.replicated.time, results });
  if (seq % parametersOf(state).checkpointInterval === 0) makeCheckpoint(turn);
}

/** A view must work for this many `requestTimeoutMs` before one doubling of the timeout is undone. */
const easingTurns = 20;

function easeUp({ state, now }: Turn): void {
  const since = Math.max(state.easedAt, state.viewSince);
  if (state.attempt === 0 || !state.active) return;
  if (now.monotonicMs - since < easingTurns * state.options.requestTimeoutMs) return;
  state.attempt--;
  state.easedAt = now.monotonicMs;
}

function reply(turn: Turn, { client, session, number }: Request, result: Uint8Array): void {
  const { group, view } = turn.state;
  answer(turn, client, { type: 'reply', client, session, number, epoch: group.epoch, view, result });
}

/** Sends to a client. Unlike `send`, also to this node itself: a validator is a client of its own group. */
function answer(turn: Turn, client: NodeId, message: Reply | ReadReply): void {
  turn.effects.push({ type: 'send', to: [client], message });
}

/**
 * Handles a request from its client, or forwarded by another replica. If it was already executed, the client gets the
 * cached reply, but a peer that replays it gets none. Otherwise it is queued, and a backup forwards it to the primary.
 */
export function onRequest(turn: Turn, from: NodeId, request: Request): void {
  const { state, now } = turn;
  const standing = standingOf(state.replicated.sessions, request, parametersOf(state));
  if (standing.kind === 'answered') {
    if (from === request.client) reply(turn, request, standing.result);
    return;
  }
  // A request for an unknown session is ordered only if its client sent it: other peers could replay it forever.
  if (standing.kind === 'unknown-session' && from !== request.client) return;
  // Forwarded requests have more room: each backup may hold a window of them, and blames the primary if it drops one.
  const isForwarded = from !== request.client && isValidator(state.group, from);
  const windows = isForwarded ? state.group.validators.length : 1;
  if (request.operation.kind !== 'open' && hasFilled(state.pending, request.client, windows, parametersOf(state)))
    return;
  if (!admit(state.pending, request, standing, state.options, now.monotonicMs)) return;
  armSuspicion(turn);
  const known = standing.kind === 'fresh' && from === request.client;
  if (!known || !state.active || isPrimary(state)) return;
  if (passOnNow(state.pending, request, now.monotonicMs)) send(turn, primaryOf(state.group, state.view), request);
}

/**
 * Handles a read without ordering it. The client accepts a result that a quorum of replicas agree on. Each replica
 * answers only after it has executed everything that it voted to commit.
 *
 * A write acknowledged before the read began has a quorum of commit votes, and two quorums share an honest replica.
 * That replica's answer includes the write, and all the other answers must match it.
 *
 * Writes still need only f + 1 replies. The optimisation of OSDI '99 section 5.1.3 needs more, which lets a primary
 * block them (arXiv 2107.11144). If a read finds no quorum, its client orders it instead.
 */
export function onRead(turn: Turn, from: NodeId, read: Read): void {
  const { state } = turn;
  const waiting = { from, read, after: state.promised };
  if (waiting.after <= executedBy(state)) answerRead(turn, from, read);
  else if (state.reads.length < state.options.maxWaitingReads || makeRoom(state, from)) state.reads.push(waiting);
}

/** Drops the newest waiting read of the client that has the most, if it has more than `client` would. */
function makeRoom({ reads }: ReplicaState, client: NodeId): boolean {
  const own = reads.filter(({ from }) => from === client).length;
  if (own * 2 >= reads.length) return false; // The usual case in a flood, and much cheaper than grouping.
  const [most = []] = [...Map.groupBy(reads, ({ from }) => from).values()].sort((a, b) => b.length - a.length);
  const newest = most.length > own + 1 ? most.at(-1) : undefined;
  if (newest !== undefined) reads.splice(reads.indexOf(newest), 1);
  return newest !== undefined;
}

function answerRead(turn: Turn, to: NodeId, read: Read): void {
  const { state } = turn;
  let result: Uint8Array;
  try {
    result = state.replicated.application.query(read.query, to);
  } catch {
    return; // The query gets no quorum. Its client then orders it, and it fails at every replica.
  }
  if (result.length > parametersOf(state).maxResultBytes) return;
  answer(turn, to, { type: 'readReply', number: read.number, epoch: state.group.epoch, result });
}

export function answerWaitingReads(turn: Turn): void {
  const { state } = turn;
  if (state.reads.length === 0) return;
  const executed = executedBy(state);
  const ready = state.reads.filter((waiting) => waiting.after <= executed);
  state.reads = state.reads.filter((waiting) => waiting.after > executed);
  for (const { from, read } of ready) answerRead(turn, from, read);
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
    if (now.monotonicMs - slot.fetchedAt < answerTimeOf(state)) continue;
    const from = holders(state, slot);
    slot.fetchedAt = now.monotonicMs;
    const holder = from[slot.fetches++ % from.length];
    if (holder !== undefined) send(turn, holder, { type: 'fetchBatch', seq, digest: wanted });
  }
}

/** The most batches requested at once, so that responses do not pile up. */
const maxFetches = 8;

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
