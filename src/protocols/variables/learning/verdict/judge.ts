/** Checks a request for a verdict, and puts it to the cells of a fit. */

import * as v from 'valibot';
import { checkCall, invalid } from '../../../../base/checks/arguments.ts';
import type { Definition } from '../../definition.ts';
import type { VariableVerdict, VerdictRequest } from '../../verdict-types.ts';
import type { Bounds } from '../brakes/bounds.ts';
import type { Problem } from '../evidence.ts';
import type { Fitted } from '../fits.ts';
import { keyOf } from '../models/moments.ts';
import { scaleOf, totalOf, votesOf } from '../models/rewards.ts';
import type { Choice, SearchSpace } from '../search-space.ts';
import { contextText } from '../ticket.ts';
import { verdictOf } from './verdict.ts';

interface Asked extends VerdictRequest {
  readonly context: string;
}

const notAMargin = 'must be a number of at least 0, in the units of the scores';
const verdictArguments = v.object({
  context: v.optional(contextText),
  among: v.optional(v.unknown()),
  margin: v.optional(v.pipe(v.number(notAMargin), v.finite(notAMargin), v.minValue(0, notAMargin))),
});

export class Judge<T> {
  /** Numbers and joint settings are searched, so no two of their values are tried side by side for long. */
  readonly isPossible: boolean;
  readonly #definition: Definition<T>;
  readonly #space: SearchSpace<T>;
  readonly #problem: Problem;
  /** Clients read the value through `explain`, so its verdicts are kept while the fit and the brakes last. */
  readonly #usual = new WeakMap<Fitted, { bounds: Bounds; context: string; verdict: VariableVerdict<T> }>();

  constructor(definition: Definition<T>, space: SearchSpace<T>, problem: Problem) {
    this.#problem = problem;
    this.#definition = definition;
    this.#space = space;
    this.isPossible = Object.hasOwn(space.choices, '');
  }

  /** Throws `INVALID_ARGUMENT`, `OUT_OF_RANGE`. */
  accept(request: VerdictRequest | undefined): Asked {
    const wrong = (field: string, why: string): Error =>
      invalid(`Variable "${this.#definition.name}"`, { [field]: why });
    if (!this.isPossible)
      throw wrong(
        'verdict',
        'needs a choice or a boolean. To compare some numbers or settings, define a choice of them',
      );
    const { context = '', among: given, margin } = checkCall('verdict', verdictArguments, request);
    const among = given === undefined ? undefined : this.#space.acceptAmong(given)[''];
    if (given !== undefined && (among?.length ?? 0) < 2) throw wrong('among', 'must list at least two choices');
    return { context, among, margin };
  }

  verdict({ cells, model }: Fitted, bounds: Bounds, { context, among, margin }: Asked): VariableVerdict<T> {
    const { goal } = this.#problem;
    const unit = this.#definition.objective?.unit;
    const all = this.#space.choices[''] as readonly Choice[];
    const enabled = all.filter((choice) => !bounds.isDisabled('', choice));
    const asked = among ?? (enabled.length > 0 ? enabled : all);
    const withinLimits = asked.filter((choice) => !bounds.isExcluded('', choice));
    const compared = withinLimits.length > 0 ? withinLimits : asked;
    const excluded = asked.filter((choice) => !compared.includes(choice));
    const first = model.bestAmong({ '': compared })[''] as Choice;
    const totals = Array.from(Map.groupBy(cells, ({ point }) => keyOf(point)).values(), (own) =>
      totalOf(own.map(votesOf)),
    );
    const { failureOf, toScore } = scaleOf(this.#problem, totals);
    const failedScoreOf = (mean: number, rate: number): number => toScore(failureOf(mean / toScore(1), rate));
    const own = context === '' ? cells : cells.filter((cell) => cell.context === context);
    const choices = [...new Set([first, ...compared])];
    return verdictOf(own, { choices, excluded, goal, failedScoreOf, margin, unit }) as VariableVerdict<T>;
  }

  /** Returns the verdict without options, if the variable can have one. */
  usual(fitted: Fitted, bounds: Bounds, context: string): VariableVerdict<T> | undefined {
    if (!this.isPossible) return undefined;
    const known = this.#usual.get(fitted);
    if (known?.bounds !== bounds || known.context !== context) this.#usual.delete(fitted);
    const make = () => ({ bounds, context, verdict: this.verdict(fitted, bounds, { context }) });
    return structuredClone(this.#usual.getOrInsertComputed(fitted, make).verdict);
  }
}
