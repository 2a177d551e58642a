/** Reads rounds, and turns one into a table. */
import * as v from 'valibot';
import { QuorateError } from '../../base/errors.ts';
import type { Mesh } from '../../node/mesh.ts';
import { preview } from '../json.ts';
import type { Action } from './actions.ts';
import { act } from './actions.ts';
import type { RoundRow } from './overview.ts';
import type { Grid, OutcomeRow, ParticipantRow, RoundTable } from './round-table.ts';

type Rounds = Mesh['rounds'];
export type RoundStatus = NonNullable<Awaited<ReturnType<Rounds['get']>>>;
type Participant = RoundStatus['participants'][number];
type Answer = NonNullable<RoundStatus['answers']>[number];

const maxRounds = 50;
const maxCell = 200;
const maxReason = 2_000;
const maxFacts = 20;

/** A sum of fractions is shown without its rounding error: 22.8, not 22.799999999999997. */
function cell(value: unknown): string {
  const isFraction = typeof value === 'number' && !Number.isInteger(value);
  return preview(isFraction ? Number(value.toPrecision(14)) : value, maxCell);
}

/** Reads the newest rounds. Open ones come first, and no ended one hides them. */
export async function readRounds({ rounds }: Mesh, options: Parameters<Rounds['list']>[0]): Promise<RoundRow[]> {
  const newest = await rounds.list({ ...options, limit: maxRounds });
  const open = newest.length < maxRounds ? [] : await rounds.list({ ...options, state: 'open', limit: maxRounds });
  const byId = new Map([...newest, ...open].map((round) => [round.id, round]));
  return [...byId.values()].sort((a, b) => Number(a.end !== undefined) - Number(b.end !== undefined));
}

/** Throws `NOT_FOUND`. */
export async function readRound(mesh: Mesh, id: string, options: Parameters<Rounds['get']>[1]): Promise<RoundStatus> {
  const round = await mesh.rounds.get(id, options);
  if (round !== undefined) return round;
  const text = `There is no round '${id}'. A round is kept as long as its run. To list them: quorate rounds`;
  throw new QuorateError('NOT_FOUND', text, { id });
}

export function tableOf(round: RoundStatus): RoundTable {
  const { id, name, run, openedAt, deadlineAt, end, participants, missing, answers, decisions, question } = round;
  const lots = Array.isArray(question) && decisions.length > 0 ? question.map(cell) : [];
  return {
    id,
    name,
    run,
    openedAt,
    deadlineAt,
    end,
    asked: participants.length,
    awaited: missing.length,
    question: question === undefined ? undefined : cell(question),
    seats: answers?.map(answerRow) ?? sealedRows(round),
    outcomes: decisions.map((decision) => outcomeRow(decision, lots)),
  };
}

function participantRow(
  { agent, subject, weight }: Participant,
  index: number,
  state: ParticipantRow['state'],
): ParticipantRow {
  return { number: index + 1, agent, subject, weight, state, said: '', hasMore: false, acts: [] };
}

function sealedRows({ id, participants, missing }: RoundStatus): ParticipantRow[] {
  const keyOf = ({ agent, subject }: Participant): string => JSON.stringify([agent, subject]);
  const awaited = new Set(missing.map(keyOf));
  return participants.map((participant, index) => {
    if (!awaited.has(keyOf(participant))) return participantRow(participant, index, 'sealed');
    return {
      ...participantRow(participant, index, 'missing'),
      acts: participant.subject === undefined ? [] : actsFor(id, participant.subject),
    };
  });
}

function actsFor(id: string, as: string): Action[] {
  const flags = { as };
  return [
    { ...act('Answer', 'rounds answer', { id }, { asks: 'answer', flags }), operation: 'rounds enter' },
    act('Abstain', 'rounds abstain', { id }, { flags, warning: 'Abstain for this person? That is final.' }),
  ];
}

function answerRow(answer: Answer, index: number): ParticipantRow {
  const said = cell(answer.state === 'answered' ? answer.value : 'cause' in answer ? answer.cause : '');
  return {
    ...participantRow(answer, index, answer.state),
    said,
    hasMore: said.length === maxCell || 'refused' in answer,
  };
}

function outcomeRow({ rule, options, outcome }: RoundStatus['decisions'][number], lots: readonly string[]): OutcomeRow {
  const { reason, ...fields } = outcome;
  const facts: [string, string][] = [];
  const grids: Grid[] = [];
  for (const [field, value] of Object.entries({ ...fields, options }).slice(0, maxFacts)) {
    if (value === undefined || ['[]', '{}'].includes(cell(value))) continue;
    const grid = gridOf(field, value, lots);
    if (grid === undefined) facts.push([cell(field), cell(value)]);
    else grids.push(grid);
  }
  return { rule, reason: preview(reason, maxReason), facts: Object.fromEntries(facts), grids };
}

const awards = v.array(v.object({ index: v.number(), agent: v.string(), price: v.number() }));
const unawarded = v.array(v.object({ index: v.number(), reason: v.string() }));
const scores = v.array(v.object({ candidate: v.unknown(), score: v.number() }));
const spoiled = v.array(
  v.object({ agent: v.optional(v.string()), subject: v.optional(v.string()), cause: v.string() }),
);

/** A user's rule may give these fields any other shape. */
function gridOf(field: string, value: unknown, lots: readonly string[]): Grid | undefined {
  const grid = (title: string, headings: readonly string[], rows: readonly unknown[][]): Grid => ({
    title,
    headings,
    rows: rows.map((row) => row.map(cell)),
  });
  if (field === 'awards' && v.is(awards, value)) {
    const rows = value.map(({ index, agent, price }) => [lots[index] ?? index, agent, price]);
    return grid('Awards', ['Lot', 'Winner', 'Price'], rows);
  }
  if (field === 'unawarded' && v.is(unawarded, value)) {
    const rows = value.map(({ index, reason }) => [lots[index] ?? index, reason]);
    return grid('Not awarded', ['Lot', 'Why'], rows);
  }
  if (field === 'scores' && v.is(scores, value)) {
    const rows = value.map(({ candidate, score }) => [candidate, score]);
    return grid('Scores', ['Candidate', 'Score'], rows);
  }
  if (field === 'spoiled' && v.is(spoiled, value)) {
    const rows = value.map(({ agent, subject, cause }) => [agent ?? subject, cause]);
    return grid('Not counted', ['Participant', 'Why'], rows);
  }
  return undefined;
}
