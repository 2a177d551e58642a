/** How a client names those whom it invites to a vote, an auction, a barrier or a round. */

import * as v from 'valibot';
import type { Need } from './access.ts';
import { personPrefix } from './owned-ids.ts';

const text = v.pipe(v.string('must be text'), v.maxLength(4_096, 'must have 4096 characters at most'));
const weightText = 'must be a whole number of at least 1';
const weight = v.pipe(v.number(weightText), v.safeInteger(weightText), v.minValue(1, weightText));
const zone = v.exactOptional(text);
/** What a search has found may have further fields, which are dropped. */
export const invited = v.union(
  [text, v.strictObject({ subject: text }), v.object({ id: text, zone })],
  'must be the id of an agent, or { subject }',
);
/** A client cannot name the node of a voter. */
export const voter = v.union(
  [...invited.options, v.strictObject({ agent: text, weight: v.exactOptional(weight), zone })],
  "must be the id of an agent, { subject }, or { agent, weight }, where a person is 'subject:NAME'",
);
export type Invited = v.InferOutput<typeof voter>;

export const idOfSubject = (subject: string): string => personPrefix + subject;

function idOf(one: Invited): string {
  if (typeof one === 'string') return one;
  return 'subject' in one ? idOfSubject(one.subject) : 'id' in one ? one.id : one.agent;
}

/** An invitation wakes an agent and runs its code, so each one needs a grant. Any subject may be invited. */
export const invitationsOf = (all: readonly Invited[]): Need[] =>
  all
    .map(idOf)
    .filter((name) => !name.startsWith(personPrefix))
    .map((name) => ({ verb: 'invite', resource: 'agents', name }));
