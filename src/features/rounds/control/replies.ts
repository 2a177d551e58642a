/** The shapes of the replies about rounds. See `control/replies.ts`. */
import * as v from 'valibot';
import { list, named, text, time, value, whole } from '../../../control/replies.ts';

const maybe = v.optional;
const participant = { agent: maybe(text), subject: maybe(text), weight: v.number() };
const participants = list(named('RoundSeat', v.object(participant)));
const answer = named(
  'RoundAnswer',
  v.object({
    ...participant,
    state: v.picklist(['answered', 'abstained', 'failed', 'gone', 'late']),
    value,
    cause: maybe(text),
    refused: value,
  }),
);
const roundHead = {
  id: text,
  name: text,
  run: text,
  openedAt: time,
  deadlineAt: time,
  end: maybe(v.picklist(['complete', 'deadline', 'settled', 'withdrawn'])),
};
export const roundSummary = named('RoundSummary', v.object({ ...roundHead, asked: whole, awaited: whole }));
export const round = named(
  'RoundStatus',
  v.object({
    ...roundHead,
    question: value,
    schema: value,
    participants,
    missing: participants,
    answers: maybe(list(answer)),
    decisions: list(named('RoundDecision', v.object({ rule: text, options: value, outcome: v.record(text, v.any()) }))),
  }),
);
