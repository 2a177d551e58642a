/**
 * Tells the layers below workflows which run or task the calling code is part of. What such code sends is no new work,
 * so limits and load do not hold it back. But it may know a step's result that is not stored yet, and then has to wait.
 */
import { AsyncLocalStorage } from 'node:async_hooks';
import type { Chain } from './chain.ts';
import type { Dependent } from './dependent.ts';
import { copyToStore } from './encoding/codec.ts';
import type { LoadControl } from './load/load-control.ts';

/** As much of a run as the layers below workflows need. */
export interface RunScope {
  readonly tenure: {
    readonly run: {
      readonly id: string;
      readonly subject?: string | undefined;
      readonly token: number;
      readonly store: {
        readonly home: string;
        readonly load?: LoadControl | undefined;
      };
    };
    readonly isOfAgent: boolean;
    readonly over: { readonly aborted: boolean };
    chainBelow(): Chain;
    beforeEffect(): Promise<void> | undefined;
    beforeRead(): Promise<unknown> | undefined;
  };
  readonly step?: { readonly call: number; readonly key: string; readonly isUndo: boolean };
  /** The code is outside of a step, but its author knows that each replay repeats it. So it may call agents. */
  readonly mayRepeat?: true;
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

/** Returns the calling code as a dependent, unless it is in no run. */
export function currentDependent(): Dependent | undefined {
  const { tenure, step } = runScope.getStore() ?? {};
  if (tenure === undefined) return undefined;
  const { id, token, store } = tenure.run;
  return { home: store.home, run: id, token, call: step?.isUndo ? undefined : step?.call };
}

/** Set in a request that a client sends for a run which it serves. The request takes only its chain from that run. */
export const askerScope = new AsyncLocalStorage<RunScope>();

/** Returns the place of a run that the calling code asks for. An undo has none, so that no limit or stop prevents it. */
export function currentChain(): Chain | undefined {
  const place = runScope.getStore() ?? askerScope.getStore();
  return place === undefined || place.step?.isUndo || place.tenure.over.aborted ? undefined : place.tenure.chainBelow();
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

/** Returns a promise if an effect of the calling code must wait until a result is stored. It rejects if the run is lost. */
export function beforeEffect(): Promise<void> | undefined {
  const place = runScope.getStore();
  return place?.step === undefined ? place?.tenure.beforeEffect() : undefined;
}

/** Like `beforeEffect`, and resolves with the value as it is now. The caller may change it meanwhile. */
export function heldCopyOf<T>(value: T): Promise<T> | undefined {
  const storing = beforeEffect();
  if (storing === undefined) return undefined;
  const copy = copyToStore('A stored value', value);
  return storing.then(() => copy);
}

/** Runs code that may call agents outside of a step, such as the settings of a chat. */
export function repeatable<T>(work: () => T): T {
  const place = runScope.getStore();
  return place === undefined ? work() : runScope.run({ ...place, mayRepeat: true }, work);
}

/** Runs code as if no run had called it. */
export const outsideOfRuns = <T>(work: () => T): T => runScope.run(undefined as never, work);
