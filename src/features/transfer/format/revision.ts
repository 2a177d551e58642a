/** The `revision` of an agent's line, which the validators compute for an export and compare in an import. */
import { hash } from 'node:crypto';
import { published, savesOf } from '../../../agents/shared/states/saves.ts';
import { versionOf } from '../../../agents/shared/states/version-vector.ts';
import type { RowReader } from '../../../protocols/store/declare.ts';
import { alarmsOf } from '../../../work/schedules/alarm-names.ts';
import { type Schedule, schedules } from '../../../work/schedules/store.ts';

export function* storedAlarmsOf(rows: RowReader, agent: string): Generator<Schedule, undefined> {
  const prefix = alarmsOf(agent);
  for (const [[name], alarm] of rows.range(schedules, [], { from: [prefix] })) {
    if (!name.startsWith(prefix)) return;
    yield alarm;
  }
}

/** Lists change only together with a save. Alarms can change alone. */
export function revisionOfAgent(rows: RowReader, id: string): string {
  const alarms = Array.from(storedAlarmsOf(rows, id), ({ name, changedAt, isPaused }) => [name, changedAt, isPaused]);
  return hash('sha256', JSON.stringify([versionOf(published(savesOf(rows, id))), alarms]), 'base64url').slice(0, 16);
}
