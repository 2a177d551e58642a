/**
 * Counts votes. This is the only file that interprets the decision rules.
 *
 * A value is accepted once its votes meet the rule and exceed half of the weight in every named zone. A proposal is
 * rejected once no value can achieve that any more.
 */
import { hash } from 'node:crypto';
import { quorum } from '../../../pbft/group.ts';
import type { ParticipantRecord, VoteRecord } from './commands.ts';
import type { DecisionRule, Tally } from './proposals.ts';

export interface Countable {
  readonly rule: DecisionRule;
  readonly zones: readonly string[];
  readonly participants: readonly ParticipantRecord[];
}

export type Threshold = Pick<Tally, 'counts' | 'needed' | 'total'>;

export function thresholdOf(rule: DecisionRule, participants: readonly { readonly weight: number }[]): Threshold {
  const heads = participants.length;
  const weight = participants.reduce((sum, one) => sum + one.weight, 0);
  if (rule === 'majority') return { counts: 'weight', needed: Math.floor(weight / 2) + 1, total: weight };
  if (rule === 'unanimous') return { counts: 'weight', needed: weight, total: weight };
  if ('weighted' in rule) return { counts: 'weight', needed: rule.weighted, total: weight };
  if ('quorum' in rule) return { counts: 'participants', needed: rule.quorum, total: heads };
  return { counts: 'participants', needed: quorum(heads, rule.byzantine), total: heads };
}

/** Returns the reason why these participants can never meet the rule, or undefined if they can. */
export function ruleProblem(
  rule: DecisionRule,
  participants: readonly { readonly weight: number }[],
): { readonly minimum: number; readonly actual: number; readonly f?: number } | 'too-heavy' | undefined {
  const { total } = thresholdOf(rule, participants);
  if (typeof rule === 'string') return undefined;
  if ('weighted' in rule) return rule.weighted > total ? 'too-heavy' : undefined;
  const minimum = 'quorum' in rule ? rule.quorum : 3 * rule.byzantine + 1;
  if (total >= minimum) return undefined;
  return { minimum, actual: total, ...('byzantine' in rule ? { f: rule.byzantine } : {}) };
}

export interface ChoiceCount {
  /** The encoded value, or undefined for the unchanged proposal. */
  readonly value: Uint8Array | undefined;
  count: number;
  readonly voters: ParticipantRecord[];
}

export interface Count extends Threshold {
  /** In the order of the participants. */
  readonly choices: readonly ChoiceCount[];
  readonly rejected: number;
  readonly missing: number;
}

export function count(proposal: Countable): Count {
  const threshold = thresholdOf(proposal.rule, proposal.participants);
  const choices = new Map<string, ChoiceCount>();
  let rejected = 0;
  let missing = 0;
  for (const participant of proposal.participants) {
    const amount = threshold.counts === 'weight' ? participant.weight : 1;
    if (participant.vote === undefined) missing += amount;
    else if (!participant.vote.accept) rejected += amount;
    else {
      const { value } = participant.vote;
      const key = keyOf(value);
      const choice: ChoiceCount = choices.get(key) ?? { value, count: 0, voters: [] };
      choice.count += amount;
      choice.voters.push(participant);
      choices.set(key, choice);
    }
  }
  return { ...threshold, choices: [...choices.values()], rejected, missing };
}

const keyOf = (value: Uint8Array | undefined): string => (value === undefined ? '' : hash('sha256', value, 'base64'));

/** What the rule counts, followed by the weight in each named zone. */
export type Amounts = readonly number[];

/** The sums from which the verdict after the next vote follows, without reading the earlier ones. */
export interface RunningTally {
  readonly needed: Amounts;
  /** Of the participants that have not voted. */
  missing: Amounts;
  /** The votes for each value. A value that can no longer be accepted may be left out. */
  readonly choices: Iterable<readonly [key: string, Amounts]> & {
    get(key: string): Amounts | undefined;
    set(key: string, amounts: Amounts): void;
    delete(key: string): void;
  };
}

export type Verdict = 'open' | 'accepted' | 'rejected';

type Rule = Pick<Countable, 'rule' | 'zones'>;

export const amountsOf = ({ rule, zones }: Rule, { weight, zone }: ParticipantRecord): Amounts => [
  typeof rule === 'string' || 'weighted' in rule ? weight : 1,
  ...zones.map((name) => (name === zone ? weight : 0)),
];
const plus = (a: Amounts, b: Amounts | undefined, sign = 1): Amounts => a.map((n, at) => n + sign * (b?.[at] ?? 0));
const reaches = (amounts: Amounts, needed: Amounts): boolean => amounts.every((n, at) => n >= (needed[at] as number));

/** Returns the tally of an open proposal, with the votes that it has. */
export function runningTally(proposal: Countable): RunningTally {
  const { rule, participants } = proposal;
  const missing = participants.map((one) => amountsOf(proposal, one)).reduce((sum, one) => plus(sum, one));
  const ofZones = missing.slice(1).map((weight) => Math.floor(weight / 2) + 1);
  const tally = { needed: [thresholdOf(rule, participants).needed, ...ofZones], missing, choices: new Map() };
  for (const one of participants) if (one.vote !== undefined) countVote(tally, proposal, one, one.vote);
  return tally;
}

/** Returns whether a value can still be accepted without the votes of those who are gone. */
export function canPassWithout({ needed, missing, choices }: RunningTally, gone: readonly Amounts[]): boolean {
  const expected = gone.reduce((left, amounts) => plus(left, amounts, -1), missing);
  return (
    reaches(expected, needed) || Iterator.from(choices).some(([, votes]) => reaches(plus(votes, expected), needed))
  );
}

/** Adds a vote to the tally. If the verdict is `accepted`, it is this vote's value that was accepted. */
export function countVote(tally: RunningTally, rule: Rule, voter: ParticipantRecord, vote: VoteRecord): Verdict {
  const { needed, choices } = tally;
  const amounts = amountsOf(rule, voter);
  tally.missing = plus(tally.missing, amounts, -1);
  if (vote.accept) {
    const key = keyOf(vote.value);
    const votes = plus(amounts, choices.get(key));
    if (reaches(votes, needed)) return 'accepted';
    choices.set(key, votes);
  }
  if (reaches(tally.missing, needed)) return 'open';
  for (const [key, votes] of choices) {
    if (reaches(plus(votes, tally.missing), needed)) return 'open';
    choices.delete(key); // It stays out of reach, so no later vote needs to look at it.
  }
  return 'rejected';
}
