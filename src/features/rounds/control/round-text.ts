/** Rounds as the command line prints them. */
import { preview } from '../../../control/json.ts';
import { labelled } from '../../../control/operations/runs.ts';
import { act } from '../../../control/overview/actions.ts';
import type { RoundRow } from '../../../control/overview/overview.ts';
import type { Grid, OutcomeRow } from '../../../control/overview/round-table.ts';
import { type RoundStatus, tableOf } from '../../../control/overview/rounds.ts';
import { roundInWords } from '../../../control/overview/words.ts';
import { ago, paint, table } from '../../../control/text.ts';

/** The longest question or schema that is printed, in characters. */
const maxQuestion = 4_000;

export const commandToShow = (id: string): string =>
  act('Show', 'rounds show', { id }, { flags: { json: true } }).command;

export function describeRounds(all: readonly RoundRow[]): string {
  if (all.length === 0) return `${paint.dim('There are no such rounds.')}\n`;
  const now = Date.now();
  const rows = all.map((round) => [round.id, round.name, ago(round.openedAt, now), roundInWords(round, now)]);
  return table(['ROUND', 'NAME', 'AGE', 'STATE'], rows);
}

/** `whole` is the command that prints the values uncut. */
export function describeRound(status: RoundStatus, whole = commandToShow(status.id)): string {
  const round = tableOf(status);
  const { name, run, seats, outcomes } = round;
  const [question, schema] = [status.question, status.schema].map((value) =>
    value === undefined ? undefined : preview(value, maxQuestion),
  );
  const rows = seats.map(({ agent, subject, weight, state, said }) => [
    agent ?? `${subject} (person)`,
    String(weight),
    state,
    said,
  ]);
  const parts = [
    `${paint.bold(name)}: ${roundInWords(round, Date.now())}\n${labelled({ run, question, schema })}`,
    table(['PARTICIPANT', 'WEIGHT', 'STATE', 'ANSWER OR CAUSE'], rows),
    ...outcomes.flatMap(describeOutcome),
  ];
  const [answering] = seats.flatMap(({ acts }) => acts);
  if (answering !== undefined) parts.push(`${paint.dim(`To answer: ${answering.command}`)}\n`);
  if (seats.some(({ hasMore }) => hasMore) || [question?.length, schema?.length].includes(maxQuestion)) {
    parts.push(`${paint.dim(`For the whole values: ${whole}`)}\n`);
  }
  return parts.join('\n');
}

function describeOutcome({ rule, reason, facts, grids }: OutcomeRow): string[] {
  return [`${paint.bold(rule)}: ${reason}\n${labelled(facts)}`, ...grids.map(describeGrid)];
}

function describeGrid({ title, headings, rows }: Grid): string {
  const capitals = headings.map((heading) => heading.toUpperCase());
  return `${title}:\n${table(capitals, rows)}`;
}
