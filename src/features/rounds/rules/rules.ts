/** The options and the outcome that the built-in rules share. */
import type { RoundOutcome, RoundSeat } from '../api/round.ts';

/** A candidate: what a participant can vote for. */
export type RoundChoice = string | number | boolean;

export interface RuleOptions<Choice extends RoundChoice = string> {
  /** An answer that names any other candidate is spoiled. Default: all that the answers name, in ascending order. */
  readonly candidates?: readonly Choice[] | undefined;
  /** The field that holds the vote, if answers are objects such as `{ vote, why }`. Default: the whole answer. */
  readonly field?: string | undefined;
  /**
   * The least weight of valid answers for there to be a winner, or a share of all weight, such as `'75%'`. Default: more
   * than half of the weight that has not abstained.
   */
  readonly quorum?: number | `${number}%` | undefined;
  /**
   * With `'first'`, the earliest of the tied `candidates` wins. With `'none'`, a tie has no `winner`. Default: `'first'`
   * if `candidates` are given, and else `'none'`.
   */
  readonly tieBreak?: 'first' | 'none' | undefined;
  /**
   * `'loose'` disregards case, spacing, width, quotes, Markdown emphasis and the punctuation of a sentence, so `**Yes.**`
   * counts for `'yes'`, and `'True'` for `true`. Symbols, signs, decimal points and accents still count. A name that
   * matches several `candidates` must be exactly one of them. Without `candidates`, the outcome has the most frequent
   * spellings, so `until` waits for all answers. Default: `'loose'` if `candidates` are given, and else `'exact'`.
   */
  readonly match?: 'exact' | 'loose' | undefined;
}

export interface MedianScoreOptions<Choice extends RoundChoice = string> extends Omit<RuleOptions<Choice>, 'tieBreak'> {
  /**
   * `'majorityJudgment'` orders candidates with equal medians by removing their middle scores, the lower of two first,
   * until those differ. If all their scores are equal, the default applies.
   */
  readonly tieBreak?: RuleOptions['tieBreak'] | 'majorityJudgment';
}

/** A participant whose answer the rule cannot count. */
export interface SpoiledAnswer extends RoundSeat {
  readonly cause: string;
}

export interface RuleOutcome<Choice extends RoundChoice = string> extends RoundOutcome {
  /** Undefined if nothing has won. `reason` says why. */
  readonly winner?: Choice;
  /** The winner, and all that tie with it. */
  readonly winners: readonly Choice[];
  /** The best candidate comes first. Tied ones are in the order of `candidates`. */
  readonly ranking: readonly Choice[];
  /** In the order of `ranking`. Each rule says what its score is. */
  readonly scores: readonly { readonly candidate: Choice; readonly score: number }[];
  readonly spoiled: readonly SpoiledAnswer[];
}

export interface MedianOutcome<Choice extends string = string> extends RuleOutcome<Choice> {
  /** The median of answers that are plain numbers, or else the highest median of a candidate. */
  readonly median?: number;
}
