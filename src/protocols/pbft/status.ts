/**
 * Retransmission on demand (TOCS 2002 section 5.2). Replicas report what they have, and a replica that has more sends
 * what is missing. Nothing else is sent twice. Any message may be lost, and the group still converges.
 */
import type { NodeId } from '../../base/identity/node-id.ts';
import { transitTimeOf } from './adaptive-timeout.ts';
import { fetchMissing } from './execution.ts';
import { isValidator, primaryOf } from './group.ts';
import type { Slot } from './log.ts';
import { emptyStatus, type Message, type Status, slotBits, statusSlots } from './messages.ts';
import { expireStrays, passOn } from './pending.ts';
import { catchUpFor } from './proof-records.ts';
import {
  answer,
  answerTimeOf,
  broadcast,
  executedBy,
  isBusy,
  isPrimary,
  isSilent,
  peerOf,
  type ReplicaState,
  send,
  type Turn,
} from './state.ts';
import { guideToAsk, latestOf } from './succession.ts';
import { tellClock } from './timekeeping.ts';
import { askForParts, reach } from './transfer.ts';
import { askForCertified, noteView, withdrawSuspicion } from './view-change.ts';

/** The most requests forwarded to the primary with each status. */
const maxRelayed = 16;
/** The most decisions reported to a lagging replica at once. */
const maxClaims = 64;

/** Returns how many batches this replica lags behind, according to the last status of at least one honest peer. */
export function behind(state: ReplicaState): number {
  const { group, self, peers } = state;
  const others = group.validators.flatMap((id) => (id === self ? [] : [peers.get(id)?.executed ?? 0]));
  const sure = others.sort((a, b) => b - a)[group.f] ?? 0;
  return Math.max(0, sure - executedBy(state));
}

/** Runs the periodic work: sends the status, and repeats unanswered requests. */
export function tick(turn: Turn): void {
  const { state, now } = turn;
  const { statusIntervalMs, idleStatusMs } = state.options;
  expireStrays(state.pending, now.monotonicMs);
  state.statusAt = now.monotonicMs + (isBusy(state) ? statusIntervalMs : idleStatusMs);
  withdrawSuspicion(turn);
  if (state.context.succession !== state.succession || state.walk !== undefined) pursueLatest(turn);
  if (state.walk === undefined) broadcastStatus(turn);
  fetchMissing(turn);
  askForCertified(turn);
  askForParts(turn);
  passRequestsOn(turn);
}

/** Asks for the next page of proofs. After the last, it turns to the latest validators, and fetches their first state. */
function pursueLatest(turn: Turn): void {
  const { state, now } = turn;
  const { succession } = state.context;
  const { epoch, validators } = latestOf(succession);
  const guide = guideToAsk(state, now.monotonicMs);
  if (guide !== undefined) send(turn, guide, emptyStatus(epoch));
  const proof = succession.proofs.at(-1);
  if (state.walk !== undefined) state.statusAt = Math.min(state.statusAt, state.walk.askAt);
  else if (proof !== undefined && epoch > state.group.epoch) {
    for (const peer of validators) if (!isValidator(state.group, peer)) send(turn, peer, statusOf(state));
    reach(turn, { proof, succession });
  }
}

/**
 * Sends the status. Silent validators get it only occasionally: messages queue up on a dead link, and would all arrive
 * together when it recovers.
 */
function broadcastStatus(turn: Turn): void {
  const { state, now } = turn;
  const to = state.group.validators.filter((id) => {
    if (id === state.self) return false;
    const peer = peerOf(turn, id);
    if (isSilent(turn, id) && now.monotonicMs - peer.toldAt < state.options.idleStatusMs) return false;
    peer.toldAt = now.monotonicMs;
    return true;
  });
  if (to.length === 0) return;
  tellClock(turn, to);
  turn.effects.push({ type: 'send', to, message: statusOf(state) });
}

/** Forwards requests to the primary. If it is suspected, all validators get them, so that all come to suspect it. */
function passRequestsOn(turn: Turn): void {
  const { state, now } = turn;
  if (!state.active || (isPrimary(state) && !state.suspecting)) return;
  const primary = primaryOf(state.group, state.view);
  const afterMs = state.suspecting ? 0 : transitTimeOf(state);
  for (const request of passOn(state.pending, maxRelayed, now.monotonicMs, state.suspecting, afterMs)) {
    if (state.suspecting) broadcast(turn, request);
    else send(turn, primary, request);
  }
}

function statusOf(state: ReplicaState): Status {
  const { group, view, active } = state;
  // A replica that is far behind needs the latest checkpoint, but not the proofs that it has or can do without.
  const { epoch: latest } = latestOf(state.context.succession);
  if (latest > group.epoch + 1) return emptyStatus(latest - 1);
  const executed = executedBy(state);
  const slots: number[] = [];
  for (let seq = executed + 1; seq <= Math.min(executed + statusSlots, state.log.highest); seq++) {
    const slot = state.log.slots.get(seq);
    slots.push(slot === undefined ? 0 : bitsOf(slot, view));
  }
  const viewChanges = [...state.viewChanges.values()].filter((change) => change.view === view);
  return {
    type: 'status',
    epoch: group.epoch,
    view,
    active,
    suspects: state.suspecting,
    stable: state.log.low,
    executed,
    viewChanges: viewChanges.map(({ replica }) => replica),
    slots,
  };
}

function bitsOf(slot: Slot, view: number): number {
  let bits = 0;
  if (slot.proposal?.view === view) bits |= slotBits.proposal;
  if (slot.commitView === view) bits |= slotBits.prepared;
  if (slot.committed !== undefined) bits |= slotBits.committed;
  return bits;
}

/** A message that another replica is missing. */
interface Retransmission {
  readonly message: Message;
  /** True for a large message that only one replica needs to send. */
  readonly isLarge: boolean;
}

/**
 * Sends the messages that the peer is missing. A peer that repeats the same status is answered less and less often:
 * either the answer is still in flight, or its messages queued up on a dead link. Large messages come from the primary
 * first, then from the next validator if that did not help, and so on.
 */
export function onStatus(turn: Turn, from: NodeId, status: Status): void {
  const { state, now } = turn;
  const isReport = !mayBeQuery(state, status);
  if (isReport) noteView(turn, from, status);
  if (!isValidator(state.group, from)) sendOwnStatus(turn, from, status.epoch > state.group.epoch);
  const peer = peerOf(turn, from);
  if (isReport) peer.executed = status.executed;
  if (isReport && isValidator(state.group, from) && isValidator(state.group, state.self)) peer.statuses += 1;
  const about = `${status.epoch}/${status.view}/${status.active}/${status.stable}/${status.executed}`;
  const repeats = about === peer.answered ? peer.repeats + 1 : 0;
  const pauseMs =
    repeats === 0 ? state.options.statusGapMs : answerTimeOf(state) * (2 ** Math.min(repeats - 1, 4) - 0.5);
  if (now.monotonicMs - peer.answeredAt < pauseMs) return;
  const lacks = status.epoch > state.group.epoch ? [] : [...missingMessages(turn, from, status, repeats)];
  const { validators } = state.group;
  const { length } = validators;
  const placeAfterPrimary = (validators.indexOf(state.self) - (state.view % length) + length) % length;
  // This node's own client may be asking for proofs.
  const reply = status.epoch < state.group.epoch ? answer : send;
  for (const { message, isLarge } of lacks) if (!isLarge || repeats >= placeAfterPrimary) reply(turn, from, message);
  peer.answeredAt = now.monotonicMs;
  peer.answered = lacks.length === 0 ? '' : about;
  peer.repeats = repeats;
}

/**
 * Returns true if the status may come from the peer's client, which asks for the validators with an empty status each
 * time it retries. Such a status must not withdraw the suspicion of the peer's replica.
 * In a group that has done nothing yet, an empty status is what replicas send.
 */
function mayBeQuery(state: ReplicaState, { view, suspects, executed, slots }: Status): boolean {
  const isEmpty = view === 0 && !suspects && executed === 0 && slots.length === 0;
  return isEmpty && (state.view > 0 || executedBy(state) > 0);
}

/**
 * Answers a peer that is not a validator of this epoch: a client looking for its validators, or a validator of a later
 * epoch (`isAhead`). A newcomer answers the latter too, because it knows only the founders, which may all be gone.
 * Its answer shows the peer what it is missing.
 */
function sendOwnStatus(turn: Turn, from: NodeId, isAhead: boolean): void {
  const { state, now } = turn;
  const peer = peerOf(turn, from);
  const isOurs = isAhead || isValidator(state.group, state.self);
  if (!isOurs || state.walk !== undefined || now.monotonicMs - peer.toldAt < state.options.statusGapMs) return;
  peer.toldAt = now.monotonicMs;
  send(turn, from, statusOf(state));
}

function* missingMessages(turn: Turn, from: NodeId, status: Status, repeats: number): Generator<Retransmission> {
  const { state } = turn;
  if (status.stable < state.log.low || status.epoch < state.group.epoch) {
    const message = catchUpFor(state, status.epoch);
    if (message !== undefined) yield { message, isLarge: false };
  }
  if (status.epoch < state.group.epoch) return;
  for (const [seq, message] of state.ownCheckpoints) if (seq > status.stable) yield { message, isLarge: false };
  if (isValidator(state.group, from)) yield* missingOfView(state, status);
  yield* missingOfSlots(turn, from, status, repeats);
}

function* missingOfView(state: ReplicaState, status: Status): Generator<Retransmission> {
  const isBehind = status.view < state.view || (status.view === state.view && !status.active);
  if (!isBehind) return;
  if (state.active) {
    if (state.newView !== undefined) yield { message: state.newView, isLarge: true };
    return;
  }
  const own = state.viewChanges.get(state.self);
  const isMissing = status.view < state.view || !status.viewChanges.includes(state.self);
  if (own !== undefined && isMissing) yield { message: own, isLarge: false };
}

/**
 * Yields only a `committed` claim for a decided slot: f + 1 claims prove the decision, and the peer fetches the batch.
 * If that does not help, too few replicas have decided. The peer then gets the votes, as for an undecided slot.
 */
function* missingOfSlots(
  { state, now }: Turn,
  from: NodeId,
  status: Status,
  repeats: number,
): Generator<Retransmission> {
  const isTogether = status.view === state.view && status.active && state.active && isValidator(state.group, from);
  const transitMs = transitTimeOf(state);
  for (let index = 0; index < maxClaims; index++) {
    const seq = status.executed + 1 + index;
    const slot = state.log.slots.get(seq);
    // A proposal accepted just now is still in flight. Resending it would double the traffic of a busy group.
    if (slot === undefined || now.monotonicMs - slot.acceptedAt < transitMs) continue;
    const bits = status.slots[index] ?? 0;
    const { committed } = slot;
    if (isTogether && index < statusSlots && (committed === undefined || repeats > 0))
      yield* missingOfSlot(state, slot, bits);
    if (committed !== undefined && (bits & slotBits.committed) === 0) {
      yield { message: { type: 'committed', epoch: state.group.epoch, seq, digest: committed }, isLarge: false };
    }
  }
}

function* missingOfSlot(state: ReplicaState, slot: Slot, bits: number): Generator<Retransmission> {
  const { proposal, seq } = slot;
  if (proposal?.view !== state.view) return;
  const { epoch, view, digest } = proposal;
  const batch = slot.batches.get(digest);
  if ((bits & slotBits.proposal) === 0 && batch !== undefined) {
    yield { message: { ...proposal, type: 'prePrepare', batch }, isLarge: true };
  }
  const prepare = slot.prepares.get(state.self);
  if ((bits & slotBits.prepared) === 0 && prepare?.view === view) yield { message: prepare, isLarge: false };
  // A replica that knows the decision asks for no more prepares, so it may never prepare. Its vote may be needed all the
  // same, and is safe: no other batch can be decided in this slot.
  const mayVote = slot.commitView === view || slot.committed === digest;
  if ((bits & slotBits.committed) === 0 && mayVote) {
    yield { message: { type: 'commit', epoch, view, seq, digest, replica: state.self }, isLarge: false };
  }
}
