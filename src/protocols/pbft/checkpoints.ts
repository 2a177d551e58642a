/**
 * Checkpoints and garbage collection (OSDI '99 section 4.3). At fixed intervals each replica signs the digest of its
 * state. A quorum of equal digests makes the checkpoint stable, and the log up to it is dropped.
 *
 * Invariants:
 * - The low watermark moves only to a state that this replica has on disk. Moving it on a proof alone would drop
 *   votes while perhaps no surviving replica holds the state. That includes the state which a snapshot refers to:
 *   the driver writes it while decisions go on in the second half of the window.
 * - A replica signs a checkpoint only after the executed batches are on disk. So every proof has f + 1 honest signers
 *   that can recompute the state after a crash. New views start from that state, and drop what came before.
 */
import type { NodeId } from '../../base/identity/node-id.ts';
import { encodeMessage, encodeStable, headDigest } from './encoding.ts';
import { type Group, isValidator, quorumOf } from './group.ts';
import { collectGarbage } from './log.ts';
import { type Checkpoint, type CheckpointProof, checkpointBytes, type Message } from './messages.ts';
import { resetForNewView } from './pending.ts';
import { persist } from './persistence.ts';
import { type Snapshot, takeSnapshot } from './replicated.ts';
import {
  broadcast,
  clearSuspicion,
  decidesAlone,
  executedBy,
  inWindow,
  isPrimary,
  parametersOf,
  type ReplicaState,
  report,
  type Turn,
  votes,
} from './state.ts';
import { beginsEpoch, fromEpoch, latestOf, type Succession } from './succession.ts';
import { takeOverClock } from './timekeeping.ts';
import { dropUnsigned } from './unsigned.ts';

/** Takes a checkpoint. Call it after executing the last sequence of a checkpoint interval. */
export function makeCheckpoint(turn: Turn): void {
  const { state } = turn;
  const snapshot = freeze(state);
  if (votes(state)) {
    persistExecuted(turn, snapshot.head.seq - parametersOf(state).checkpointInterval);
    broadcast(turn, voteFor(state, snapshot));
  }
  store(turn, snapshot);
}

function store(turn: Turn, { head: { seq }, reference }: Snapshot): void {
  if (reference !== undefined) {
    turn.state.unstored.set(seq, undefined);
    turn.effects.push({ type: 'store', seq, reference });
  }
  checkStable(turn, seq);
}

/** Takes and keeps a snapshot of the current state, which peers can fetch and which may become stable. */
function freeze(state: ReplicaState): Snapshot {
  const snapshot = takeSnapshot(state.replicated, parametersOf(state));
  if (snapshot.bytes.length > parametersOf(state).maxStateBytes) {
    throw new Error(
      `The replicated state has grown to ${snapshot.bytes.length} bytes; maxStateBytes allows ${parametersOf(state).maxStateBytes}.`,
    );
  }
  state.snapshots.set(snapshot.head.seq, snapshot);
  return snapshot;
}

function voteFor(state: ReplicaState, { head }: Snapshot): Checkpoint {
  const { seq } = head;
  const digest = headDigest(head);
  const { epoch } = state.group;
  const signature = state.sign(checkpointBytes(state.context.groupId, epoch, seq, digest));
  const vote: Checkpoint = { type: 'checkpoint', epoch, seq, digest, replica: state.self, signature };
  state.ownCheckpoints.set(seq, vote);
  votesFor(state, seq).set(state.self, vote);
  return vote;
}

/** Makes the present state outlast a restart before the next checkpoint does. An only validator decides again by itself. */
export function noteDecisions(turn: Turn): void {
  const { state } = turn;
  if (!decidesAlone(state)) persistExecuted(turn, Math.max(state.log.low, state.noted));
  report(turn, { kind: 'noted', seq: executedBy(state) });
}

/** Persists the digests of the batches that were executed after a sequence, and any batch that is not yet on disk. */
function persistExecuted(turn: Turn, after: number): void {
  const { state } = turn;
  const { epoch } = state.group;
  const view = formatOf(state);
  for (let seq = after + 1; seq <= executedBy(state); seq++) {
    const slot = state.log.slots.get(seq);
    if (slot?.committed === undefined) throw new Error(`Sequence ${seq} was executed and is not in the log.`);
    const digest = slot.committed;
    const batch = slot.proposal?.digest === digest ? undefined : slot.batches.get(digest);
    const message: Message =
      batch === undefined ? { type: 'committed', epoch, seq, digest } : { type: 'batch', seq, batch };
    persist(turn, { kind: 'executed', epoch, seq, view, bytes: encodeMessage(message) });
    state.noted = seq;
  }
}

const formatOf = (state: ReplicaState): number => state.replicated.application.format ?? 0;

/**
 * The part of `makeCheckpoint` that recovery repeats. `format` is the application's when this replica first voted.
 *
 * After an upgrade the replay leads to another digest, and a peer may have made the earlier one stable. A second stable
 * state for this sequence could split the group for good. So the replica does not vote again: it fetches that peer's
 * state, or goes on to the next checkpoint. It must vote if the window or the epoch ends here.
 */
export function restoreCheckpointVote(state: ReplicaState, format: number): void {
  const snapshot = freeze(state);
  // A former validator notes decisions too.
  if (!isValidator(state.group, state.self)) return;
  const { seq, group } = snapshot.head;
  const canGoOn = group.epoch === state.group.epoch && inWindow(state, seq + parametersOf(state).checkpointInterval);
  if (format === formatOf(state) || !canGoOn) voteFor(state, snapshot);
}

/** Rechecks the checkpoints after a restart: this replica's own vote may be the only one that was missing. */
export function resumeCheckpoints(turn: Turn): void {
  for (const snapshot of [...turn.state.snapshots.values()]) store(turn, snapshot);
}

function votesFor(state: ReplicaState, seq: number): Map<NodeId, Checkpoint> {
  return state.checkpoints.getOrInsertComputed(seq, () => new Map<NodeId, Checkpoint>());
}

export function onCheckpoint(turn: Turn, vote: Checkpoint): void {
  const { state } = turn;
  if (vote.epoch !== state.group.epoch || !inWindow(state, vote.seq)) return;
  if (vote.seq % parametersOf(state).checkpointInterval !== 0) return;
  const votesHere = votesFor(state, vote.seq);
  if (votesHere.has(vote.replica)) return;
  votesHere.set(vote.replica, vote);
  checkStable(turn, vote.seq);
}

export function checkStable(turn: Turn, seq: number): void {
  const { state } = turn;
  const snapshot = state.snapshots.get(seq);
  if (snapshot === undefined) return; // This replica lags. Peers answer its status with the proof.
  const byDigest = Map.groupBy(state.checkpoints.get(seq)?.values() ?? [], (vote) => vote.digest);
  const certified = [...byDigest].find(([, same]) => same.length >= quorumOf(state.group));
  if (certified === undefined) return;
  const own = headDigest(snapshot.head);
  if (certified[0] !== own) {
    report(turn, { kind: 'diverged', seq, own, certified: certified[0] });
    state.snapshots.delete(seq);
    return;
  }
  if (state.unstored.has(seq)) return;
  const signed = certified[1].map(({ replica, signature }) => ({ replica, signature }));
  makeStable(turn, { epoch: state.group.epoch, head: snapshot.head, votes: signed }, snapshot);
}

/** Persists the state of `proof`, drops everything before it, and enters the next epoch if `proof` ends one. */
export function makeStable(
  turn: Turn,
  proof: CheckpointProof,
  snapshot: Snapshot,
  succession = ownSuccession(turn.state, proof),
): void {
  const { state } = turn;
  const { seq, group } = proof.head;
  state.succession = fromEpoch(succession, Math.min(snapshot.recorded, group.epoch - 1));
  if (latestOf(state.context.succession).epoch <= group.epoch) state.context.succession = state.succession;
  state.previous = state.stable.snapshot;
  state.stable = { proof, snapshot };
  const bytes = stableRecordOf(state);
  persist(turn, { kind: 'checkpoint', epoch: group.epoch, seq, view: 0, bytes });
  collectGarbage(state.log, seq);
  for (const map of [state.snapshots, state.unstored, state.checkpoints, state.ownCheckpoints]) {
    for (const at of map.keys()) if (at <= seq) map.delete(at);
  }
  if (state.fetching !== undefined && state.fetching.proof.head.seq <= seq) state.fetching = undefined;
  const { reference } = snapshot;
  report(turn, { kind: 'stable', seq, ...(reference !== undefined && { reference }) });
  if (group.epoch > state.group.epoch) enterEpoch(turn, group);
}

/** Returns the changes that lead to a checkpoint which this replica has computed itself. */
function ownSuccession({ succession }: ReplicaState, proof: CheckpointProof): Succession {
  return beginsEpoch(proof) ? { ...succession, proofs: [...succession.proofs, proof] } : succession;
}

export const stableRecordOf = ({ stable, succession }: Readonly<ReplicaState>): Uint8Array =>
  encodeStable({ proof: stable.proof, base: succession.base, epochs: succession.proofs, state: stable.snapshot.bytes });

/** Starts view 0 with the new validators and no votes. All earlier votes are at or below the checkpoint. */
function enterEpoch(turn: Turn, group: Group): void {
  const { state, now } = turn;
  const { low } = state.log;
  state.log.slots.clear();
  state.log.highest = low;
  dropUnsigned(state, group);
  state.group = group;
  Object.assign(state, { view: 0, active: true, attempt: 0, clock: undefined });
  if (isPrimary(state)) takeOverClock(state, now);
  clearSuspicion(state);
  Object.assign(state, { newView: undefined, reProposed: new Map(), viewFloor: low, nextSeq: low + 1, promised: low });
  state.viewSince = now.monotonicMs;
  state.progressAt = now.monotonicMs;
  state.viewChanges.clear();
  state.checkpoints.clear();
  state.ownCheckpoints.clear();
  state.snapshots.clear();
  state.accused.clear();
  for (const [id, peer] of state.peers) {
    peer.suspects = -1;
    if (!isValidator(group, id) && state.peers.size > state.options.maxObservers) state.peers.delete(id);
  }
  resetForNewView(state.pending, now.monotonicMs);
  // Send a status at once. Replicas in an earlier epoch get the proof from their peers.
  state.statusAt = now.monotonicMs;
  report(turn, { kind: 'epoch', group, validator: isValidator(group, state.self) });
}
