/**
 * Leaves a view whose primary has stalled, and enters the next with everything that may have been committed
 * (OSDI '99 section 4.4; liveness: section 4.5.2).
 *
 * Replicas leave a view by agreement. A replica that times out announces its suspicion, but stays in the view until a
 * quorum suspects too. So one replica that is cut off from the primary can neither disrupt the others nor drop out of
 * the view permanently. (In the papers a replica leaves alone; TigerBeetle requires a quorum, as here.)
 *
 * A replica withdraws its suspicion when the cause is gone. Otherwise several replicas that were cut off together
 * would end the view on their return. A replica joins the view changes of f + 1 others at once, since one of them is
 * honest and had a quorum.
 *
 * Liveness: some of the n − f honest replicas may have decided with the help of malicious ones that then fall silent.
 * If f + 1 have decided, the others learn the decision from them. Otherwise more than f are stuck and keep suspecting.
 * A replica joins f + 1 others that have suspected for longer than its first timeout, so eventually all suspect.
 * (With f = 0, one replica that has decided is enough for the others, and a single suspicion is not joined.)
 *
 * Invariants: a view change is on disk before it is sent, and after it nothing is accepted in an earlier view.
 * A view change includes everything prepared above the stable checkpoint, from any view.
 */

import type { NodeId } from '../../base/identity/node-id.ts';
import { isTooSlow, noteTrip } from './adaptive-timeout.ts';
import type { Timing } from './effects.ts';
import { encodeMessage, newViewBody, viewChangeBody } from './encoding.ts';
import { isValidator, primaryOf, quorumOf, weakQuorumOf } from './group.ts';
import { slotAt } from './log.ts';
import {
  type Batch,
  bodyBytes,
  type NewView,
  nullBatch,
  type PreparedCertificate,
  type Status,
  type ViewChange,
} from './messages.ts';
import { adoptReProposals, signProposal } from './normal-case.ts';
import { passOn, resetForNewView, waitingSince } from './pending.ts';
import { persist } from './persistence.ts';
import { planNewView } from './re-proposals.ts';
import {
  broadcast,
  clearSuspicion,
  epochEnd,
  executedBy,
  hasSteppedDown,
  inWindow,
  isPrimary,
  isSilent,
  peerOf,
  type ReplicaState,
  report,
  send,
  type Turn,
  timeoutOf,
  votes,
} from './state.ts';
import { reach } from './transfer.ts';

/** The most requests that a backup forwards to a new primary at once. */
const maxRelayed = 64;
/** The timeout for votes, as a multiple of the timeout for the primary. */
const voteTimeouts = 3;
/** How long a report of a slow primary lasts, in minimum timeouts. */
const slowTimeouts = 10;
/** The most batches requested from one author of a view change at once. */
const maxAskedBatches = 16;

/** Suspects the primary if it is too slow, or if a request or the new view has timed out. */
export function checkViewTimeout(turn: Turn): void {
  const { state, now } = turn;
  if (state.suspecting || !votes(state)) return;
  if (!state.active) {
    if (state.newViewDue !== undefined && now.monotonicMs >= state.newViewDue) suspect(turn);
    return;
  }
  if (isTooSlow(state.pace)) {
    suspect(turn);
    return;
  }
  if (state.suspectAt === undefined || now.monotonicMs < state.suspectAt) return;
  const due = viewDeadline(state);
  if (due <= now.monotonicMs) suspect(turn);
  else state.suspectAt = due === Number.POSITIVE_INFINITY ? undefined : due;
}

/**
 * Returns when this replica times out waiting for the primary, or for f + 1 others to withdraw their suspicion.
 * A proposal that lacks votes gets more time: the network may have slowed, and another primary would wait too.
 * It still times out, because a malicious primary may have sent it to too few replicas.
 */
function viewDeadline(state: ReplicaState): number {
  const { proposal, votes: requests } = waitingSince(state.pending);
  const mustEnd = epochEnd(state) !== Number.POSITIVE_INFINITY && executedBy(state) < epochEnd(state);
  const primary = Math.min(proposal, mustEnd ? state.progressAt : Number.POSITIVE_INFINITY);
  const voters = Math.min(requests, votingSince(state));
  const timeoutMs = timeoutOf(state);
  const votesMs = Math.min(voteTimeouts * timeoutMs, state.options.maxTimeoutMs);
  const primaryEnds = Math.max(primary, state.viewSince) + timeoutMs;
  return Math.min(primaryEnds, Math.max(voters, state.viewSince) + votesMs, untimelyDeadline(state), joinsAt(state));
}

/** Returns when this replica joins the suspicion of f + 1 others. This wait does not double, as theirs already has. */
const joinsAt = (state: ReplicaState): number => (state.othersSince ?? Number.POSITIVE_INFINITY) + timeoutOf(state, 1);

/** Returns when the wait ends for the first undecided proposal whose time this replica rejects. */
function untimelyDeadline(state: ReplicaState): number {
  for (let seq = executedBy(state) + 1; seq <= state.log.highest; seq++) {
    const slot = state.log.slots.get(seq);
    if (slot?.untimely?.view === state.view && slot.committed === undefined) return slot.untimelyDeadline;
  }
  return Number.POSITIVE_INFINITY;
}

/** Returns since when the next proposal of this view has been waiting for votes. */
function votingSince(state: ReplicaState): number {
  for (let seq = executedBy(state) + 1; seq <= state.log.highest; seq++) {
    const slot = state.log.slots.get(seq);
    if (slot?.proposal?.view === state.view) return Math.max(slot.acceptedAt, state.progressAt);
  }
  return Number.POSITIVE_INFINITY;
}

/** Withdraws a suspicion whose cause is gone. */
export function withdrawSuspicion({ state, now }: Turn): void {
  if (!state.suspecting || !state.active || state.lostSince !== undefined) return;
  if (now.monotonicMs < state.slowUntil) return;
  const isForGood = isTooSlow(state.pace) || hasSteppedDown(state) || stepsDown(state);
  if (!isForGood && viewDeadline(state) > now.monotonicMs) state.suspecting = false;
}

/** Returns true if the primary itself wants to leave the view. */
const stepsDown = (state: ReplicaState): boolean =>
  (state.peers.get(primaryOf(state.group, state.view))?.suspects ?? -1) >= state.view;

/** Suspects an unreachable primary until it sends a message again. Ending the view still takes a quorum. */
export function onUnreachable(turn: Turn, peer: NodeId): void {
  const { state, now } = turn;
  if (!votes(state) || primaryOf(state.group, state.view) !== peer) return;
  state.lostSince ??= now.monotonicMs;
  if (!state.suspecting) suspect(turn);
}

/** Suspects a slow primary for long enough that the other backups can come to the same result. */
export function onTimed(turn: Turn, { isSlow, tripMs }: Timing): void {
  const { state, now } = turn;
  if (quorumOf(state.group) <= 2) noteTrip(state.pace, tripMs);
  if (!isSlow || !votes(state) || !state.active) return;
  state.slowUntil = now.monotonicMs + slowTimeouts * state.options.requestTimeoutMs;
  if (!state.suspecting) suspect(turn);
}

/** Asks for a view change if this replica is a restarted primary that may have lost proposals. */
export function resumeStepDown(turn: Turn): void {
  const { state } = turn;
  if (hasSteppedDown(state) && state.active && votes(state) && !state.suspecting) suspect(turn);
}

function suspect(turn: Turn): void {
  turn.state.suspecting = true;
  turn.state.statusAt = turn.now.monotonicMs;
  considerLeaving(turn);
}

/** Records whether a peer wants to leave its view, which counts toward leaving this replica's view. */
export function noteView(turn: Turn, from: NodeId, status: Status): void {
  const { state } = turn;
  if (status.epoch !== state.group.epoch || !isValidator(state.group, from) || !votes(state)) return;
  peerOf(turn, from).suspects = status.suspects ? status.view : status.view - 1;
  // Do not wait for a primary that steps down. A malicious primary that does so only ends its own view.
  if (stepsDown(state) && state.active && !state.suspecting) suspect(turn);
  considerLeaving(turn);
}

/** Leaves the view if a quorum wants to, counting this replica. Eventually joins the suspicion of f + 1 others. */
function considerLeaving(turn: Turn): void {
  const { state, now } = turn;
  let wanting = 0;
  for (const id of state.group.validators) {
    const announced = (state.viewChanges.get(id)?.view ?? 0) - 1;
    const said = id === state.self ? (state.suspecting ? state.view : -1) : (state.peers.get(id)?.suspects ?? -1);
    if (Math.max(announced, said) >= state.view) wanting++;
  }
  if (wanting >= quorumOf(state.group)) {
    startViewChange(turn, state.view + 1);
    return;
  }
  const others = wanting - (state.suspecting ? 1 : 0);
  const weak = weakQuorumOf(state.group);
  if (weak === 1 || others < weak) state.othersSince = undefined;
  else if (state.active) {
    // They may have been cut off until now, and may withdraw their suspicion once they have caught up.
    state.othersSince ??= now.monotonicMs;
    state.suspectAt = Math.min(state.suspectAt ?? Number.POSITIVE_INFINITY, joinsAt(state));
  } else if (!state.suspecting) suspect(turn);
}

/** Stops working in the current view, and sends a view change for `view`. */
function startViewChange(turn: Turn, view: number): void {
  const { state } = turn;
  if (view <= state.view || !votes(state)) return;
  // A primary that has exited or resigned is no sign of a short timeout. A deploy would double it once for each host.
  const isVacated = state.active && (state.lostSince !== undefined || stepsDown(state) || hasSteppedDown(state));
  if (!isVacated) state.attempt++;
  state.view = view;
  state.active = false;
  clearSuspicion(state);
  for (const slot of state.log.slots.values()) slot.awaiting = undefined;
  const prepared: PreparedCertificate[] = [];
  for (let seq = state.log.low + 1; seq <= state.log.highest; seq++) {
    const certificate = state.log.slots.get(seq)?.certificate;
    if (certificate !== undefined) prepared.push(certificate);
  }
  const { epoch } = state.group;
  const content = { epoch, view, replica: state.self, checkpoint: state.stable.proof, prepared };
  const body = viewChangeBody(content);
  const signature = state.sign(bodyBytes(state.context.groupId, 'viewChange', body));
  const change: ViewChange = { type: 'viewChange', ...content, signature, body };
  const bytes = encodeMessage(change);
  persist(turn, { kind: 'viewChange', epoch, seq: 0, view, bytes });
  broadcast(turn, change);
  // The new primary needs this message. If it is unreachable, the failed send reveals that at once.
  const primary = primaryOf(state.group, view);
  if (isSilent(turn, primary)) send(turn, primary, change);
  state.viewChanges.set(state.self, change);
  report(turn, { kind: 'view', view, primary, active: false });
  afterViewChange(turn);
}

export function onViewChange(turn: Turn, change: ViewChange): void {
  const { state } = turn;
  if (change.epoch !== state.group.epoch || change.replica === state.self) return;
  const known = state.viewChanges.get(change.replica);
  if (known !== undefined && known.view >= change.view) return;
  if (change.view < state.view || (change.view === state.view && state.active)) return;
  state.viewChanges.set(change.replica, change);
  afterViewChange(turn);
}

function afterViewChange(turn: Turn, asked = 0): void {
  const { state, now } = turn;
  if (!votes(state)) return;
  joinOthers(turn);
  considerLeaving(turn);
  if (state.active) return;
  // The new primary's timeout starts only once a quorum has arrived (section 4.5.2). Replicas in later views count too:
  // they do not resend their view changes for this view, and without them it may never begin.
  const arrived = [...state.viewChanges.values()].filter(({ view }) => view >= state.view);
  if (arrived.length < quorumOf(state.group)) return;
  state.newViewDue ??= now.monotonicMs + timeoutOf(state);
  const forThis = changesFor(state);
  if (isPrimary(state) && forThis.length >= quorumOf(state.group)) beginWhenAble(turn, forThis, asked);
}

/** Resumes a view change after a restart. If one replica is a quorum, no message would trigger the new view. */
export function resumeViewChange(turn: Turn): void {
  if (!turn.state.active) afterViewChange(turn);
}

/**
 * Begins the view from this primary's own view change, and from others whose certified batches it holds.
 * A malicious replica can present a valid certificate for a batch that all others have dropped. A view that proposed
 * that batch would wait for it forever, and so would the next. Honest replicas hold the batches that they certify,
 * so fetching from them yields a quorum.
 */
function beginWhenAble(turn: Turn, changes: readonly ViewChange[], asked: number): void {
  const { state } = turn;
  const own = changes.filter(({ replica }) => replica === state.self);
  const others = changes.filter((one) => one.replica !== state.self && missingBatches(state, one).length === 0);
  const usable = [...own, ...others];
  if (own.length > 0 && usable.length >= quorumOf(state.group)) beginView(turn, usable.slice(0, quorumOf(state.group)));
  else askForCertified(turn, asked);
}

function missingBatches(state: ReplicaState, change: ViewChange): PreparedCertificate[] {
  return change.prepared.filter(({ seq, digest }) => {
    const wanted = inWindow(state, seq) && digest !== nullBatch.digest;
    return wanted && !state.log.slots.get(seq)?.batches.has(digest);
  });
}

/** Requests certified batches from the authors of view changes, except the first `asked`. Repeated with each status. */
export function askForCertified(turn: Turn, asked = 0): void {
  const { state } = turn;
  if (state.active || !isPrimary(state) || !votes(state)) return;
  for (const change of changesFor(state)) {
    for (const { seq, digest } of missingBatches(state, change).slice(asked, maxAskedBatches)) {
      send(turn, change.replica, { type: 'fetchBatch', seq, digest });
    }
  }
}

/** Stores a fetched batch if a view change certifies it, since the new view may be waiting for it. */
export function onCertifiedBatch(turn: Turn, seq: number, batch: Batch): void {
  const { state } = turn;
  if (state.active || !isPrimary(state) || !inWindow(state, seq)) return;
  const certified = changesFor(state).some(({ prepared }) => {
    return prepared.some((one) => one.seq === seq && one.digest === batch.digest);
  });
  if (!certified) return;
  const { batches } = slotAt(state.log, seq);
  // A new batch makes room for one more request. If each answer repeated all requests, they would multiply.
  const asked = maxAskedBatches - (batches.has(batch.digest) ? 0 : 1);
  batches.set(batch.digest, batch);
  afterViewChange(turn, asked);
}

/** Joins the highest view that f + 1 others have reached. One of them is honest, and had a quorum to leave. */
function joinOthers(turn: Turn): void {
  const { state } = turn;
  const ahead = [...state.viewChanges.values()].map(({ view }) => view).filter((view) => view > state.view);
  const target = ahead.sort((a, b) => b - a)[weakQuorumOf(state.group) - 1];
  if (target !== undefined) startViewChange(turn, target);
}

/** Returns the view changes for the current view, in the group's order. */
function changesFor(state: ReplicaState): ViewChange[] {
  const changes = state.group.validators.map((id) => state.viewChanges.get(id));
  return changes.filter((change) => change?.view === state.view) as ViewChange[];
}

function beginView(turn: Turn, viewChanges: readonly ViewChange[]): void {
  const { state } = turn;
  const { proposals } = planNewView(viewChanges);
  const { epoch } = state.group;
  const signed = proposals.map(({ seq, digest }) => {
    return { seq, digest, signature: signProposal(turn, seq, digest).signature };
  });
  const content = { epoch, view: state.view, replica: state.self, viewChanges, proposals: signed };
  const body = newViewBody(content);
  const signature = state.sign(bodyBytes(state.context.groupId, 'newView', body));
  enterView(turn, { type: 'newView', ...content, signature, body }, true);
}

/** Enters a new view. validate.ts has already checked its view changes and proposals. */
export function onNewView(turn: Turn, message: NewView): void {
  const { state } = turn;
  if (message.epoch !== state.group.epoch || message.replica === state.self || !votes(state)) return;
  if (message.view < state.view || (message.view === state.view && state.active)) return;
  enterView(turn, message, false);
}

function enterView(turn: Turn, message: NewView, announce: boolean): void {
  const { state, now } = turn;
  const { epoch, view } = message;
  const bytes = encodeMessage(message);
  persist(turn, { kind: 'newView', epoch, seq: 0, view, bytes });
  if (announce) broadcast(turn, message);
  setView(state, message);
  state.viewSince = now.monotonicMs;
  state.progressAt = now.monotonicMs;
  resetForNewView(state.pending, now.monotonicMs);
  state.statusAt = now.monotonicMs;
  const primary = primaryOf(state.group, view);
  report(turn, { kind: 'view', view, primary, active: true });
  // The message proves the view's starting checkpoint. Make it stable if this replica has the state; else fetch it.
  reach(turn, { proof: planNewView(message.viewChanges).checkpoint, succession: state.succession });
  adoptReProposals(turn);
  if (!announce) for (const request of passOn(state.pending, maxRelayed, now.monotonicMs)) send(turn, primary, request);
}

/** The part of entering a view that recovery repeats. */
export function setView(state: ReplicaState, message: NewView): void {
  const { checkpoint, proposals } = planNewView(message.viewChanges);
  state.view = message.view;
  state.active = true;
  state.clock = undefined;
  clearSuspicion(state);
  state.newView = message;
  state.reProposed = new Map(proposals.map(({ seq, digest }) => [seq, digest]));
  state.viewFloor = checkpoint.head.seq + proposals.length;
  state.nextSeq = state.viewFloor + 1;
  for (const [id, change] of state.viewChanges) if (change.view <= message.view) state.viewChanges.delete(id);
  for (const slot of state.log.slots.values()) slot.awaiting = undefined;
}
