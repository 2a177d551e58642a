/** The kinds that have `onDelete`. The validators keep them, because an agent may be deleted while no host runs. */
import { type RowCommandContext, type RowReader, table } from '../../../protocols/store/declare.ts';
import { newcomers } from '../../../work/gone.ts';
import { kindAbove } from '../../../work/host-lists.ts';
import { patchesUpTo } from './patch-rows.ts';
import { baseOf, type StoredSave } from './saves.ts';

export const cleaningKinds = table<[kind: string]>('states.onDelete');

export function setOnDelete(kind: string, has: boolean, { rows, client: node }: RowCommandContext): void {
  if (has === rows.has(cleaningKinds, [kind])) return;
  if (has) rows.put(cleaningKinds, [kind], true, { node, name: kind });
  else rows.delete(cleaningKinds, [kind]);
}

/** For an agent with a record. One that was only read or asked has nothing to clean up. */
export const needsCleanup = (rows: RowReader, id: string, { kind }: StoredSave): boolean =>
  rows.has(cleaningKinds, [kind]) && kindAbove(id) === kind && !rows.has(newcomers, [id]);

/** Call it before the last save of the agent is deleted. */
export function startCleanup(agent: string, last: StoredSave, { rows, client, forward }: RowCommandContext): void {
  const base = (last.isPatched ? baseOf(rows, agent) : last)?.state;
  const patches = last.isPatched ? patchesUpTo(rows, agent, last.savedAt).map(([, patch]) => patch) : [];
  const command = { kind: 'journal.cleanUp', agent, parts: base === undefined ? [] : [base, ...patches] };
  forward(command, client);
}
