/**
 * PBFT (Castro & Liskov, OSDI '99; TOCS 2002) as a state machine: `step(state, input, now) → effects`.
 *
 * Intuition: a primary orders requests, and two rounds of votes make that order survive the primary's failure.
 * A round ends when a quorum agrees. Any two quorums share an honest replica, which never votes for two different
 * things. When the primary stalls, the next one starts from what a quorum has prepared, which includes everything
 * that may have been decided.
 *
 * Invariants, with at most f malicious replicas:
 * - Agreement: no two honest replicas execute different batches at one sequence.
 * - Durability: an honest replica persists each vote before sending it, so a restart never changes its votes.
 * - Liveness: once messages arrive in time, every request of an honest client is executed.
 * - Bounds: every collection in the state has a limit, and the work for one input is bounded.
 *
 * No clock, randomness, timer or I/O. `state` is changed in place; equal states and inputs give equal effects.
 */
import type { NodeId } from '../../base/identity/node-id.ts';
import { noteDecisions, onCheckpoint, resumeCheckpoints } from './checkpoints.ts';
import type { Effect, Input, Now } from './effects.ts';
import { witness } from './evidence.ts';
import { executeReady, onFetchBatch, onRequest } from './execution.ts';
import { isValidator, primaryOf } from './group.ts';
import {
  adoptReProposals,
  onBatch,
  onCommit,
  onCommitted,
  onPrePrepare,
  onPrepare,
  propose,
  resumeCommits,
} from './normal-case.ts';
import { fillToCheckpoint, sliceCost } from './pacing.ts';
import { onRead } from './reads.ts';
import { armSuspicion, epochEnd, executedBy, isBusy, isSilent, type ReplicaState, type Turn } from './state.ts';
import { onStatus, tick } from './status.ts';
import { clockSeq, onClock } from './timekeeping.ts';
import { onCatchUp, onFetched, onFetchState, onStatePart, onStored } from './transfer.ts';
import type { Accepted } from './validate.ts';
import {
  checkViewTimeout,
  onCertifiedBatch,
  onNewView,
  onTimed,
  onUnreachable,
  onViewChange,
  resumeStepDown,
  resumeViewChange,
} from './view-change.ts';

/** Handles one input. The driver must carry out the effects in order, as effects.ts describes. */
export function step(state: ReplicaState, input: Input, now: Now): Effect[] {
  const turn: Turn = { state, now, effects: [], spent: 0 };
  if (input.type === 'start') onStart(turn);
  else if (input.type === 'message') onMessage(turn, input.accepted);
  else if (input.type === 'unreachable') onUnreachable(turn, input.peer);
  else if (input.type === 'timed') onTimed(turn, input);
  else if (input.type === 'stored') onStored(turn, input);
  else if (input.type === 'fetched') onFetched(turn, input, input.isComplete);
  else if (input.type === 'fill') fillToCheckpoint(state);
  else if (input.type === 'note') noteDecisions(turn);
  else if (input.type === 'congestion') state.isCongested = input.isCongested;
  advance(turn);
  checkViewTimeout(turn);
  if (state.statusAt <= now.monotonicMs) tick(turn);
  advance(turn);
  setAlarm(turn);
  return turn.effects;
}

/** Resumes steps for which the previous run had enough votes. Other validators resend their own votes. */
function onStart(turn: Turn): void {
  const { state, now } = turn;
  state.viewSince = now.monotonicMs;
  state.progressAt = now.monotonicMs;
  state.statusAt = now.monotonicMs;
  // The replica may have crashed after entering a new view but before voting for its proposals.
  adoptReProposals(turn);
  resumeCommits(turn);
  resumeCheckpoints(turn);
  resumeViewChange(turn);
  resumeStepDown(turn);
}

function onMessage(turn: Turn, accepted: Accepted): void {
  const { from, message } = accepted;
  noteHeard(turn, from);
  witness(turn, message);
  switch (message.type) {
    case 'request':
      onRequest(turn, from, message);
      break;
    case 'prePrepare':
      onPrePrepare(turn, message);
      break;
    case 'prepare':
      onPrepare(turn, message);
      break;
    case 'commit':
      onCommit(turn, message);
      break;
    case 'checkpoint':
      onCheckpoint(turn, message);
      break;
    case 'viewChange':
      onViewChange(turn, message);
      break;
    case 'newView':
      onNewView(turn, message);
      break;
    case 'status':
      onStatus(turn, from, message);
      break;
    case 'fetchBatch':
      onFetchBatch(turn, from, message);
      break;
    case 'batch':
      onCertifiedBatch(turn, message.seq, message.batch);
      onBatch(turn, message.seq, message.batch);
      break;
    case 'committed':
      onCommitted(turn, from, message);
      break;
    case 'catchUp':
      onCatchUp(turn, message, accepted);
      break;
    case 'fetchState':
      onFetchState(turn, from, message);
      break;
    case 'statePart':
      if (message.seq === clockSeq) onClock(turn, from, message);
      else onStatePart(turn, from, message.part, message.seq, message.bytes);
      break;
    case 'read':
      onRead(turn, from, message);
      break;
    case 'reply':
    case 'readReply':
      break; // For clients.
  }
}

function noteHeard(turn: Turn, from: NodeId): void {
  const { state, now } = turn;
  const peer = state.peers.get(from);
  if (peer === undefined) return;
  if (isSilent(turn, from) && isValidator(state.group, from)) {
    // An outage has ended. Answers to the peer were probably lost, so the next one need not wait.
    peer.answered = '';
    state.pace.measureFrom = now.monotonicMs;
  }
  peer.heardAt = now.monotonicMs;
  if (state.lostSince !== undefined && from === primaryOf(state.group, state.view)) state.lostSince = undefined;
}

/** Execution makes room for proposals, and in a group of one a proposal is decided at once. */
function advance(turn: Turn): void {
  do propose(turn);
  while (executeReady(turn));
  const { state } = turn;
  const waiting = state.pending.count > 0 || state.log.highest > executedBy(state);
  const working = state.active && !state.suspecting && (waiting || epochEnd(state) !== Number.POSITIVE_INFINITY);
  if (working) armSuspicion(turn);
}

/** Sets the single alarm to the earliest deadline. */
function setAlarm(turn: Turn): void {
  const { state, now, effects } = turn;
  const soon = now.monotonicMs + state.options.statusIntervalMs;
  if (state.statusAt > soon && isBusy(state)) state.statusAt = soon;
  const viewDue = state.suspecting ? undefined : state.active ? state.suspectAt : state.newViewDue;
  // More batches may be ready. They wait until the driver has done its other work.
  const resumeAt = turn.spent >= sliceCost ? now.monotonicMs : state.statusAt;
  const atMs = Math.min(resumeAt, viewDue ?? Number.POSITIVE_INFINITY);
  if (atMs === state.wakeAt && atMs > now.monotonicMs) return;
  state.wakeAt = atMs;
  effects.push({ type: 'wake', atMs });
}
