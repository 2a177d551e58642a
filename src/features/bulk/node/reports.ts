/** Makes the report of a bulk change from the journal of its run. */
import { QuorateError } from '../../../base/errors.ts';
import { explainThrown } from '../../../base/thrown.ts';
import type { OrderingOptions } from '../../../protocols/store/options.ts';
import type { WorkflowEvent, WorkflowRun } from '../../../work/workflows/workflows.ts';
import type { BulkReport } from '../api/changes.ts';
import { bulkWorkflow } from '../validator/part.ts';
import type { Order, Progress } from './order.ts';
import { totalsOf } from './outcomes.ts';
import type { BulkInput } from './run-id.ts';

export function reportOf({ verb, terms }: Order, state: BulkReport['state'], progress: Progress): BulkReport {
  const { groups, total, sites, sitesLeftOut } = progress;
  const absent = [...progress.absent, ...(sitesLeftOut ?? []).map(({ site }) => site)];
  const open = sites?.open.map(({ site }) => site).join(', ');
  const notes = open ? [...progress.notes, `Begun and not finished at: ${open}.`] : progress.notes;
  return { verb, terms, state, total, ...totalsOf(groups), notes, absent, ...(sitesLeftOut && { sitesLeftOut }) };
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
  return { id, ...reportOf(order, state, latest ?? progress), problem };
}
