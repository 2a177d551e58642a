/** What questions and answers carry so that a site can sign and seal. These fields cross links, so unknown ones are dropped. */

import * as v from 'valibot';
import { maxNameLength, name, node, whole } from '../../../../protocols/store/declare.ts';

/**
 * Participants of a sealed round, each of which checks the commitments of all. More are refused with `INVALID_ARGUMENT`.
 * @limit Workflows
 */
export const maxSealedParticipants = 64;

/** The id of its run, and a number. */
export const roundId = v.pipe(v.string(), v.maxLength(maxNameLength + 24));

const date = v.pipe(v.number(), v.minValue(0), v.finite());
const digest = v.pipe(v.string(), v.regex(/^[\da-f]{64}$/));
const signature = v.pipe(v.string(), v.regex(/^[\da-f]{128}$/));

/** What a round with participants at sites adds to its terms. */
export const signing = v.object({
  /** The lasting id under which the sites know their hub. */
  hub: name,
  /** The digest of all participants, with their weights and keys. */
  roster: digest,
  /** Set if the round is sealed: the key of each participant. */
  keys: v.optional(v.pipe(v.array(node), v.maxLength(maxSealedParticipants))),
});
export type Signing = v.InferOutput<typeof signing>;

/** For each participant of a sealed round: its signed commitment, or null if none has come in time. */
const closedSet = v.pipe(
  v.array(v.nullable(v.object({ commitment: digest, signature }))),
  v.maxLength(maxSealedParticipants),
);
export type ClosedSet = v.InferOutput<typeof closedSet>;

export const askingRound = v.object({
  id: roundId,
  deadlineAt: date,
  /** Asks the site with this `key` to sign the answer for this `seat`. */
  terms: v.optional(v.object({ ...signing.entries, openedAt: date, seat: whole(), key: node })),
  /** Set in the repeat of a question that asks the site to reveal its sealed answer. */
  closed: v.optional(closedSet),
});

/** A site's signature of an answer, of its `commitment` to a sealed one, or of one that it reveals with its `salt`. */
export const attestation = v.object({ signature, commitment: v.optional(digest), salt: v.optional(digest) });

/** What a site keeps with the run of an answer that it will sign. No message can set this. */
export type Pledge = {
  /** The digest of the terms, as the site has computed it. */
  readonly terms: string;
  readonly seat: number;
  /** The times are the site's agreed time. `closed` is the digest of the one set for which the answer is revealed. */
  readonly seal?: { readonly revealAt: number; readonly keepUntil: number; readonly closed?: string };
};
