/**
 * Starts a new group from what one validator's log holds, when too many validators are lost for good. Pure.
 *
 * The new group has a new key as its only founder, and so a new id. No vote of the former group counts in it, and none
 * can be contradicted. Its log begins with a checkpoint, which later validators fetch like any other.
 */
import type { Identity } from '../../../base/identity/identity.ts';
import type { NodeId } from '../../../base/identity/node-id.ts';
import type { LogRecord } from '../../pbft/effects.ts';
import { encodeStable, headDigest } from '../../pbft/encoding.ts';
import type { Slot } from '../../pbft/log.ts';
import { type Batch, checkpointBytes, nullBatch } from '../../pbft/messages.ts';
import { learntBatches, restore } from '../../pbft/recovery.ts';
import { createReplicated, executeBatch, type Replicated, takeSnapshot } from '../../pbft/replicated.ts';
import { type CoordinationMachine, tokensPerMs } from '../machine/machine.ts';
import { defineGroup, type GroupDefinition, idOf, maxRecoveries } from './definition.ts';

export interface RecoveryParts {
  readonly former: GroupDefinition;
  readonly records: readonly LogRecord[];
  /** In its founding state. */
  readonly machine: CoordinationMachine;
  readonly founder: Identity;
  /** The wall clock, in milliseconds since 1970. */
  readonly wallMs: number;
  /** The former group has handed over, so nothing that it confirmed is missing. */
  readonly isComplete?: boolean | undefined;
  /** The node on whose own disk the log is. Omitted for a backup. */
  readonly owner?: NodeId | undefined;
}

export interface Recovery {
  readonly definition: GroupDefinition;
  /** The only record of the new group's log. */
  readonly checkpoint: LogRecord;
  /** The agreed date of the last batch that was carried over, in milliseconds since 1970. */
  readonly time: number;
  /** Set if other validators may have gone on without the owner, which had kept its seat or handed it over. */
  readonly survivor?: 'seated' | 'former';
}

/** Throws `DATA_DIR_UNUSABLE` for a record that cannot be read, and what the machine throws. */
export function recoverGroup(parts: RecoveryParts): Recovery {
  const { former, records, machine, founder, owner } = parts;
  const replayed = replayLog(former, records, machine, founder);
  const { validators } = replayed.membership.current;
  // The disk of an only validator has outlived nobody. It is either current, or an old image.
  if (owner === undefined || validators.every((id) => id === owner)) return continueGroup(parts, replayed);
  const survivor = validators.includes(owner) ? 'seated' : 'former';
  return { ...continueGroup({ ...parts, isSurvivor: true }, replayed), survivor };
}

/** Like `recoverGroup`, for a machine that has executed the former group's batches up to `executed`. */
export function continueGroup(
  {
    former,
    machine,
    founder,
    wallMs,
    isComplete,
    isSurvivor,
  }: Omit<RecoveryParts, 'records'> & { isSurvivor?: boolean },
  { executed: seq, time }: Pick<Replicated, 'executed' | 'time'>,
): Recovery {
  const { dateOffset = 0 } = machine;
  // A former recovery may have had a clock that was ahead. The agreed time has then stayed as far ahead.
  machine.skipTo(Math.floor(Math.max(wallMs, wallMs - dateOffset, time)) * tokensPerMs, isComplete);
  if (isSurvivor === true) machine.survive();
  machine.proofs?.retire(idOf(former));
  const recovers = [{ group: idOf(former), seq }, ...former.recovers];
  // Keep the first group of all: options may name it.
  if (recovers.length > maxRecoveries) recovers.splice(-2, 1);
  const definition = { ...defineGroup(former.name, [founder.id], 0), recovers };
  const { founders, parameters, id } = definition;
  const state = { ...createReplicated(machine, founders), executed: parameters.checkpointInterval, time };
  const { head, bytes } = takeSnapshot(state, parameters);
  const signature = founder.sign(checkpointBytes(id, 0, head.seq, headDigest(head)));
  const proof = { epoch: 0, head, votes: [{ replica: founder.id, signature }] };
  const stable = encodeStable({ proof, epochs: [], state: bytes });
  return {
    definition,
    time: time + dateOffset,
    checkpoint: { kind: 'checkpoint', epoch: 0, seq: head.seq, view: 0, bytes: stable },
  };
}

/** Executes the whole log. It does not show which of the last batches were decided, so all of them count. */
export function replayLog(
  { name, founders, parameters }: GroupDefinition,
  records: readonly LogRecord[],
  application: CoordinationMachine,
  identity: Identity,
): Replicated {
  const sign = (bytes: Uint8Array): Uint8Array => identity.sign(bytes);
  const state = restore({ self: identity.id, sign, name, founders, parameters, application }, records);
  const { replicated, log } = state;
  const learnt = learntBatches(state, records);
  for (;;) {
    const seq = replicated.executed + 1;
    const batch = learnt.get(seq) ?? batchOf(log.slots.get(seq));
    if (batch === undefined) return replicated;
    executeBatch(replicated, batch, parameters);
  }
}

/** Returns the batch of the latest view that this validator accepted. A new view keeps every decided batch. */
function batchOf(slot: Slot | undefined): Batch | undefined {
  const digest = (slot?.proposal ?? slot?.certificate)?.digest;
  return digest === nullBatch.digest ? nullBatch : slot?.batches.get(digest ?? '');
}
