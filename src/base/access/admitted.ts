/** The limits of a subject, and a node's load, hold back new work. What admitted work does is part of that work. */
import { AsyncLocalStorage } from 'node:async_hooks';
import type { LoadControl } from '../load/load-control.ts';

/** As much of a run as the layers below workflows need. */
export interface RunScope {
  readonly tenure: {
    readonly run: {
      readonly id: string;
      readonly subject?: string | undefined;
      readonly store: { readonly load?: LoadControl | undefined };
    };
    readonly isOfAgent: boolean;
    readonly over: { readonly aborted: boolean };
  };
  readonly step?: { readonly isUndo: boolean };
}

export const runScope = new AsyncLocalStorage<RunScope>();

/** Returns true if the calling code is part of an open run of this subject. */
export function isInRunOf(subject: string | undefined): boolean {
  if (subject === undefined) return false;
  const tenure = runScope.getStore()?.tenure;
  return tenure?.run.subject === subject && !tenure.over.aborted;
}

/** Returns the id of that run, so that the work which it sends ends with it. What an undo sends must go on. */
export function causeFor(subject: string | undefined): string | undefined {
  const place = isInRunOf(subject) ? runScope.getStore() : undefined;
  return place?.step?.isUndo ? undefined : place?.tenure.run.id;
}

/** Set in the handlers of tasks. */
export const taskScope = new AsyncLocalStorage<true>();

/** Returns true if the calling code is part of an open run, or of a task. */
export const isInWork = (): boolean =>
  runScope.getStore()?.tenure.over.aborted === false || taskScope.getStore() === true;

/** As `Slices.next`. A run calls it before work that may come faster than its node can do it, such as a token. */
export function nextSlice(costMs?: number): Promise<void> | undefined {
  const tenure = runScope.getStore()?.tenure;
  return tenure?.run.store.load?.nextSlice(tenure.isOfAgent, costMs);
}
