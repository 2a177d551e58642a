/** Turns the scores of a rule into its outcome: applies the quorum, breaks a tie, and says why. */
import { listed, shown } from './ballots.ts';
import { ascending } from './decimal-scale.ts';
import type { Poll } from './poll.ts';
import type { RoundChoice, RuleOutcome } from './rules.ts';
import { type Omission, warningsOf } from './warnings.ts';

export interface Count {
  /** In the order of the poll's candidates. The highest wins. A `bigint` is in the units of the poll's scale. */
  readonly scores: ReadonlyMap<RoundChoice, bigint | number>;
  /** Completes "'a' wins …" and "'a' and 'b' tie …". */
  readonly how: (score: number) => string;
  /** Why even the highest score does not win. */
  readonly shortfall?: string | undefined;
  /** Orders candidates with equal scores, the worse first. `name` completes "'a' wins by …". */
  readonly tieBreak?: { readonly name: string; compare(a: RoundChoice, b: RoundChoice): number } | undefined;
  readonly omissions?: readonly Omission[];
}

export function outcomeOf<Choice extends RoundChoice>(poll: Poll, count: Count): RuleOutcome<Choice> {
  const { tieBreak, omissions = [] } = count;
  const compare = tieBreak?.compare ?? (() => 0);
  const because = (verdict: string): string => [reasonOf(poll, verdict), ...warningsOf(poll, omissions)].join(' ');
  const sorted = [...count.scores].sort(([a, ofA], [b, ofB]) => ascending(ofB, ofA) || compare(b, a));
  const scores = sorted.map(([candidate, score]) => ({
    candidate: candidate as Choice,
    score: typeof score === 'bigint' ? poll.scale.toNumber(score) : score,
  }));
  const standings = { ranking: scores.map(({ candidate }) => candidate), scores, spoiled: poll.spoiled };
  const [best] = scores;
  const shortfall = lackOfBallots(poll) ?? count.shortfall;
  if (best === undefined || shortfall !== undefined) {
    return { winners: [], ...standings, reason: because(`There is no winner: ${shortfall}`) };
  }
  const tied = sorted.filter(([, score]) => score === sorted[0]?.[1]).map(([candidate]) => candidate as Choice);
  const winner = best.candidate;
  const winners = tied.filter((candidate) => compare(candidate, winner) === 0);
  const how = count.how(best.score);
  if (tied.length === 1) {
    return { winner, winners, ...standings, reason: because(`${shown(winner)} wins ${how}`) };
  }
  if (winners.length === 1) {
    const verdict = `${listed(tied)} tie ${how}, and ${shown(winner)} wins by ${tieBreak?.name}`;
    return { winner, winners, ...standings, reason: because(verdict) };
  }
  const tie = `${listed(winners)} tie ${how}`;
  if (!poll.settings.takesFirst) {
    return { winners, ...standings, reason: because(`There is no winner: ${tie}`) };
  }
  const why = poll.settings.candidates === undefined ? 'it sorts first' : 'it is listed first';
  return { winner, winners, ...standings, reason: because(`${tie}, and ${shown(winner)} wins as ${why}`) };
}

/** Says why the ballots are too few to decide anything, if they are. */
export function lackOfBallots({ cast, quorum, scale, settings, spoiled }: Poll): string | undefined {
  if (cast === 0n) {
    const [cause] = spoiled.map((answer) => answer.cause).sort();
    return cause === undefined ? 'nobody has answered' : `every answer is spoiled, for example because ${cause}`;
  }
  if (cast >= quorum) return undefined;
  const least = settings.quorum === undefined ? `more than ${scale.toNumber(quorum - 1n)}` : scale.toNumber(quorum);
  return `the valid answers weigh ${scale.toNumber(cast)}, and the quorum is ${least}`;
}

/** Ends a sentence with the participants that were not counted. */
export function reasonOf({ answers, spoiled }: Poll, verdict: string): string {
  const byState = Object.groupBy(answers, ({ state }) => state);
  const uncounted = (['abstained', 'failed', 'gone', 'late'] as const).flatMap((state) =>
    byState[state] === undefined ? [] : `${byState[state].length} ${state}`,
  );
  if (spoiled.length > 0) uncounted.push(`${spoiled.length} spoiled`);
  return uncounted.length === 0 ? `${verdict}.` : `${verdict} (not counted: ${uncounted.join(', ')}).`;
}

/** Returns by how much the highest score exceeds the second, or 0 if there is no score. */
export function leadOf(scores: ReadonlyMap<RoundChoice, bigint>): bigint {
  const [first = 0n, second = 0n] = [...scores.values()].sort((a, b) => ascending(b, a));
  return first - second;
}
