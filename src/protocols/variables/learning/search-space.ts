/** Translates between the values of a variable, the points of its model, and the points that its sums store. */

import { invalid } from '../../../base/checks/arguments.ts';
import { isPlainObject } from '../../../crdt/registry/record.ts';
import { JointKind } from '../kinds/joint.ts';
import type { Kind } from '../kinds/kind.ts';
import type { Dimension, Point } from './evidence.ts';
import { idOf } from './sums/events.ts';

export type Choice = string | boolean;
/** Some choices of each of some settings. */
export type Choices = Readonly<Record<string, readonly Choice[]>>;

/** A longer choice, such as a prompt, is stored by its hash, because all sums of a variable share one entry. */
const maxStoredLength = 16;

export class SearchSpace<T> {
  readonly dimensions: readonly Dimension[];
  /** All choices of the settings that have any. */
  readonly choices: Choices;
  readonly #variable: string;
  readonly #kind: Kind<T>;
  readonly #isJoint: boolean;
  readonly #kinds: ReadonlyMap<string, Kind<unknown>>;
  readonly #hashes = new Map<unknown, string>();
  readonly #hashed = new Map<unknown, string>();

  constructor(variable: string, kind: Kind<T>) {
    this.#variable = variable;
    this.#kind = kind;
    this.#isJoint = kind instanceof JointKind;
    const settings = kind instanceof JointKind ? kind.settings : [{ name: '', kind }];
    this.#kinds = new Map(settings.map((setting) => [setting.name, setting.kind]));
    this.dimensions = settings.map((setting) => dimensionOf(setting.name, setting.kind));
    this.choices = Object.fromEntries(
      this.dimensions.filter((one) => 'choices' in one).map(({ name, choices }) => [name, choices]),
    );
    for (const choice of Object.values(this.choices).flat()) {
      if (typeof choice !== 'string' || choice.length <= maxStoredLength) continue;
      const hash = `#${idOf(choice).toString(36)}`;
      this.#hashes.set(choice, hash);
      this.#hashed.set(hash, choice);
    }
  }

  pointOf(value: T): Point {
    return (this.#isJoint ? value : { '': value }) as Point;
  }

  valueAt(point: Point): T {
    return this.#kind.fit((this.#isJoint ? point : point['']) as T);
  }

  toStored(value: T): Point {
    return replaced(this.pointOf(value), this.#hashes);
  }

  /** Returns undefined if the definition does not allow the point. */
  fromStored(stored: Point): Point | undefined {
    const point = this.unhashed(stored);
    const names = Object.keys(point);
    return names.length === this.#kinds.size && names.every((name) => this.allows(name, point[name]))
      ? point
      : undefined;
  }

  /** Unlike `fromStored`, this keeps a point that the definition allows only in part. */
  unhashed(stored: Point): Point {
    return replaced(stored, this.#hashed);
  }

  allows(setting: string, value: unknown): boolean {
    return this.#kinds.get(setting)?.check(value).ok === true;
  }

  /** Checks the option `among`. Throws `INVALID_ARGUMENT`, `OUT_OF_RANGE`. */
  acceptAmong(among: unknown): Choices {
    const wrong = (why: string): Error => invalid(`Variable "${this.#variable}"`, { among: why });
    const names = Object.keys(this.choices);
    if (names.length === 0) throw wrong('needs a variable or a setting with choices');
    const bySetting = Array.isArray(among) && names.length === 1 ? { [names[0] as string]: among } : among;
    if (!isPlainObject(bySetting) || !Object.keys(bySetting).every((name) => names.includes(name)))
      throw wrong(this.#isJoint ? `must list choices by setting, for any of ${names.join(', ')}` : 'must be a list');
    const accepted = Object.entries(bySetting).map(([name, given]) => {
      if (!Array.isArray(given) || given.length === 0) throw wrong('must list at least one choice');
      return [name, [...new Set(given)].map((choice) => this.#kinds.get(name)?.accept(choice))];
    });
    return Object.fromEntries(accepted);
  }
}

const spaces = new WeakMap<object, unknown>();

/** Returns the same space for the same definition. */
export function spaceOf<T>(definition: { readonly name: string; readonly kind: Kind<T> }): SearchSpace<T> {
  return spaces.getOrInsertComputed(
    definition,
    () => new SearchSpace(definition.name, definition.kind),
  ) as SearchSpace<T>;
}

function dimensionOf(name: string, kind: Kind<unknown>): Dimension {
  if (kind.name === 'boolean') return { name, choices: [false, true] };
  if (kind.name === 'choice') return { name, choices: kind.facts['choices'] as readonly string[] };
  const { min, max, scale } = kind.facts as { readonly min: number; readonly max: number; readonly scale?: string };
  return { name, min, max, isLog: scale === 'log', snap: (value) => kind.fit(value) as number };
}

function replaced(point: Point, replacements: ReadonlyMap<unknown, string>): Point {
  if (replacements.size === 0) return point;
  return Object.fromEntries(Object.entries(point).map(([name, value]) => [name, replacements.get(value) ?? value]));
}
