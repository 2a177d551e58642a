/** A round as the dashboard and the command line show it. Each text has a bounded length. */
import type { Action } from './actions.ts';
import type { RoundRow } from './overview.ts';

export interface RoundTable extends RoundRow {
  /** Its beginning, if it was read. */
  readonly question: string | undefined;
  readonly seats: readonly ParticipantRow[];
  readonly outcomes: readonly OutcomeRow[];
}

export interface ParticipantRow {
  /** Counts from 1, in the order of the participants. */
  readonly number: number;
  readonly agent: string | undefined;
  readonly subject: string | undefined;
  readonly weight: number;
  /** An open round tells only `missing` from `sealed`. */
  readonly state: 'missing' | 'sealed' | 'answered' | 'abstained' | 'failed' | 'gone' | 'late';
  /** The beginning of the answer, or of the cause. */
  readonly said: string;
  /** Whether `rounds unfold` has more than `said`. */
  readonly hasMore: boolean;
  /** What can be done for a person who is missing. */
  readonly acts: readonly Action[];
}

export interface OutcomeRow {
  readonly rule: string;
  readonly reason: string;
  /** The outcome's other fields, and the rule's options. */
  readonly facts: Readonly<Record<string, string>>;
  /** The scores of a rule, or the lots of an allocation. */
  readonly grids: readonly Grid[];
}

export interface Grid {
  readonly title: string;
  readonly headings: readonly string[];
  readonly rows: readonly (readonly string[])[];
}

export interface RoundPage extends RoundTable {
  /** Its run has ended too, so no outcome will be added. */
  readonly isFinal: boolean;
}
