/** Computes a variable's value from contributions and the agreement. Pure, given the held choice (`switching.ts`). */
import type { NodeId } from '../../base/identity/node-id.ts';
import type { Value } from '../../base/value.ts';
import type { Reading } from './contributions.ts';
import { type Definition, learningRule, textOf } from './definition.ts';
import type { Standings } from './learning-types.ts';
import { best, scores } from './rules/choices.ts';
import { decideShown, type Held, type Shown } from './switching.ts';
import type { Contribution } from './variable-options.ts';
import type { VariableExplanation } from './variables.ts';

export interface AgreedValue<T> {
  readonly value: T;
  readonly version: number;
  readonly at: number;
}

export interface Decision<T> {
  readonly value: T;
  readonly source: VariableExplanation<T>['source'];
  /** Set for a choice with a threshold or a cooldown. */
  readonly shown: Shown<T> | undefined;
}

export interface Memory<T> {
  readonly agreed: AgreedValue<T> | undefined;
  readonly learnt?: T | undefined;
  readonly held: Held<T> | undefined;
  readonly contributes: boolean;
  readonly wallNowMs: number;
  readonly stamp: () => number;
}

export function decide<T>(definition: Definition<T>, reading: Reading<T>, memory: Memory<T>): Decision<T> {
  const { counted } = reading;
  if (memory.learnt !== undefined) return { value: memory.learnt, source: 'contributions', shown: undefined };
  if (definition.sync === 'strong' || definition.learns || counted.length === 0) {
    const { agreed } = memory;
    if (agreed !== undefined) return { value: agreed.value, source: 'agreed', shown: undefined };
    return { value: definition.default, source: 'default', shown: undefined };
  }
  const terms = hysteresisOf(definition);
  if (terms === undefined) {
    return { value: definition.rule.resolve(counted).value, source: 'contributions', shown: undefined };
  }
  const keyOf = (value: T): string | number | boolean => definition.kind.keyOf(value);
  const byKey = scores(counted, keyOf);
  const shown = decideShown(
    { ...terms, keyOf },
    {
      scores: byKey,
      best: best(byKey, keyOf, definition.default),
      said: reading.held,
      mine: memory.held,
      contributes: memory.contributes,
      wallNowMs: memory.wallNowMs,
      stamp: memory.stamp,
    },
  );
  return { value: shown.held.value, source: 'contributions', shown };
}

/** Returns the threshold and cooldown, or undefined if the variable has neither. */
function hysteresisOf<T>({
  kind,
}: Definition<T>): { readonly threshold: number; readonly cooldownMs: number } | undefined {
  const { threshold, cooldownMs } = kind.facts;
  if (typeof threshold !== 'number' || typeof cooldownMs !== 'number') return undefined;
  return threshold > 0 || cooldownMs > 0 ? { threshold, cooldownMs } : undefined;
}

export function explain<T>(
  definition: Definition<T>,
  { counted, ignored }: Reading<T>,
  { value, source, shown }: Decision<T>,
  nameOf: (node: NodeId) => string,
): VariableExplanation<T> {
  const rule = definition.sync === 'strong' ? 'agreement' : definition.rule.name;
  const base = { value, rule, source, ignored };
  const left = ignored.length === 0 ? '' : `; ${ignored.length} did not count`;
  if (source !== 'contributions') {
    const why =
      source === 'agreed' ? 'agreed on, and no node has contributed since' : 'the default: no node contributes';
    return {
      ...base,
      counted: [],
      summary: `${textOf(value as Value)}: ${definition.sync === 'strong' && source === 'agreed' ? 'agreed on' : why}${left}`,
    };
  }
  const shares = sharesFor(definition, counted, value, shown);
  const withShares = counted.map((contribution, index) => ({ ...contribution, share: shares[index] as number }));
  const { node, share } = withShares.reduce((most, one) => (one.share > most.share ? one : most));
  const from = counted.length === 1 ? 'the one contribution' : `${counted.length} contributions`;
  const most = `${(share * 100).toFixed(0)} % of it by ${nameOf(node)}`;
  return { ...base, counted: withShares, summary: `${textOf(value as Value)}: ${rule} of ${from}, ${most}${left}` };
}

export function explainLearnt<T>(value: T, learnt: Standings<T>): Omit<VariableExplanation<T>, 'ignored'> {
  const { trials, agents, score, unit } = learnt;
  const from = `${trials} trial${trials === 1 ? '' : 's'} of ${agents} agent${agents === 1 ? '' : 's'}`;
  // Two decimals would show a cost of 0.002 as zero.
  const amount = score !== 0 && Math.abs(score) < 0.01 ? score.toPrecision(2) : score.toFixed(2);
  const expected = unit === undefined ? amount : `${amount} ${unit}`;
  const summary = `${textOf(value as Value)}: learnt from ${from}, with an expected score of ${expected}`;
  return { value, rule: learningRule, source: 'contributions', counted: [], learnt, summary };
}

/** Returns each contribution's share. If the held choice is not the leading one, its own voters get all shares. */
function sharesFor<T>(
  { rule, kind }: Definition<T>,
  counted: readonly Contribution<T>[],
  value: T,
  shown: Shown<T> | undefined,
): readonly number[] {
  const resolution = rule.resolve(counted);
  if (shown === undefined || kind.keyOf(resolution.value) === kind.keyOf(value)) return resolution.shares();
  const voters = counted.map((one) => Number(kind.keyOf(one.value) === kind.keyOf(value)));
  const count = voters.reduce((sum, one) => sum + one, 0);
  return voters.map((one) => (count === 0 ? 0 : one / count));
}
