/** The rules that count one choice of each participant. */
import type { RoundRule } from '../api/round.ts';
import { readChoice } from './ballots.ts';
import { max, min, sum } from './decimal-scale.ts';
import { settingsOf } from './options.ts';
import { type Count, leadOf, outcomeOf } from './outcome.ts';
import { needsOf, type Poll, pollOf, toSecure } from './poll.ts';
import type { RoundChoice, RuleOptions, RuleOutcome } from './rules.ts';

/**
 * The candidate with the most votes wins. An answer is a candidate, or a ranking whose first choice counts. A score is
 * the weight of a candidate's votes.
 *
 * @example
 * const { winner } = round.decide(plurality({ candidates: ['bug', 'feature', 'question'] }));
 */
export function plurality<Choice extends RoundChoice = string>(
  options: RuleOptions<Choice> = {},
): RoundRule<unknown, RuleOutcome<Choice>> {
  const settings = settingsOf('plurality', options);
  return {
    name: 'plurality',
    options: settings,
    decide(answers) {
      const poll = pollOf(answers, settings, readChoice);
      return outcomeOf(poll, countOf(poll));
    },
    needs(answers) {
      const poll = pollOf(answers, settings, readChoice);
      return needsOf(poll, toSecure(poll, leadOf(votesOf(poll))));
    },
  };
}

/**
 * Like `plurality`, but the winner needs more than half of the valid votes. Participants that abstain or fail count for
 * neither side.
 *
 * @example
 * const isApproved = round.decide(majorityVote()).winner === true;
 */
export function majorityVote<Choice extends RoundChoice = RoundChoice>(
  options: Omit<RuleOptions<Choice>, 'tieBreak'> = {},
): RoundRule<unknown, RuleOutcome<Choice>> {
  const settings = settingsOf('majorityVote', options, []);
  return {
    name: 'majorityVote',
    options: settings,
    decide(answers) {
      const poll = pollOf(answers, settings, readChoice);
      const shortfall = leadOverRest(poll) > 0n ? undefined : 'no candidate has more than half of the votes';
      return outcomeOf(poll, { ...countOf(poll), shortfall });
    },
    needs(answers) {
      const poll = pollOf(answers, settings, readChoice);
      const lead = leadOverRest(poll);
      const toRuleOut = (lead + sum(poll.late)) / 2n;
      return needsOf(poll, min(toSecure(poll, lead), max(toRuleOut, 0n)));
    },
  };
}

function votesOf({ candidates, ballots }: Poll<RoundChoice>): Map<RoundChoice, bigint> {
  const votes = new Map(candidates.map((candidate) => [candidate, 0n]));
  for (const { vote, weight } of ballots) votes.set(vote, (votes.get(vote) ?? 0n) + weight);
  return votes;
}

const countOf = (poll: Poll<RoundChoice>): Count => ({
  scores: votesOf(poll),
  how: (votes) => `with ${votes} of ${poll.scale.toNumber(poll.cast)} votes`,
});

/** The votes of the leader, less those of all others together. */
const leadOverRest = (poll: Poll<RoundChoice>): bigint => 2n * [...votesOf(poll).values()].reduce(max, 0n) - poll.cast;
