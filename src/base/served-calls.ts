/**
 * How a verb of flows crosses to code that runs in a client, such as Python (docs/protocol/serving.md). Each verb
 * declares its calls, and `control/serving` knows them only by these declarations.
 */
import * as v from 'valibot';
import type { Need, Principal } from './access/access.ts';

/** `mesh.workflows` lists the `ServedCall`s of all its verbs under this key. */
export const servedCalls: unique symbol = Symbol.for('quorate.servedCalls');

export interface ServedCall<Flow, Made = object> {
  /** The call's `type` on the wire. */
  readonly type: string;
  /** The schemas of its fields, besides `type` and `call`. Other fields are dropped. */
  readonly fields: v.ObjectEntries;
  /** Returns what the client must be granted. */
  needs(made: Made, by: Serving<Flow>): readonly ServedNeed[];
  /** Returns the names that must not be the mesh's own, by field. Default: the names in `needs`. */
  names?(made: Made): Readonly<Record<string, unknown>>;
  /** Calls the verb. The client gets the outcome, which must be data. */
  perform(made: Made, by: Serving<Flow>): unknown;
  /** Set if the call's `marks` must be stored before it begins, because it writes no later note that could hold them. */
  readonly isNotedFirst?: true;
  /** Returns functions that the client may call during a turn, and that the journal does not record as calls. */
  services?(flow: Flow): Services;
}

export type ServedNeed = Need & {
  /** Replaces the usual message for a missing grant. */
  readonly refusal?: string;
};

/** Services are the functions of the node that an invocation may call. The public API checks their arguments. */
export type Services = Readonly<Record<string, (...args: never[]) => unknown>>;

/** The run and the client that make one call. */
export interface Serving<Flow> {
  readonly flow: Flow;
  /** Undefined if the client has the node's own token, which may do everything. */
  readonly client: Principal | undefined;
  /** The client's number for this call. */
  readonly call: number;
  /** Returns whether the client may be shown this agent. */
  maySee(agent: string): boolean;
  /** Lets the client withdraw a wait. The promise then resolves with undefined. */
  withdrawable<T>(wait: Promise<T>): Promise<T | undefined>;
  /** Has the client make one attempt of this call's step. */
  attempt(context: Attempt): Promise<unknown>;
  /** Has the client make one attempt to undo that step. */
  undo(result: unknown, context: Attempt): Promise<unknown>;
  /** Has the client check a value against the type that its code has given to this call. */
  check(value: unknown): Promise<unknown>;
}

/** As `StepContext`. */
export interface Attempt {
  readonly key: string;
  readonly token: number;
  readonly attempt: number;
  readonly signal: AbortSignal;
}

/** Schemas for the fields of calls. They check only types, because the verb checks the rest. */
export const wire = {
  text: v.string(),
  number: v.exactOptional(v.number()),
  flag: v.exactOptional(v.boolean()),
  value: v.optional(v.unknown()),
  marks: v.exactOptional(v.pipe(v.string(), v.maxLength(1_024))),
  unchecked: <const Name extends string>(...names: Name[]) => v.entriesFromList(names, v.exactOptional(v.any())),
};

/** Returns the grant that a client needs to serve an `agent`, a `kind`, a `workflow` or a `queue`. */
export function needToServe(type: string | undefined, name?: string): Need {
  if (type === 'queue') return { verb: 'work', resource: 'tasks', name };
  if (type === 'workflow') return { verb: 'serve', resource: 'workflows', name };
  return { verb: 'serve', resource: 'agents', name: type === 'kind' ? name && `${name}/` : name };
}
