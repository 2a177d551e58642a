/**
 * What the brakes of a variable allow under one definition. Pure.
 *
 * A disabled choice is never used, and neither is one outside `among`. Pins, caps and floors hold wherever those two leave
 * room. A brake on a value that the definition lacks has no effect.
 *
 * A choice that breaks a limit on a measure is *excluded*: it gets only probes, unless it is pinned, or the other choices
 * cannot take all trials within their caps. Only a variable with a single setting has measures.
 */

import { sum } from '../../../../base/collections/weighted.ts';
import { QuorateError } from '../../../../base/errors.ts';
import { brakeInWords } from '../../../../base/reporting/brakes.ts';
import type { Brake } from '../../brake-types.ts';
import type { Model, Point } from '../evidence.ts';
import { type Shares, sample } from '../models/shares.ts';
import type { Choice, Choices, SearchSpace } from '../search-space.ts';

/** A brake or a floor. A choice may have one of each. */
export interface Bound extends Omit<Brake, 'kind'> {
  readonly kind: Brake['kind'] | 'floored';
}

/** The largest share of each choice that may be used. They are above 0, and add up to at least 1. */
export type Caps = ReadonlyMap<Choice, number>;

/** Ten caps of 0.1 add up to a little less than 1. */
const roundingError = 1e-9;
/** The excluded choices share this much of the trials, so that a recovery is noticed. */
const probeShare = 0.02;

export class Bounds {
  readonly pins: ReadonlyMap<string, Brake['value']>;
  readonly #variable: string;
  readonly #choices: Choices;
  readonly #excluded: readonly Choice[];
  /** Returns the bounds of the same brakes, with these choices excluded. */
  readonly excluding: (choices: readonly Choice[]) => Bounds;
  readonly #bySetting: ReadonlyMap<string, readonly Bound[]>;
  readonly #unusablePins: readonly Bound[];
  /** What each braked setting may be in the variable's value. */
  readonly #shown = new Map<string, readonly Brake['value'][]>();
  readonly #best = new WeakMap<Model, Point>();

  constructor(
    variable: string,
    space: Pick<SearchSpace<unknown>, 'choices' | 'allows'>,
    brakes: readonly Bound[],
    excluded: readonly Choice[] = [],
  ) {
    const effective = brakes.filter(({ setting = '', value }) => space.allows(setting, value));
    this.#variable = variable;
    this.#choices = space.choices;
    this.#excluded = excluded;
    this.excluding = (choices) => new Bounds(variable, space, brakes, choices);
    this.#bySetting = Map.groupBy(effective, ({ setting = '' }) => setting);
    this.#unusablePins = brakes.filter((brake) => isPin(brake) && !effective.includes(brake));
    this.pins = new Map(effective.filter(isPin).map(({ setting = '', value }) => [setting, value]));
    for (const [setting, choices] of Object.entries(space.choices)) {
      // All who read the value use it, so it must be a choice with the highest cap.
      const open = this.#withinLimits(setting, choices) ?? choices;
      const highest = Math.max(...open.map((choice) => this.#capOf(setting, choice)));
      const freest = open.filter((choice) => this.#capOf(setting, choice) === highest);
      if (freest.length < choices.length) this.#shown.set(setting, freest);
    }
    for (const [setting, value] of this.pins) this.#shown.set(setting, [value]);
  }

  get isEmpty(): boolean {
    return this.#bySetting.size === 0 && this.#excluded.length === 0;
  }

  /** Returns the caps for one trial. Throws `CONFLICT` if all of `among` is disabled. */
  capsOf(setting: string, among: readonly Choice[]): Caps {
    const pinned = among.find((choice) => choice === this.pins.get(setting));
    if (pinned !== undefined) return new Map([[pinned, 1]]);
    const room = Math.min(1, this.#roomIn(setting, among));
    if (room === 0) {
      const text = `Variable "${this.#variable}" has no choice for this trial: ${this.#inWords(setting)}. Allow another choice, or release a brake.`;
      throw new QuorateError('CONFLICT', text, { variable: this.#variable, reason: 'disabled' });
    }
    const kept = among.filter((choice) => !this.#excluded.includes(choice));
    const needed = 1 - this.#roomIn(setting, kept);
    const caps = (this.#withinLimits(setting, among) ?? among).map((choice) => {
      const cap = this.#capOf(setting, choice);
      return [choice, (this.#excluded.includes(choice) ? Math.min(cap, needed) : cap) / room] as const;
    });
    return new Map(caps.filter(([, cap]) => cap > 0));
  }

  /** Returns the share of each choice that is excluded from a trial. `capsOf` divides the other trials. */
  probesOf(setting: string, among: readonly Choice[]): Shares {
    const isPinned = among.some((choice) => choice === this.pins.get(setting));
    if (isPinned || this.#withinLimits(setting, among) === undefined) return new Map();
    const probed = among.filter((choice) => this.#excluded.includes(choice) && !this.isDisabled(setting, choice));
    return new Map(
      probed.map((choice) => [choice, Math.min(this.#capOf(setting, choice), probeShare / probed.length)]),
    );
  }

  /** Tells whether a choice breaks a limit, and others take its place in trials that allow all choices. */
  isExcluded(setting: string, choice: Choice): boolean {
    if (!this.#excluded.includes(choice) || choice === this.pins.get(setting)) return false;
    return this.#withinLimits(setting, this.#choices[setting] as Choice[]) !== undefined;
  }

  /** Returns the floors of the choices that have these caps. They add up to at most 1. */
  floorsOf(setting: string, caps: Caps): Shares {
    const floors = this.#floorsIn(setting).filter(({ value }) => caps.has(value as Choice));
    // Floors that were set before a deploy brought their choices may be too many.
    const total = Math.max(1, sum(floors.map(({ share }) => share)));
    return new Map(floors.map(({ value, share }) => [value as Choice, share / total]));
  }

  hasFloor(setting: string, choice: Choice): boolean {
    return this.#floorsIn(setting).some(({ value }) => value === choice);
  }

  isDisabled(setting: string, choice: Choice): boolean {
    return this.#capOf(setting, choice) === 0;
  }

  /** Returns the best point that may be the variable's value. */
  bestOf(model: Model): Point {
    if (this.nearest(model.best) === model.best) return model.best;
    return this.#best.getOrInsertComputed(model, () => model.bestAmong(Object.fromEntries(this.#shown)));
  }

  /** Replaces each setting that may not be the variable's value. Returns the same point if all may. */
  nearest(point: Point): Point {
    let nearest = point;
    for (const [setting, allowed] of this.#shown) {
      if (!allowed.some((value) => value === point[setting])) nearest = { ...nearest, [setting]: allowed[0] as Choice };
    }
    return nearest;
  }

  /** Says so if the choices of a setting cannot take all trials within their brakes. */
  shortageOf(setting: string): string | undefined {
    if (!Object.hasOwn(this.#choices, setting)) return undefined;
    if (this.#roomIn(setting, this.#choices[setting] as Choice[]) > 1 - roundingError) return undefined;
    return `no choice is left for the remaining trials (${this.#inWords(setting)})`;
  }

  /** Says which brakes this definition cannot honour. A deploy may have removed what they relied on. */
  problems(): string[] {
    return [
      ...this.#unusablePins.map((pin) => `${brakeInWords(pin)}, but this node's definition lacks that value`),
      ...[...this.#bySetting.keys()].flatMap((setting) => this.shortageOf(setting) ?? []),
      ...[...this.#bySetting.keys()].flatMap((setting) => excessOf(this.#floorsIn(setting)) ?? []),
    ];
  }

  /** Returns the choices that are not excluded, if they can take all trials. */
  #withinLimits(setting: string, choices: readonly Choice[]): readonly Choice[] | undefined {
    if (this.#excluded.length === 0) return choices;
    const kept = choices.filter((choice) => !this.#excluded.includes(choice));
    return this.#roomIn(setting, kept) > 1 - roundingError ? kept : undefined;
  }

  #floorsIn(setting: string): readonly Bound[] {
    return this.#bySetting.get(setting)?.filter(isFloor) ?? [];
  }

  #capOf(setting: string, choice: Choice): number {
    return this.#bySetting.get(setting)?.find((one) => one.value === choice && !isFloor(one))?.share ?? 1;
  }

  #roomIn(setting: string, choices: readonly Choice[]): number {
    return sum(choices.map((choice) => this.#capOf(setting, choice)));
  }

  #inWords(setting: string): string {
    return (this.#bySetting.get(setting) ?? []).map(brakeInWords).join(', ');
  }
}

export const isPin = ({ kind }: Bound): boolean => kind === 'pinned';
export const isFloor = ({ kind }: Bound): boolean => kind === 'floored';

/** Says so if the floors of one setting cannot all hold. */
export function excessOf(floors: readonly Bound[]): string | undefined {
  if (sum(floors.map(({ share }) => share)) < 1 + roundingError) return undefined;
  return `the floors add up to more than 100 % (${floors.map(brakeInWords).join(', ')})`;
}

/**
 * Holds each choice to its cap. The model divides the rest anew, because beside a capped winner, the second best has
 * as small a share as the worst.
 */
export function capped(caps: Caps, sharesAmong: (choices: readonly Choice[]) => Shares): Shares {
  const shares = new Map(caps);
  let open = [...caps.keys()];
  let left = 1;
  while (open.length > 0) {
    const wanted = sharesAmong(open);
    const below: Choice[] = [];
    const divided = Math.max(0, left);
    for (const choice of open) {
      const cap = caps.get(choice) as number;
      const share = divided * (wanted.get(choice) ?? 0);
      shares.set(choice, Math.min(cap, share));
      if (share > cap) left -= cap;
      else below.push(choice);
    }
    if (below.length === open.length) break;
    open = below;
  }
  return shares;
}

/** Raises each choice to its floor. The others give up the same part of what they have above theirs. */
export function floored(floors: Shares, shares: Shares): Shares {
  if (floors.size === 0) return shares;
  const all = Array.from(shares, ([choice, share]) => {
    const floor = floors.get(choice) ?? 0;
    return { choice, floor, above: Math.max(0, share - floor) };
  });
  const wanted = sum(all.map(({ above }) => above));
  const left = Math.max(0, 1 - sum([...floors.values()]));
  const kept = left < wanted ? left / wanted : 1;
  return new Map(all.map(({ choice, floor, above }) => [choice, floor + kept * above]));
}

/**
 * For a search, which has no shares: offers each choice with a probability of at most its cap, and always offers one.
 * It offers a choice alone with the probability of its floor.
 */
export function offered(caps: Caps, floors: Shares, random: () => number): readonly Choice[] {
  const reserved = sum([...floors.values()]);
  if (reserved > 0 && random() < reserved) return [sample(floors, () => reserved * random())];
  const rest = (choice: Choice, cap: number): number => Math.min(1, (cap - (floors.get(choice) ?? 0)) / (1 - reserved));
  const all = Array.from(caps, ([choice, cap]) => [choice, reserved > 0 ? rest(choice, cap) : cap] as const);
  if (all.some(([, cap]) => cap === 1))
    return all.filter(([, cap]) => cap === 1 || random() < cap).map(([choice]) => choice);
  const total = sum(all.map(([, cap]) => cap));
  return [sample(new Map(all.map(([choice, cap]) => [choice, cap / total])), random)];
}
