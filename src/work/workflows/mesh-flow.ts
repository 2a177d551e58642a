/** What the code of an action or workflow can do together with the rest of the mesh. */
import type { Value } from '../../base/value.ts';
import type { ObservedVariable } from '../../protocols/variables/variables.ts';
import type { Flow } from './calls.ts';

/** The flow that the mesh gives to actions and workflows. `Flow` is the part that a test double must have. */
export interface MeshFlow extends Flow {
  patched(name: string): boolean;
  /**
   * Returns a variable that this node or another has defined. Its calls are steps, so a replay reads what the first
   * execution has read. They also work inside a step. They fail if no node defines the variable.
   *
   * @example
   * const temperature = flow.variable<number>('temperature');
   * const value = await temperature.suggest();
   * const score = await flow.step('write', () => writeAndGrade(topic, value));
   * await temperature.report(score, { value });
   */
  variable<T = Value>(name: string): FlowVariable<T>;
}

export interface FlowVariable<T> {
  /** Resolves with the value. With `learn`, that is the best one so far. */
  get(): Promise<T>;
  /** Resolves with a value that is worth a trial. Without `learn`, that is the current value. */
  suggest(): Promise<T>;
  /** Adds a trial of this agent or run, with a score from 0 (worst) to 1 (best). It counts once. Needs `learn`. */
  report(score: number, trial: { readonly value: T }): Promise<void>;
}

/** @internal What flows need of their node besides the store: `execution.tenure.run.store.services`. */
export interface FlowServices {
  observe(variable: string): Promise<ObservedVariable>;
}
