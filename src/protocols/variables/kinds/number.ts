/**
 * Numbers between two bounds, optionally on a grid of steps.
 *
 * A number is on the grid if snapping it to the grid does not change it. All nodes snap with the same expression, so
 * a value accepted on one node is valid on all, bit for bit.
 *
 * Invariant: `snap(snap(x)) === snap(x)` despite rounding. A step is at least 2^-45 of the largest bound, so a grid
 * point rounded to 15 digits still snaps to itself.
 */
import * as v from 'valibot';
import { oneOf, type Problems } from '../../../base/checks/arguments.ts';
import { QuorateError } from '../../../base/errors.ts';
import type { NumberOptions } from '../variable-options.ts';
import type { Checked, Facts, Kind, KindDefinition } from './kind.ts';

const finestStep = 2 ** -45;
/** A distance from the grid below this fraction of a step is treated as a rounding error. */
const tolerance = 1e-9;

/** Beyond this magnitude, a step of 1 would be finer than `finestStep` allows. */
const maxInteger = 2 ** 45;

const finite = v.pipe(v.number('must be a finite number'), v.finite('must be a finite number'));
const whole = v.pipe(v.number('must be a safe whole number'), v.safeInteger('must be a safe whole number'));

export function numbers(name: 'float' | 'integer'): KindDefinition<number, NumberOptions> {
  const number = name === 'integer' ? whole : finite;
  return {
    name,
    options: {
      min: number,
      max: number,
      step: v.optional(v.pipe(number, v.gtValue(0, 'must be above 0'))),
      unit: v.optional(v.pipe(v.string('must be a text'), v.maxLength(32, 'must have at most 32 characters'))),
      scale: v.optional(oneOf('linear', 'log')),
      outOfRange: v.optional(oneOf('clamp', 'reject', 'wrap')),
    },
    between: (right) => ({ ...boundsProblems(name, right), ...scaleProblems(right) }),
    make: (variable, options) => new NumberKind(variable, name, options),
  };
}

function scaleProblems({ scale, learn, min = Number.NaN }: Partial<NumberOptions>): Problems {
  if (scale !== 'log') return {};
  if (learn === false) return { scale: "'log' needs `learn`, because it only guides the search" };
  return min <= 0 ? { min: "must be above 0 with scale: 'log'" } : {};
}

function boundsProblems(
  name: 'float' | 'integer',
  { min = Number.NaN, max = Number.NaN, step }: Partial<NumberOptions>,
): Problems {
  const largest = Math.max(Math.abs(min), Math.abs(max));
  if (min >= max) return { max: 'must be greater than `min`' };
  if (max - min === Number.POSITIVE_INFINITY) return { max: 'is too far from `min`' };
  if (step === undefined)
    return name === 'integer' && largest > maxInteger ? { max: 'must be within 2^45 of zero' } : {};
  if (step > max - min) return { step: 'must not exceed `max` minus `min`' };
  return step < largest * finestStep ? { step: 'is too fine for numbers of this size' } : {};
}

export class NumberKind implements Kind<number> {
  readonly name: 'float' | 'integer';
  readonly facts: Facts;
  readonly #variable: string;
  readonly #min: number;
  readonly #max: number;
  /** Undefined if any number between the bounds is allowed. */
  readonly #step: number | undefined;
  /** The index of the last grid point. */
  readonly #lastPoint: number;
  readonly #isWhole: boolean;
  readonly #outOfRange: 'clamp' | 'reject' | 'wrap';

  constructor(variable: string, name: 'float' | 'integer', options: NumberOptions) {
    const { min, max, unit, scale } = options;
    const step = options.step ?? (name === 'integer' ? 1 : undefined);
    this.name = name;
    this.facts = {
      min,
      max,
      ...(step === undefined ? {} : { step }),
      ...(unit === undefined ? {} : { unit }),
      ...(scale === 'log' && { scale }),
    };
    this.#variable = variable;
    this.#min = min;
    this.#max = max;
    this.#step = step;
    this.#isWhole = Number.isInteger(min) && (step === undefined || Number.isInteger(step));
    this.#lastPoint = step === undefined ? 0 : Math.floor((max - min) / step + tolerance);
    this.#outOfRange = options.outOfRange ?? 'clamp';
  }

  accept(value: unknown): number {
    if (typeof value !== 'number' || !Number.isFinite(value)) {
      throw new QuorateError(
        'INVALID_ARGUMENT',
        `Variable "${this.#variable}" was given ${describe(value)}; give a finite number.`,
        { fields: { value: 'must be a finite number' } },
      );
    }
    const turned = this.#outOfRange === 'wrap' ? this.#wrapped(value) : value;
    const taken = this.#snap(turned);
    if (this.#outOfRange === 'reject' && !this.#isNear(value, taken)) throw this.#refused(value);
    return taken;
  }

  check(value: unknown): Checked<number> {
    if (typeof value !== 'number') return { ok: false, reason: 'not a number' };
    if (!(value >= this.#min && value <= this.#max)) return { ok: false, reason: 'out of range' };
    // This also rejects negative zero, which `snap` never returns.
    if (!Object.is(this.#snap(value), value)) return { ok: false, reason: 'off the grid of `step`' };
    return { ok: true, value };
  }

  fit(value: number): number {
    return this.#snap(value);
  }

  keyOf(value: number): number {
    return value;
  }

  #snap(value: number): number {
    const min = this.#min;
    // Adding zero makes a negative zero positive, so that equal numbers are equal bytes.
    const inside = Math.min(this.#max, Math.max(min, value)) + 0;
    const step = this.#step;
    if (step === undefined) return inside;
    const raw = min + Math.min(this.#lastPoint, Math.round((inside - min) / step)) * step;
    // 15 digits: 0.7 rather than 0.7000000000000001.
    return Math.min(this.#max, Math.max(min, this.#isWhole ? raw : Number(raw.toPrecision(15)))) + 0;
  }

  #wrapped(value: number): number {
    const [min, max] = [this.#min, this.#max];
    if (value >= min && value <= max) return value;
    // For a float, min and max are the same point, as with angles. For an integer, min follows max, as with hours.
    const turn = this.name === 'integer' ? (this.#lastPoint + 1) * (this.#step as number) : max - min;
    const past = (value - min) % turn;
    return min + (past < 0 ? past + turn : past);
  }

  #isNear(value: number, taken: number): boolean {
    return Math.abs(value - taken) <= tolerance * (this.#step ?? 0);
  }

  #refused(value: number): QuorateError {
    const { min, max, step } = this.facts;
    const grid = step === undefined ? '' : ` in steps of ${String(step)}`;
    return new QuorateError(
      'OUT_OF_RANGE',
      `Variable "${this.#variable}" does not allow ${value}: it goes from ${String(min)} to ${String(max)}${grid}; set such a value, or define it with outOfRange: 'clamp'.`,
      { variable: this.#variable, value, min, max, step },
    );
  }
}

function describe(value: unknown): string {
  if (typeof value === 'number' || value === null || value === undefined) return String(value);
  return typeof value === 'object' ? 'an object' : `a ${typeof value}`;
}
