/** The recent lengths of the queues in one place: at the validators of a home, or before the slots of a node. Pure. */
import { seriesLength, stepMs } from '../../base/reporting/activity.ts';
import { type Finding, warn } from '../../base/reporting/finding.ts';
import { printable } from '../../base/reporting/printable.ts';
import { type Owner, type RunCounts, termOf } from './report.ts';

/** A queue keeps growing if it has this many runs, and has grown in each third of the last minute, or of five. */
const leastRuns = 50;
const stepsPerThird = [2, 10];
const leastGrowth = 1.1;

export function keepsGrowing(lengthAgo: (steps: number) => number): boolean {
  if (lengthAgo(0) < leastRuns) return false;
  return stepsPerThird.some((steps) => {
    const at = (thirds: number): number => lengthAgo(thirds * steps);
    const hasRisen = at(0) > at(1) && at(1) > at(2) && at(2) > at(3);
    return hasRisen && (at(0) >= leastGrowth * at(3) || at(0) >= at(3) + leastRuns);
  });
}

export class Backlog {
  /** The name of the home, or the id of the node. */
  readonly place: string;
  readonly #history: RunCounts[] = [];

  constructor(place: string) {
    this.place = place;
  }

  /** Call it once in each step. */
  add(waiting: RunCounts): void {
    if (this.#history.push(waiting) > seriesLength) this.#history.shift();
  }

  /** Returns the series of each kind and workflow that has had a backlog. */
  series(): { readonly owner: Owner; readonly runs: number[] }[] {
    const owners = new Map(this.#history.flatMap((counts) => [...counts]));
    return Array.from(owners, ([key, { owner }]) => ({
      owner,
      runs: Array.from({ length: seriesLength }, (_, at) => this.#runsAt(key, seriesLength - 1 - at)),
    }));
  }

  /** Names the longest queue that keeps growing. A burst that is being worked off is none. */
  findings(): Finding[] {
    const growing = [...(this.#history.at(-1) ?? [])].filter(([key]) =>
      keepsGrowing((steps) => this.#runsAt(key, steps)),
    );
    const [longest] = growing.sort(([, a], [, b]) => b.runs - a.runs);
    if (longest === undefined) return [];
    const [key, { owner, runs }] = longest;
    const found = `the queue of ${owner.name} keeps growing: ${runs} runs wait, and ${this.#runsAt(key, 60_000 / stepMs)} did a minute ago`;
    const by = owner.sort === 'kind' ? 'agent' : 'state';
    const advice = `Runs arrive faster than they end. See where with: quorate workflows list ${termOf(owner)} --open --count-by ${by}`;
    return [{ ...warn('backlog', printable(found), printable(advice)), about: owner }];
  }

  #runsAt(key: string, stepsAgo: number): number {
    return this.#history.at(-1 - stepsAgo)?.get(key)?.runs ?? 0;
  }
}
