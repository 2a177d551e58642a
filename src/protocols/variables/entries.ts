/**
 * The entries that a node writes for a variable, and their codecs: its definition under `d/<name>`, its contribution
 * under `c/<name>`, and under `a/<name>` a hint that the validators hold an agreed value. `learning/replication/` writes
 * the entries of its trials.
 *
 * Entries are untrusted, and malformed ones are ignored. Unknown fields are skipped, for forward compatibility.
 */

import * as v from 'valibot';
import { attempt } from '../../base/catching.ts';
import type { NodeId } from '../../base/identity/node-id.ts';
import { fieldOf } from '../../base/thrown-fields.ts';
import type { Value } from '../../base/value.ts';
import type { FormerFeed } from '../../crdt/feeds/feed-file.ts';
import { isPlainObject } from '../../crdt/registry/record.ts';
import { type EntryKey, entryKeys } from '../sharing/entry-keys.ts';
import { digestOf, variableName } from './definition.ts';
import type { Checked, Facts } from './kinds/kind.ts';

export const definitionKey = (name: string): EntryKey => entryKeys.definition(name);
export const contributionKey = (name: string): EntryKey => entryKeys.contribution(name);
export const keptKey = (name: string): EntryKey => entryKeys.keptContributions(name);
export const isOfContributions = (key: string): boolean =>
  key.startsWith(entryKeys.contribution.prefix) || key.startsWith(entryKeys.keptContributions.prefix);
const agreedHintPrefix = entryKeys.agreedHint.prefix;
export const agreedHintKey = (name: string): EntryKey => entryKeys.agreedHint(name);

/** Twice as many as a node has variables. With the longest names, they take an eighth of a node's store. */
const maxFormerHints = 2_000;

/**
 * Returns the keys of the agreement hints that any node had published when this node last ran.
 * The number is bounded, because other nodes may have written any number. Hints of this node's variables come first.
 */
export function formerHints(former: readonly FormerFeed[], self: NodeId): readonly EntryKey[] {
  const feeds = former.filter(({ store }) => store === 'variables');
  const namesIn = ({ entries }: FormerFeed): string[] =>
    [...entries.keys()]
      .filter((key) => key.startsWith(agreedHintPrefix))
      .map((key) => key.slice(agreedHintPrefix.length))
      .filter((name) => v.is(variableName, name));
  const own = feeds
    .filter(({ author }) => author === self)
    .flatMap((feed) => namesIn(feed).filter((name) => feed.entries.has(definitionKey(name))));
  return [...new Set([...own, ...feeds.flatMap(namesIn)])].slice(0, maxFormerHints).map(agreedHintKey);
}

export interface DefinitionEntry {
  readonly version: number;
  readonly facts: Facts;
  readonly digest: string;
  readonly at: number;
}

export interface ContributionEntry {
  readonly value: Value;
  readonly weight: number;
  readonly performance: number | undefined;
  readonly at: number;
  readonly version: number;
  readonly digest: string;
  /** The node's current choice, and when it was adopted. */
  readonly held: { readonly value: Value; readonly since: number } | undefined;
}

const version = v.pipe(v.number(), v.safeInteger(), v.minValue(1));
const stamp = v.pipe(v.number(), v.safeInteger(), v.minValue(0));
const performanceSchema = v.pipe(v.number(), v.minValue(0), v.maxValue(1));
const definitionSchema = v.object({ n: version, s: v.custom<Facts>(isPlainObject), t: stamp });
const contributionSchema = v.object({
  v: v.custom<Value>((value) => value !== undefined),
  w: v.pipe(v.number(), v.finite(), v.minValue(0)),
  p: v.optional(performanceSchema),
  t: stamp,
  n: version,
  k: v.string(),
  h: v.optional(v.object({ v: v.optional(v.custom<Value>(() => true)), s: stamp })),
});

export function writeDefinition({ version, facts, at }: Omit<DefinitionEntry, 'digest'>): Value {
  return { n: version, s: facts, t: at };
}

/** Parses a definition, or returns undefined if it is malformed. The digest is computed here, never trusted. */
export function readDefinition(entry: Value): DefinitionEntry | undefined {
  const parsed = v.safeParse(definitionSchema, entry);
  if (!parsed.success) return undefined;
  const { n: version, s: facts, t: at } = parsed.output;
  // Facts that decode but cannot be encoded have no digest, so no honest node can have them.
  return attempt(() => ({ version, facts, at, digest: digestOf(facts) }), 'UNSUPPORTED_VALUE', 'PAYLOAD_TOO_LARGE');
}

export function writeContribution(contribution: ContributionEntry): Value {
  const { value, weight, performance, at, version, digest, held } = contribution;
  return {
    v: value,
    w: weight,
    t: at,
    n: version,
    k: digest,
    ...(performance === undefined ? {} : { p: performance }),
    ...(held === undefined ? {} : { h: { v: held.value, s: held.since } }),
  };
}

/** Takes the place of a withdrawn contribution. One that merely disappears goes on counting (`stored/kept.ts`). */
export const writeWithdrawal = (at: number): Value => ({ t: at, withdrawn: true });
export const isWithdrawal = (entry: Value): boolean => fieldOf(entry, 'withdrawn') === true;

export function readContribution(entry: Value): Checked<ContributionEntry> {
  const parsed = v.safeParse(contributionSchema, entry);
  if (!parsed.success) return { ok: false, reason: 'malformed' };
  const { v: value, w: weight, p: performance, t: at, n: version, k: digest, h } = parsed.output;
  const held = h && { value: h.v, since: h.s };
  return { ok: true, value: { value, weight, performance, at, version, digest, held } };
}

export const isPerformance = (value: unknown): value is number => v.is(performanceSchema, value);
