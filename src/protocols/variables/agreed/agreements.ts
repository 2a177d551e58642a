/**
 * Values agreed through the validators (`sync: 'strong'`, `coordinate`), and their format in the ordered map.
 * Any member can write to that map, so entries are untrusted input.
 */
import * as v from 'valibot';
import type { Value } from '../../../base/value.ts';

export interface AgreedDefinition {
  readonly version: number;
  /** The digest of the definition's facts; 1 to 64 characters. */
  readonly digest: string;
}

export interface Proposal {
  readonly value: Value;
  readonly definition: AgreedDefinition;
  /** The proposer's hybrid logical timestamp. Contributions up to this time no longer count. */
  readonly at: number;
  /** The expected current version, or 0 if no agreement may exist. If undefined, the proposal is unconditional. */
  readonly ifVersion?: number | undefined;
}

/** A well-formed agreement whose timestamp is not too far ahead. The reader must still validate the value. */
export interface Agreed {
  readonly value: Value;
  readonly definition: AgreedDefinition;
  readonly at: number;
  /** Increases with every agreement on this name. Never 0. */
  readonly version: number;
}

export interface AgreementListener {
  /**
   * Reports whether the agreement matches the local definition (digest, version, bounds). If not, it is void.
   * Must be pure. `propose` also calls it for an entry that makes its compare-and-set fail.
   */
  accepts(agreed: Agreed): boolean;
  /**
   * Receives each new agreement in order, and again when a timestamp that was too far ahead is due. Receives undefined
   * if an agreement is deleted or becomes void.
   */
  onAgreed(agreed: Agreed | undefined): void;
}

const maxDigestLength = 64;

const entrySchema = v.strictObject({
  /** Version and digest of the definition. */
  d: v.pipe(v.number(), v.safeInteger(), v.minValue(1)),
  k: v.pipe(v.string(), v.minLength(1), v.maxLength(maxDigestLength)),
  at: v.pipe(v.number(), v.safeInteger(), v.minValue(0)),
  v: v.unknown(),
});

export function toEntry({ value, definition, at }: Proposal): Value {
  return { d: definition.version, k: definition.digest, at, v: value };
}

/** Parses a map entry with the given version. Returns undefined if it is malformed. */
export function fromEntry(entry: Value, version: number): Agreed | undefined {
  const parsed = v.safeParse(entrySchema, entry);
  if (!parsed.success) return undefined;
  const { d, k, at, v: value } = parsed.output;
  // The map can hold only values of type `Value`.
  return { value: value as Value, definition: { version: d, digest: k }, at, version };
}
