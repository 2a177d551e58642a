/** How a flow opens a round, and how others read and answer it. */
import type { StandardSchemaV1 } from '@standard-schema/spec';
import type { OrderingOptions } from '../../../protocols/store/options.ts';
import type { AcrossHomes } from '../../../work/homes/listing-options.ts';
import type { Round, RoundAnswer, RoundOutcome, RoundParticipant, RoundRule, RoundStatus } from './round.ts';

export interface AskRoundOptions<Answer = unknown> {
  /** Each may be listed once, also by its answer in an earlier round. With an empty list, the round ends at once. */
  readonly participants: readonly (RoundParticipant | RoundAnswer)[];
  /** The second argument of each agent's function in `answers`. It is stored once. */
  readonly question?: unknown;
  /**
   * Checks each answer, and gives it its type. An agent whose answer it refuses has `failed`. A person is told its
   * message at once, and can answer again. It may run several times for one answer.
   */
  readonly schema?: StandardSchemaV1<unknown, Answer> | undefined;
  /** Participants that have not answered after this time are `late`. Default: a day. */
  readonly deadlineMs?: number | undefined;
  /**
   * Each site keeps its answer until all have committed to theirs, or until the deadline, so the hub cannot read ahead.
   * Collecting the answers may then take `deadlineMs` again. All participants must be agents at this hub's sites.
   * Only a hub can ask so. Default `false`.
   */
  readonly sealed?: boolean | undefined;
  /** Ends the round as soon as the missing answers cannot change this rule's winner. The rule must have `needs`. */
  readonly until?: RoundRule<NoInfer<Answer>, RoundOutcome> | undefined;
  /** An abort withdraws the round, and `flow.ask` rejects. */
  readonly signal?: AbortSignal | undefined;
}

export interface GetRoundOptions extends OrderingOptions {
  /** `false` leaves out a question above 32 KiB. Default `true`. */
  readonly largeValues?: boolean | undefined;
}

/** A round in a list. `rounds.get` has its question, participants and answers. */
export interface RoundSummary extends Pick<RoundStatus, 'id' | 'name' | 'run' | 'openedAt' | 'deadlineAt' | 'end'> {
  /** The number of participants. */
  readonly asked: number;
  /** The number of those for whom an open round waits. */
  readonly awaited: number;
}

export interface ListRoundsOptions extends OrderingOptions, AcrossHomes {
  /** Only the rounds of the run with this id. */
  readonly run?: string | undefined;
  /** Only the open rounds that wait for this person. */
  readonly subject?: string | undefined;
  readonly state?: 'open' | 'ended' | undefined;
  /** Default 100. */
  readonly limit?: number | undefined;
}

export interface AnswerRoundOptions extends OrderingOptions {
  /** The person who answers. */
  readonly subject: string;
}

/** The rounds that `flow.ask` has opened, in all homes. A round is kept as long as its run. */
export interface Rounds {
  /**
   * Resolves with undefined if there is no such round. An open round shows who is missing. The answers follow when it has
   * ended, and the asker's schema has checked them.
   */
  get(id: string, options?: GetRoundOptions): Promise<RoundStatus | undefined>;
  /** Resolves with the newest rounds first. */
  list(options?: ListRoundsOptions): Promise<readonly RoundSummary[]>;
  /**
   * Stores a person's answer. `undefined` abstains. Repeating the same answer is harmless.
   *
   * Rejects with `NOT_FOUND` if no such round asks this person, with `INVALID_ARGUMENT` if the asker's schema refuses
   * the answer, and with `CONFLICT` if they have given another answer or the round has ended.
   *
   * If the asker does not judge the answer within 5 s, the round's JSON Schema stands in, except on a node in a browser.
   * A misfit that passes then is stored, and counts as `failed`.
   *
   * @example
   * const [round] = await mesh.rounds.list({ subject: 'ada' });
   * await mesh.rounds.answer(round.id, ['b', 'a', 'c'], { subject: 'ada' });
   */
  answer(id: string, value: unknown, options: AnswerRoundOptions): Promise<void>;
  /**
   * Resolves with an ended round as JSON text, which the validators have signed. `verifyRound` of `quorate/certificates`
   * checks it offline, from `mesh.status().meshId` alone. It has the decisions that the run has stored so far.
   *
   * Rejects with `NOT_FOUND`, and with `NOT_SETTLED` while the round is open. A round in a home also needs the root.
   * A site fetches a round that it does not have from its hub. It must have taken part, and have `rounds` in its grant.
   *
   * The file says that a partner's agent has failed, but has its error only if that partner has fetched it. A participant's
   * file also lacks the errors of the asker's own agents. `get` has all of them.
   *
   * @example
   * await writeFile('round.json', await mesh.rounds.export(round.id));
   */
  export(id: string, options?: OrderingOptions): Promise<string>;
}

export interface RoundsFlow {
  /**
   * Asks agents and people one question, and resolves with what each has answered. An agent answers with the function of
   * this `name` in its `answers`. The asker can sleep meanwhile, and nobody is shown an answer before the end.
   *
   * @remarks
   * - The round ends when all have responded, at its deadline, or when `until` is certain of its winner. A participant
   *   that fails, is gone or is late does not fail it.
   * - All answers together may have 64 MiB. Beyond that, it rejects with `PAYLOAD_TOO_LARGE`.
   * - An action that asks keeps its agent busy, so an answer that calls that agent's actions is late.
   * - It is withdrawn after an abort or a lost `flow.race`, and when this run ends first.
   * - A replay compares only the name. An open round keeps its participants, question and deadline, and one that was
   *   opened without `schema` or `until` may end without them.
   *
   * @example
   * const round = await flow.ask('rank', { participants: jury, question: drafts, schema: z.array(z.string()) });
   * const { winner, reason } = round.decide(schulze());
   */
  ask<Answer = unknown>(name: string, options: AskRoundOptions<Answer>): Promise<Round<Answer>>;
}
