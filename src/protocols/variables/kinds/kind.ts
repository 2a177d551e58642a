/** A kind defines the values that a variable allows. It normalizes local values and validates remote ones. */
import type * as v from 'valibot';
import type { Problems } from '../../../base/checks/arguments.ts';
import type { Value } from '../../../base/value.ts';
import type { VariableKind } from '../variables.ts';

export type Checked<T> = { readonly ok: true; readonly value: T } | { readonly ok: false; readonly reason: string };

/** The plain-data part of a definition, which is sent to other nodes and compared. */
export type Facts = { readonly [field: string]: Value };

/**
 * Invariants: a result of `accept` passes `check` unchanged on every node with the same facts. Both methods depend only
 * on the facts and the value, and for a composite on its schema and constraints.
 */
export interface Kind<T> {
  readonly name: VariableKind;
  readonly facts: Facts;
  /** Set if the default follows from the other options. */
  readonly default?: T;
  /** Normalizes a value set on this node, for example by clamping. Throws `INVALID_ARGUMENT` or `OUT_OF_RANGE`. */
  accept(value: unknown): T;
  /** Validates a value from another node or from a custom rule. Never throws. */
  check(value: unknown): Checked<T>;
  /** Returns the allowed value nearest to a rule's result. A mean, for example, may lie between two steps. */
  fit(value: T): T;
  /** Returns a map key that is equal exactly for equal values. */
  keyOf(value: T): string | number | boolean;
}

export interface KindDefinition<T, Options> {
  readonly name: VariableKind;
  /** What users call it, if not by its name. */
  readonly label?: string;
  readonly options: v.ObjectEntries;
  /** Reports options that conflict with each other. Receives only the options that are individually valid. */
  readonly between?: (right: Partial<Options>) => Problems;
  readonly make: (variable: string, options: Options) => Kind<T>;
}
