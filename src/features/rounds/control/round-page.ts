/** The operations behind the dashboard's details of a round. They have no commands, and send no large value. */
import { QuorateError } from '../../../base/errors.ts';
import type { Value } from '../../../base/value.ts';
import { argument, option, parseJson, text, wholeFrom } from '../../../control/field.ts';
import { type Operation, operation } from '../../../control/operation.ts';
import type { Unfolded } from '../../../control/overview/details.ts';
import { excerptOf } from '../../../control/overview/excerpts.ts';
import type { RoundPage } from '../../../control/overview/round-table.ts';
import { type RoundStatus, readRound, tableOf } from '../../../control/overview/rounds.ts';
import { commandToShow } from './round-text.ts';

export const id = argument('<id>', 'the id of the round', text);

export const roundPage: readonly Operation[] = [
  operation({
    name: 'rounds table',
    access: 'local',
    isReading: true,
    summary: 'read a round, with the beginning of each answer',
    input: { id },
    async run(mesh, { id: wanted }, { signal }): Promise<RoundPage> {
      const cheaply = { largeValues: false, signal };
      const round = await readRound(mesh, wanted, cheaply);
      if (round.end === undefined) return { ...tableOf(round), isFinal: false };
      // A run can add decisions until it ends. So the round is final only if it is read after that end.
      const { endedAt } = await mesh.workflows.get(round.run).status(cheaply);
      return { ...tableOf(await readRound(mesh, wanted, { signal })), isFinal: endedAt !== undefined };
    },
  }),
  operation({
    name: 'rounds unfold',
    access: 'local',
    isReading: true,
    summary: 'read the beginning of the question of a round, or of one answer',
    input: { id, seat: option('--seat <n>', 'the number of the participant', wholeFrom(1)) },
    async run(mesh, { id: wanted, seat }, { signal }): Promise<Unfolded> {
      const values = valuesOf(await readRound(mesh, wanted, { signal }), seat);
      const command = commandToShow(wanted);
      const excerpts = Object.entries(values).flatMap(([label, value]) => excerptOf(label, value as Value, command));
      return { excerpts, acts: [] };
    },
  }),
  operation({
    name: 'rounds enter',
    access: 'local',
    summary: "give a person's answer as they have typed it",
    input: {
      id,
      as: argument('<subject>', 'the person who answers', text),
      answer: argument('<answer>', 'JSON, or plain text', text),
    },
    run: (mesh, { id: wanted, as: subject, answer }, { signal }) =>
      mesh.rounds.answer(wanted, parseJson(answer), { subject, signal }),
  }),
];

function valuesOf(round: RoundStatus, seat: number | undefined): Readonly<Record<string, unknown>> {
  if (seat === undefined) return { Question: round.question ?? round.name, Schema: round.schema };
  const answer = round.answers?.[seat - 1];
  if (answer === undefined) {
    const problem = `Round '${round.id}' is still open, or has no participant ${seat}.`;
    throw new QuorateError('NOT_FOUND', problem, { id: round.id });
  }
  if (answer.state === 'answered') return { Answer: answer.value };
  if (answer.state === 'failed') return { Cause: answer.cause, Refused: answer.refused };
  return answer.state === 'gone' ? { Cause: answer.cause } : {};
}
