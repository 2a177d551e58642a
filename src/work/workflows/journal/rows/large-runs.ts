/**
 * Keeps runs from the nodes that know only format 5, which cannot execute them. No such node joins any more, but
 * validators of 40d65591 apply these rules, and logs hold the commands of such nodes.
 */
import type { Run } from './run.ts';

/** All other nodes number their sessions from here. */
export const firstTurn = 2 ** 32;

export const takesLarge = (worker: { readonly turn: number } | undefined): boolean => (worker?.turn ?? 0) >= firstTurn;

/** Nodes that tell a run its subject number their sessions from here. Others would run it as if it had none. */
export const subjectsTurn = 2 * firstTurn;

/** A worker can execute the runs up to its level. */
export const levelOfWorker = (worker: { readonly turn: number }): number =>
  worker.turn >= subjectsTurn ? 2 : Number(takesLarge(worker));
export const levelOfRun = ({ subject, isLarge }: Run): number => (subject === undefined ? Number(isLarge) : 2);
