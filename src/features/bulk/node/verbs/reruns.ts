/** What keeps a bulk rerun from doing any work twice. */

import { agentOfRun } from '../../../../base/access/owned-ids.ts';
import { ignoring } from '../../../../base/catching.ts';
import { unitOf } from '../../../../work/homes/names.ts';
import type { WorkflowStatus } from '../../../../work/workflows/workflows.ts';
import type { SelectedRun } from '../../../selections/api/runs.ts';
import { digestOf } from '../run-id.ts';
import type { BulkParts } from './verb.ts';

/** The states of runs that a change can rerun, now or once they are undone. */
const rerunStates: readonly string[] = ['failed', 'cancelled', 'stuck', 'undoing'];

const statusOf = ({ workflows }: BulkParts, id: string): Promise<WorkflowStatus | undefined> =>
  workflows.get(id).status({ largeValues: false }).catch(ignoring('NOT_FOUND'));

/** All changes give a run's rerun the same id, so the validators start it once. The id keeps the agent and the home. */
export function rerunIdOf({ id, startedAt }: SelectedRun): string {
  const key = `rerun-${digestOf([id, startedAt])}`;
  if (agentOfRun(id) !== undefined) return id.replace(/[^:]+$/, key);
  return id.includes('/') ? `${unitOf(id).toWellFormed()}/${key}` : key;
}

/** Matches the results of `rerunIdOf`. */
const rerunId = /(^|[:/])rerun-[\da-f]{24}$/;

/** Follows a run back through its originals, because `retryMessages` may have retried the rerun of a change. */
export async function stemsFromChange(run: WorkflowStatus, parts: BulkParts): Promise<boolean> {
  if (run.rerunOf === undefined) return false;
  if (rerunId.test(run.id)) return true;
  const original = await statusOf(parts, run.rerunOf);
  // The id of a deleted original may have been used again.
  return original !== undefined && original.startedAt <= run.startedAt && stemsFromChange(original, parts);
}

/** Resolves with the id of the run that has waited for this one. Nobody waits for a one-way message. */
async function askerOf(run: WorkflowStatus, { workflows }: BulkParts): Promise<string | undefined> {
  const { id, parent, caller, askedBy, topic, isOwed, state } = run;
  if (isOwed || topic !== undefined) return undefined;
  if (caller === undefined || state === 'failed') return parent ?? caller ?? askedBy;
  const steps = await workflows.get(caller).steps({ largeValues: false }).catch(ignoring('NOT_FOUND'));
  return steps?.some(({ kind, child }) => kind === 'call' && child === id) ? caller : undefined;
}

/**
 * Returns whether a run has failed together with the one that waited for it. A rerun of that one asks for the work anew,
 * so rerunning both would do it twice, in whichever order.
 */
export async function isRepeatedByAsker(run: WorkflowStatus, parts: BulkParts): Promise<boolean> {
  const id = await askerOf(run, parts);
  if (id === undefined || parts.homes.linkOf(id) !== undefined) return false;
  const asker = await statusOf(parts, id);
  return asker !== undefined && (asker.rerunAs !== undefined || rerunStates.includes(asker.state));
}

export async function hasStep({ id }: SelectedRun, name: string, { workflows }: BulkParts): Promise<boolean> {
  const steps = await workflows.get(id).steps({ largeValues: false }).catch(ignoring('NOT_FOUND'));
  return steps?.some((step) => step.name === name) === true;
}
