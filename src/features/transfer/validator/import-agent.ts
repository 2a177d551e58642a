/** Replaces the rows of one agent: its state, input, lists and alarms. Its stored calls stay. */
import type { CommandOf } from '../../../agents/shared/states/commands.ts';
import { listsOf } from '../../../agents/shared/states/list-rows.ts';
import { savesOf } from '../../../agents/shared/states/saves.ts';
import { type Answer, done, type RowCommandContext, type RowReader, table } from '../../../protocols/store/declare.ts';
import { alarmsOf } from '../../../work/schedules/alarm-names.ts';
import type { ScheduleCommand } from '../../../work/schedules/commands.ts';
import { firstOpenOf } from '../../../work/workflows/journal/rows/fair-queue.ts';
import { readRun } from '../../../work/workflows/journal/rows/run.ts';
import { children, part } from '../../../work/workflows/journal/rows/tables.ts';
import { storedAlarmsOf } from '../format/revision.ts';
import type { AgentContent } from './import-commands.ts';

/** The last import of each agent. The row is deleted with its agent. */
export const lastImports = table<[agent: string], [date: number, digest: string]>('imports.last');

/** A mere wake also makes a record, as when somebody looks at a deleted agent. That has nothing to lose. */
export const hasKeptAnything = (rows: RowReader, id: string): boolean =>
  savesOf(rows, id).some(({ state }) => state !== undefined) ||
  listsOf(rows, id).length > 0 ||
  !storedAlarmsOf(rows, id).next().done;

/** Returns the run of an action that is running, or whose journal was written with the present state. */
export function begunActionOf(rows: RowReader, agent: string): string | undefined {
  const number = firstOpenOf(rows, agent);
  const run = number === undefined ? undefined : readRun(rows, number);
  if (run === undefined) return undefined;
  const hasCalls =
    run.settled + run.waiting + run.notes > 0 || rows.first(children, [run.number, part.child]) !== undefined;
  return hasCalls || run.owner !== undefined ? run.id : undefined;
}

/** Nobody may hold the agent's record. */
export function replaceAgent(agent: AgentContent, subject: string | undefined, context: RowCommandContext): Answer {
  const { name: id, of, state, input, lists, digest } = agent;
  const { rows, client: node, date } = context;
  rows.put(lastImports, [id], [date, digest], { node, name: of });
  const saving: CommandOf<'replace'> = { kind: 'states.replace', id, of, state, input, lists, subject };
  for (const command of [saving, ...alarmCommands(rows, agent)]) {
    const answer = context.forward(command, node);
    if (!answer.ok) return answer;
  }
  return done();
}

/** An alarm that stays the same keeps its rhythm, because setting it changes nothing. */
function* alarmCommands(rows: RowReader, { name: id, alarms }: AgentContent): Generator<ScheduleCommand> {
  const wanted = new Map(alarms.map((alarm) => [alarmsOf(id) + alarm.name, alarm]));
  for (const { name } of storedAlarmsOf(rows, id))
    if (!wanted.has(name)) yield { kind: 'schedules.delete', name, recalls: true };
  for (const [name, { definition, input, subject, isPaused }] of wanted) {
    yield { kind: 'schedules.set', name, definition, input, subject, recalls: true };
    yield { kind: isPaused ? 'schedules.pause' : 'schedules.resume', name };
  }
}
