/**
 * Decides which contributions to a variable count, and why the others do not. Pure, except that it advances the hybrid
 * clock to the timestamps that it reads.
 *
 * Invariant: `counted` is ordered by node id. It depends only on the entries, this node's contribution, the zones and
 * the time of the agreement.
 */

import type { NodeId } from '../../base/identity/node-id.ts';
import type { HybridClock } from '../../base/runtime/hlc.ts';
import type { Value } from '../../base/value.ts';
import { isPlainObject } from '../../crdt/registry/record.ts';
import type { Definition } from './definition.ts';
import { type ContributionEntry, readContribution } from './entries.ts';
import type { Checked } from './kinds/kind.ts';
import type { Held } from './switching.ts';
import type { Contribution } from './variable-options.ts';

/** A parsed entry: a valid contribution, or the reason why it does not count. */
export type Verdict<T> =
  | { readonly contribution: Contribution<T>; readonly held: Held<T> | undefined }
  | {
      readonly reason: string;
      /** The timestamp, if it is too far ahead. The entry is evaluated again once the clock has caught up. */
      readonly prematureAt?: number;
    };

export interface NodeVerdicts<T> {
  /** The verdicts of the other nodes, ordered by node id. */
  readonly others: ReadonlyMap<NodeId, Verdict<T>>;
  readonly self: NodeId;
  readonly own: Verdict<T> | undefined;
  /** Contributions up to this timestamp do not count. */
  readonly baseline: number;
}

export interface Reading<T> {
  readonly counted: readonly Contribution<T>[];
  readonly ignored: readonly { readonly node: NodeId; readonly reason: string }[];
  /** The held choices published with the counted contributions. */
  readonly held: readonly Held<T>[];
  /** The earliest entry whose timestamp is too far ahead, which must be evaluated again later. */
  readonly premature: { readonly node: NodeId; readonly at: number } | undefined;
}

export function readContributions<T>({ others, self, own, baseline }: NodeVerdicts<T>): Reading<T> {
  const counted: Contribution<T>[] = [];
  const ignored: { readonly node: NodeId; readonly reason: string }[] = [];
  const held: Held<T>[] = [];
  let premature: Reading<T>['premature'];
  const read = (node: NodeId, verdict: Verdict<T>): void => {
    if ('reason' in verdict) {
      ignored.push({ node, reason: verdict.reason });
      const { prematureAt: at } = verdict;
      if (at !== undefined && at < (premature?.at ?? Number.POSITIVE_INFINITY)) premature = { node, at };
    } else if (verdict.contribution.at <= baseline) ignored.push({ node, reason: 'made before the agreement' });
    else {
      counted.push(verdict.contribution);
      if (verdict.held !== undefined && verdict.held.since > baseline) held.push(verdict.held);
    }
  };
  let ownLeft = own;
  for (const [node, verdict] of others) {
    if (ownLeft !== undefined && self < node) {
      read(self, ownLeft);
      ownLeft = undefined;
    }
    read(node, verdict);
  }
  if (ownLeft !== undefined) read(self, ownLeft);
  return { counted, ignored, held, premature };
}

/** Returns the changed node with the latest contribution. */
export function causeAmong<T>(changed: Iterable<NodeId>, others: ReadonlyMap<NodeId, Verdict<T>>): NodeId | undefined {
  let cause: NodeId | undefined;
  let causedAt = -1;
  for (const node of changed) {
    const verdict = others.get(node);
    if (verdict !== undefined && 'reason' in verdict && verdict.prematureAt !== undefined) continue;
    const at = verdict !== undefined && 'contribution' in verdict ? verdict.contribution.at : 0;
    if (at >= causedAt) [cause, causedAt] = [node, at];
  }
  return cause;
}

export function judgeContribution<T>(
  definition: Definition<T>,
  hlc: HybridClock,
  node: NodeId,
  value: Value,
): Verdict<T> {
  const read = readContribution(value);
  if (!read.ok) return read;
  const { weight, performance, at } = read.value;
  if (weight > definition.maxWeight) return { reason: 'weighs more than allowed' };
  const checked = readValue(definition, read.value);
  if (!checked.ok) return checked;
  if (!hlc.observe(at)) return { reason: 'its clock is too far ahead', prematureAt: at };
  const contribution = Object.freeze({ node, value: checked.value, weight, performance, at });
  return { contribution, held: heldOf(definition, hlc, read.value) };
}

/** A deploy may have changed the definition without its version, so a kept value counts if it still fits. */
export function judgeKept<T>(definition: Definition<T>, hlc: HybridClock, node: NodeId, entry: Value): Verdict<T> {
  return judgeContribution(definition, hlc, node, isPlainObject(entry) ? { ...entry, k: definition.digest } : entry);
}

export function readValue<T>(
  definition: Definition<T>,
  { version, digest, value }: Pick<ContributionEntry, 'version' | 'digest' | 'value'>,
): Checked<T> {
  if (version > definition.version) return { ok: false, reason: `of version ${version}, later than ours` };
  if (version < definition.version) return migrated(definition, value, version);
  return digest === definition.digest ? definition.kind.check(value) : { ok: false, reason: 'defined differently' };
}

/** Returns the held choice if it is valid. An invalid one does not invalidate the contribution. */
function heldOf<T>(
  definition: Definition<T>,
  hlc: HybridClock,
  { held, version }: ContributionEntry,
): Held<T> | undefined {
  if (held === undefined || version !== definition.version) return undefined;
  const checked = definition.kind.check(held.value);
  return checked.ok && hlc.observe(held.since) ? { value: checked.value, since: held.since } : undefined;
}

function migrated<T>({ kind, migrate }: Definition<T>, value: Value, fromVersion: number): Checked<T> {
  if (migrate === undefined) return { ok: false, reason: `of version ${fromVersion}, and there is no \`migrate\`` };
  // biome-ignore lint/plugin/no-swallowed-errors: the application's `migrate` may throw anything for remote input.
  try {
    const checked = kind.check(migrate(value, fromVersion));
    return checked.ok ? checked : { ok: false, reason: `of version ${fromVersion}, and not translated` };
  } catch {
    // Ignore the entry; `explain` shows the reason.
    return { ok: false, reason: `of version ${fromVersion}, and \`migrate\` failed on it` };
  }
}
