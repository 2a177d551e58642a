/**
 * Variables: tunable settings that a fleet of agents shares ("cognitive variables").
 *
 * Each node may contribute a value, with a weight and a performance score. The variable's value is a pure function
 * (`resolve`) of the contributions of live nodes. Writes never wait or conflict, and nodes that have received the same
 * contributions have the same value. With `sync: 'strong'` there is a single value instead, changed by compare-and-set
 * through the validators. With `learn`, the value is estimated from the trials of agents (`learning/`).
 *
 * The same code runs in one process and over the signed feeds of a cluster (`sharing/`).
 */

import type { StandardSchemaV1 } from '@standard-schema/spec';
import type { NodeId } from '../../base/identity/node-id.ts';
import type { MirrorAge } from '../../base/links/mirror-age.ts';
import type { AgentId, Value } from '../../base/value.ts';
import type { Scope } from '../sharing/shared-entries.ts';
import type { OrderingOptions } from '../store/options.ts';
import type { BrakeOptions, Brakes } from './brake-types.ts';
import type { ChoiceStatus, Extensible } from './choice-types.ts';
import type {
  InContext,
  Rating,
  RatingOptions,
  RatingResult,
  Standings,
  Trial,
  TrialOptions,
  TrialRequest,
} from './learning-types.ts';
import type { Measure, MeasuredRating } from './measure-types.ts';
import type {
  ChoiceOptions,
  CompositeOptions,
  Contribution,
  ExtensibleOptions,
  JointOptions,
  JointSettings,
  JointValue,
  NumberOptions,
  VariableOptions,
} from './variable-options.ts';
import type { VariableVerdict, VerdictRequest } from './verdict-types.ts';

/**
 * The message that an affected agent receives.
 *
 * @remarks
 * Notices arrive at least once, in order. If the handler throws, the notice is repeated after 0.1 to 10 s. An old value
 * may arrive again when another node takes over, but the last notice has the current value, within a second or two. Do
 * not ignore a notice with a lower `version`, because the clocks of two nodes can differ.
 */
export interface VariableNotice<T = Value> {
  readonly variable: string;
  readonly value: T;
  /**
   * Increases with each notice from one node. Delivery is at least once, so a version may repeat. After an agreement,
   * or when another node takes over the notifications, a value may arrive twice with versions that do not increase.
   */
  readonly version: number;
  /** True if the value was agreed through the validators (`coordinate`, or `sync: 'strong'`). */
  readonly agreed: boolean;
  /** How many changes were skipped before this one: over 1,000 were queued, or the handler failed ten times. */
  readonly skipped: number;
}

/** The weight of a contribution, or the condition for setting a strong variable. */
export interface SetOptions extends OrderingOptions {
  /** From 0 to `maxWeight`. Default: the weight of this node's last contribution, or 1. Not for strong variables. */
  readonly weight?: number | undefined;
  /** For strong variables: sets the value only if this is the current version, and otherwise throws `CONFLICT`. */
  readonly ifVersion?: number | undefined;
}

/** The result of `set` and `coordinate`. */
export interface VariableWrite<T> {
  /** The value that was stored, after any clamping or wrapping. */
  readonly value: T;
  readonly version: number;
  /**
   * The affected agents that acknowledged the value, and those that did not, with the reason.
   * Both are empty after `set` on an eventual variable, whose agents are notified in the background.
   */
  readonly acknowledged: readonly AgentId[];
  readonly unacknowledged: readonly { readonly agent: AgentId; readonly reason: string }[];
}

/** The value to agree on, and how long to wait (`timeoutMs`, `signal`). */
export interface CoordinateOptions<T> extends OrderingOptions {
  /** The value to agree on. Default: this node's current value. */
  readonly value?: T | undefined;
  /** Throws `CONFLICT` unless this is the current `agreed.version` (0 if there is none). Default: no condition. */
  readonly ifVersion?: number | undefined;
}

/** A change of the value on this node. */
export interface VariableChange<T> {
  readonly value: T;
  readonly previous: T;
  /** Rises with each change seen on this node. Not comparable between nodes, except for strong variables. */
  readonly version: number;
  /** This node's wall-clock time, in milliseconds since 1970. */
  readonly at: number;
  /** The node whose contribution or departure caused the change. Undefined for an agreement or a new definition. */
  readonly cause: NodeId | undefined;
}

/**
 * Explains how the current value was determined. `brakes` and `warnings` are set while the variable has brakes. An
 * extensible variable always has those, and `choices` and `retired`.
 */
export interface VariableExplanation<T> extends Partial<ChoiceStatus> {
  readonly value: T;
  readonly rule: string;
  /** `default`: no node contributes. `agreed`: no node has contributed since the agreement. */
  readonly source: 'default' | 'contributions' | 'agreed';
  /** Each contribution that counted, and its share of the decision, 0 to 1. */
  readonly counted: readonly (Contribution<T> & { readonly share: number })[];
  /** Ignored entries with reasons: out of range, another version, definition or zone, or predating the agreement. */
  readonly ignored: readonly { readonly node: NodeId; readonly reason: string }[];
  /** Set if the value was learnt from trials. The source is then `contributions`, and `counted` is empty. */
  readonly learnt?: Standings<T> | undefined;
  /** Set with `learnt` for a choice or a boolean: what `verdict` says without `among` and `margin`. */
  readonly verdict?: VariableVerdict<T> | undefined;
  /** Set if the variable has `measures`. The summary says which choices they exclude. */
  readonly measures?: readonly Measure<T>[] | undefined;
  /** A readable one-line summary. */
  readonly summary: string;
}

export type VariableKind = (typeof variableKinds)[number];
export const variableKinds = ['float', 'integer', 'boolean', 'choice', 'composite'] as const;

/**
 * This node's handle on a variable. Create it once and keep it; reading it is as cheap as reading a field.
 *
 * @remarks
 * A contribution counts until its node withdraws it. If that node stops or becomes unreachable, it counts until the next
 * `set` or `withdraw` on any node, so a deploy changes no value. The validators store the contributions in the background.
 * After a burst of 200 changes, a node sends ten a second. Other nodes may then miss intermediate values, but not the last.
 *
 * If nodes define the variable differently, the definition that most nodes use wins, or the earliest in a tie.
 */
export interface Variable<T> extends Brakes<T>, Extensible, Disposable {
  readonly name: string;
  readonly kind: VariableKind;
  /**
   * The current value, which is equal on all nodes that have the same contributions. Reading it is local and
   * synchronous. Structured values are frozen, so call `set` to change them. Do not modify byte arrays or dates inside
   * them, which cannot be frozen. With `learn`, reading it in a run outside of a step throws `NOT_PERMITTED`.
   */
  readonly value: T;
  /** Version of the last change seen here; 0 before the first. */
  readonly version: number;
  /** The latest agreed value that this node has received (`coordinate`, `sync: 'strong'`). */
  readonly agreed: { readonly value: T; readonly version: number } | undefined;
  /** A `DEFINITION_CONFLICT` error while a different definition prevails. This node's contribution is then ignored. */
  readonly conflict: Error | undefined;
  /** Set at a linked site, where a variable with the scope `cluster` is the hub's, and is read from a copy on disk. */
  readonly mirror?: MirrorAge | undefined;
  /**
   * Resolves with `value`, once this node has read what the validators keep of the variable. Right after a start,
   * `value` may still be the default. If they do not answer within 2 s, only a strong variable rejects (`NO_QUORUM`).
   * With a `context`, which needs `learn`, it resolves with the best value for that context.
   * At a linked site it rejects without a grant (`NOT_PERMITTED`), and before the first copy unless it learns.
   */
  get(options?: InContext): Promise<T>;
  /**
   * Resolves with a value to try and a ticket to rate it with. The likelier a value is the best, the more often it is
   * tried (Thompson sampling). Needs `learn`. Throws `INVALID_ARGUMENT`, `OUT_OF_RANGE`, `STOPPED`, and `CONFLICT` if
   * every choice that it could use is disabled.
   *
   * @example
   * const trial = await model.trial({ context: 'pt' });
   * await model.rate(trial.id, await scoreOf(trial.value));
   */
  trial(request?: TrialRequest): Promise<Trial<T>>;
  /** Like `Variables.rate`, but refuses the tickets of other variables. */
  rate(id: string, rating: Rating | MeasuredRating, options?: RatingOptions): Promise<RatingResult>;
  /**
   * Says whether the trials prove that one choice is better than the others, or that the best ones are equal. You may
   * ask at any time, and act on the first answer that is not `unknown`: it is wrong in at most one test in twenty.
   * Needs a choice or a boolean with `learn`. Throws `INVALID_ARGUMENT`, `OUT_OF_RANGE`, `STOPPED`.
   *
   * @remarks
   * It covers all trials since the last `coordinate`, and compares those of the same time, context and `among`. A
   * choice that falls behind gets few trials, so give it a `floor` if you wait for its verdict.
   *
   * @example
   * const verdict = await prompt.verdict({ among: ['plain', 'v2'] });
   * if (verdict.is === 'better') await prompt.pin(verdict.value);
   */
  verdict(request?: VerdictRequest): Promise<VariableVerdict<T>>;
  /**
   * Like `trial`, but without a ticket. Without `learn`, and for the first trial, it resolves with the current value.
   *
   * @example
   * const value = await temperature.suggest();
   * temperature.report(await scoreOf(value), { value });
   */
  suggest(): Promise<T>;
  /**
   * Sets this node's contribution, or the value of a strong variable.
   *
   * A contribution counts on this node immediately, and on others within milliseconds. The promise resolves when it is
   * on this node's disk. It has no performance until the next `report`.
   * A strong variable is set through the validators, and the promise resolves when the affected agents
   * have acknowledged or the timeout expires.
   *
   * Throws `OUT_OF_RANGE`, `DEFINITION_CONFLICT`, `INVALID_ARGUMENT`, `STOPPED`, `DATA_DIR_UNUSABLE`, and for composites
   * `PAYLOAD_TOO_LARGE`. Strong variables also throw `CONFLICT`, `NO_VALIDATORS`, `NO_QUORUM`, `UNKNOWN_OUTCOME`.
   *
   * @example
   * await temperature.set(temperature.value + 0.1, { weight: 0.5 });
   */
  set(value: T, options?: SetOptions): Promise<VariableWrite<T>>;
  /**
   * Reports how well this node performed with its value, from 0 (worst) to 1 (best). If the node has no contribution,
   * it contributes the current value. A variable with `learn` needs `trial`, and adds the score to its trials. With
   * a `goal`, the score is any number. With `measures`, it may be an object as for `rate`.
   * Throws `INVALID_ARGUMENT` (always, for a strong variable), `OUT_OF_RANGE`, `DEFINITION_CONFLICT`, `STOPPED`.
   */
  report(performance: number | MeasuredRating<number>, trial?: TrialOptions<T>): void;
  /** Removes this node's contribution, and with it those of nodes that are gone. */
  withdraw(): void;
  /**
   * Yields each future change in order. A reader that falls more than 1,000 changes behind misses the oldest.
   * Ends when `signal` aborts, the loop exits, or the mesh stops.
   */
  watch(options?: { readonly signal?: AbortSignal | undefined }): AsyncIterable<VariableChange<T>>;
  /** Returns the last `count` changes on this node, oldest first. Default: all that are kept. */
  history(count?: number): readonly VariableChange<T>[];
  /** Returns the contributions that count, ordered by node id. */
  contributions(): readonly Contribution<T>[];
  /** With `learn`, it may lag behind the latest ratings, by about a second under load. `get` waits for a due fit. */
  explain(options?: InContext): VariableExplanation<T>;
  /**
   * Sets one value for all nodes through the validators, as a compare-and-set if `ifVersion` is given.
   * Earlier contributions no longer count; later ones do. Earlier trials are deleted, and late ratings of them do not
   * count. A `report` has no ticket, so only the node that suggested its value can tell that it is late.
   * So every choice is tried afresh, also a harmful one. To keep traffic from a choice, use `disable` or `pin`.
   * Resolves when all affected agents have acknowledged, or at the timeout with a list of those that have not.
   * The value is set in either case.
   *
   * Throws `CONFLICT`, `OUT_OF_RANGE`, `INVALID_ARGUMENT`, `NO_VALIDATORS`, `NO_QUORUM`, `UNKNOWN_OUTCOME`,
   * `DEFINITION_CONFLICT`, `STOPPED`.
   */
  coordinate(options?: CoordinateOptions<T>): Promise<VariableWrite<T>>;
  /** Removes this node's definition, as a stop does. The handle keeps its last value. Only `withdraw` undoes a `set`. */
  [Symbol.dispose](): void;
}

/** The state of a variable on this node; part of `mesh.status()`. */
export interface VariableStatus {
  readonly name: string;
  readonly kind: Variable<unknown>['kind'];
  readonly scope: Scope;
  readonly sync: 'eventual' | 'strong';
  readonly rule: string;
  readonly definedVersion: number;
  readonly value: Value;
  readonly version: number;
  /** With `learn`, the number of trials. */
  readonly contributions: number;
  readonly ignored: number;
  /** The milliseconds between the oldest and the newest contribution that counts. */
  readonly skewMs: number;
  readonly conflict: string | undefined;
  /** The number of affected agents known to this node. `untold` is the number of unacknowledged notices. */
  readonly affected: number;
  readonly untold: number;
}

/**
 * A variable that live nodes announce, whether or not this node has it, or one that learns and whose definition is stored.
 * Scope `'node'` is never announced.
 */
export interface AnnouncedVariable {
  readonly name: string;
  readonly kind: Variable<unknown>['kind'];
  readonly scope: Scope;
  /** The variable's zone, if it is not this node's. Undefined if this node is in the variable's scope. */
  readonly zone: string | undefined;
  readonly sync: 'eventual' | 'strong';
  readonly rule: string;
  /** The version that most live nodes have. */
  readonly definedVersion: number;
  /** The plain-data part of the definition, such as `min`, `max`, `unit`, `choices` and `affects`. */
  readonly terms: { readonly [field: string]: Value };
  /** The live nodes that have this definition, sorted. It is empty for a stored definition. */
  readonly definedBy: readonly NodeId[];
  /** Whether this node has defined or adopted the variable. */
  readonly here: 'defined' | 'adopted' | undefined;
  /** Other versions that live nodes have, newest first; at most 16. */
  readonly otherVersions: readonly number[];
  /** Up to 16 nodes with a different definition of this version. Their contributions are ignored. */
  readonly conflicts: readonly {
    readonly node: NodeId;
    readonly difference: readonly { readonly field: string; readonly stands: string; readonly differs: string }[];
  }[];
  /** Whether a live node reports that a value was agreed with `coordinate`. */
  readonly isAgreed: boolean;
  /** Why this node can neither observe nor adopt the variable. Undefined if it can. */
  readonly obstacle: string | undefined;
}

/** A view of a variable. This node does not define it or notify agents, and can add only trials, brakes and choices. */
export type ObservedVariable<T = Value> = Pick<
  Variable<T>,
  | 'name'
  | 'kind'
  | 'value'
  | 'version'
  | 'agreed'
  | 'conflict'
  | 'mirror'
  | 'watch'
  | 'history'
  | 'contributions'
  | 'explain'
  | 'get'
  | 'suggest'
  | 'trial'
  | 'rate'
  | 'verdict'
> &
  Brakes<unknown> &
  Extensible &
  Disposable & { report(score: number | MeasuredRating<number>, trial: TrialOptions<T>): void };

/**
 * Defines and finds variables. Defining a name again with the same options returns the same variable.
 *
 * The defining methods throw:
 * - `INVALID_ARGUMENT`, which names every invalid field;
 * - `DEFINITION_CONFLICT` (with `data.difference`), if another live node defines the same version differently;
 * - `LIMIT_EXCEEDED`, beyond 1,000 variables.
 */
export interface Variables {
  /**
   * Defines a floating-point variable.
   *
   * @example
   * const temperature = mesh.variables.float('temperature', {
   *   min: 0, max: 2, default: 0.7, affects: { capabilities: 'llm' },
   * });
   */
  float(name: string, options: NumberOptions): Variable<number>;
  integer(name: string, options: NumberOptions): Variable<number>;
  boolean(name: string, options?: Partial<VariableOptions<boolean>>): Variable<boolean>;
  /** Defines a choice that learns, and whose list `add` and `retire` can change without a deploy. */
  choice(name: string, options: ExtensibleOptions): Variable<string>;
  /** Defines a choice from a list of strings. The value type is inferred from `choices`. */
  choice<const T extends string>(name: string, options: ChoiceOptions<T>): Variable<T>;
  composite<S extends StandardSchemaV1>(
    name: string,
    options: CompositeOptions<S>,
  ): Variable<StandardSchemaV1.InferOutput<S>>;
  /**
   * Defines settings that are learnt together, because the best value of one depends on the others. The variable's
   * `kind` is `'composite'`.
   *
   * @example
   * const writer = mesh.variables.joint('writer', {
   *   settings: {
   *     model: { choices: ['small', 'large'], default: 'small' },
   *     temperature: { min: 0, max: 2, default: 0.7 },
   *   },
   * });
   */
  joint<const S extends JointSettings>(name: string, options: JointOptions<S>): Variable<JointValue<S>>;
  /**
   * Rates a trial by its ticket. Any node can do so, also offline and without the variable's definition. Rate it again
   * to correct the rating: the latest one counts. Pass `subject` for a ticket that a user has sent.
   * Throws `INVALID_ARGUMENT`, `STOPPED`, and `NOT_PERMITTED` in a run outside of a step.
   *
   * A rating with measures needs the definition (`NOT_FOUND`), and cannot have a `subject` (`NOT_PERMITTED`).
   *
   * @example
   * await mesh.variables.rate(ticket, { score: 0.8, cost: 0.4 });
   */
  rate(id: string, rating: Rating | MeasuredRating, options?: RatingOptions): Promise<RatingResult>;
  /** Returns the variable with this name, if this process has defined or adopted it. */
  get(name: string): Variable<Value> | undefined;
  /** Returns the status of all variables in this process. */
  status(): readonly VariableStatus[];
  /** Returns all variables that live nodes announce, sorted by name. It reads every definition, so avoid hot paths. */
  announced(): readonly AnnouncedVariable[];
  /**
   * Returns a read-only view of a variable that other nodes have defined. If this node later defines the variable,
   * the view's `watch` ends and its value stops changing. While no live node defines a variable that learns, the
   * definition that prevailed last counts, which the validators store.
   * Throws `NOT_FOUND`, or `INVALID_ARGUMENT` if the definition includes code (a schema or a custom rule).
   *
   * @example
   * using temperature = mesh.variables.observe('temperature');
   * console.log(temperature.value, temperature.explain().summary);
   */
  observe(name: string): ObservedVariable;
  /**
   * Returns this process's variable, or defines it from the other nodes' definition. An adopted number rejects values
   * that are out of range. Throws the errors of `observe` and of the defining methods.
   */
  adopt(name: string): Variable<Value>;
  /**
   * Deletes a variable that nobody defines any more: its stored definition, trials, agreed value, brakes and choices.
   * Resolves with false if there was nothing to delete. Throws `CONFLICT` while a live node defines it, and otherwise as
   * a write does. After a failure, call it again.
   */
  forget(name: string, options?: BrakeOptions): Promise<boolean>;
}
