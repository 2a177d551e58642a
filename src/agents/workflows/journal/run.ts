/** The head of a run: what the journal must know about it without reading its entries. */
import type { NodeId } from '../../../base/identity/node-id.ts';
import type { Value } from '../../../base/value.ts';
import type { Payer, RowReader } from '../../../protocols/coordination/machine/rows.ts';
import { heads, numbers, part } from './tables.ts';

export interface Run {
  /** Higher than the number of every earlier run. */
  readonly number: number;
  readonly id: string;
  readonly workflow: string;
  /** The node that started the run. */
  readonly starter: NodeId;
  /** The number of the run that started this one as a child. It matters only while that run is open. */
  readonly parent: number | undefined;
  readonly startedAt: number;
  /** The workflow version, fixed by the first step. It is 0 while the run has neither steps nor an owner. */
  version: number;
  /** The fencing token of the latest owner; 0 until a node has taken the run. */
  token: number;
  owner: NodeId | undefined;
  /** The number of entries. */
  length: number;
  /** The agreed time of the last entry. */
  lastAt: number;
  /** The agreed time at which the run was last taken or resumed. */
  runningSince: number;
  /** The index of the last `taken` entry. */
  taken: number | undefined;
  /** How many calls have ended. */
  settled: number;
  /** The calls below this number ended in the order of their numbers, and need no row that says so. */
  inOrder: number;
  /** How many calls wait for a signal or an approval. */
  waiting: number;
  /** How many signals were ever buffered. */
  signalled: number;
  isPaused: boolean;
  /** Nodes that know only format 5 cannot execute the run. */
  isLarge: boolean;
  /** The index of the `refused` entry, while the run is stuck. */
  refusal: number | undefined;
  /** A former owner that holds results which found no room. */
  holder: NodeId | undefined;
  /** Why the completed steps are being undone, if they are. */
  undoing: 'failed' | 'cancelled' | undefined;
  /** The node that cancelled the run, or reported its failure. */
  undoneBy: NodeId | undefined;
  /** While the children are being cancelled: the number of the last one that was, or 0. */
  cancelledUpTo: number | undefined;
  ended: 'done' | 'failed' | 'cancelled' | undefined;
  /** The retention that the last owner's definition chose, if any. */
  keepMs: number | undefined;
  /** When the retention of an ended run ends. */
  expiresAt: number | undefined;
  /** The retention has ended, but somebody may still need the result. */
  isOverdue: boolean;
  /** No command or query finds the run any more. Its rows are being deleted. */
  isForgotten: boolean;
}

export const newRun = (given: Pick<Run, 'number' | 'id' | 'workflow' | 'starter' | 'parent' | 'startedAt'>): Run => ({
  number: given.number,
  id: given.id,
  workflow: given.workflow,
  starter: given.starter,
  parent: given.parent,
  startedAt: given.startedAt,
  version: 0,
  token: 0,
  owner: undefined,
  length: 0,
  lastAt: 0,
  runningSince: 0,
  taken: undefined,
  settled: 0,
  inOrder: 0,
  waiting: 0,
  signalled: 0,
  isPaused: false,
  isLarge: false,
  refusal: undefined,
  holder: undefined,
  undoing: undefined,
  undoneBy: undefined,
  cancelledUpTo: undefined,
  ended: undefined,
  keepMs: undefined,
  expiresAt: undefined,
  isOverdue: false,
  isForgotten: false,
});

// Both name each field, because a loop over their names would be the slowest part of a step. Only append fields.

// biome-ignore format: a table
export const packRun = (run: Run): readonly Value[] => [
  run.id, run.workflow, run.starter, run.parent, run.startedAt, run.version, run.token,
  run.owner, run.length, run.lastAt, run.runningSince, run.taken, run.settled, run.inOrder,
  run.waiting, run.signalled, run.isPaused, run.isLarge, run.refusal, run.holder, run.undoing,
  run.undoneBy, run.cancelledUpTo, run.ended, run.keepMs, run.expiresAt, run.isOverdue, run.isForgotten,
];

// biome-ignore format: a table
export const unpackRun = (number: number, at: readonly Value[]): Run => ({
  number,
  id: at[0], workflow: at[1], starter: at[2], parent: at[3], startedAt: at[4],
  version: at[5], token: at[6], owner: at[7], length: at[8], lastAt: at[9],
  runningSince: at[10], taken: at[11], settled: at[12], inOrder: at[13], waiting: at[14],
  signalled: at[15], isPaused: at[16], isLarge: at[17], refusal: at[18], holder: at[19],
  undoing: at[20], undoneBy: at[21], cancelledUpTo: at[22], ended: at[23], keepMs: at[24],
  expiresAt: at[25], isOverdue: at[26], isForgotten: at[27],
}) as Run;

export function readRun(rows: RowReader, number: number): Run | undefined {
  const stored = rows.get(heads, [number, part.head]);
  return stored && unpackRun(number, stored);
}

export function findRun(rows: RowReader, id: string): Run | undefined {
  const number = rows.get(numbers, [id]);
  return number === undefined ? undefined : readRun(rows, number);
}

/** Returns the payer of a row of this run that `node` caused. */
export const payerOf = (run: Run, node: string = run.starter): Payer => ({ node: node as NodeId, name: run.workflow });
