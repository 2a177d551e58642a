/**
 * Recovery from the log. A replica that was killed restarts in the same view, with exactly the same votes.
 * It learns everything else from its peers.
 */
import { QuorateError } from '../../base/errors.ts';
import { restoreCheckpointVote } from './checkpoints.ts';
import type { LogRecord } from './effects.ts';
import { decodeCertificate, decodeMessage, decodeStable } from './encoding.ts';
import { type Group, preparesNeededBy } from './group.ts';
import { collectGarbage, slotAt } from './log.ts';
import {
  type Batch,
  type Message,
  nullBatch,
  type PrePrepare,
  type Prepare,
  type PreparedCertificate,
  proposalBytes,
} from './messages.ts';
import { contentsOf, executeBatch, restoreSnapshot, snapshotOf } from './replicated.ts';
import { createReplica, executedBy, isPrimary, parametersOf, type ReplicaSetup, type ReplicaState } from './state.ts';
import { setView } from './view-change.ts';

/**
 * Rebuilds the state from `records`, given in the order they were persisted. Throws `DATA_DIR_UNUSABLE` if a record
 * cannot be read: a replica that lost a vote could contradict it, so it must not start.
 *
 * `isIntact` says whether the driver has the state that the last checkpoint refers to. If not, the replica keeps its
 * votes, fetches that state or a later one, and only then executes again.
 */
export function restore(
  setup: ReplicaSetup,
  records: readonly LogRecord[],
  isIntact: (reference: string) => boolean = () => true,
): ReplicaState {
  const state = createReplica(setup);
  if (records.length === 0 && setup.trusted !== undefined) state.context.succession = setup.trusted;
  const last = records.findLastIndex(({ kind }) => kind === 'checkpoint');
  if (last >= 0) restoreCheckpoint(state, records[last] as LogRecord);
  const { reference } = state.stable.snapshot;
  state.isDamaged = reference !== undefined && !isIntact(reference);
  for (const record of records) {
    if (record.epoch === state.group.epoch && record.kind !== 'checkpoint') restoreRecord(state, record);
  }
  state.nextSeq = Math.max(state.viewFloor, state.log.low) + 1;
  if (isPrimary(state)) {
    for (const { proposal, seq } of state.log.slots.values()) {
      if (proposal?.view === state.view && seq >= state.nextSeq) state.nextSeq = seq + 1;
    }
  }
  state.readFromLog = state.log.highest;
  state.noted = executedBy(state);
  state.recorded = records.length > 0;
  // A pre-prepare is sent before it is on disk, so the previous run may have made a proposal that is not in the log.
  const heard = state.recorded && state.group.validators.length > 1;
  if (heard && isPrimary(state)) state.steppedDown = { epoch: state.group.epoch, view: state.view };
  return state;
}

function unreadable(record: LogRecord): QuorateError {
  return new QuorateError(
    'DATA_DIR_UNUSABLE',
    `The log of this validator holds a record (${record.kind}, sequence ${record.seq}) that cannot be read. Without it, this validator could contradict its earlier votes. Restore the file or replace the validator.`,
    { kind: record.kind, seq: record.seq, view: record.view },
  );
}

function restoreCheckpoint(state: ReplicaState, record: LogRecord): void {
  const stable = decodeStable(record.bytes);
  if (stable === undefined) throw unreadable(record);
  const { proof, epochs, base = state.succession.base } = stable;
  if (!restoreSnapshot(state.replicated, stable.state, parametersOf(state))) throw unreadable(record);
  const { reference } = contentsOf(stable.state, state.replicated, parametersOf(state));
  const snapshot = snapshotOf(stable.state, reference, state.replicated, parametersOf(state));
  if (snapshot.head.root !== proof.head.root) throw unreadable(record);
  state.succession = { base, proofs: epochs.slice(0, proof.head.group.epoch - base.epoch) };
  state.context.succession = state.succession;
  state.group = proof.head.group;
  state.stable = { proof, snapshot };
  collectGarbage(state.log, proof.head.seq);
  state.promised = proof.head.seq;
  // Fresh proposals in the epoch's first view start above the last sequence of the previous epoch.
  state.viewFloor = state.group.since;
}

function restoreRecord(state: ReplicaState, record: LogRecord): void {
  if (record.kind === 'prepared') {
    const certificate = decodeCertificate(record.bytes);
    if (certificate === undefined) throw unreadable(record);
    if (record.seq > state.log.low) restorePrepared(state, certificate);
    return;
  }
  const message = readMessage(state, record);
  if (record.kind === 'executed') {
    if (record.seq > state.log.low) repeatExecution(state, record, message);
    return;
  }
  if (message.type === 'prePrepare' && record.seq > state.log.low) restoreProposal(state, message);
  if (message.type === 'viewChange') {
    state.view = message.view;
    state.active = false;
    state.viewChanges.set(state.self, message);
  }
  if (message.type === 'newView') setView(state, message);
}

function readMessage(state: ReplicaState, record: LogRecord): Message {
  const decoded = decodeMessage(record.bytes, parametersOf(state));
  if (typeof decoded === 'string') throw unreadable(record);
  return decoded.message;
}

function restoreProposal(state: ReplicaState, message: PrePrepare): void {
  const { batch, type, ...proposal } = message;
  const { epoch, view, seq, digest } = proposal;
  const slot = slotAt(state.log, seq);
  slot.proposal = proposal;
  if (batch !== undefined) slot.batches.set(digest, batch);
  if (preparesNeededBy(state.group) === 0) {
    restorePrepared(state, { view, seq, digest, signature: proposal.signature, prepares: [] });
  } else if (proposal.replica !== state.self) {
    // Signing is deterministic: this is the vote that was sent before.
    const signature = state.sign(proposalBytes(state.context.groupId, 'prepare', epoch, view, seq, digest));
    const prepare: Prepare = { type: 'prepare', epoch, view, seq, digest, replica: state.self, signature };
    slot.prepares.set(state.self, prepare);
  }
}

/** Executes a batch again. This replica's checkpoint votes cover it, and guarantee that the state survives a crash. */
function repeatExecution(state: ReplicaState, record: LogRecord, message: Message): void {
  const slot = slotAt(state.log, record.seq);
  if (message.type === 'batch') slot.batches.set(message.batch.digest, message.batch);
  const digest = message.type === 'committed' ? message.digest : message.type === 'batch' ? message.batch.digest : '';
  if (state.isDamaged) {
    slot.committed = digest;
    // It may have signed the end of its epoch, so it must answer no read from an earlier state.
    state.promised = Math.max(state.promised, record.seq);
    return;
  }
  // A replica that replaced its state by a fetched one has executed the later batches twice, and noted both times.
  if (record.seq <= executedBy(state) && slot.committed === digest) return;
  const batch = digest === nullBatch.digest ? nullBatch : slot.batches.get(digest);
  if (batch === undefined || record.seq !== executedBy(state) + 1) throw unreadable(record);
  executeBatch(state.replicated, batch, parametersOf(state));
  slot.committed = digest;
  if (record.seq % parametersOf(state).checkpointInterval === 0) restoreCheckpointVote(state, record.view);
}

function restorePrepared(state: ReplicaState, certificate: PreparedCertificate): void {
  const { view, seq, digest } = certificate;
  const slot = slotAt(state.log, seq);
  slot.certificate = certificate;
  slot.commitView = view;
  slot.commits.set(state.self, { view, digest });
  if (seq > state.promised) state.promised = seq;
}

/** Returns the decided batches that the replica learnt without a proposal, by sequence. A restart does not use them. */
export function learntBatches(state: ReplicaState, records: readonly LogRecord[]): Map<number, Batch> {
  const learnt = new Map<number, Batch>();
  for (const record of records) {
    if (record.kind !== 'proposal' || record.epoch !== state.group.epoch) continue;
    const message = readMessage(state, record);
    if (message.type === 'batch') learnt.set(record.seq, message.batch);
    if (message.type === 'committed') learnt.set(record.seq, nullBatch);
  }
  return learnt;
}

/** Returns the validators at the last checkpoint of a log, if it has one. */
export function groupOfRecords(records: readonly LogRecord[]): Group | undefined {
  const last = records.findLast(({ kind }) => kind === 'checkpoint');
  return last && decodeStable(last.bytes)?.proof.head.group;
}

/**
 * Returns the records that are still needed after the last checkpoint: a driver that rewrites its log keeps these, in
 * this order.
 */
export function recordsToKeep(records: readonly LogRecord[]): LogRecord[] {
  const last = records.findLast(({ kind }) => kind === 'checkpoint');
  const sameEpoch = records.filter(({ kind, epoch }) => kind !== 'checkpoint' && epoch === (last?.epoch ?? 0));
  const entered = sameEpoch.findLast(({ kind }) => kind === 'newView')?.view ?? 0;
  const needed = sameEpoch.filter(({ kind, seq, view }) => {
    const ofView = kind === 'viewChange' || kind === 'newView';
    return ofView ? view >= entered : seq > (last?.seq ?? 0);
  });
  return last === undefined ? needed : [last, ...needed];
}
