/** `mesh.rounds`: the rounds of all homes. A round lives with the run that its id names. */

import * as v from 'valibot';
import { ignoring } from '../../../base/catching.ts';
import { checkCall, invalid, oneOf, wholeFrom } from '../../../base/checks/arguments.ts';
import { takeFirst } from '../../../base/collections/take-first.ts';
import { valueBytes } from '../../../base/encoding/value-reference.ts';
import { QuorateError } from '../../../base/errors.ts';
import { hubName } from '../../../base/links/links.ts';
import { maxValueBytes } from '../../../protocols/store/declare.ts';
import type { OrderingOptions } from '../../../protocols/store/options.ts';
import { type CommandClient, encodeInput, givenName, orderingOptions } from '../../../protocols/store/store.ts';
import type { Home, Homes } from '../../../work/homes/homes.ts';
import { acrossHomes, merged } from '../../../work/homes/listing.ts';
import { refusalError } from '../../../work/workflows/journal/refusals.ts';
import { inRun, untilStored } from '../../../work/workflows/run/tenure.ts';
import type { RoundDecision, RoundStatus } from '../api/round.ts';
import type { AnswerRoundOptions, GetRoundOptions, ListRoundsOptions, RoundSummary, Rounds } from '../api/rounds.ts';
import { parseRoundId } from '../validator/commands.ts';
import { type RoundSummaryView, type RoundView, roundsSchema } from '../validator/replies.ts';
import { answersOf, participantOf } from './answers.ts';
import { exportRound } from './exporting.ts';
import { findRound, loadAnswer, readDecisions, readParticipants } from './reading.ts';
import { screen } from './screening.ts';
import type { Reader } from './withholding.ts';

const byId = { id: v.string('must be the id of a round'), ...orderingOptions };
const getArguments = v.object({ ...byId, largeValues: v.optional(v.boolean('must be true or false'), true) });
const exportArguments = v.object(byId);
const answerArguments = v.object({ ...byId, subject: givenName });
const listArguments = v.object({
  run: v.optional(givenName),
  subject: v.optional(givenName),
  state: v.optional(oneOf('open', 'ended')),
  limit: v.optional(wholeFrom(1, 100_000), 100),
  ...acrossHomes,
  ...orderingOptions,
});

export class HomeRounds implements Rounds {
  /** Fetches the file of one of the hub's rounds. Set at a site. */
  exportAtHub: Rounds['export'] | undefined;
  readonly #homes: Homes;

  constructor(homes: Homes) {
    this.#homes = homes;
  }

  async get(id: string, options?: GetRoundOptions): Promise<RoundStatus | undefined> {
    const { signal, timeoutMs, largeValues } = checkCall('rounds.get', getArguments, options, { id });
    const within = { signal, timeoutMs };
    const client = await this.#clientOf(id, within);
    const round = client && (await findRound(client, { id }, within));
    if (client === undefined || round === undefined) return undefined;
    // The run may be deleted between two reads.
    return statusOf(client, round, largeValues, within).catch(ignoring('NOT_FOUND'));
  }

  async list(options?: ListRoundsOptions): Promise<readonly RoundSummary[]> {
    const { run, subject, state, limit, onAbsent, ...within } = checkCall('rounds.list', listArguments, options);
    if (subject !== undefined && state === 'ended')
      throw invalid('These rounds cannot be listed', {
        state: "cannot be 'ended', because 'subject' lists open rounds",
      });
    const query = { kind: 'rounds.list', run, subject, open: state && state === 'open' };
    const roundsOf = async function* ({ store }: Home): AsyncGenerator<RoundSummaryView, void> {
      for await (const { rounds } of store.client.pages(query, roundsSchema, ({ next }) => next, within)) yield* rounds;
    };
    const homes = run === undefined ? this.#homes.all() : [await this.#homes.find(run, within)];
    const newestFirst = merged(homes, roundsOf, ({ openedAt }) => -openedAt, onAbsent);
    return (await takeFirst(newestFirst, limit)).map(summaryOf);
  }

  async answer(id: string, given: unknown, options: AnswerRoundOptions): Promise<void> {
    const { subject, signal, timeoutMs } = checkCall('rounds.answer', answerArguments, options, { id });
    const within = { signal, timeoutMs };
    const value = given === undefined ? undefined : encodeInput('An answer', given);
    const client = await this.#clientOf(id, within);
    const round = client && (await findRound(client, { id, subject }, within));
    if (client === undefined || round === undefined) throw notAsked(id, subject);
    await untilStored();
    const problem = value && (await screen(client, round, { id, subject, value }, within));
    if (problem !== undefined) throw invalid(`The round '${round.name}' needs another answer`, { value: problem });
    const reply = await client.repeat({ kind: 'journal.answer', id, subject, value }, within);
    if (reply.ok) return;
    if (reply.code === 'NOT_FOUND') throw notAsked(id, subject);
    throw conflictOf(round, subject, reply.data['reason']) ?? refusalError(reply, {});
  }

  export(id: string, options?: OrderingOptions): Promise<string> {
    return this.exportFor({ isGuest: false }, id, options);
  }

  async exportFor(reader: Reader, id: string, options?: OrderingOptions): Promise<string> {
    const { signal, timeoutMs } = checkCall('rounds.export', exportArguments, options, { id });
    const within = { signal, timeoutMs };
    const isAtHub = this.exportAtHub !== undefined && (await this.#homes.find(id, within)).link === hubName;
    const client = isAtHub ? undefined : await this.#clientOf(id, within);
    const round = client && (await findRound(client, { id }, within));
    if (round === undefined) {
      if (this.exportAtHub !== undefined) return this.exportAtHub(id, within);
      throw new QuorateError('NOT_FOUND', `There is no round '${id}'. A round is kept only as long as its run.`, {
        id,
      });
    }
    return exportRound(round, this.#homes, reader, within);
  }

  /** Resolves with undefined if no round can have this id. */
  async #clientOf(id: string, within: OrderingOptions): Promise<CommandClient | undefined> {
    const run = parseRoundId(id)?.run;
    if (run === undefined) return undefined;
    await storeOwnDecisions();
    return (await this.#homes.find(run, within)).store.client;
  }
}

/** Stores the pending decisions of the run whose step is calling, so that the step can read them. Safe to repeat. */
function storeOwnDecisions(): Promise<void> | undefined {
  const place = inRun.getStore();
  const pending = place?.step && place.tenure.state.piggybacked?.next[0];
  return pending && place?.tenure.write(pending);
}

function notAsked(id: string, subject: string): QuorateError {
  const text = `There is no round '${id}' that asks '${subject}'. List the rounds of that subject to find the open ones.`;
  return new QuorateError('NOT_FOUND', text, { id, subject, reason: 'not-a-participant' });
}

function conflictOf({ id, name }: RoundView, subject: string, reason: unknown): QuorateError | undefined {
  if (reason === 'ended')
    return new QuorateError('CONFLICT', `The round '${name}' has ended, and takes no more answers.`, { id, reason });
  if (reason !== 'answered') return undefined;
  const text = `'${subject}' has already given another answer in the round '${name}'. An answer cannot be changed.`;
  return new QuorateError('CONFLICT', text, { id, reason: 'answered-already' });
}

function summaryOf(round: RoundSummaryView): RoundSummary {
  const { id, name, run, openedAt, deadlineAt, end, participants, responded } = round;
  const awaited = end === undefined ? participants - responded : 0;
  return { id, name, run, openedAt, deadlineAt, ...(end && { end }), asked: participants, awaited };
}

async function statusOf(
  client: CommandClient,
  round: RoundView,
  largeValues: boolean,
  within: OrderingOptions,
): Promise<RoundStatus> {
  const { id, name, run, openedAt, deadlineAt, end } = round;
  const [stored, question, schema] = await Promise.all([
    readParticipants(client, { id }, within),
    largeValues || valueBytes(round.question) <= maxValueBytes ? client.loadValue(round.question, within) : undefined,
    round.schema && client.loadValue(round.schema, within),
  ]);
  const participants = stored.map(participantOf);
  const missing = stored.filter(({ state }) => state === 'missing').map(participantOf);
  const open = { id, name, run, question, schema, openedAt, deadlineAt, participants, missing, decisions: [] };
  if (end === undefined) return open;
  // Answers that the asker's schema has yet to judge could still change.
  if (round.isChecked && round.verdict === undefined && !round.isFinal) return { ...open, end };
  const noted = round.decisions === 0 ? [] : await readDecisions(client, id, within);
  const [seats, verdict, decisions] = await Promise.all([
    Promise.all(stored.map((participant) => loadAnswer(client, participant, within))),
    round.verdict && client.load(round.verdict, within),
    Promise.all(noted.map((one) => client.loadValue<RoundDecision>(one, within))),
  ]);
  return { ...open, end, answers: answersOf({ seats, verdict }), decisions };
}
