/** The terms of a claim on paths, as the validators store them. */
import * as v from 'valibot';
import { type Pattern, parsePatterns } from '../../../../base/checks/path-patterns.ts';
import { encodeValue } from '../../../../base/encoding/codec.ts';
import { maxNameLength } from '../../machine/limits.ts';
import { decodedAs, name } from '../../machine/shapes.ts';

/** The single grant resource that all claims on paths use. */
export const claimsName = 'quorate/claims';
/** The maximum size of a claim's encoded terms, also after paths were added. */
export const maxClaimBytes = 16 * 1024;

/** The terms of a claim, stored as the value of its grant. */
export const claimTerms = v.strictObject({
  paths: v.pipe(v.array(name), v.minLength(1)),
  purpose: v.pipe(v.string(), v.maxLength(maxNameLength)),
  agent: v.optional(name),
  owner: v.optional(name),
});
export type ClaimTerms = v.InferOutput<typeof claimTerms>;

export const termsIn = (value: Uint8Array): ClaimTerms | undefined => decodedAs(claimTerms, value, maxClaimBytes);

/** The paths that a claim covers, and its owner. */
export interface PathSet {
  readonly patterns: readonly Pattern[];
  readonly owner: string;
  /** The cost of comparing this path set with others. */
  readonly size: number;
}

/**
 * Returns the path set of a claim. The owner defaults to `id`. Returns undefined if `value` is not a valid claim with at
 * most `most` patterns.
 */
export function pathSetOf(value: Uint8Array, id: string, most: number): PathSet | undefined {
  const terms = termsIn(value);
  const patterns = terms && parsePatterns(terms.paths, most);
  if (patterns === undefined) return undefined;
  return { patterns, owner: terms?.owner ?? id, size: patterns.reduce((sum, { size }) => sum + size, 0) };
}

/** Returns the terms of the first claim with the paths of the second added. Both must be valid. */
export function joinedValue(value: Uint8Array | undefined, other: Uint8Array | undefined): Uint8Array {
  const [terms, { paths }] = [value, other].map((one) => termsIn(one as Uint8Array)) as [ClaimTerms, ClaimTerms];
  return encodeValue({ ...terms, paths: [...new Set([...terms.paths, ...paths])] });
}
