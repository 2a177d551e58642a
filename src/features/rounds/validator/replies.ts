/** What the validators say about rounds, as their clients check it. All bytes may refer to a large value. */

import * as v from 'valibot';
import { bytes, integer } from '../../../protocols/store/declare.ts';

const flag = v.optional(v.literal(true));

export const roundEndSchema = v.picklist(['complete', 'deadline', 'settled', 'withdrawn']);

/** The fields of a participant at a site. `seal` signs the commitment, and `signature` the answer. */
export const signedFields = {
  key: v.optional(v.string()),
  commitment: v.optional(v.string()),
  seal: v.optional(v.string()),
  salt: v.optional(v.string()),
  signature: v.optional(v.string()),
};

const participantSchema = v.object({
  agent: v.optional(v.string()),
  subject: v.optional(v.string()),
  weight: v.number(),
  /** `missing` and `sealed` occur only in an open round. `sealed` is any response that the reader may not see yet. */
  state: v.picklist(['missing', 'sealed', 'answered', 'abstained', 'failed', 'gone', 'late']),
  /** The answer, or the failure with which its run has ended. */
  value: v.optional(bytes()),
  /** Why it is gone: the `state` of a result, `erased` or `unrevealed`. */
  why: v.optional(v.string()),
  /** For a missing agent that has been asked: the id of the run that answers. */
  run: v.optional(v.string()),
  ...signedFields,
});
export type ParticipantView = v.InferOutput<typeof participantSchema>;

const summary = {
  id: v.string(),
  name: v.string(),
  run: v.string(),
  /** The subject for which that run works. */
  subject: v.optional(v.string()),
  openedAt: v.number(),
  deadlineAt: v.number(),
  end: v.optional(roundEndSchema),
  endedAt: v.optional(v.number()),
  // These are counts.
  participants: integer,
  responded: integer,
  decisions: integer,
};

/** The answer to `rounds.get`. */
export const roundSchema = v.object({
  ...summary,
  question: bytes(),
  schema: v.optional(bytes()),
  isChecked: flag,
  verdict: v.optional(bytes()),
  /** The round has ended and its verdict is known, so it has a statement. */
  isFinal: v.boolean(),
});
export type RoundView = v.InferOutput<typeof roundSchema>;

export const roundsSchema = v.object({ rounds: v.array(v.object(summary)), next: v.optional(integer) });
export type RoundSummaryView = v.InferOutput<typeof roundsSchema>['rounds'][number];

/** The round may end between two pages. `end` says whether it had when this one was read. */
export const participantsSchema = v.object({
  seats: v.array(participantSchema),
  end: v.optional(roundEndSchema),
  next: v.optional(integer),
});
export const decisionsSchema = v.object({ decisions: v.array(bytes()), next: v.optional(integer) });

/** The answer to `journal.screen`. `needless`: no verdict would change anything. `spent`: the person has had too many. */
export const screeningTicketSchema = v.union([
  v.object({ ticket: integer, leftMs: v.number() }),
  v.picklist(['needless', 'spent']),
]);
export type ScreeningTicket = v.InferOutput<typeof screeningTicketSchema>;

export const screeningSchema = v.object({ isPending: flag, misfit: v.optional(v.string()) });
export type Screening = v.InferOutput<typeof screeningSchema>;

export const unscreenedSchema = v.object({
  answers: v.array(v.object({ ticket: integer, value: bytes() })),
  next: v.optional(integer),
});
export type UnscreenedAnswer = v.InferOutput<typeof unscreenedSchema>['answers'][number];

/**
 * The value of the entries that the validators add to the wait of a round. With `screens`, a screening has begun.
 * Without that or `end`, the threshold is reached.
 * `seats` comes with the end if they are small, and then refers to no large value.
 */
export const roundNewsSchema = v.object({
  id: v.string(),
  end: v.optional(roundEndSchema),
  isChecked: flag,
  warns: flag,
  strict: flag,
  screens: flag,
  seats: v.optional(v.array(participantSchema)),
});
export type RoundNews = v.InferOutput<typeof roundNewsSchema>;
