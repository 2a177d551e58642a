/**
 * What a node has derived from the log of one variable under one definition. It has no timers, and outlives the
 * variable's handles, because a node that only observes a variable opens a handle for each call.
 */

import { sum } from '../../../base/collections/weighted.ts';
import type { Clock } from '../../../base/runtime/clock.ts';
import type { HybridClock } from '../../../base/runtime/hlc.ts';
import type { Sliced } from '../../../base/runtime/slices.ts';
import type { Definition } from '../definition.ts';
import type { Standings, Trial } from '../learning-types.ts';
import { choiceOfUser, sharesAfter } from './assignment.ts';
import { type Bounds, capped, floored, offered } from './brakes/bounds.ts';
import type { Cell, Model, Point, Problem } from './evidence.ts';
import type { FitBudget } from './fit-budget.ts';
import { Fits, type Fitted } from './fits.ts';
import { Maturing } from './maturing.ts';
import { keyOf } from './models/moments.ts';
import { type ChoiceModel, hasShares, type Shares, sample } from './models/shares.ts';
import type { Among } from './models/space.ts';
import { type Choices, SearchSpace } from './search-space.ts';
import { Silences } from './silences.ts';
import { trafficOf } from './traffic.ts';
import type { TrialLog } from './trial-log.ts';
import { Judge } from './verdict/judge.ts';

interface StudyTools {
  readonly clock: Clock;
  readonly hlc: HybridClock;
  readonly budget: FitBudget;
}

export interface Wanted {
  readonly context: string;
  readonly among?: Choices | undefined;
  readonly user?: string | undefined;
  /** The point of the user's last trial, which is empty on a first visit. Undefined if the caller does not remember. */
  readonly last?: Point | undefined;
}

export type Drawn<T> = Omit<Trial<T>, 'id'>;

/** A model is fitted again after this many draws, and later whenever the trials have grown by one in this many. */
const fewDraws = 16;

export class Study<T> {
  readonly space: SearchSpace<T>;
  readonly fits: Fits;
  readonly judge: Judge<T>;
  readonly maturing: Maturing | undefined;
  readonly #definition: Definition<T>;
  readonly #log: TrialLog;
  readonly #tools: StudyTools;
  /** The models of single settings of a joint variable, by which users are assigned. */
  readonly #marginals = new Map<string, Fits>();
  readonly #silences = new Silences();
  /** New trials alone call for a fit only when they are many, may be overdue, or are to be shown. */
  #draws = 0;
  #shownDraws = 0;
  #showings = 0;

  constructor(definition: Definition<T>, incumbent: T, log: TrialLog, tools: StudyTools) {
    this.#definition = definition;
    this.#log = log;
    this.#tools = tools;
    this.maturing = definition.unrated && new Maturing(definition.unrated, tools.hlc);
    this.space = new SearchSpace(definition.name, definition.kind);
    const { dimensions } = this.space;
    const goal = definition.objective?.goal ?? 'score';
    const { failedScore } = definition;
    this.fits = this.#open(
      { dimensions, goal, failedScore, incumbent: this.space.pointOf(incumbent) },
      (point) => point,
      this.#silences,
    );
    this.judge = new Judge(definition, this.space, this.fits.problem);
  }

  /** Resolves with the model of a context. */
  async fitted(context: string, fits: Fits = this.fits): Promise<Fitted> {
    if (context !== '' && fits.latest('')?.contexts.has(context) !== true) await fits.recent('');
    return fits.recent(this.modelFor(context, fits));
  }

  /** Contexts without ratings share the overall model, so that any number of new ones cost no fit. */
  modelFor(context: string, fits: Fits = this.fits): string {
    return fits.latest('')?.contexts.has(context) === true ? context : '';
  }

  /** Resolves with a value to try. The first of all is the incumbent, against which the others are measured. */
  async draw({ context, among, user, last }: Wanted, brakes: () => Bounds, random: () => number): Promise<Drawn<T>> {
    const { model, cells, issued } = await this.fitted(context);
    // If the leader hangs, no rating comes that would call for a fit.
    const unseen = this.#draws - this.#shownDraws;
    if (unseen > fewDraws && (unseen > issued / fewDraws || this.#tools.hlc.now() >= this.#silences.dueAt))
      this.includePending();
    const deciders = await this.#decidersOf(model, context, user);
    // A brake may have come during the fits.
    const bounds = brakes();
    const narrowed = new Map<string, Among[string]>(Array.from(bounds.pins, ([setting, value]) => [setting, [value]]));
    let probability: number | undefined = 1;
    for (const [setting, choices] of Object.entries({ ...this.space.choices, ...among })) {
      const caps = bounds.capsOf(setting, choices);
      const floors = bounds.floorsOf(setting, caps);
      const decider = deciders.get(setting);
      if (decider === undefined) {
        narrowed.set(setting, offered(caps, floors, random));
        if (caps.size > 1) probability = undefined;
        continue;
      }
      const key = JSON.stringify([this.#definition.name, setting, user]);
      const wanted = capped(caps, (open): Shares => {
        if (last !== undefined) return sharesAfter(last[setting], key, decider, open);
        return user === undefined ? decider.shares(open) : decider.userShares(open);
      });
      const shares = floored(floors, wanted);
      // A probe is drawn for each trial, since a share of a few users may be nobody.
      const probes = bounds.probesOf(setting, choices);
      const probed = sum([...probes.values()]);
      const probe = probed > 0 && random() < probed ? sample(probes, () => probed * random()) : undefined;
      const choice = probe ?? (user === undefined ? sample(shares, random) : choiceOfUser(key, shares));
      narrowed.set(setting, [choice]);
      probability &&= probability * (probes.get(choice) ?? (1 - probed) * (shares.get(choice) as number));
    }
    const isFixed = narrowed.size === this.space.dimensions.length && probability !== undefined;
    const isFirst = this.#draws++ === 0 && cells.length === 0 && among === undefined && user === undefined;
    if (isFirst && bounds.isEmpty) return { value: this.space.valueAt(model.best), ...(isFixed && { probability: 1 }) };
    if (!isFixed) return { value: this.space.valueAt(model.draw(random, this.#subsetOf(narrowed))) };
    const point = Object.fromEntries(Array.from(narrowed, ([setting, [value]]) => [setting, value]));
    // A returning user's choice was drawn earlier, with a probability that is no longer known.
    const isReturning = last !== undefined && Object.keys(last).length > 0;
    return { value: this.space.valueAt(point as Point), ...(!isReturning && { probability }) };
  }

  /** Resolves with the models whose shares decide a setting. The search picks the other settings. */
  async #decidersOf(model: Model, context: string, user: string | undefined): Promise<Map<string, ChoiceModel>> {
    const deciders = new Map<string, ChoiceModel>();
    for (const setting of Object.keys(this.space.choices)) {
      const isWhole = user === undefined || hasShares(model);
      const own = isWhole ? model : (await this.fitted(context, this.#marginal(setting))).model;
      if (hasShares(own)) deciders.set(setting, own);
    }
    return deciders;
  }

  /** Returns undefined if all is allowed, because the search of the whole space is more thorough. */
  #subsetOf(narrowed: ReadonlyMap<string, Among[string]>): Among | undefined {
    const limits = [...narrowed].filter(([setting, { length }]) => length !== this.space.choices[setting]?.length);
    return limits.length === 0 ? undefined : Object.fromEntries(limits);
  }

  /** Marks the models as out of date if trials were issued since the last call. */
  includePending(): void {
    if (this.#shownDraws < this.#draws) this.#showings += 1;
    this.#shownDraws = this.#draws;
  }

  standingsOf({ model, cells, contexts, standings }: Fitted, context: string, bounds: Bounds): Standings<T> {
    const { goal = 'highest', unit } = this.#definition.objective ?? {};
    const own = context === '' ? cells : cells.filter((cell) => cell.context === context);
    const excluded = this.space.choices['']?.filter((choice) => bounds.isExcluded('', choice)) ?? [];
    const listed = excluded.length === 0 ? standings() : model.standings(excluded);
    const means = listed.flatMap(({ mean }) => mean ?? []);
    const best = listed.find(({ point }) => keyOf(point) === keyOf(bounds.bestOf(model)));
    const trials = sum(own.map(({ rated, failed }) => rated + failed));
    return {
      // An incumbent without trials is expected to score like the others.
      score: best?.mean ?? sum(means) / Math.max(1, means.length),
      trials,
      agents: Math.min(trials, this.#log.agents),
      goal,
      unit,
      choices: listed.map(({ point, ...known }) => ({ value: this.space.valueAt(point), ...known })),
      traffic: trafficOf(
        own,
        listed.map(({ point }) => point),
      ),
      contexts: [...contexts].filter((one) => one !== '').sort(),
    };
  }

  #marginal(setting: string): Fits {
    const { dimensions, incumbent, ...aim } = this.fits.problem;
    return this.#marginals.getOrInsertComputed(setting, () => {
      const project = (point: Point): Point => ({ [setting]: point[setting] }) as Point;
      const own = dimensions.filter(({ name }) => name === setting);
      return this.#open({ ...aim, dimensions: own, incumbent: project(incumbent) }, project);
    });
  }

  *#cells(project: (point: Point) => Point, silences: Silences): Sliced<readonly Cell[]> {
    const cells = yield* this.#log.weigh(this.space.dimensions);
    const allowed = (this.maturing?.apply(cells) ?? cells).flatMap((cell) => {
      const point = this.space.fromStored(cell.point);
      return point === undefined ? [] : { ...cell, point: project(point) };
    });
    // With `unrated`, silence has a score.
    return this.maturing === undefined ? silences.apply(allowed, this.#tools.hlc.now()) : allowed;
  }

  #open(problem: Problem, project: (point: Point) => Point, silences = new Silences()): Fits {
    const cells = (): Sliced<readonly Cell[]> => this.#cells(project, silences);
    const revision = (): number => this.#log.revision + this.#showings + (this.maturing?.revision() ?? 0);
    return new Fits(
      problem,
      { cells, revision, prepare: () => this.#log.prepare() },
      this.#tools.clock,
      this.#tools.budget,
    );
  }
}
