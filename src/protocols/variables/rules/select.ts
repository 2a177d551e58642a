/** Selects the rule for a definition, and keeps its results within the allowed values. */

import { ignorePromise } from '../../../base/catching.ts';
import { encodeValue } from '../../../base/encoding/codec.ts';
import type { Value } from '../../../base/value.ts';
import type { Kind } from '../kinds/kind.ts';
import type { BuiltInRule, CustomRule } from '../variable-options.ts';
import type { VariableKind } from '../variables.ts';
import { lastWriter, majority } from './choices.ts';
import { byFields, type NumberRule, numberRules } from './fields.ts';
import type { Rule } from './rule.ts';

type FieldRules = { readonly fields: { readonly [field: string]: BuiltInRule } };
export type RuleChoice<T> = BuiltInRule | CustomRule<T> | FieldRules | undefined;

const maxRuleNameLength = 128;
const maxFields = 100;

/** Returns the rule for `choice`, which must have passed `ruleProblem`. `onFault` receives failures of custom rules. */
export function selectRule<T>(
  kind: Kind<T>,
  fallback: T,
  choice: RuleChoice<T>,
  onFault: (error: unknown) => void,
): Rule<T> {
  const chosen = choice ?? defaultRule(kind.name);
  if (typeof chosen === 'object') {
    if ('fields' in chosen) {
      const keyOf = (value: Value): string => encodeValue(value).toBase64();
      return byFields({ fields: chosen.fields, check: (value) => kind.check(value), keyOf });
    }
    return guarded(kind, chosen, onFault);
  }
  if (chosen === 'lastWriter') return lastWriter();
  if (chosen === 'majority') return majority((value) => kind.keyOf(value), fallback);
  // Only numeric kinds reach this point; `ruleProblem` has rejected the others.
  return fitted(kind, numberRules[chosen] as unknown as Rule<T>);
}

/** Returns why the rule is invalid for this kind, or undefined if it is valid. */
export function ruleProblem(kind: VariableKind, choice: unknown): string | undefined {
  const known = builtInRules(kind);
  if (choice === undefined || known.includes(choice as string)) return undefined;
  if (typeof choice === 'string') return `must be ${known.join(', ')}, or a rule of your own`;
  const { name, resolve, fields } = (choice ?? {}) as Readonly<Record<string, unknown>>;
  if (kind === 'composite' && typeof fields === 'object' && fields !== null) {
    const rules = Object.values(fields);
    const all = builtInRules('float');
    const areRight = rules.length <= maxFields && rules.every((rule) => all.includes(rule));
    return areRight ? undefined : `must give each of at most ${maxFields} fields one of ${all.join(', ')}`;
  }
  const isNamed = typeof name === 'string' && name.length > 0 && name.length <= maxRuleNameLength;
  if (isNamed && typeof resolve === 'function') return undefined;
  return `must be a built-in rule, or have a name (1 to ${maxRuleNameLength} characters) and a function \`resolve\``;
}

export function builtInRules(kind: VariableKind): readonly string[] {
  const ofNumbers = kind === 'float' || kind === 'integer' ? Object.keys(numberRules) : [];
  return [...ofNumbers, 'lastWriter', 'majority'];
}

function defaultRule(kind: VariableKind): BuiltInRule {
  if (kind === 'composite') return 'lastWriter';
  return kind === 'boolean' || kind === 'choice' ? 'majority' : ('weightedAverageByPerformance' satisfies NumberRule);
}

function fitted<T>(kind: Kind<T>, rule: Rule<T>): Rule<T> {
  return {
    name: rule.name,
    resolve(contributions) {
      const { value, shares } = rule.resolve(contributions);
      return { value: kind.fit(value), shares };
    },
  };
}

/** Wraps a custom rule. If it throws or returns an invalid value, every node falls back to the latest contribution. */
function guarded<T>(kind: Kind<T>, rule: CustomRule<T>, onFault: (error: unknown) => void): Rule<T> {
  return {
    name: `custom(${rule.name})`,
    resolve(contributions) {
      const shares = (): number[] => contributions.map(() => 1 / contributions.length);
      try {
        const resolved = rule.resolve([...contributions]);
        ignorePromise(resolved);
        const checked = kind.check(kind.fit(resolved));
        if (checked.ok) return { value: checked.value, shares };
        onFault(new Error(`Rule "${rule.name}" gave a value that is not allowed: ${checked.reason}.`));
      } catch (error) {
        onFault(error);
      }
      return lastWriter<T>().resolve(contributions);
    },
  };
}
