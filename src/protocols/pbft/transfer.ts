/**
 * State transfer (TOCS 2002 section 5.3, without its tree). A replica that fell behind the others' stable checkpoint
 * fetches that state in chunks. The certified digest covers the list of chunk digests, and each chunk is checked
 * against the list on arrival. So a malicious peer wastes one request, and is not asked again.
 *
 * If the snapshot refers to more state, the driver copies that before the snapshot is installed. The group may move on
 * meanwhile. Then the next round starts from the latest checkpoint, and copies only what has changed.
 */
import type { NodeId } from '../../base/identity/node-id.ts';
import { checkStable, makeStable } from './checkpoints.ts';
import type { Referenced } from './effects.ts';
import { headDigest } from './encoding.ts';
import { primaryOf } from './group.ts';
import { type CatchUp, type CheckpointProof, digestOf, emptyStatus, type FetchState } from './messages.ts';
import { adoptReProposals } from './normal-case.ts';
import { removeAllExecuted } from './pending.ts';
import { answerWaitingReads } from './reads.ts';
import { contentsOf, restoreSnapshot, rootOf } from './replicated.ts';
import {
  executedBy,
  type Fetching,
  parametersOf,
  type ReplicaState,
  report,
  send,
  type Target,
  type Transfer,
  type Turn,
} from './state.ts';
import { follow, type Origin } from './succession.ts';

/** The most parts requested at once. */
const maxAsked = 8;
/** A part that has not arrived after this many status intervals is requested from another peer. */
const partTimeoutIntervals = 3;
/** How long a snapshot stays pinned after its last request. */
const pinMs = 2_000;

export function onCatchUp(turn: Turn, message: CatchUp, origin: Origin): void {
  const { state, now } = turn;
  if (follow(state, message, origin, now.monotonicMs))
    reach(turn, { proof: message.checkpoint, succession: state.context.succession });
  else if (state.walk !== undefined) state.statusAt = Math.min(state.statusAt, state.walk.askAt);
}

/** Makes a certified checkpoint stable here, and fetches its state first if that is needed. */
export function reach(turn: Turn, target: Target): void {
  const { state, now } = turn;
  const checkpoint = target.proof;
  if (checkpoint.head.seq <= state.log.low || checkpoint.head.seq <= (state.transfer?.proof.head.seq ?? 0)) return;
  if (stabilizeOwnCheckpoint(turn, checkpoint)) return;
  const { fetching } = state;
  if (fetching !== undefined) {
    if (checkpoint.head.seq > (fetching.newer ?? fetching).proof.head.seq) fetching.newer = target;
    return;
  }
  // Do not restart a transfer that is making progress: under load there is always a newer checkpoint.
  const running = state.transfer;
  const idleMs = running === undefined ? 0 : now.monotonicMs - running.progressAt;
  if (running?.chunks !== undefined && idleMs < partTimeoutIntervals * state.options.statusIntervalMs) return;
  state.transfer = {
    ...target,
    chunks: undefined,
    parts: new Map(),
    asked: new Map(),
    refused: new Set(),
    turn: 0,
    progressAt: now.monotonicMs,
  };
  report(turn, { kind: 'transfer', seq: checkpoint.head.seq, state: 'started' });
  askForParts(turn);
}

/** Returns true if this replica already has the state and lacked only the proof. It is stable once it is stored. */
function stabilizeOwnCheckpoint(turn: Turn, proof: CheckpointProof): boolean {
  const { state } = turn;
  const own = state.snapshots.get(proof.head.seq);
  if (own === undefined || headDigest(own.head) !== headDigest(proof.head)) return false;
  state.transfer = undefined;
  if (state.unstored.has(proof.head.seq)) state.unstored.set(proof.head.seq, proof);
  else {
    makeStable(turn, proof, own);
    adoptReProposals(turn);
  }
  return true;
}

/** Handles the driver's report that the state of this replica's own checkpoint is on disk. */
export function onStored(turn: Turn, { seq, reference }: Referenced): void {
  const { state } = turn;
  if (state.snapshots.get(seq)?.reference !== reference) return;
  const proof = state.unstored.get(seq);
  state.unstored.delete(seq);
  if (proof !== undefined && stabilizeOwnCheckpoint(turn, proof)) return;
  checkStable(turn, seq);
  adoptReProposals(turn);
}

/** Requests missing parts. It also runs on each status tick, and then asks another peer for overdue parts. */
export function askForParts(turn: Turn): void {
  const { state, now } = turn;
  const { transfer } = state;
  if (transfer === undefined) {
    if (state.isDamaged && state.fetching === undefined)
      fetchRest(turn, { ...state.stable, succession: state.succession, newer: undefined });
    return;
  }
  if (transfer.proof.head.seq <= state.log.low) {
    state.transfer = undefined; // This replica reached the checkpoint without the transfer.
    return;
  }
  if (stabilizeOwnCheckpoint(turn, transfer.proof)) return;
  const giveUpAt = now.monotonicMs - partTimeoutIntervals * state.options.statusIntervalMs;
  for (const [part, { at }] of transfer.asked) if (at < giveUpAt) transfer.asked.delete(part);
  const sources = sourcesOf(state, transfer);
  for (const part of missingParts(transfer)) {
    if (transfer.asked.size >= maxAsked) return;
    if (transfer.asked.has(part)) continue;
    const peer = sources[transfer.turn++ % sources.length];
    if (peer === undefined) return;
    transfer.asked.set(part, { peer, at: now.monotonicMs });
    send(turn, peer, { type: 'fetchState', seq: transfer.proof.head.seq, part });
  }
}

/**
 * Returns the peers to fetch from. The signers had the state, so they come first. If they do not answer, the other
 * validators are added, which may have fetched it since. If all peers have sent invalid parts, all are tried again.
 */
function sourcesOf(state: ReplicaState, transfer: Transfer): NodeId[] {
  const { votes: signatures, head } = transfer.proof;
  const signed = signatures.map(({ replica }) => replica);
  const isSignersOnly = transfer.turn < 4 * (signed.length + (transfer.chunks?.length ?? 0));
  const all = (isSignersOnly ? signed : [...new Set([...signed, ...head.group.validators])]).filter(
    (id) => id !== state.self,
  );
  const trusted = all.filter((id) => !transfer.refused.has(id));
  if (trusted.length > 0) return trusted;
  transfer.refused.clear();
  return all;
}

function* missingParts({ chunks, parts }: Transfer): Generator<number> {
  if (chunks === undefined) {
    yield 0;
    return;
  }
  for (let part = 1; part <= chunks.length; part++) if (!parts.has(part)) yield part;
}

/**
 * Accepts a part with the right digest from any sender at any time. Otherwise no part would ever be accepted on a link
 * slower than the timeout. An invalid part counts against its sender only if it was requested from that sender.
 */
export function onStatePart(turn: Turn, from: NodeId, part: number, seq: number, bytes: Uint8Array): void {
  const { state, now } = turn;
  const { transfer } = state;
  if (transfer === undefined || transfer.proof.head.seq !== seq) return;
  if (part === 0 ? transfer.chunks !== undefined : transfer.parts.has(part)) return;
  const asked = transfer.asked.get(part)?.peer === from;
  const good = takePart(state, transfer, part, bytes);
  if (!good && !asked) return;
  transfer.asked.delete(part);
  if (!good) {
    transfer.refused.add(from);
    report(turn, { kind: 'transfer', seq, state: 'bad-part', peer: from });
  } else {
    transfer.progressAt = now.monotonicMs;
  }
  if (transfer.chunks !== undefined && transfer.parts.size === transfer.chunks.length) assemble(turn, transfer);
  else askForParts(turn);
}

function takePart(state: ReplicaState, transfer: Transfer, part: number, bytes: Uint8Array): boolean {
  const { head } = transfer.proof;
  if (part > 0) {
    if (digestOf(bytes) !== transfer.chunks?.[part - 1]) return false;
    transfer.parts.set(part, Uint8Array.from(bytes));
    return true;
  }
  const hex = bytes.toHex();
  const chunks = hex.match(/.{64}/g) ?? [];
  if (chunks.length !== Math.ceil(head.bytes / parametersOf(state).chunkBytes)) return false;
  if (bytes.length !== chunks.length * 32 || rootOf(chunks) !== head.root) return false;
  transfer.chunks = chunks;
  return true;
}

function assemble(turn: Turn, transfer: Transfer): void {
  const { state } = turn;
  const { proof, succession, chunks = [] } = transfer;
  const bytes = new Uint8Array(Buffer.concat([...transfer.parts].sort(([a], [b]) => a - b).map(([, part]) => part)));
  if (stabilizeOwnCheckpoint(turn, proof)) return;
  state.transfer = undefined;
  if (proof.head.seq <= state.log.low) return;
  const snapshot = { head: proof.head, bytes, chunks, ...contentsOf(bytes, state.replicated, parametersOf(state)) };
  if (snapshot.recorded < succession.base.epoch) askForAllProofs(turn, proof);
  else fetchRest(turn, { proof, succession, snapshot, newer: undefined });
}

/** Gives up the anchor, because the state lacks earlier proofs. They would be lost with the validators that hold them. */
function askForAllProofs(turn: Turn, { head, votes }: CheckpointProof): void {
  const { state } = turn;
  state.context.succession = state.succession;
  for (const peer of new Set([...head.group.validators, ...votes.map(({ replica }) => replica)]))
    send(turn, peer, emptyStatus(state.group.epoch));
}

/** Asks the driver for the state that the snapshot refers to. Installs it at once if there is none. */
function fetchRest(turn: Turn, fetching: Fetching): void {
  const { state, effects } = turn;
  const { head, reference } = fetching.snapshot;
  if (reference === undefined) {
    install(turn, fetching);
    return;
  }
  state.fetching = fetching;
  const holders = new Set([...fetching.proof.votes.map(({ replica }) => replica), ...head.group.validators]);
  // The primary has the least time to spare.
  const primary = primaryOf(head.group, state.view);
  if (holders.delete(primary)) holders.add(primary);
  holders.delete(state.self);
  effects.push({ type: 'fetch', seq: head.seq, reference, from: [...holders] });
}

/** Handles the end of the driver's copy. */
export function onFetched(turn: Turn, { seq, reference }: Referenced, isComplete: boolean): void {
  const { state } = turn;
  const { fetching } = state;
  if (fetching?.snapshot.head.seq !== seq || fetching.snapshot.reference !== reference) return;
  state.fetching = undefined;
  if (isComplete && !stabilizeOwnCheckpoint(turn, fetching.proof)) install(turn, fetching);
  if (fetching.newer !== undefined) reach(turn, fetching.newer);
  // Nobody may send this proof again: the peers that have it may be down.
  else if (!isComplete && seq > state.log.low) fetchRest(turn, fetching);
}

function install(turn: Turn, { proof, succession, snapshot }: Fetching): void {
  const { state, now } = turn;
  if (!restoreSnapshot(state.replicated, snapshot.bytes, parametersOf(state))) {
    throw new Error(
      `The certified state of checkpoint ${proof.head.seq} cannot be read: over f validators are faulty.`,
    );
  }
  state.isDamaged = false;
  // This replica's later checkpoints were computed from the state that was just replaced.
  state.snapshots.clear();
  state.unstored.clear();
  // After a repair, the checkpoint may be the one that is stable already.
  if (proof.head.seq > state.log.low) makeStable(turn, proof, snapshot, succession);
  state.progressAt = now.monotonicMs;
  removeAllExecuted(state.pending, state.replicated.sessions, parametersOf(state), now.monotonicMs);
  report(turn, { kind: 'transfer', seq: executedBy(state), state: 'finished' });
  adoptReProposals(turn);
  answerWaitingReads(turn);
  state.statusAt = now.monotonicMs;
}

/**
 * Serves the last two stable checkpoints, and one older one that a peer is fetching, so that the group's progress does
 * not abort a transfer. A peer that keeps asking can pin only one snapshot in memory.
 */
export function onFetchState(turn: Turn, from: NodeId, { seq, part }: FetchState): void {
  const { state, now } = turn;
  const kept = [state.stable.snapshot, state.previous, state.pinned?.snapshot, state.snapshots.get(seq)];
  const held = kept.find((one) => one?.head.seq === seq);
  if (held === undefined || part > held.chunks.length) return;
  const unused = (state.pinned?.usedAt ?? Number.NEGATIVE_INFINITY) + pinMs < now.monotonicMs;
  if (unused || state.pinned?.snapshot === held) state.pinned = { snapshot: held, usedAt: now.monotonicMs };
  const size = parametersOf(state).chunkBytes;
  const bytes =
    part === 0
      ? new Uint8Array(Buffer.from(held.chunks.join(''), 'hex'))
      : held.bytes.subarray((part - 1) * size, part * size);
  send(turn, from, { type: 'statePart', seq, part, bytes });
}
