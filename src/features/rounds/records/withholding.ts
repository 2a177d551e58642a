/** An agent's error may quote its owner's data, so the other participants of a round learn only that it has failed. */
import * as v from 'valibot';
import type { RoundAnswer, RoundStatus } from '../api/round.ts';
import type { ParticipantView } from '../validator/replies.ts';
import { withheldCause } from './answers.ts';

/** Who reads a round. */
export interface Reader {
  /** True if it only takes part, and false if it is on the asker's side. */
  readonly isGuest: boolean;
  /** Set if it is a linked site. */
  readonly site?: string | undefined;
}

/** A file is made to be passed on. So even the asker's own lacks the errors of partners. `site` is the agent's. */
export function isWithheldFrom(reader: Reader, site: string | undefined): boolean {
  return site === undefined ? reader.isGuest : site !== reader.site;
}

const withReason = v.object({ reason: v.string() });
const allocationSchema = v.object({
  rule: v.literal('allocate'),
  outcome: v.object({ ...withReason.entries, unawarded: v.array(withReason) }),
});

/** Returns whether a decision quotes an error of one of these agents, as the allocations of 0.5.0 and earlier do. */
export function quotesErrorOf(agents: readonly Pick<ParticipantView, 'agent' | 'state'>[], decision: unknown): boolean {
  if (!v.is(allocationSchema, decision)) return false;
  const { reason, unawarded } = decision.outcome;
  const quoting = unawarded.map((unit) => /^'(.+?)' (?:declined|may have accepted) it: /s.exec(unit.reason)?.[1]);
  const ofAwards = new Set<string | undefined>(quoting.filter((agent) => agent !== undefined));
  return agents.some(
    ({ agent, state }) => ofAwards.has(agent) || (state === 'failed' && reason.includes(`('${agent}': `)),
  );
}

/** Returns a round as a person who takes part may see it. What the asker's schema says of an answer is no secret. */
export function forGuests(round: RoundStatus): RoundStatus {
  if (round.answers === undefined) return round;
  const isRefused = (answer: RoundAnswer): boolean => 'refused' in answer;
  const answers = round.answers.map((answer) =>
    answer.state === 'failed' && !isRefused(answer) ? { ...answer, cause: withheldCause } : answer,
  );
  const states = answers.map((answer) => (isRefused(answer) ? { ...answer, state: 'answered' as const } : answer));
  return { ...round, answers, decisions: round.decisions.filter((decision) => !quotesErrorOf(states, decision)) };
}
