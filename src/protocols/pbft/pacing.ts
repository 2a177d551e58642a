/**
 * Bounds the work of one input, of one batch, and of the batches between two checkpoints. The first two are pauses. The
 * last is what a replica holds in memory, and executes again after a restart.
 *
 * The interval between checkpoints is a constant of the group, counted in sequences. So a primary whose batches are
 * heavy adds null batches, and the checkpoints come sooner. Any backup accepts those. Light loads get none.
 *
 * All costs are in bytes of a batch, of which a replica executes about ten in a microsecond.
 */
import type { Batch, Request } from './messages.ts';
import { executedBy, parametersOf, type ReplicaState } from './state.ts';

const commandCost = 32;
/** Measured with tasks, whose work is mostly the writing of rows. */
const workCost = 6;
/** The average that a sequence may cost, and how far a burst may exceed it. */
const sequenceCost = 64 << 10;
const burstCost = 1 << 20;
/** A batch takes no further request, and an input executes no further batch, once it has cost this much. */
export const sliceCost = 128 << 10;
/** The most null batches in flight. Backups take a long run of proposals without votes for a primary that withholds them. */
const maxFillers = 6;

export const costOfRequest = ({ bytes, operation }: Request): number =>
  bytes.length + (operation.kind === 'commands' ? commandCost * operation.commands.length : 0);

/** Records an executed batch, and returns its cost. `work` is the sum of the application's `work` for its commands. */
export function noteExecuted(state: ReplicaState, batch: Batch, work: number): number {
  const cost = batch.requests.reduce((sum, request) => sum + costOfRequest(request), workCost * work);
  // An application that encodes all its state for a checkpoint gains nothing from more of them.
  if (state.replicated.application.isIncremental !== true) return cost;
  // It is capped, so that no primary has to make up for all the excess of the one before.
  state.excess = Math.min(Math.max(0, state.excess + cost - sequenceCost), 4 * burstCost);
  return cost;
}

/** Returns how many batches are still to be executed before the next checkpoint is taken: at least 1. */
export function batchesToCheckpoint(state: ReplicaState): number {
  const { checkpointInterval } = parametersOf(state);
  return checkpointInterval - (executedBy(state) % checkpointInterval);
}

export function fillToCheckpoint(state: ReplicaState): void {
  const { checkpointInterval } = parametersOf(state);
  state.fillTo = Math.ceil(executedBy(state) / checkpointInterval) * checkpointInterval;
}

/** Returns true if the primary's next proposal should be a null batch. */
export function needsFiller(state: ReplicaState): boolean {
  const inFlight = state.nextSeq - 1 - executedBy(state);
  if (inFlight >= maxFillers) return false;
  return state.nextSeq <= state.fillTo || state.excess - inFlight * sequenceCost > burstCost;
}

/** Returns true if the fillers have fallen so far behind that requests must wait for them. */
export const isOverdrawn = ({ excess }: ReplicaState): boolean => excess > 2 * burstCost;
