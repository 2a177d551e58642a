import type { NodeId } from '../identity/node-id.ts';

/** What the operations log says about a change. */
export interface Attribution {
  /** Who has asked for the change. Without it, the entry names only the node whose code made it. */
  readonly by?: string | undefined;
  /** Why, in at most 1,000 characters. */
  readonly reason?: string | undefined;
}

export interface OperatorChange extends Attribution {
  /** What was done, such as `agents delete`. */
  readonly verb: string;
  /** An id, a name or the terms of a selection. It is cut off after 500 characters. */
  readonly target: string;
  /** The larger change of which this is one item. Such an entry is listed only by `target` or `about`, for 7 days. */
  readonly partOf?: string | undefined;
  /** A repeat with the same id adds no entry. @internal */
  readonly id?: string | undefined;
}

export interface LoggedOperation extends OperatorChange {
  /** Milliseconds since 1970. */
  readonly at: number;
  /** The node that made the change. The validators have checked this, and take its word for the rest. */
  readonly node: NodeId;
}

/** With this key in its options, a deletion gets no entry. An erasure must not write down what it erases. */
export const unlogged: unique symbol = Symbol('unlogged');

/** One command gives both answers to an approval, and its name is that of only one. */
export const loggedVerb = <Verb extends string>(verb: Verb, isRejection: boolean): Verb | 'workflows reject' =>
  isRejection ? 'workflows reject' : verb;
