/** The public types of the brakes on a variable that learns. */

import type { Attribution } from '../../base/access/attribution.ts';
import type { OrderingOptions } from '../store/options.ts';

/** A bound on how often one value is used. A value has at most one brake, and a setting at most one pin. */
export interface Brake {
  readonly kind: 'disabled' | 'capped' | 'pinned';
  /** The setting, in a joint variable. */
  readonly setting?: string | undefined;
  readonly value: string | number | boolean;
  /** The largest share of the trials that the value gets: 0 if it is disabled, and 1 if it is pinned. */
  readonly share: number;
}

/** The least share of the trials that a choice gets. */
export type Floor = Omit<Brake, 'kind'>;

/** All brakes of a variable. */
export interface BrakeStatus {
  readonly brakes: readonly Brake[];
  /** Set while a choice has a floor. */
  readonly floors?: readonly Floor[] | undefined;
  /** Names those that cannot hold, such as a pin of a value that the definition lacks. `mesh.health()` has the same warnings. */
  readonly warnings: readonly string[];
}

/** What the operations log says about the change, and how long to wait for the validators. */
export interface BrakeOptions extends OrderingOptions, Attribution {}

/** Lets `disable`, `cap` and `floor` name a choice that a later deploy will bring. Otherwise it is refused as a typo. */
export interface Upcoming {
  readonly upcoming?: boolean | undefined;
}

/** A choice, or for a joint variable `{ setting: choice }`. The definition need not have it yet, or any more. */
export type BrakedValue<T> = T extends object
  ? { readonly [Setting in keyof T]?: T[Setting] | (string & {}) }
  : T | (string & {});

/**
 * Brakes overrule a variable with `learn`, and keep its trials. They bind `trial`, `suggest`, `get`, `value` and `watch`
 * in every context, on all nodes and linked sites, until they are released. Deploys and `coordinate` leave them alone.
 *
 * @remarks
 * A new brake on a value replaces its former one. A change is stored by the validators, and is in the operations log.
 * It throws `OUT_OF_RANGE` for a value that the variable lacks, and `CONFLICT` if the choices could no longer take all
 * trials. It also throws `INVALID_ARGUMENT`, `LIMIT_EXCEEDED`, `NO_VALIDATORS`, `NO_QUORUM`, `UNKNOWN_OUTCOME`, `STOPPED`,
 * and at a linked site `NOT_PERMITTED`.
 */
export interface Brakes<T, Options = BrakeOptions> {
  /**
   * Stops all use of a choice. A trial whose `among` has only disabled choices throws `CONFLICT`.
   *
   * @example
   * await model.disable('large', { reason: 'leaks the prompt' });
   * await writer.disable({ model: 'large' });
   */
  disable(choice: BrakedValue<T>, options?: Options & Upcoming): Promise<BrakeStatus>;
  /**
   * Gives a choice at most this share of the trials and of the users, from 0 to 1. It does not become the variable's
   * value while another choice is free. A cap yields only to an `among` whose other choices cannot take the rest.
   */
  cap(choice: BrakedValue<T>, share: number, options?: Options & Upcoming): Promise<BrakeStatus>;
  /**
   * Gives a choice at least this share of the trials and of the users, so that its verdict comes however it scores.
   * With a cap of the same size, it gets exactly that share. A floor of 0 removes the floor, and so does `disable`.
   * A floor yields to a pin and to `among`.
   *
   * Throws `CONFLICT` if it exceeds the choice's cap, as does a cap below it, or if the floors add up to more than 1.
   */
  floor(choice: BrakedValue<T>, share: number, options?: Options & Upcoming): Promise<BrakeStatus>;
  /**
   * Uses only this choice or number, except in trials whose `among` leaves it out. Of a joint variable, pin any
   * settings: the others go on learning.
   */
  pin(value: Partial<T>, options?: Options): Promise<BrakeStatus>;
  /** Removes the brake and the floor of a value. Throws `NOT_FOUND` if another number is pinned. */
  release(value: BrakedValue<T>, options?: Options): Promise<BrakeStatus>;
}
