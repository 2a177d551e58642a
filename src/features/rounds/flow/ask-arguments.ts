/** Checks the arguments of `flow.ask`. */

import type { StandardSchemaV1 } from '@standard-schema/spec';
import * as v from 'valibot';
import { personPrefix } from '../../../base/access/owned-ids.ts';
import { checkCall, custom, invalid } from '../../../base/checks/arguments.ts';
import { didYouMean } from '../../../base/checks/known-names.ts';
import { agentIdProblem } from '../../../crdt/registry/record.ts';
import { encodeInput, givenName, signalArguments } from '../../../protocols/store/store.ts';
import { timeFrom } from '../../../work/workflows/flow/waits.ts';
import { maxSealedParticipants } from '../../../work/workflows/journal/rows/attestation.ts';
import { agent as agentSchema, maxMethodLength } from '../../../work/workflows/journal/rows/message.ts';
import { defaultDeadlineMs } from '../../../work/workflows/wait-kind.ts';
import type { AskRoundOptions } from '../api/rounds.ts';
import { type AnyRule, ruleSchema } from '../records/answers.ts';
import { maxParticipants, type Participant } from '../validator/commands.ts';

export interface RoundTerms {
  readonly name: string;
  readonly participants: readonly Participant[];
  readonly question: Uint8Array;
  readonly deadlineMs: number;
  readonly sealed?: boolean | undefined;
  readonly schema?: StandardSchemaV1 | undefined;
  readonly until?: AnyRule | undefined;
  readonly signal?: AbortSignal | undefined;
}

const standardSchema = custom<StandardSchemaV1>((given) =>
  typeof (given as StandardSchemaV1 | null)?.['~standard']?.validate === 'function'
    ? undefined
    : 'must be a Standard Schema, such as one of Zod or Valibot',
);
const askArguments = v.object({
  name: v.pipe(givenName, v.maxLength(maxMethodLength, `must have at most ${maxMethodLength} characters`)),
  participants: v.pipe(
    v.array(v.unknown(), 'must be an array'),
    v.maxLength(maxParticipants, `must be at most ${maxParticipants}. Ask them in several rounds`),
  ),
  question: v.optional(v.unknown()),
  schema: v.optional(standardSchema),
  deadlineMs: v.optional(timeFrom(1), defaultDeadlineMs),
  sealed: v.optional(v.boolean('must be true or false')),
  until: v.optional(
    v.pipe(
      ruleSchema,
      v.check(({ needs }) => typeof needs === 'function', "must have 'needs', which tells when its winner is certain"),
    ),
  ),
  ...signalArguments.entries,
});

/** Returns a copy of the terms, because the code may change its values before the round opens. */
export function checkTerms(name: string, options: AskRoundOptions): RoundTerms {
  const given = checkCall('flow.ask', askArguments, options, { name });
  if (given.sealed && given.participants.length > maxSealedParticipants)
    throw invalid(`The round '${name}' cannot be opened`, {
      sealed: `takes at most ${maxSealedParticipants} participants`,
    });
  const listed = new Set<string>();
  let totalWeight = 0;
  const participants = given.participants.map((one, index) => {
    const refusal = (problem: string): Error =>
      invalid(`The round '${name}' cannot be opened`, { [`participants.${index}`]: problem });
    const participant = participantOf(one, refusal);
    const id = 'agent' in participant ? participant.agent : personPrefix + participant.subject;
    if (listed.has(id))
      throw refusal(`repeats '${id}'. List each participant once, and use 'weight' to count one more`);
    listed.add(id);
    totalWeight += participant.weight;
    if (!Number.isFinite(totalWeight)) throw refusal('makes the sum of the weights infinite');
    return participant;
  });
  return { ...given, participants, question: encodeInput('The question of a round', given.question) };
}

const fields = ['id', 'agent', 'subject', 'weight'];

function participantOf(given: unknown, refusal: (problem: string) => Error): Participant {
  const record: Record<string, unknown> = typeof given === 'string' ? { id: given } : { ...(given as object) };
  const { id, agent, subject, weight = 1, ...rest } = record;
  if ([id, agent, subject].filter((one) => one !== undefined).length !== 1)
    throw refusal("must be the id of an agent, or have exactly one of 'id', 'agent' and 'subject'");
  // A found agent and the answer of an earlier round have further fields, which are not options.
  const isResult = 'capabilities' in rest || 'state' in rest;
  const unknown = Object.keys(rest).find((field) => !isResult || didYouMean(field, ['weight']) !== '');
  if (unknown !== undefined) throw refusal(`has the unknown field '${unknown}'${didYouMean(unknown, fields)}`);
  if (typeof weight !== 'number' || !Number.isFinite(weight) || weight <= 0)
    throw refusal('must have a finite weight above 0');
  const name = id ?? agent;
  // Votes and barriers name a person as 'subject:NAME', so a round takes that form too.
  const person = typeof name === 'string' && name.startsWith(personPrefix) ? name.slice(personPrefix.length) : subject;
  if (person !== undefined) {
    const parsed = v.safeParse(givenName, person);
    if (parsed.success) return { subject: parsed.output, weight };
    throw refusal(`has a subject that ${parsed.issues[0].message}`);
  }
  const problem = agentIdProblem(name);
  if (problem !== undefined) throw refusal(`has an id that ${problem}`);
  if (v.is(agentSchema, name)) return { agent: name, weight };
  throw refusal(`is '${name}', but must be KIND/KEY of an agent made with defineAgent, or { subject } for a person`);
}
