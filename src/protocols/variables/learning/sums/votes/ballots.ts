/** Finds the cells that hold the latest ratings. Sums do not say who gave them, but receipts do. */

import type { Sliced } from '../../../../../base/runtime/slices.ts';
import type { Cell } from '../../evidence.ts';
import { keyOfPoint, laneBitOf, type Rated } from '../events.ts';
import { foldedLabels } from '../strata.ts';

/** This many ratings take about a millisecond. */
export const ratingsPerStep = 1_024;

/** The cells of one point, label and period, which differ only in their lanes. Its ratings are comparable. */
export interface Block {
  /** Numbers the points from 0. */
  readonly point: number;
  readonly cells: Cell[];
  readonly ballots: Ballot[];
  /** The blocks of all points with this label and period. */
  readonly rivals: readonly Block[];
}

/** The ratings that one reporter gave one point. */
export interface Cluster {
  /** Numbers the clusters from 0. */
  readonly index: number;
  /** An index into `voters`. */
  readonly voter: number;
  readonly point: number;
}

export interface Ballot {
  readonly score: Rated['score'];
  readonly at: number;
  readonly cluster: Cluster;
  readonly cell: Cell;
  readonly block: Block;
}

export interface Poll {
  /** Newest first. */
  readonly blocks: readonly Block[];
  /** The ballots of each reporter, newest first. Reporters are in the order of their newest ballots. */
  readonly voters: readonly (readonly Ballot[])[];
  readonly clusters: readonly Cluster[];
}

/** A cell, with the counts of its outcomes that have no ballot yet. */
interface Vacancy {
  readonly cell: Cell;
  readonly block: Block;
  rated: number;
  failed: number;
}

interface Tried {
  readonly point: number;
  /** By label, the newest last. */
  readonly vacancies: Map<string, Vacancy[]>;
  /** By voter. */
  readonly clusters: Map<number, Cluster>;
}

/** The contexts of the cells are labels. A rating gets no ballot if its point was folded into another. */
export function* pollOf(cells: readonly Cell[], ratings: readonly Rated[]): Sliced<Poll> {
  const { blocks, points } = arrange(cells);
  const voters: Ballot[][] = [];
  const clusters: Cluster[] = [];
  const numbers = new Map<number, number>();
  let visited = 0;
  for (const rating of ratings.toSorted((a, b) => b.at - a.at || a.id - b.id)) {
    if (visited++ % ratingsPerStep === 0) yield;
    const tried = points.get(rating.point);
    const place = tried && placeOf(rating, tried);
    if (tried === undefined || place === undefined) continue;
    const voter = numbers.getOrInsertComputed(rating.by, () => voters.push([]) - 1);
    const cluster = tried.clusters.getOrInsertComputed(voter, () => ({
      index: clusters.length,
      voter,
      point: tried.point,
    }));
    clusters[cluster.index] = cluster;
    const ballot = { score: rating.score, at: rating.at, cluster, cell: place.cell, block: place.block };
    voters[voter]?.push(ballot);
    place.block.ballots.push(ballot);
  }
  return { blocks, voters, clusters };
}

function arrange(cells: readonly Cell[]): { blocks: Block[]; points: Map<string, Tried> } {
  const blocks: Block[] = [];
  const points = new Map<string, Tried>();
  const ordered = cells.toSorted((a, b) => a.from - b.from || b.until - a.until || b.lanes - a.lanes);
  for (const alike of Map.groupBy(ordered, ({ from, until, context }) => `${from} ${until} ${context}`).values()) {
    const rivals: Block[] = [];
    for (const [key, own] of Map.groupBy(alike, ({ point }) => keyOfPoint(point))) {
      const tried = points.getOrInsertComputed(key, () => ({
        point: points.size,
        vacancies: new Map(),
        clusters: new Map(),
      }));
      const block = { point: tried.point, cells: own, ballots: [], rivals };
      rivals.push(block);
      for (const cell of own) {
        tried.vacancies
          .getOrInsertComputed(cell.context, () => [])
          .push({
            cell,
            block,
            rated: cell.rated,
            failed: cell.failed,
          });
      }
    }
    blocks.push(...rivals);
  }
  return { blocks: blocks.reverse(), points };
}

function placeOf(rating: Rated, { vacancies }: Tried): Vacancy | undefined {
  let place = occupy(rating, vacancies.get(rating.context));
  if (place !== undefined) return place;
  for (const label of foldedLabels(rating.context)) place ??= occupy(rating, vacancies.get(label));
  return place;
}

/** Ratings must come newest first. Of overlapping periods, the one that began last is filled first. */
function occupy({ at, by, score }: Rated, vacancies: Vacancy[] = []): Vacancy | undefined {
  while ((vacancies.at(-1)?.cell.from ?? 0) > at) vacancies.pop();
  const outcome = score === 'failed' ? 'failed' : 'rated';
  const fits = (one: Vacancy): boolean => at <= one.cell.until && one[outcome] > 0;
  // The ratings of a site come back from its hub in the site's lane.
  const place =
    vacancies.findLast((one) => fits(one) && (one.cell.lanes & laneBitOf(by)) !== 0) ?? vacancies.findLast(fits);
  if (place !== undefined) place[outcome]--;
  return place;
}
