/**
 * What a feature adds to the journal. A feature needs a part if its rows must change in the same command as a run.
 *
 * The journal calls the parts in the order of their list. Stored logs must replay to the same bytes, so that order is
 * fixed. Every run passes the hooks, so each first looks at its own fields, and reads no row for a run that it does not know.
 */

import type * as v from 'valibot';
import type { Chain, ChainLimits } from '../../../../base/chain.ts';
import type { Value } from '../../../../base/value.ts';
import type {
  Answer,
  QuotaClass,
  RowCommandContext,
  RowContext,
  RowReader,
  Rule,
  Table,
} from '../../../../protocols/store/declare.ts';
import type { Kinded, WholeEntry, Written } from '../commands.ts';
import type { Head, Standing } from '../replies.ts';
import type { RunField } from './fields.ts';
import type { Outgoing, Sends } from './message.ts';
import type { Hold } from './phase.ts';
import type { IndexedBy, Run } from './run.ts';

/** How many more rows a portion of work may touch. */
export interface Budget {
  left: number;
}

/** Where a run is in its chain, and the limits of that. Starts and messages carry both, and appends the limits. */
export interface Asked {
  readonly chain?: Chain | undefined;
  readonly limits?: ChainLimits | undefined;
}

/** A workflow of the library whose runs act with the rights of a node. `reserved.ts` keeps clients away from it. */
export interface ReservedWorkflow {
  readonly name: string;
  /** Before this rule, the name was free for applications. */
  readonly rule: Rule;
  /** Matches the ids of its runs. They live in a node's widest home, whatever home such an id names. */
  readonly ids: RegExp;
  /** Gets an event when a run of it finds no node that serves it. */
  readonly topic: string;
}

/** Use it as `JournalPart`. `Change` and `Declared` are parameters only because they hold the parts, and so import this file. */
export interface PartOf<Change, Declared, Command extends Kinded, Entry extends Kinded, Field> {
  /** Its fields in the head of a run. */
  readonly fields?: readonly RunField[];
  /** A way in which it keeps a run from going on. */
  readonly hold?: Hold & {
    /** Begins or ends the hold, when the run is about to get an owner, or its owner appends. */
    follow(change: Change, run: Run): void;
    /** Returns whether a new call of this agent would be held. Its host then cannot have run it ahead of its start. */
    covers(rows: RowReader, agent: string): boolean;
    /** Returns the refusal for a `resume` of the run, if that cannot end the hold. */
    refusalOfResume?(change: Change, run: Run): Answer | undefined;
    /** The journal lists each open run there under its name, if it has one. */
    readonly index?: { readonly table: Table<[name: string, run: number], true>; nameOf(run: Run): string | undefined };
  };
  /** A further key of the packed index. */
  readonly indexedBy?: IndexedBy;
  /** Only one part can have this, because commands mark it with one flag. */
  readonly reserved?: ReservedWorkflow;
  /** Further queries, whose kinds begin with `journal.`. */
  readonly queries?: {
    readonly schemas: v.VariantOptions<'kind'>;
    readonly kinds: readonly string[];
    answer(rows: RowReader, query: never, declared: Declared): Value;
  };
  /** Further commands, whose kinds begin with `journal.`. */
  readonly commands?: {
    readonly schemas: v.VariantOptions<'kind'>;
    readonly quotaClasses: Readonly<Record<Command['kind'], QuotaClass>>;
    apply(change: Change, command: Command, context: RowCommandContext): Answer;
  };
  /** An entry that a run's owner sends, and that writes only the part's rows. A run that has stopped ignores it. */
  readonly entry?: {
    readonly kind: Entry['kind'];
    readonly schema: v.VariantOptions<'kind'>[number];
    apply(change: Change, run: Run, entry: Entry): void;
  };
  /** An optional field of `waits` entries. If it is set, `begin` must add the wait to the journal. */
  readonly waitField?: {
    readonly name: string;
    readonly schema: v.GenericSchema<unknown, Field | undefined>;
    begin(change: Change, run: Run, wait: WholeEntry, field: Field): void;
  };
  /** The handlers of deadlines, by the prefix of their keys: one word and a space. Each gets the rest of the key. */
  readonly timers?: Readonly<Record<string, (change: Change, rest: string) => void>>;
  /** The prefixes of those that wait for a date. They ring early when the date is corrected, and must set themselves again. */
  readonly datedTimers?: readonly string[];
  /** One part carries the messages of all. */
  readonly mail?: {
    /** Adds an entry to the journal, and sends the message that it carries. */
    sendNow(change: Change, run: Run, entry: WholeEntry, message: Outgoing): void;
    /** Sends the messages that an action commits with its end. */
    sendAtEnd(change: Change, run: Run, sends: Sends): void;
    /** Tells the sender of a message how its run has ended. */
    reply(change: Change, run: Run): void;
    /** Refuses a new run of an action or workflow whose backlog is too large. */
    refusalOfStart(change: Change, workflow: string, agent?: string): Answer | undefined;
    /** Refuses entries that would add to such a backlog. Their owner tries again. */
    refusalOfEntries(change: Change, run: Run, entries: readonly Written[]): Answer | undefined;
    /** Returns whether a message is past its time, and only waits for its timer to drop it. */
    hasExpired(change: Change, run: Run): boolean;
    /** Returns whether a message that has no owner may be dropped by this date. */
    mayBeDropped(change: Change, run: Run, date: number): boolean;
    /** Empties `change.letters`. */
    deliver(change: Change): void;
  };

  /** A command that starts a run, or appends to it, has brought these. A new run is not saved yet. */
  onAsked?(change: Change, run: Run, asked: Asked): void;
  /** Returns true if a new run must be cancelled at once. Unlike a refusal, that answers every caller. */
  cancelsStart?(change: Change, asked: Asked): boolean;
  /** A new run goes on from another, and is not saved yet. Unless it is a `rerun`, it takes over the id. */
  onSuccessor?(change: Change, former: Run, run: Run, how: 'continued' | 'resumed' | 'rerun'): void;
  /** An entry of the run's owner has been stored. */
  onAppended?(change: Change, run: Run, entry: Written): void;
  /** Somebody has paused, resumed or cancelled the run, and its journal says so. */
  onControl?(change: Change, run: Run, what: 'pause' | 'resume' | 'cancel'): void;
  /** A call of an agent ends, or loses its owner. */
  onReleased?(change: Change, run: Run): void;
  /** The time of a wait is up. Returns true if the part has dealt with that. Otherwise the wait fails. */
  onTimeout?(change: Change, run: Run, call: number): boolean;
  /** Returns whether `onStopped` has work as soon as the run is being undone. Otherwise it comes only with the end. */
  mayHaveAsked?(run: Run): boolean;
  /** A run is being undone, has ended or is forgotten. The part releases what the budget allows, and returns false to be called again. */
  onStopped?(change: Change, run: Run, budget: Budget): boolean;
  /** Returns what the part adds to the head that a query gives. */
  describe?(
    run: Run,
    wanted: { readonly links?: true | undefined; readonly uses?: true | undefined },
  ): Partial<Head> | undefined;
  /** Returns what a host is told together with a run. Only one part can have this. */
  standingOf?(run: Run): Standing | undefined;
  onAgentDeleted?(change: Change, agent: string): void;
  /** The group was restored from a backup, and so may lack what it did last. */
  onRestored?(context: RowContext): void;
}
