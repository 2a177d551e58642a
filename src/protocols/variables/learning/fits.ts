/**
 * The models of one problem, by context, and when each is fitted again.
 *
 * A model is fitted when it is asked for and out of date, within a share of the processor's time. Beyond that share,
 * the previous model serves until it is a second old, or the ratings have grown by a fixed fraction. So a burst of n
 * ratings costs O(log n) fits.
 */

import { keepNewest } from '../../../base/collections/maps.ts';
import { sum } from '../../../base/collections/weighted.ts';
import type { Clock } from '../../../base/runtime/clock.ts';
import { atOnce, inSlices, type Sliced } from '../../../base/runtime/slices.ts';
import { Allowance } from '../../../p2p/limits/allowance.ts';
import type { Cell, Model, Problem, Standing } from './evidence.ts';
import { fit as fitModel } from './models/fit.ts';

export interface Fitted {
  readonly model: Model;
  /** Those of all contexts. */
  readonly cells: readonly Cell[];
  /** The trials that were rated or have failed, and their contexts. */
  readonly trials: number;
  readonly contexts: ReadonlySet<string>;
  standings(): readonly Standing[];
}

interface Evidence {
  /** Rises with each rating here, and with each change that comes from elsewhere. */
  revision(): number;
  /** Does most of the work of the next `cells` in short steps. */
  prepare(): Generator<void, void>;
  cells(): readonly Cell[];
}

interface Slot {
  fitted?: Fitted;
  /** The revision that `fitted` has seen, and when it was done. */
  revision: number;
  at: number;
  running?: Promise<void> | undefined;
}

const maxModels = 256;
const workMsPerSecond = 50;
const burstMs = 100;
/** On virtual time, a fit takes no time. */
const leastCostMs = 1;
const maxAgeMs = 1_000;
const maxGrowth = 1 / 16;
/** The first steps run at once, and a short fit is one step. So `value` follows early reports synchronously. */
const firstSteps = 4;
const fewCells = 16;
/** Up to this many trials, a read includes every rating. That bounds the fits that reads can force. */
const fewTrials = 512;

export class Fits {
  readonly problem: Problem;
  readonly #evidence: Evidence;
  readonly #clock: Clock;
  readonly #budget: Allowance;
  readonly #slots = new Map<string, Slot>();

  constructor(problem: Problem, evidence: Evidence, clock: Clock) {
    this.problem = problem;
    this.#evidence = evidence;
    this.#clock = clock;
    this.#budget = new Allowance(clock, workMsPerSecond, burstMs);
  }

  /** Returns the latest model of a context, however old. */
  latest(context: string): Fitted | undefined {
    return this.#slots.get(context)?.fitted;
  }

  isCurrent(context: string): boolean {
    return this.#slots.get(context)?.revision === this.#evidence.revision();
  }

  /** Like `latest`, for a caller that cannot wait for the first model. */
  now(context: string): Fitted {
    const slot = this.#slot(context);
    if (slot.fitted === undefined) atOnce(this.#fit(slot, context));
    return slot.fitted as Fitted;
  }

  /** Starts a fit if one is due. Returns a promise if one is running. */
  refresh(context: string): Promise<void> | undefined {
    const slot = this.#slot(context);
    return slot.running !== undefined || !this.#isDue(slot) ? slot.running : this.#start(slot, context);
  }

  #start(slot: Slot, context: string): Promise<void> | undefined {
    const work = this.#fit(slot, context);
    const stepsAtOnce = this.#clock.bulk === undefined ? Number.POSITIVE_INFINITY : firstSteps;
    for (let step = 0; step < stepsAtOnce; step++) if (work.next().done === true) return undefined;
    slot.running = inSlices(this.#clock, work).finally(() => {
      slot.running = undefined;
    });
    return slot.running;
  }

  /** Resolves with a model that is as recent as the pace allows. */
  async recent(context: string): Promise<Fitted> {
    // A fit that is already running may lack the latest ratings.
    await this.#slots.get(context)?.running;
    await this.refresh(context);
    return this.now(context);
  }

  /** Like `recent`, but ignores the pace while there are few trials, so that a program reads its own ratings. */
  async read(context: string): Promise<Fitted> {
    const { cells } = await this.recent(context);
    if (this.isCurrent(context)) return this.now(context);
    const trials = sum(cells.map(({ issued, rated, failed }) => Math.max(issued, rated + failed)));
    const slot = this.#slot(context);
    if (trials < fewTrials) await (slot.running ?? this.#start(slot, context));
    return this.now(context);
  }

  #slot(context: string): Slot {
    const slot = this.#slots.get(context) ?? { revision: -1, at: 0 };
    keepNewest(this.#slots, context, slot, maxModels);
    return slot;
  }

  #isDue({ fitted, revision, at }: Slot): boolean {
    if (fitted === undefined) return true;
    const changes = this.#evidence.revision() - revision;
    if (changes === 0) return false;
    return changes > fitted.trials * maxGrowth || this.#budget.left > 0 || this.#clock.now() >= at + maxAgeMs;
  }

  *#fit(slot: Slot, context: string): Sliced<void> {
    const began = this.#clock.now();
    yield* this.#evidence.prepare() as Sliced<void>;
    const cells = this.#evidence.cells();
    const revision = this.#evidence.revision();
    const fitting = fitModel(this.problem, cells, context) as Sliced<Model>;
    const isShort = cells.length <= fewCells && this.problem.dimensions.length === 1;
    const model = isShort ? atOnce(fitting) : yield* fitting;
    const ended = cells.filter(({ rated, failed }) => rated + failed > 0);
    let standings: readonly Standing[] | undefined;
    slot.fitted = {
      model,
      cells,
      trials: sum(ended.map(({ rated, failed }) => rated + failed)),
      contexts: new Set(ended.map((cell) => cell.context)),
      standings: () => (standings ??= model.standings()),
    };
    slot.revision = revision;
    slot.at = this.#clock.now();
    // Fits that were due regardless of the budget leave no lasting debt.
    if (this.#budget.left > 0) this.#budget.take(Math.max(leastCostMs, slot.at - began));
  }
}
