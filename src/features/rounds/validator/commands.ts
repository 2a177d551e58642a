/** The entries, commands and queries of rounds. They are part of the journal's, and `replies.ts` has their answers. */

import * as v from 'valibot';
import { namedQuery } from '../../../protocols/coordination/primitives/named.ts';
import { maxNameLength, name, node, since, storedValue, trace, whole } from '../../../protocols/store/declare.ts';
import { roundId, signing } from '../../../work/workflows/journal/rows/attestation.ts';
import { agent, homeName, maxMethodLength } from '../../../work/workflows/journal/rows/message.ts';

/**
 * Participants of one round. More are refused with `INVALID_ARGUMENT`.
 * @limit Workflows
 */
export const maxParticipants = 10_000;
/**
 * Decisions that are recorded with one round. `decide` still returns the outcome of further ones.
 * @limit Workflows
 */
export const maxDecisions = 64;
/**
 * Attempts of one person in a round that the asker's schema judges at once. Its JSON Schema judges further ones.
 * @limit Workflows
 */
export const maxScreenings = 64;
export const maxMisfitLength = 2_000;
/** Has an event when a screening is over. Its `key` is the ticket. */
export const screeningTopic = 'journal/screenings';
/** The most participants in one entry. Each takes one row. */
export const maxListedAtOnce = 256;

export const roundIdOf = (run: string, number: number): string => `${run}/round-${number}`;

/** Returns the id of the run that has asked, which tells the round's home. Returns undefined for any other text. */
export function parseRoundId(id: string): { readonly run: string; readonly number: number } | undefined {
  const [, run, digits] = /^(.+)\/round-([1-9]\d{0,15})$/s.exec(id) ?? [];
  const number = Number(digits);
  return run !== undefined && run.length <= maxNameLength && Number.isSafeInteger(number) ? { run, number } : undefined;
}

const flag = v.optional(v.literal(true));
const none = v.optional(v.undefined());
const weight = v.pipe(v.number(), v.finite(), v.gtValue(0));

const participant = v.union([
  /** `to` is the agent's home, if the owner can tell. An agent at a site has that site's `key`. */
  v.strictObject({ agent, weight, to: v.optional(homeName), key: v.optional(node) }),
  v.strictObject({ subject: name, weight }),
]);
export type Participant = v.InferOutput<typeof participant>;

/** The bytes of the key, commitment, salt and signatures of a participant at a site. */
const signedBytes = 512;

/** Returns an upper bound of the size of a participant, also with a state. */
export function bytesOfParticipant(one: Participant): number {
  if ('subject' in one) return 64 + Buffer.byteLength(one.subject);
  return 64 + Buffer.byteLength(one.agent + (one.to ?? '')) + (one.key === undefined ? 0 : signedBytes);
}

/** A portion of the participants. `from` is the index of its first. */
const portion = {
  from: whole(0, maxParticipants),
  seats: v.pipe(v.array(participant), v.maxLength(maxListedAtOnce)),
};

/** The field `round` of a `waits` entry. That entry's value is the question, and its timeout is the deadline. */
export const opening = v.strictObject({
  name: v.pipe(name, v.maxLength(maxMethodLength)),
  /** The name of the asker's home. */
  home: homeName,
  trace: v.optional(trace),
  ...portion,
  /** The asker has a schema. The run's owner checks the answers against it, and then ends the wait itself. */
  isChecked: flag,
  /** The asker's rules give warnings. */
  warns: since(10, flag),
  /** The asker's rules can need a quorum by default. They do unless its run is older than that rule. */
  strict: since(12, flag),
  /** The owner is told when this much weight has responded. */
  threshold: v.optional(weight),
  signing: v.optional(signing),
});
export type Opening = v.InferOutput<typeof opening>;

const kind = since(9, v.literal('round'));
const call = whole();

/** What the owner of a run writes about a round. None of these is added to the journal. */
export const roundEntry = v.variant('act', [
  /** Brings participants that do not fit into the opening entry, or as its value the JSON Schema of an answer. */
  v.strictObject({ kind, act: v.literal('prepares'), call, ...portion, value: v.optional(storedValue) }),
  /** The owner has `seen` this many responses. It is told when there are more, and they weigh `threshold` in all. */
  v.strictObject({ kind, act: v.literal('awaits'), call, seen: whole(), threshold: weight, value: none }),
  v.strictObject({ kind, act: v.literal('settles'), call, value: none }),
  /** The value is the verdict of the asker's schema. The last one before the end of the wait counts. */
  v.strictObject({ kind, act: v.literal('checks'), call, value: storedValue }),
  /** Ends a screening. `misfit` says why the asker's schema refuses the answer. */
  v.strictObject({
    kind,
    act: since(10, v.literal('screens')),
    call,
    ticket: whole(),
    misfit: v.optional(v.pipe(v.string(), v.maxLength(maxMisfitLength))),
    value: none,
  }),
  /** The round goes on naming its participants after its end, until it has a decision or its run ends. */
  v.strictObject({ kind, act: since(11, v.literal('holds')), id: roundId, value: none }),
  /** The value is a `RoundDecision`. */
  v.strictObject({ kind, act: v.literal('decides'), id: roundId, value: storedValue }),
]);
export type RoundEntry = v.InferOutput<typeof roundEntry>;

export const personCommands = v.variant('kind', [
  /** A person answers, or abstains if there is no value. */
  v.strictObject({
    kind: since(9, v.literal('journal.answer')),
    id: roundId,
    subject: name,
    value: v.optional(storedValue),
  }),
  /** Begins a screening (`screening.ts`). */
  v.strictObject({ kind: since(10, v.literal('journal.screen')), id: roundId, subject: name, value: storedValue }),
  /** Erases a person's name and answer. */
  v.strictObject({
    kind: since(9, v.literal('journal.vacate')),
    id: roundId,
    subject: name,
  }),
]);
export type PersonCommand = v.InferOutput<typeof personCommands>;

const after = v.optional(whole());

export const roundQueries = v.variant('kind', [
  /** With `subject`, the round is found only if that person takes part. */
  v.strictObject({ kind: since(9, v.literal('rounds.get')), id: roundId, subject: v.optional(name) }),
  /** An open round shows its answers only for the `token` of its run's owner. */
  v.strictObject({
    kind: since(9, v.literal('rounds.seats')),
    id: roundId,
    after,
    onlyMissing: flag,
    /** Asks only for this person. */
    subject: v.optional(name),
    token: v.optional(whole(1)),
  }),
  v.strictObject({ kind: since(9, v.literal('rounds.decisions')), id: roundId, after }),
  v.strictObject({ kind: since(10, v.literal('rounds.screening')), id: roundId, subject: name, ticket: whole() }),
  /** The answers that wait for the schema of the run's owner, by their tickets. */
  v.strictObject({ kind: since(10, v.literal('rounds.unscreened')), id: roundId, token: whole(1), after }),
  /** Newest first. `subject` lists the open rounds that wait for this person. */
  v.strictObject({
    kind: since(9, v.literal('rounds.list')),
    run: v.optional(name),
    subject: v.optional(name),
    open: v.optional(v.boolean()),
    after,
  }),
  namedQuery('rounds.named'),
  /** The validators certify the answer, which covers this many of the first decisions. */
  v.strictObject({
    kind: since(9, v.literal('rounds.statement')),
    id: roundId,
    decisions: whole(0, maxDecisions),
    /** The indexes of the participants whose errors it leaves out. */
    withheld: since(11, v.optional(v.pipe(v.array(whole(0, maxParticipants)), v.maxLength(maxParticipants)))),
  }),
]);
export type RoundQuery = v.InferOutput<typeof roundQueries>;
