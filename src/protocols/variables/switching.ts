/**
 * Selects the current choice of a variable that has a threshold or a cooldown.
 *
 * Hysteresis depends on history, so nodes with different histories could disagree forever. The history is therefore
 * shared. A node that switches publishes its choice and the time (`held`) with its contribution, and the other nodes
 * adopt the latest plausible one.
 *
 * Invariants, once the inputs are stable and all cooldowns have ended:
 * - Nodes that see the same contributions have the same choice. The latest plausible `held` depends only on published
 * entries, and a node with a later one has published it.
 * - The best score exceeds that of the current choice by at most the threshold. So a false `held` can only decide a
 * near-tie.
 */
import { stampToMs } from '../../base/runtime/hlc.ts';
import type { KeyOf, Score } from './rules/choices.ts';

/** A node's current choice, and the hybrid logical time of the switch to it. */
export interface Held<T> {
  readonly value: T;
  readonly since: number;
}

export interface SwitchingConfig<T> {
  readonly threshold: number;
  readonly cooldownMs: number;
  readonly keyOf: KeyOf<T>;
}

export interface ChoiceScores<T> {
  /** The total merit of each choice by key, and the highest of them. */
  readonly scores: ReadonlyMap<string | number | boolean, Score<T>>;
  readonly best: Score<T>;
  /** The held choices published by contributing nodes, including this one. */
  readonly said: readonly Held<T>[];
  readonly mine: Held<T> | undefined;
  /** Whether this node contributes, and can therefore publish its held choice. */
  readonly contributes: boolean;
  readonly wallNowMs: number;
  /** Returns a new timestamp for a switch on this node. */
  readonly stamp: () => number;
}

export interface Shown<T> {
  readonly held: Held<T>;
  /** True if no node has published this held choice yet, and this node should. */
  readonly write: boolean;
  /** The delay before deciding again. Undefined if only new input can change the result. */
  readonly againInMs: number | undefined;
}

export function decideShown<T>(config: SwitchingConfig<T>, scored: ChoiceScores<T>): Shown<T> {
  const { said, contributes } = scored;
  const isPlausible = ({ value }: Held<T>): boolean =>
    (scored.scores.get(config.keyOf(value))?.score ?? 0) * (1 + config.threshold) >= scored.best.score;
  const restMs = ({ since }: Held<T>): number => stampToMs(since) + config.cooldownMs - scored.wallNowMs;
  const isWritten = (held: Held<T>): boolean =>
    said.some((one) => one.since === held.since && config.keyOf(one.value) === config.keyOf(held.value));
  // A node that does not contribute cannot publish its held choice, so it keeps only one that others have published.
  const mine = scored.mine !== undefined && (contributes || isWritten(scored.mine)) ? scored.mine : undefined;
  const keep = (held: Held<T>): Shown<T> => {
    const rest = isPlausible(held) ? undefined : restMs(held);
    return { held, write: contributes && !isWritten(held), againInMs: rest };
  };

  const isLater = (a: Held<T>, b: Held<T>): boolean =>
    a.since > b.since || (a.since === b.since && config.keyOf(a.value) > config.keyOf(b.value));
  const latest = (helds: readonly Held<T>[]): Held<T> | undefined =>
    helds.reduce<Held<T> | undefined>(
      (last, held) => (last === undefined || isLater(held, last) ? held : last),
      undefined,
    );

  const newer = latest(said.filter((held) => isPlausible(held) && (mine === undefined || isLater(held, mine))));
  if (mine === undefined) {
    // A new node respects a running cooldown, like the nodes that saw it start.
    const newest = latest(said);
    if (newest !== undefined && newest !== newer && restMs(newest) > 0) return keep(newest);
  }
  if (newer !== undefined) return keep(newer);
  if (mine !== undefined && (isPlausible(mine) || restMs(mine) > 0)) return keep(mine);
  const since = contributes ? scored.stamp() : 0;
  return {
    held: { value: scored.best.value, since },
    write: contributes,
    againInMs: undefined,
  };
}
