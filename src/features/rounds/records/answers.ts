/** Makes a `Round` of what the validators have stored. The asker, readers and verifiers share it, so all see the same. */
import * as v from 'valibot';
import { ignorePromise, isThenable } from '../../../base/catching.ts';
import { custom, invalid } from '../../../base/checks/arguments.ts';
import { decodeLarge } from '../../../base/encoding/codec.ts';
import { isRefusalReason, refusals } from '../../../base/reporting/link-refusals.ts';
import { bytes } from '../../../protocols/store/declare.ts';
import { parseReply } from '../../../protocols/store/store.ts';
import { decoded, failureOf } from '../../../work/workflows/failures.ts';
import type { Round, RoundAnswer, RoundDecision, RoundOutcome, RoundRule, RoundSeat } from '../api/round.ts';
import { lenient } from '../rules/options.ts';
import { unwarned } from '../rules/warnings.ts';
import { type ParticipantView, roundNewsSchema } from '../validator/replies.ts';
import { whyWithheld } from '../validator/statement.ts';

/** What the asker's schema has made of one answer: it has refused it for a `cause`, or changed it to `value`. */
const correctionSchema = v.object({ seat: v.number(), cause: v.optional(v.string()), value: v.optional(bytes()) });
export type Correction = v.InferOutput<typeof correctionSchema>;

/** A verdict lists the answers that the asker's schema has refused or changed. All others count as they were given. */
const verdictSchema = v.optional(v.array(correctionSchema), []);

/** The outcome of a round's wait. It refers to no large value, so a replay needs only the journal. */
export const endedRoundSchema = v.object({
  ...v.required(roundNewsSchema, ['end', 'seats']).entries,
  verdict: v.optional(bytes()),
});
export type EndedRound = v.InferOutput<typeof endedRoundSchema>;

const whyGone: Readonly<Record<string, string>> = {
  cancelled: 'Its answer was cancelled.',
  deleted: 'It was deleted.',
  unknown: 'The mesh does not know its kind.',
  erased: 'Its data was erased.',
  unrevealed: 'It has sealed an answer, which was not revealed in time.',
  forgotten: 'Its home was forgotten.',
  discarded: 'An operator has discarded its question or answer.',
  replaced: 'The device of its site was replaced.',
  restored: 'Its question or answer was lost in the restore of a home.',
};

export const withheldCause = 'Its error is shown only to the asker.';

export const participantOf = ({
  agent,
  subject,
  weight,
}: Pick<ParticipantView, 'agent' | 'subject' | 'weight'>): RoundSeat =>
  agent === undefined ? { subject: subject as string, weight } : { agent, weight };

export const correctionsIn = (verdict: Uint8Array | undefined): Correction[] =>
  parseReply(verdictSchema, decoded(verdict));

/** The answers and the verdict must be loaded. A participant that has not responded yet counts as `late`. */
export function answersOf({ seats, verdict }: Pick<EndedRound, 'seats' | 'verdict'>): RoundAnswer[] {
  const corrections = new Map(correctionsIn(verdict).map((one) => [one.seat, one]));
  return seats.map((participant, index) => answerOf(participant, corrections.get(index)));
}

export function answerOf(view: ParticipantView, correction?: Correction): RoundAnswer {
  const { state, why = '' } = view;
  const participant = participantOf(view);
  if (state === 'abstained') return { ...participant, state };
  if (state === 'gone')
    return {
      ...participant,
      state,
      cause: isRefusalReason(why) ? refusals[why].text : (whyGone[why] ?? 'It is gone.'),
    };
  if (state !== 'answered' && state !== 'failed') return { ...participant, state: 'late' };
  if (why === whyWithheld) return { ...participant, state: 'failed', cause: withheldCause };
  // The validators never read a value, so one participant may have stored any bytes.
  const read = decodeLarge(correction?.value ?? view.value ?? new Uint8Array());
  if (!read.ok) return { ...participant, state: 'failed', cause: 'Its response cannot be decoded.' };
  if (state === 'failed') return { ...participant, state, cause: failureOf(read.value).message };
  if (correction?.cause === undefined) return { ...participant, state, value: read.value };
  return { ...participant, state: 'failed', cause: correction.cause, refused: read.value };
}

export type AnyRule = RoundRule<unknown, RoundOutcome>;

function problemWithRule(given: unknown): string | undefined {
  if (typeof given === 'function') return 'must be a rule, not a function. Call it first, as in plurality()';
  if (isThenable(given)) {
    ignorePromise(Promise.resolve(given));
    return 'must be a rule, not a promise. In place of majority() and median(), use majorityVote() and medianScore()';
  }
  const { name, decide } = (given ?? {}) as Partial<AnyRule>;
  if (typeof name === 'string' && typeof decide === 'function') return undefined;
  return 'must be a rule such as plurality(), or an object with a name and the function decide';
}

export const ruleSchema = custom<AnyRule>(problemWithRule);

/** Builds a `Round`. Its `decide` is not enumerable, so that a run can return the round, or keep it in its state. */
export function roundOf<Answer>(
  name: string,
  ended: EndedRound,
  onDecision?: (decision: RoundDecision) => void,
): Round<Answer> {
  function copyAnswers(): RoundAnswer[] {
    const answers = answersOf(ended);
    if (!ended.warns) for (const answer of answers) unwarned.add(answer);
    if (!ended.strict) for (const answer of answers) lenient.add(answer);
    return answers;
  }
  function decide(rule: AnyRule): RoundOutcome {
    const refusal = (problem: string): Error => invalid(`The round '${name}' cannot be decided`, { rule: problem });
    const problem = problemWithRule(rule);
    if (problem !== undefined) throw refusal(problem);
    // Each rule gets a fresh copy, because the code or an earlier rule may have sorted or changed the answers.
    const outcome = rule.decide(copyAnswers());
    if (typeof outcome?.reason !== 'string') throw refusal("must synchronously return an object with a 'reason'");
    onDecision?.({ rule: rule.name, ...(rule.options !== undefined && { options: rule.options }), outcome });
    return outcome;
  }
  const round = { id: ended.id, name, end: ended.end, answers: copyAnswers() };
  return Object.defineProperty(round, 'decide', { value: decide }) as unknown as Round<Answer>;
}
