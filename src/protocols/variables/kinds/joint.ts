/**
 * Settings that are learnt together. A joint variable is a composite whose definition is plain data, so other nodes
 * can observe and adopt it.
 */
import * as v from 'valibot';
import { checkOptions, custom, invalid, text } from '../../../base/checks/arguments.ts';
import { isPlainObject } from '../../../crdt/registry/record.ts';
import type { JointOptions, JointSettings } from '../variable-options.ts';
import { booleans, choices } from './choice.ts';
import type { Checked, Facts, Kind, KindDefinition } from './kind.ts';
import { numbers } from './number.ts';

/**
 * The settings of a joint variable. More are refused with `INVALID_ARGUMENT`.
 * @limit Settings
 */
const maxSettings = 8;
const settingName = v.pipe(text(64), v.notValue('__proto__'));

const settingsOption = custom((given) => {
  const all = isPlainObject(given) ? Object.entries(given) : [];
  if (all.length === 0 || all.length > maxSettings) return `must be 1 to ${maxSettings} settings by name`;
  if (!all.every(([name]) => v.is(settingName, name))) return 'must have names of 1 to 64 bytes';
  if (all.every(([, setting]) => isPlainObject(setting))) return undefined;
  return 'must each be { choices, default }, { min, max, default } or { default: false }';
});

export const joints: KindDefinition<Values, JointOptions<JointSettings>> = {
  name: 'composite',
  label: 'joint',
  options: { settings: settingsOption, default: v.optional(v.never('belongs in each of the settings')) },
  between: ({ learn }) => ((learn as unknown) === false ? { learn: 'cannot be false for a joint variable' } : {}),
  make: (variable, { settings }) => new JointKind(variable, settings),
};

type Scalar = number | string | boolean;
type Values = Readonly<Record<string, Scalar>>;

interface Setting {
  readonly name: string;
  readonly kind: Kind<Scalar>;
  readonly default: Scalar;
  readonly facts: Facts;
}

export class JointKind implements Kind<Values> {
  readonly name = 'composite';
  readonly facts: Facts;
  readonly default: Values;
  /** Sorted by name, so that all nodes fit the same model. */
  readonly settings: readonly Setting[];
  readonly #variable: string;

  constructor(variable: string, settings: JointSettings) {
    this.#variable = variable;
    this.settings = Object.keys(settings)
      .sort()
      .map((name) => settingOf(variable, name, settings[name] as object));
    this.facts = { settings: this.#map(({ facts }) => facts) };
    this.default = this.#map((setting) => setting.default);
  }

  accept(value: unknown): Values {
    if (this.#hasSettings(value)) return this.#map(({ name, kind }) => kind.accept(value[name]));
    const names = this.settings.map(({ name }) => name).join(', ');
    throw invalid(`Variable "${this.#variable}"`, { value: `must have exactly the settings ${names}` }, 'OUT_OF_RANGE');
  }

  check(value: unknown): Checked<Values> {
    if (!this.#hasSettings(value)) return { ok: false, reason: 'made of other settings' };
    for (const { name, kind } of this.settings) {
      const checked = kind.check(value[name]);
      if (!checked.ok) return { ok: false, reason: `${name}: ${checked.reason}` };
    }
    return { ok: true, value: this.#map(({ name }) => value[name] as Scalar) };
  }

  fit(value: Values): Values {
    return this.#map(({ name, kind }) => kind.fit(value[name] as Scalar));
  }

  keyOf(value: Values): string {
    return JSON.stringify(this.settings.map(({ name }) => value[name]));
  }

  #hasSettings(value: unknown): value is Readonly<Record<string, unknown>> {
    return (
      isPlainObject(value) &&
      Object.keys(value).length === this.settings.length &&
      this.settings.every(({ name }) => Object.hasOwn(value, name))
    );
  }

  #map<T>(make: (setting: Setting) => T): Readonly<Record<string, T>> {
    return Object.freeze(Object.fromEntries(this.settings.map((setting) => [setting.name, make(setting)])));
  }
}

/** Returns the kind that a setting describes, and which of that kind's options a setting may have. */
function kindOfSetting(given: object): readonly [definition: unknown, options: readonly string[]] {
  if ('choices' in given) return [choices(), ['choices']];
  if ('default' in given && typeof given.default === 'boolean') return [booleans, []];
  return [numbers('float'), ['min', 'max', 'step', 'scale', 'unit']];
}

/** Throws `INVALID_ARGUMENT`. */
function settingOf(variable: string, name: string, given: object): Setting {
  const [definition, allowed] = kindOfSetting(given);
  const { options, between, make } = definition as KindDefinition<Scalar, object>;
  const pick = <T>(all: Readonly<Record<string, T>>): Record<string, T> =>
    Object.fromEntries(Object.entries(all).filter(([option]) => allowed.includes(option)));
  const path = `${variable}.${name}`;
  const schema = v.strictObject({ ...pick(options), default: v.unknown() });
  const terms = checkOptions(`setting '${path}'`, schema, given, (right) => between?.({ ...right, learn: true }) ?? {});
  const kind = make(path, { ...terms, outOfRange: 'reject' });
  const checked = kind.check(terms.default);
  if (!checked.ok)
    throw invalid(`The setting '${path}' cannot be made`, {
      default: `must be an allowed value, and is ${checked.reason}`,
    });
  return { name, kind, default: checked.value, facts: { ...pick(kind.facts), default: checked.value } };
}
