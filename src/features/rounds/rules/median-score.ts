import { invalid } from '../../../base/checks/arguments.ts';
import type { RoundAnswer, RoundRule } from '../api/round.ts';
import { readNumber, readScores } from './ballots.ts';
import { ascending, DecimalScale, max, sum } from './decimal-scale.ts';
import { compareProfiles, type MeritProfile, profileOf } from './majority-judgment.ts';
import { type Settings, settingsOf } from './options.ts';
import { type Count, lackOfBallots, outcomeOf, reasonOf } from './outcome.ts';
import { type Ballot, needsOf, type Poll, pollOf, toSecure } from './poll.ts';
import type { MedianOutcome, MedianScoreOptions, RoundChoice } from './rules.ts';
import type { Omission } from './warnings.ts';

type ScorePoll = Poll<ReadonlyMap<RoundChoice, number>>;

const unscored = Number.NEGATIVE_INFINITY;

/**
 * The candidate with the highest weighted median wins. An answer is a score for each candidate, such as
 * `{ a: 7, b: 9.5 }`. A missing score counts as the lowest, so only candidates that most have scored are ranked.
 *
 * If there are no `candidates` and most answers are plain numbers, the outcome is just their `median`.
 *
 * @example
 * const { winner, median } = round.decide(medianScore({ tieBreak: 'majorityJudgment' }));
 */
export function medianScore<Choice extends string = string>(
  options: MedianScoreOptions<Choice> = {},
): RoundRule<unknown, MedianOutcome<Choice>> {
  const settings = settingsOf('medianScore', options, ['first', 'none', 'majorityJudgment']);
  if (settings.candidates?.some((candidate) => typeof candidate !== 'string')) {
    throw invalid('The options of medianScore are invalid', { candidates: 'must be strings' });
  }
  return {
    name: 'medianScore',
    options: settings,
    decide(answers) {
      const { numbers, scores } = pollsOf(answers, settings);
      return numbers.cast > scores.cast ? decideNumber(numbers) : decideWinner(scores);
    },
    needs(answers) {
      const { numbers, scores } = pollsOf(answers, settings);
      const [poll, other] = numbers.cast > scores.cast ? [numbers, scores] : [scores, numbers];
      const isCertain = poll === numbers ? isNumberCertain(numbers) : isWinnerCertain(scores);
      return needsOf(poll, max(toSecure(poll, poll.cast - other.cast), isCertain ? 0n : 1n));
    },
  };
}

const pollsOf = (
  answers: readonly RoundAnswer[],
  settings: Settings,
): { numbers: Poll<number>; scores: ScorePoll } => ({
  numbers: pollOf(settings.candidates === undefined ? answers : [], settings, readNumber),
  scores: pollOf(answers, settings, readScores),
});

function decideNumber(poll: Poll<number>): MedianOutcome<never> {
  const standings = { winners: [], ranking: [], scores: [], spoiled: poll.spoiled };
  const lack = lackOfBallots(poll);
  if (lack !== undefined) return { ...standings, reason: reasonOf(poll, `There is no median: ${lack}`) };
  const median = medianOf(poll.ballots);
  return { median, ...standings, reason: reasonOf(poll, `The median is ${median}`) };
}

function decideWinner<Choice extends string>(poll: ScorePoll): MedianOutcome<Choice> {
  const byCandidate = ballotsByCandidate(poll);
  const medians = [...byCandidate].map(([candidate, ballots]) => [candidate, medianOf(ballots)] as const);
  const scores = new Map(medians.filter(([, median]) => median !== unscored));
  const shortfall = scores.size === 0 ? 'no candidate has scores from more than half of the valid answers' : undefined;
  const outcome = outcomeOf<Choice>(poll, {
    scores,
    shortfall,
    how: (median) => `with a median score of ${median}`,
    tieBreak: poll.settings.tieBreak === 'majorityJudgment' ? majorityJudgment(byCandidate) : undefined,
    omissions: omissionsIn(poll, scores),
  });
  const [best] = outcome.scores;
  return best === undefined || outcome.winners.length === 0 ? outcome : { ...outcome, median: best.score };
}

function majorityJudgment(byCandidate: ReadonlyMap<RoundChoice, readonly Ballot<number>[]>): Count['tieBreak'] {
  const profiles = new Map<RoundChoice, MeritProfile>();
  const of = (candidate: RoundChoice): MeritProfile =>
    profiles.getOrInsertComputed(candidate, () => profileOf(byCandidate.get(candidate) ?? []));
  return { name: 'majority judgment', compare: (a, b) => compareProfiles(of(a), of(b)) };
}

const omissionsIn = ({ omitted }: ScorePoll, medians: ReadonlyMap<RoundChoice, number>): Omission[] => [
  {
    candidates: omitted.filter((candidate) => !medians.has(candidate)),
    sentence: (names) => `The ranking leaves out ${names}, which at most half of the valid answers have scored.`,
  },
  {
    candidates: omitted.filter((candidate) => medians.has(candidate)),
    sentence: (names) => `A missing score for ${names} counts as the lowest.`,
  },
];

function ballotsByCandidate({ candidates, ballots, cast }: ScorePoll): Map<RoundChoice, Ballot<number>[]> {
  const byCandidate = new Map<RoundChoice, Ballot<number>[]>(candidates.map((candidate) => [candidate, []]));
  for (const { vote, weight } of ballots) {
    for (const [candidate, score] of vote) byCandidate.get(candidate)?.push({ vote: score, weight });
  }
  for (const given of byCandidate.values()) given.push({ vote: unscored, weight: cast - weightOf(given) });
  return byCandidate;
}

const weightOf = (ballots: readonly Ballot<number>[]): bigint => sum(ballots.map(({ weight }) => weight));

/** If the weight splits evenly between two scores, the median is halfway between them. */
function medianOf(ballots: readonly Ballot<number>[]): number {
  const sorted = ballots.toSorted((a, b) => ascending(a.vote, b.vote));
  const lower = firstToReachHalf(sorted);
  const upper = firstToReachHalf(sorted.toReversed());
  if (!Number.isFinite(lower)) return lower;
  if (!Number.isFinite(upper)) return upper;
  const scale = new DecimalScale([lower, upper]);
  return scale.toNumber((scale.toUnits(lower) + scale.toUnits(upper)) / 2n);
}

function firstToReachHalf(ballots: readonly Ballot<number>[]): number {
  let missing = weightOf(ballots) / 2n;
  for (const { vote, weight } of ballots) {
    missing -= weight;
    if (missing <= 0n) return vote;
  }
  return unscored;
}

/** Returns how far the late participants could move a median. */
function rangeOf(ballots: readonly Ballot<number>[], late: bigint): { lowest: number; highest: number } {
  return {
    lowest: medianOf([...ballots, { vote: unscored, weight: late }]),
    highest: medianOf([...ballots, { vote: Number.POSITIVE_INFINITY, weight: late }]),
  };
}

function isNumberCertain(poll: Poll<number>): boolean {
  const { lowest, highest } = rangeOf(poll.ballots, sum(poll.late));
  return lowest === highest;
}

function isWinnerCertain(poll: ScorePoll): boolean {
  const late = sum(poll.late);
  const ranges = [...ballotsByCandidate(poll).values()].map((ballots) => rangeOf(ballots, late));
  const [best, ...rivals] = ranges.sort((a, b) => ascending(b.lowest, a.lowest));
  return best !== undefined && best.lowest !== unscored && rivals.every(({ highest }) => highest < best.lowest);
}
