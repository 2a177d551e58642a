/**
 * Makes the reporter the unit of evidence. With a correlation ρ, n ratings of one tell as much as n / (1 + (n − 1)ρ)
 * independent ones. That gives the weight of one who rates more than is usual, and the design effect of those who
 * return. Where reporters agree, or there is only one, ρ is 0 and every rating counts fully.
 */

import { sum } from '../../../../../base/collections/weighted.ts';
import type { Sliced } from '../../../../../base/runtime/slices.ts';
import type { Cell, Votes } from '../../evidence.ts';
import type { RecentRatings } from '../receipts.ts';
import { outcomesOf } from '../tally.ts';
import { type Ballot, type Block, type Poll, pollOf, ratingsPerStep } from './ballots.ts';
import { type Correlation, correlationOf } from './correlation.ts';
import { monopoly } from './lanes.ts';

/** A reporter counts fully up to this many times the usual number of ratings. */
const leeway = 2;

interface Voter {
  readonly count: number;
  /** What each of the ratings weighs. */
  readonly weight: number;
  /** The correlation between them that does not cancel when points are compared. */
  readonly correlation: number;
}

type Outcomes = Omit<Votes, 'issued'>;

/** Returns the cells with their votes, or the same array if the ratings are independent. */
export function* weighReporters(cells: readonly Cell[], { ratings, horizon }: RecentRatings): Sliced<readonly Cell[]> {
  const { size } = new Set(ratings.map(({ by }) => by));
  if (size === 1 || size === ratings.length) return cells;
  const poll = yield* pollOf(cells, ratings);
  let correlation = yield* correlationOf(poll, ({ score }) => (score === 'failed' ? undefined : score));
  if (cells.some(({ failed }) => failed > 0)) {
    const ofFailures = yield* correlationOf(poll, ({ score }) => Number(score === 'failed'));
    if (ofFailures.total > correlation.total) correlation = ofFailures;
  }
  if (correlation.total === 0) return cells;

  const voters = yield* votersOf(poll, correlation);
  const meanWeight = sum(voters.map(({ count, weight }) => count * weight)) / sum(voters.map(({ count }) => count));
  const forgotten = forgottenWeights(poll, horizon, errorOfPlainMean(voters, correlation.total));
  const counted = new Float64Array(poll.clusters.length);
  const votes = new Map<Cell, Votes>();
  for (const block of poll.blocks) {
    const ballots = Map.groupBy(block.ballots, ({ cell }) => cell);
    const rest = forgotten.get(block) ?? 1;
    const outcomes = block.cells.map((cell) => countVotes(cell, ballots.get(cell) ?? [], voters, rest, counted));
    // Issues name no reporter. They shrink like the outcomes, which keeps the rates of ratings and failures.
    const ended = sum(block.cells.map(outcomesOf));
    const unrated = Math.max(0, sum(block.cells.map(({ issued }) => issued)) - ended);
    const known = ended > 0 ? block.ballots.length / ended : Number(!forgotten.has(block));
    const share =
      (sum(outcomes.map(outcomesOf)) + unrated * (known * meanWeight + (1 - known) * rest)) / (ended + unrated);
    block.cells.forEach((cell, at) => {
      votes.set(cell, { issued: cell.issued * share, ...(outcomes[at] as Outcomes) });
    });
    yield;
  }
  return cells.map((cell) => ({ ...cell, votes: votes.get(cell) as Votes }));
}

/**
 * The usual number of ratings is the geometric mean over those who had not left when a reporter came. So reporters who
 * take over from others are measured against each other. One who has rated mostly alone is left to `weighLanes`.
 */
function* votersOf({ blocks, voters }: Poll, { total, taste }: Correlation): Sliced<Voter[]> {
  const solitary = solitaryBlocks(blocks);
  const shares = sharesOf(blocks);
  const inflation = (count: number): number => 1 + (count - 1) * total;
  const arrivals = voters.map((ballots, index) => ({ ballots, index, at: (ballots.at(-1) as Ballot).at }));
  const weighed = new Array<Voter>(voters.length);
  const peers = { count: 0, ratings: 0, logs: 0 };
  for (const { ballots, index, at } of arrivals.sort((a, b) => b.at - a.at)) {
    for (let next = voters[peers.count]; next && (next[0] as Ballot).at >= at; next = voters[++peers.count]) {
      peers.ratings += next.length;
      peers.logs += Math.log(next.length);
    }
    if (index % ratingsPerStep === 0) yield;
    const count = ballots.length;
    const isAlone =
      count > monopoly * (peers.ratings - count) ||
      count < 2 * ballots.filter(({ block }) => solitary.has(block)).length;
    const ofTaste = isAlone ? 0 : taste;
    const allowed = isAlone ? count : leeway * Math.exp(peers.logs / peers.count);
    weighed[index] = {
      count,
      weight: Math.min(1, inflation(allowed) / inflation(count)),
      correlation: ofTaste + (total - ofTaste) * loyaltyOf(ballots, shares) ** 2,
    };
  }
  return weighed;
}

/** The blocks of the periods that have only one reporter. */
function solitaryBlocks(blocks: readonly Block[]): Set<Block> {
  const periods = [...Map.groupBy(blocks, ({ cells }) => cells[0]?.until).values()];
  const isSolitary = (period: readonly Block[]): boolean => {
    const voter = period.find(({ ballots }) => ballots.length > 0)?.ballots[0]?.cluster.voter;
    return period.every(({ ballots }) => ballots.every(({ cluster }) => cluster.voter === voter));
  };
  return new Set(periods.filter(isSolitary).flat());
}

/** The share that each block has of the ballots in its label and period. */
function sharesOf(blocks: readonly Block[]): Map<Block, number> {
  const totals = new Map<Block['rivals'], number>();
  const totalOf = ({ rivals }: Block): number =>
    totals.getOrInsertComputed(rivals, () => sum(rivals.map(({ ballots }) => ballots.length)));
  return new Map(blocks.map((block) => [block, block.ballots.length / totalOf(block)]));
}

/**
 * Returns 1 for a reporter who keeps a point, and about 0 for one who switches as often as chance has it. The latter
 * lifts or lowers all points alike, so a few judges of different strictness still find the best.
 */
function loyaltyOf(ballots: readonly Ballot[], shares: ReadonlyMap<Block, number>): number {
  let switches = 0;
  let expected = 0;
  for (let at = 1; at < ballots.length; at++) {
    const { block } = ballots[at] as Ballot;
    switches += Number(block.point !== ballots[at - 1]?.block.point);
    expected += 1 - (shares.get(block) as number);
  }
  return switches === 0 ? 1 : Math.max(0, 1 - switches / expected);
}

/** The variance that heavy and loyal reporters leave in an unweighted mean of any size, as a share of one rating's. */
function errorOfPlainMean(voters: readonly Voter[], correlation: number): number {
  const pairs = voters.map(
    (one) => one.count * (one.count - 1) * Math.max(one.correlation, correlation * (1 - one.weight) ** 2),
  );
  return sum(pairs) / sum(voters.map(({ count }) => count)) ** 2;
}

/** What a rating weighs whose receipt is gone, for the blocks that have such. Its reporters were probably like today's. */
function forgottenWeights({ blocks }: Poll, horizon: number, error: number): Map<Block, number> {
  const old = blocks.filter(({ cells }) => (cells[0] as Cell).from < horizon);
  const weights = new Map<Block, number>();
  for (const own of Map.groupBy(old, ({ point }) => point).values()) {
    const count = sum(own.map(({ cells, ballots }) => sum(cells.map(outcomesOf)) - ballots.length));
    for (const block of own) weights.set(block, 1 / (1 + count * error));
  }
  return weights;
}

/** Ratings without a ballot weigh `restWeight`. `counted` has each cluster's weight in newer cells, and is updated. */
function countVotes(
  cell: Cell,
  ballots: readonly Ballot[],
  voters: readonly Voter[],
  restWeight: number,
  counted: Float64Array,
): Outcomes {
  const votes = { failed: 0, rated: 0, sum: 0, squares: 0, designEffect: 1 };
  const rest = { failed: cell.failed, rated: cell.rated, sum: cell.sum, squares: cell.squares };
  let covariance = 0;
  for (const { score, cluster } of ballots) {
    const { weight, correlation } = voters[cluster.voter] as Voter;
    add(votes, score, weight);
    add(rest, score, -1);
    if (score === 'failed') continue;
    covariance += 2 * correlation * weight * (counted[cluster.index] as number);
    (counted[cluster.index] as number) += weight;
  }
  votes.failed += restWeight * rest.failed;
  if (rest.rated > 0) {
    // Where periods overlap, ballots may have traded cells, and left sums that no scores can have.
    const sample = rest.squares * rest.rated * (1 + 1e-9) >= rest.sum * rest.sum ? rest : cell;
    const weight = restWeight * rest.rated;
    votes.rated += weight;
    votes.sum += weight * (sample.sum / sample.rated);
    votes.squares += weight * (sample.squares / sample.rated);
  }
  if (covariance > 0) votes.designEffect += covariance / votes.rated;
  return votes;
}

function add(
  sums: Record<'failed' | 'rated' | 'sum' | 'squares', number>,
  score: Ballot['score'],
  weight: number,
): void {
  if (score === 'failed') {
    sums.failed += weight;
    return;
  }
  sums.rated += weight;
  sums.sum += weight * score;
  sums.squares += weight * score * score;
}
