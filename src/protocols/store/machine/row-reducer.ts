/** A part of the coordination machine whose state is rows. */

import type * as v from 'valibot';
import type { NodeId } from '../../../base/identity/node-id.ts';
import type { Value } from '../../../base/value.ts';
import type { Answer, Claimant, CommandContext, Context, RunCall, Voice } from './context.ts';
import type { Follows } from './formats.ts';
import type { ChargedRows, Payer, RowReader, Rows } from './rows.ts';

/**
 * How far a command may fill the quota, if it adds bytes.
 * - `rateKey`: it adds a key to a budget or strict rate. Refused first, so that invented keys stop no other work.
 * - `new`: it begins work, or stores data. Refused at the quota.
 * - `open`: it continues work that was accepted. Refused only when the reserve beyond the quota is used up too.
 * - `end`: it ends work. Never refused, so it must add little, and only once for each piece of work.
 */
export type QuotaClass = 'rateKey' | 'new' | 'open' | 'end';

/** How much of the quota is in use. */
export interface Fill {
  readonly bytes: number;
  readonly quota: number;
}

export interface RowDeadline {
  /** Agreed time, in whole milliseconds. */
  readonly at: number;
  readonly key: string | number;
  /**
   * - `timer`: a lease or a delay. These are handled first.
   * - `retention`: the end of a retention that the user chose.
   * - `spare`: the end of a default retention. It may come early, when the space is needed.
   */
  readonly kind: 'timer' | 'retention' | 'spare';
}

export interface RowContext
  extends Pick<Context, 'time' | 'date' | 'setBack' | 'validators' | 'worked' | 'nextToken' | 'emit' | 'answer'> {
  readonly rows: Rows;
  /** As it was before this transaction. */
  readonly fill: Fill;
  /** Returns whether the group has a rule. Whatever changes the results of released commands needs one. */
  readonly follows: Follows;
  /** Returns true if this group knows that a name lives in another, and so must create nothing under it. */
  isElsewhere(name: string): boolean;
  /** Calls `expire` once, at or after that time. To cancel it, the reducer must remember it. */
  schedule(deadline: RowDeadline, payer: Payer): void;
  unschedule(deadline: RowDeadline): void;
  /**
   * Runs a command of another reducer, as if `client` had sent it, in this transaction and under this command's
   * `QuotaClass`. If it is refused, this command must be refused too: only that takes back what it wrote. What a reducer
   * in memory has accepted cannot be taken back, so the quota is then waived, and this command must succeed.
   */
  forward(command: { readonly kind: string }, client: NodeId, claimant?: Claimant): Answer;
}

export interface RowCommandContext extends RowContext, Pick<CommandContext, 'client' | 'claimant' | 'voiceOf'> {
  /** Keeps what the command has done so far, even if it is refused afterwards. The quota does not check that part. */
  commit(): void;
  /** Gives the command the `QuotaClass` `end`, for a reducer that can tell so only from its rows. */
  waiveQuota(): void;
  /** Marks the command as new work of a subject. It is then refused if it takes that subject beyond its limits. */
  limitTo(subject: string | undefined): void;
}

export interface GuardContext extends Pick<RowCommandContext, 'client' | 'validators' | 'time'> {
  readonly rows: RowReader;
}

export interface Leases<Command> {
  /** Sets the lease that this command has just renewed to `onSession`. Returns a key that is unique for its holder. */
  attach(renewal: Command, context: RowCommandContext): string;
  /** Lets the lease of an attached holding of `context.client` end at `until`. */
  detach(key: string, until: number, context: RowCommandContext): void;
}

/**
 * Must be deterministic, and keep all of its state in rows. A command that is refused or throws leaves no trace: the
 * machine takes back its rows, deadlines, tokens and events. So a reducer may write first, and need not count bytes.
 *
 * No call may touch more than about a thousand rows. Longer work continues at a deadline that is due at once.
 */
export interface RowReducer<Command extends { kind: string } = never, Query extends { kind: string } = never> {
  /** Routes commands and queries, whose kinds are `<name>.<verb>`. */
  readonly name: string;
  /** A request of another shape is answered with `INVALID_ARGUMENT`. Mark a new request or field with `since`. */
  readonly commands: v.GenericSchema<unknown, Command>;
  readonly queries: v.GenericSchema<unknown, Query>;
  /** The kind of the command that renews a lease here. A session may carry it (`sessions.ts`). */
  readonly renewal?: Command['kind'];
  /** Lets sessions attach the holdings, where a process may have many. */
  readonly leases?: Leases<Command>;
  quotaClassOf(command: Command, follows: Follows): QuotaClass;
  apply(command: Command, context: RowCommandContext): Answer;
  query(query: Query, rows: ChargedRows, fill: Fill): Answer;
  /** Returns a final result for a certificate, or undefined while it may change. Without it, nothing is certified. */
  settled?(query: Query, rows: RowReader): Value | undefined;
  /**
   * Each batch handles a limited number of deadlines, so this may come late. A `spare` one may come early: then
   * `deadline.at` is after `context.time`. What must stay then needs another kind of deadline, or none.
   */
  expire?(deadline: RowDeadline, context: RowContext): void;
  /** Returns who pays for a `spare` deadline if it would forget an idempotency key. It then comes early only as a last resort, and after `keepKey`. */
  payerOfKey?(deadline: RowDeadline, context: RowContext): Payer | undefined;
  /** Stores what refuses the key of such a deadline until `deadline.at`. Without this, the deadline never comes early. */
  keepKey?(deadline: RowDeadline, context: RowContext): void;
  /** Called at least once for each `timer` after the date was corrected. One that waits for a date must be moved. */
  redate?(deadline: RowDeadline, context: RowContext): void;
  /** Returns true if a process holds a lease on something outside the store, which the store cannot fence. */
  hasLeases?(rows: RowReader): boolean;
  /** Called when a validator reports that the process `node` started in `epoch` has ended, as have earlier ones. */
  lost?(node: NodeId, epoch: number, context: RowContext): void;
  /** Called when this state has been restored, and so may lack what its group did last. Tokens have jumped. */
  recovered?(context: RowContext): void;
  /** Called after `recovered`, if this state is from a disk that has outlived the other validators. No log replays it. */
  survived?(context: RowContext): void;
  /** Called when the group has moved to a later format, from one with these rules. */
  upgraded?(before: Follows, context: RowContext): void;
  /** The reducer that has the runs receives each `answer` of the others, in a transaction of its own. */
  onAnswer?(call: RunCall, value: Value, context: RowContext): void;
  /** The same reducer lists the runs in a subject's common share. */
  readonly runsOf?: RunsOfSubject;
  /** The reducer that keeps the agents answers `voiceOf` for the others. */
  voiceOf?(agent: string, rows: RowReader): Voice | undefined;
  /** The reducer that keeps the homes answers `isElsewhere` for the others. */
  isElsewhere?(name: string, rows: RowReader): boolean;
  /** One reducer may refuse the valid commands of clients before any reducer runs them. It sees no forwarded ones. */
  guard?(command: { readonly kind: string }, context: GuardContext): Answer | undefined;
  /** Returns true if the rows hold no data of users, although the machine has granted no token. Default: true. */
  isBlank?(rows: RowReader): boolean;
  /** Returns how many tokens it has taken for rows that are only copies. A state with no others can still be blank. */
  tokensOfCopies?(rows: RowReader): number;
}

/** Yields falling numbers below `before`. Those of the subject's runs come with the run. */
export type RunsOfSubject = (
  subject: string,
  before: number,
  rows: RowReader,
) => Iterable<readonly [number: number, run: { readonly id: string } | undefined]>;

export type AnyRowReducer = RowReducer<{ kind: string }, { kind: string }>;

/** Writes the rows for what a reducer held in memory: its snapshot, and its deadlines by key. */
export type Converter = (snapshot: Value, deadlines: ReadonlyMap<string, number>, context: RowContext) => void;

/** A reducer, with the context that charges the rows it writes to its name. */
export interface BoundReducer<C extends RowContext = RowCommandContext> {
  readonly reducer: AnyRowReducer;
  readonly context: C;
}
