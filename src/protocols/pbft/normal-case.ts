/**
 * The three phases within one view (OSDI '99 section 4.2). The primary orders a batch with a pre-prepare.
 * Prepares ensure that no other batch can be prepared in that slot and view. Commits ensure that every later view
 * keeps the batch.
 *
 * Invariants:
 * - A replica accepts one proposal per (view, sequence): only in the current view, only inside the window, and only
 *   if it has the batch. So a certificate implies that enough honest replicas hold the batch.
 * - A proposal is persisted before its prepare is sent, and a certificate before its commit is sent.
 *   Only the primary's own pre-prepare may be sent before it is on disk. A primary that restarts gives up its view,
 *   so it never proposes twice in one slot.
 * - After a new-view message, the sequences that it covers get exactly its proposals. Fresh proposals go above them.
 */
import type { NodeId } from '../../base/identity/node-id.ts';
import { noteProposalDelay, noteRound, noteWithheld } from './adaptive-timeout.ts';
import type { LogRecord } from './effects.ts';
import { encodeCertificate, encodeMessage } from './encoding.ts';
import { preparesNeededBy, primaryOf, quorumOf, weakQuorumOf } from './group.ts';
import { dropUnneededBatches, type Slot, slotAt } from './log.ts';
import {
  type Batch,
  type Commit,
  type Committed,
  type Digest,
  makeBatch,
  nullBatch,
  type PrePrepare,
  type Prepare,
  type PreparedCertificate,
  type Proposal,
  proposalBytes,
  type Request,
} from './messages.ts';
import { costOfRequest, isOverdrawn, needsFiller, sliceCost } from './pacing.ts';
import { admit, longestWait, markProposed, restartThrottledWaits, takeRequests } from './pending.ts';
import { overtakable, persist, persistVote } from './persistence.ts';
import { requestStatus } from './sessions.ts';
import {
  armSuspicion,
  broadcast,
  epochEnd,
  executedBy,
  hasSteppedDown,
  highWatermark,
  inWindow,
  isPrimary,
  parametersOf,
  type ReplicaState,
  send,
  type Turn,
  toleranceOf,
  votes,
} from './state.ts';
import { isTimely, knowsTime, proposedTime } from './timekeeping.ts';
import { omitsSignatures } from './unsigned.ts';

/**
 * Proposes batches while requests are pending and there is room in flight. After an idle period, the first request is
 * proposed at once. Under load, requests accumulate while `maxInFlight` batches are in flight, so batches grow.
 * If a commit is slow, the next batch does not wait for it.
 */
export function propose(turn: Turn): void {
  const { state } = turn;
  if (!state.active || !isPrimary(state) || hasSteppedDown(state)) return;
  state.nextSeq = Math.max(state.nextSeq, state.log.low + 1, state.viewFloor + 1);
  while (state.nextSeq <= highWatermark(state)) {
    const batch = nextBatch(turn);
    if (batch === undefined) return;
    const seq = state.nextSeq++;
    accept(turn, slotAt(state.log, seq), signProposal(turn, seq, batch.digest), batch, true);
  }
}

function nextBatch(turn: Turn): Batch | undefined {
  const { state, now } = turn;
  const isOpen = hasRoom(turn);
  let cost = 0;
  const isFull = (request: Request): boolean => {
    cost += costOfRequest(request);
    return cost >= sliceCost && state.replicated.application.isIncremental === true;
  };
  const mayTake = isOpen && !isOverdrawn(state) && knowsTime(state, now);
  const requests = mayTake ? takeRequests(state.pending, parametersOf(state), isFull) : [];
  if (requests.length > 0) {
    const { time, dateOffset } = proposedTime(state, now);
    return makeBatch(time, requests, dateOffset);
  }
  // If a change of validators is decided and no requests are pending, null batches fill the rest of the epoch.
  return needsFiller(state) || (isOpen && epochEnd(state) !== Number.POSITIVE_INFINITY) ? nullBatch : undefined;
}

function hasRoom({ state, now }: Turn): boolean {
  const { maxInFlight, statusIntervalMs } = state.options;
  const executed = executedBy(state);
  if (state.nextSeq - executed <= maxInFlight) return true;
  const last = state.log.slots.get(state.nextSeq - 1);
  if (last === undefined || now.monotonicMs - last.acceptedAt < statusIntervalMs) return false;
  // The commit is slow. Propose more, unless the volume in flight is the cause.
  let bytes = 0;
  for (let seq = executed + 1; seq < state.nextSeq; seq++) {
    const slot = state.log.slots.get(seq);
    bytes += slot?.batches.get(slot.proposal?.digest ?? '')?.bytes.length ?? 0;
  }
  return bytes < parametersOf(state).maxBatchBytes / 4;
}

/** Makes a proposal of this primary in the current view, signed unless the group needs no signature. */
export function signProposal(turn: Turn, seq: number, digest: Digest): Proposal {
  const { state } = turn;
  const epoch = state.group.epoch;
  const { groupId } = state.context;
  const signature = omitsSignatures(state)
    ? groupId
    : state.sign(proposalBytes(groupId, 'prePrepare', epoch, state.view, seq, digest));
  return { epoch, view: state.view, seq, digest, replica: state.self, signature };
}

export function onPrePrepare(turn: Turn, message: PrePrepare): void {
  const { state } = turn;
  if (message.epoch !== state.group.epoch || message.view !== state.view || !state.active) return;
  if (!inWindow(state, message.seq) || !votes(state)) return;
  const slot = slotAt(state.log, message.seq);
  if (slot.proposal?.view === message.view) return;
  const { batch } = message;
  if (batch === undefined || isPrimary(state)) return;
  if (slot.committed !== undefined && slot.committed !== message.digest) return;
  if (!mayFill(turn, slot, message, batch)) return;
  measurePrimary(turn, message, batch);
  accept(turn, slot, message, batch, false);
}

/** Records whether the primary proposed this batch late, or withheld its vote for an earlier batch. */
function measurePrimary({ state, now }: Turn, { seq }: PrePrepare, batch: Batch): void {
  if (withholdsVotes(state, seq)) {
    noteWithheld(state.pace);
    return;
  }
  const waitedMs = longestWait(state.pending, batch.requests, now.monotonicMs);
  // A full batch indicates overload, which is not the primary's fault.
  const cost = batch.requests.reduce((sum, request) => sum + costOfRequest(request), 0);
  const isFull = batch.requests.length * 2 > parametersOf(state).maxBatchRequests || cost >= sliceCost;
  if (waitedMs === undefined || isFull) return;
  const service = { waitedMs, bytes: batch.bytes.length, tolerance: toleranceOf(state) };
  noteProposalDelay(state.pace, state.options.requestTimeoutMs, service);
}

/** An honest primary's vote for a proposal arrives well before it has made this many further proposals. */
const votesDueAfter = 16;

/** Returns true if the primary did not vote for its own proposal, so that the quorum needed the slowest backup. */
function withholdsVotes({ log, view, group }: ReplicaState, seq: number): boolean {
  const earlier = log.slots.get(seq - votesDueAfter);
  const isJudged = earlier?.committed !== undefined && !earlier.byClaims && earlier.proposal?.view === view;
  return isJudged && earlier.commits.get(primaryOf(group, view))?.view !== view;
}

/**
 * How long a backup waits for others to accept a proposal whose time it rejects, in minimum timeouts. This does not grow
 * with the other timeouts: a proposal that an outage made too old for all backups blocks its view for good.
 */
const untimelyTimeouts = 4;

/** Returns true if the current view allows this proposal in this slot. */
function mayFill(turn: Turn, slot: Slot, message: PrePrepare, batch: Batch): boolean {
  const { state, now } = turn;
  if (message.seq <= state.viewFloor) return state.reProposed.get(message.seq) === message.digest;
  if (message.digest === nullBatch.digest) return true;
  if (isTimely(state, batch, now, state.options.maxClockSkewMs)) return true;
  // The local clock may be wrong. If f + 1 replicas accept this time, counting the primary, one of them is honest.
  if (matchingPrepares(slot, message).length + 1 >= weakQuorumOf(state.group)) return true;
  if (slot.untimely?.view !== message.view) {
    slot.untimelyDeadline = now.monotonicMs + untimelyTimeouts * state.options.requestTimeoutMs;
    state.suspectAt = Math.min(state.suspectAt ?? now.monotonicMs, slot.untimelyDeadline);
  }
  slot.untimely = message;
  return false;
}

/** Returns the backups' prepares that match a proposal. */
function matchingPrepares(slot: Slot, { view, digest, replica }: Proposal): Prepare[] {
  return [...slot.prepares.values()].filter((prepare) => {
    return prepare.view === view && prepare.digest === digest && prepare.replica !== replica;
  });
}

/** Stores a proposal of the current view in its slot and votes for it. */
function accept(turn: Turn, slot: Slot, from: Proposal, batch: Batch, announce: boolean): void {
  const { state, now } = turn;
  const { epoch, view, seq, digest, replica, signature } = from;
  const proposal: Proposal = { epoch, view, seq, digest, replica, signature };
  slot.proposal = proposal;
  slot.acceptedAt = now.monotonicMs;
  slot.awaiting = undefined;
  slot.untimely = undefined;
  slot.batches.set(digest, batch);
  dropUnneededBatches(slot);
  const message: PrePrepare = { ...proposal, type: 'prePrepare', batch };
  // Sending before the sync lets the backups work in parallel with this disk. A restarted primary may have lost its
  // last proposal, and must not propose again. It detects a restart by a non-empty log, so its proposals wait
  // for the very first record.
  const early = announce && state.recorded;
  if (early) broadcast(turn, message, overtakable(state.records));
  const record: LogRecord = { kind: 'proposal', epoch, seq, view, bytes: encodeMessage(message) };
  if (state.recorded) persistVote(turn, record, slot);
  else persist(turn, record);
  state.recorded = true;
  // Keep the requests pending, so that the next primary can propose them again and a stall is detected.
  for (const request of batch.requests) {
    const status = requestStatus(state.replicated.sessions, request, parametersOf(state));
    if (status.kind === 'fresh') admit(state.pending, request, status, state.options, now.monotonicMs);
  }
  markProposed(state.pending, batch.requests);
  restartThrottledWaits(state.pending, batch.requests, parametersOf(state), now.monotonicMs);
  armSuspicion(turn);
  if (announce && !early) broadcast(turn, message);
  if (!isPrimary(state) && preparesNeededBy(state.group) > 0) votePrepare(turn, slot, proposal);
  checkPrepared(turn, slot);
}

function votePrepare(turn: Turn, slot: Slot, { epoch, view, seq, digest }: Proposal): void {
  const { self, sign, context } = turn.state;
  const signature = sign(proposalBytes(context.groupId, 'prepare', epoch, view, seq, digest));
  const prepare: Prepare = { type: 'prepare', epoch, view, seq, digest, replica: self, signature };
  slot.prepares.set(self, prepare);
  broadcast(turn, prepare);
}

/** Prepares may come before the pre-prepare, or before the new view: they wait in the slot. */
export function onPrepare(turn: Turn, message: Prepare): void {
  const { state } = turn;
  if (message.epoch !== state.group.epoch || !inWindow(state, message.seq)) return;
  const slot = slotAt(state.log, message.seq);
  const known = slot.prepares.get(message.replica);
  if (known !== undefined && known.view >= message.view) return;
  slot.prepares.set(message.replica, message);
  const { proposal, untimely } = slot;
  if (untimely?.view === message.view && untimely.digest === message.digest) onPrePrepare(turn, untimely);
  if (proposal?.view !== message.view) return;
  if (proposal.digest === message.digest) checkPrepared(turn, slot);
  else showProposal(turn, slot, proposal, message.replica);
}

/** Sends this replica's proposal to a peer that got a different one from the same primary. The pair is evidence. */
function showProposal(turn: Turn, slot: Slot, proposal: Proposal, to: NodeId): void {
  if (slot.shown.has(to)) return;
  slot.shown.add(to);
  send(turn, to, { ...proposal, type: 'prePrepare', batch: undefined });
}

/** prepared(m, v, n, i): the proposal, and enough matching prepares of other backups. */
function checkPrepared(turn: Turn, slot: Slot): void {
  const { state } = turn;
  const { proposal } = slot;
  if (proposal === undefined || proposal.view !== state.view || !state.active || slot.commitView >= proposal.view)
    return;
  const { epoch, view, seq, digest } = proposal;
  const needed = preparesNeededBy(state.group);
  const matching = matchingPrepares(slot, proposal);
  if (matching.length < needed) return;
  const prepares = matching.slice(0, needed).map(({ replica, signature }) => ({ replica, signature }));
  const certificate: PreparedCertificate = { view, seq, digest, signature: proposal.signature, prepares };
  slot.certificate = certificate;
  slot.commitView = view;
  if (seq > state.promised) state.promised = seq;
  if (needed > 0)
    persistVote(turn, { kind: 'prepared', epoch, seq, view, bytes: encodeCertificate(certificate) }, slot);
  slot.commits.set(state.self, { view, digest });
  sendCommit(turn, { type: 'commit', epoch, view, seq, digest, replica: state.self });
  checkCommitted(turn, slot, view, digest);
}

/**
 * Where two votes decide, each backup has enough with its own and the primary's, so only the primary needs a backup's.
 * Safety never depends on a message arriving. If the primary's vote fails, a status brings the others (status.ts).
 */
function sendCommit(turn: Turn, commit: Commit): void {
  const { state } = turn;
  if (quorumOf(state.group) > 2 || isPrimary(state)) broadcast(turn, commit);
  else send(turn, primaryOf(state.group, commit.view), commit);
}

export function onCommit(turn: Turn, message: Commit): void {
  const { state } = turn;
  if (message.epoch !== state.group.epoch || !inWindow(state, message.seq)) return;
  const slot = slotAt(state.log, message.seq);
  const known = slot.commits.get(message.replica);
  if (known !== undefined && known.view >= message.view) return;
  slot.commits.set(message.replica, { view: message.view, digest: message.digest });
  checkCommitted(turn, slot, message.view, message.digest);
}

/**
 * Decides the slot if a quorum of commits agree on digest and view, whatever view this replica is in. Enough honest
 * replicas then hold the certificate, so no later view can choose differently.
 */
function checkCommitted(turn: Turn, slot: Slot, view: number, digest: Digest): void {
  let matching = 0;
  for (const commit of slot.commits.values()) if (commit.view === view && commit.digest === digest) matching++;
  if (matching < quorumOf(turn.state.group)) return;
  if (slot.committed === undefined && slot.proposal?.view === view) learnPace(turn, slot);
  decide(slot, digest);
}

/** Records the time per network hop from proposal to commit. The primary also counts the hop of its pre-prepare. */
function learnPace({ state, now }: Turn, { acceptedAt }: Slot): void {
  const links = (preparesNeededBy(state.group) > 0 ? 2 : 1) + (isPrimary(state) ? 1 : 0);
  const isMeasured = state.group.validators.length > 1 && Number.isFinite(acceptedAt);
  if (isMeasured) noteRound(state.pace, (now.monotonicMs - acceptedAt) / links, now.monotonicMs, acceptedAt);
}

/** Rechecks commits after a restart. If one vote is a quorum, no further message would trigger the decision. */
export function resumeCommits(turn: Turn): void {
  for (const slot of turn.state.log.slots.values()) {
    if (slot.certificate !== undefined) checkCommitted(turn, slot, slot.commitView, slot.certificate.digest);
  }
}

/** Decides a slot once f + 1 validators claim that it was committed, since one of them is honest. */
export function onCommitted(turn: Turn, from: NodeId, { epoch, seq, digest }: Committed): void {
  const { state } = turn;
  if (epoch !== state.group.epoch || !inWindow(state, seq) || seq <= executedBy(state)) return;
  const slot = slotAt(state.log, seq);
  slot.claims.set(from, digest);
  if (slot.committed !== undefined) return;
  let matching = 0;
  for (const claim of slot.claims.values()) if (claim === digest) matching++;
  if (matching < weakQuorumOf(state.group)) return;
  decide(slot, digest);
  slot.byClaims = true;
}

function decide(slot: Slot, digest: Digest): void {
  if (slot.committed !== undefined && slot.committed !== digest) {
    throw new Error(
      `Two batches were committed as ${slot.seq}: ${slot.committed} and ${digest}. More validators are faulty than the group tolerates.`,
    );
  }
  slot.committed = digest;
}

/** Stores a fetched batch if the slot is waiting for its digest. */
export function onBatch(turn: Turn, seq: number, batch: Batch): void {
  const { state } = turn;
  const slot = state.log.slots.get(seq);
  if (slot === undefined) return;
  const { awaiting } = slot;
  if (slot.committed !== batch.digest && awaiting?.digest !== batch.digest) return;
  slot.batches.set(batch.digest, batch);
  const current = awaiting?.view === state.view && state.active && votes(state);
  if (current && awaiting.digest === batch.digest) accept(turn, slot, awaiting, batch, false);
}

/**
 * Accepts the proposals of the current new-view message that are inside the window and whose batches are available.
 * Called again after state transfer, when more of them fit (concord-bft #1177).
 */
export function adoptReProposals(turn: Turn): void {
  const { state } = turn;
  const { newView } = state;
  if (newView === undefined || !state.active || newView.view !== state.view || !votes(state)) return;
  for (const { seq, digest, signature } of newView.proposals) {
    if (!inWindow(state, seq)) continue;
    const slot = slotAt(state.log, seq);
    if (slot.proposal?.view === newView.view) continue;
    const { epoch, view, replica } = newView;
    const proposal: Proposal = { epoch, view, seq, digest, replica, signature };
    const batch = digest === nullBatch.digest ? nullBatch : slot.batches.get(digest);
    if (batch === undefined) slot.awaiting = proposal;
    else accept(turn, slot, proposal, batch, false);
  }
}
