/** What the validators certify of a round. Exported files are checked against these digests, so they must never change. */

import { hash } from 'node:crypto';
import * as v from 'valibot';
import { referenceIn } from '../../../base/encoding/value-reference.ts';
import { type ParticipantView, roundEndSchema } from './replies.ts';

/** The fields that a statement and an exported file have in the same form. */
export const roundFacts = {
  id: v.string(),
  name: v.string(),
  end: roundEndSchema,
  openedAt: v.number(),
  deadlineAt: v.number(),
  endedAt: v.number(),
  /** Set if sites take part: the id under which they know the hub. */
  hub: v.optional(v.string()),
  sealed: v.optional(v.literal(true)),
  /** As in the round's opening. */
  strict: v.optional(v.literal(true)),
};

export const roundStatementSchema = v.object({
  ...roundFacts,
  /** The last digest of the chain over all participants. */
  seats: v.string(),
  // The rest are digests of values.
  question: v.string(),
  schema: v.optional(v.string()),
  verdict: v.optional(v.string()),
  decisions: v.array(v.string()),
});
export type RoundStatement = v.InferOutput<typeof roundStatementSchema>;

/** Returns the SHA-256 of an encoded value. Of a large one, the validators know only the root of its chunks. */
export function digestOfValue(stored: Uint8Array): string {
  const reference = referenceIn(stored);
  return reference === undefined ? hash('sha256', stored, 'hex') : `tree:${reference.hash}`;
}

/** Adds a participant to a hash chain, which begins with the empty text. `valueDigest` is set if it has a value. */
export function extendChain(
  chain: string,
  participant: Omit<ParticipantView, 'value'>,
  valueDigest: string | undefined,
): string {
  const { agent, subject, weight, state, why, key, commitment, seal, salt, signature } = participant;
  const signed = [key, commitment, seal, salt, signature];
  const ofSite = signed.some((field) => field !== undefined) ? signed : [];
  return hash('sha256', JSON.stringify([chain, agent, subject, weight, state, why, valueDigest, ...ofSite]), 'hex');
}

/** The `why` of a failed participant whose error is left out. */
export const whyWithheld = 'withheld';

/** Leaves out the errors of the participants at these indexes. Their digests go too, since those would confirm a guess. */
export function withoutErrors(all: readonly ParticipantView[], withheld: readonly number[]): ParticipantView[] {
  const indexes = new Set(withheld);
  return all.map((one, index) =>
    one.state === 'failed' && indexes.has(index) ? { ...one, value: undefined, why: whyWithheld } : one,
  );
}

export const chainOf = (all: readonly ParticipantView[]): string =>
  all.reduce((chain, one) => extendChain(chain, one, one.value && digestOfValue(one.value)), '');
