/** Makes the report of a bulk change from the journal of its run. */
import { ignoring } from '../../../base/catching.ts';
import { QuorateError } from '../../../base/errors.ts';
import { valuesOf } from '../../../base/selection/conditions.ts';
import { anyOf, shellQuoted, termFor } from '../../../base/terms.ts';
import { explainThrown } from '../../../base/thrown.ts';
import type { OrderingOptions } from '../../../protocols/store/options.ts';
import { silentMs } from '../../../work/workflows/journal/commands.ts';
import type { WorkflowEvent, WorkflowRun } from '../../../work/workflows/workflows.ts';
import type { BulkReport, BulkVerb } from '../api/changes.ts';
import { bulkWorkflow } from '../validator/part.ts';
import { nameOf, type Order, type Progress } from './order.ts';
import { stillUndoing, totalsOf } from './outcomes.ts';
import type { BulkInput } from './run-id.ts';

const opposites: Partial<Record<BulkVerb, BulkVerb>> = {
  'workflows cancel': 'workflows rerun',
  'workflows pause': 'workflows resume',
  'workflows resume': 'workflows pause',
  'agents pause': 'agents unpause',
  'agents unpause': 'agents pause',
  'tasks cancel': 'tasks retry',
  'schedules pause': 'schedules resume',
  'schedules resume': 'schedules pause',
};

/** A shell needs no quotes for these. */
const plainWords = /^[\w=,./ :-]+$/;

/** Whether sites pause the targets that an order names (`named-pauses.ts`), instead of scanning for them. */
function isNamedAtSites({ verb, whole, sites }: Order): boolean {
  const fields = sites?.conditions.map(([[field]]) => field).filter((field) => field !== 'home' && field !== 'site');
  return fields !== undefined && (whole === true || (verb.startsWith('agents ') && /^(kind|id)$/.test(fields.join())));
}

/** A pause of named targets logs no items. Its own terms undo it, unless some targets were in that state before. */
function undoOf(order: Order, { id: ofRun, state, done, skipped }: BulkReport): string | undefined {
  const { verb, terms, whole } = order;
  const id = isNamedAtSites(order) ? undefined : ofRun;
  const opposite = opposites[verb];
  if (opposite === undefined || state === 'planned' || done === 0) return undefined;
  if (id === undefined && (skipped > 0 || terms.endsWith('…'))) return undefined;
  // A client may manage only some queues, and must name those.
  const queues = verb.startsWith('tasks ') ? valuesOf(order.conditions, 'queue') : undefined;
  const within = queues === undefined ? '' : ` ${anyOf('queue', queues.map(String))}`;
  const where = id === undefined ? terms : termFor('change', id) + within;
  const typed = plainWords.test(where) ? where : shellQuoted(where);
  return `quorate ${opposite} --where ${typed}${whole ? ' --whole' : ''}`;
}

/** The terms of a cancel may no longer match the runs that it has changed. */
const howToEnd = (id: string): string =>
  `If their steps hang, wait ${silentMs / 1_000} s, and end them with: quorate workflows cancel --where ${termFor('change', id)} open=true`;

export function reportOf(order: Order, state: BulkReport['state'], progress: Progress, id?: string): BulkReport {
  const { groups, total, sites, sitesLeftOut } = progress;
  const absent = [...progress.absent, ...(sitesLeftOut ?? []).map(({ site }) => site)];
  const open = sites?.open.map(({ site }) => site).join(', ');
  const notes = open ? [...progress.notes, `Begun and not finished at: ${open}.`] : progress.notes;
  const isUndoing = id !== undefined && groups.some(({ reason }) => reason === stillUndoing);
  const counted = {
    verb: nameOf(order),
    terms: order.terms,
    state,
    total,
    ...totalsOf(groups),
    notes: isUndoing ? [...notes, howToEnd(id)] : notes,
    absent,
  };
  const report = { ...(id && { id }), ...counted, ...(sitesLeftOut && { sitesLeftOut }) };
  const undo = undoOf(order, report);
  return undo === undefined ? report : { ...report, undo };
}

/** Resolves with the linked sites that a change has asked. One that is gone, or is none, has asked none. */
export async function sitesOfChange(run: WorkflowRun, options: OrderingOptions): Promise<readonly string[]> {
  const status = await run.status({ largeValues: false, ...options }).catch(ignoring('NOT_FOUND', 'INVALID_ARGUMENT'));
  if (status?.workflow !== bulkWorkflow) return [];
  const [started] = await run.history({ first: 1, ...options });
  return ((started as WorkflowEvent).value as unknown as BulkInput).order.sites?.names ?? [];
}

export async function readReport(run: WorkflowRun, options?: OrderingOptions): Promise<BulkReport> {
  const { id, workflow, state, reason, delay } = await run.status(options);
  if (workflow !== bulkWorkflow) {
    const text = `There is no bulk change '${id}'. 'quorate workflows list --workflow ${bulkWorkflow}' lists those.`;
    throw new QuorateError('NOT_FOUND', text, { id });
  }
  // The input is read last. If the run has continued as new meanwhile, that has the progress.
  const steps = await run.steps({ last: 2, ...options });
  const [started] = await run.history({ first: 1, ...options });
  const { order, progress } = (started as WorkflowEvent).value as unknown as BulkInput;
  const latest = steps.findLast((step) => step.state === 'done')?.result as Progress | undefined;
  const error = state === 'failed' ? steps.at(-1)?.error : undefined;
  const problem = state === 'waiting' ? undefined : (reason ?? delay?.message ?? (error && explainThrown(error)));
  return { ...reportOf(order, state, latest ?? progress, id), problem };
}
