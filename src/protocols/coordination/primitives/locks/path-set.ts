/** A claim on paths, as the validators store them. */
import * as v from 'valibot';
import { type Pattern, parsePatterns } from '../../../../base/checks/path-patterns.ts';
import { encodeValue } from '../../../../base/encoding/codec.ts';
import { decodedAs, maxNameLength, name } from '../../../store/declare.ts';

/** The single lock resource that all claims on paths use. */
export const claimsName = 'quorate/claims';
/** The maximum size of an encoded claim, also after paths were added. */
export const maxClaimBytes = 16 * 1024;

/** What a claim asks for, stored as the value of its lock. */
export const claimSpec = v.strictObject({
  paths: v.pipe(v.array(name), v.minLength(1)),
  purpose: v.pipe(v.string(), v.maxLength(maxNameLength)),
  agent: v.optional(name),
  owner: v.optional(name),
});
export type ClaimSpec = v.InferOutput<typeof claimSpec>;

export const decodeClaim = (value: Uint8Array): ClaimSpec | undefined => decodedAs(claimSpec, value, maxClaimBytes);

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
  const spec = decodeClaim(value);
  const patterns = spec && parsePatterns(spec.paths, most);
  if (patterns === undefined) return undefined;
  return { patterns, owner: spec?.owner ?? id, size: patterns.reduce((sum, { size }) => sum + size, 0) };
}

/** Returns the first claim with the paths of the second added. Both must be valid. */
export function joinedValue(value: Uint8Array | undefined, other: Uint8Array | undefined): Uint8Array {
  const [spec, { paths }] = [value, other].map((one) => decodeClaim(one as Uint8Array)) as [ClaimSpec, ClaimSpec];
  return encodeValue({ ...spec, paths: [...new Set([...spec.paths, ...paths])] });
}
