/** `workflows.pause` and `unpause`. */

import * as v from 'valibot';
import { checkCall } from '../../../base/checks/arguments.ts';
import { didYouMean } from '../../../base/checks/known-names.ts';
import { QuorateError } from '../../../base/errors.ts';
import type { Needs } from '../../../node/service-parts.ts';
import type { OrderingOptions } from '../../../protocols/store/options.ts';
import { givenName } from '../../../protocols/store/store.ts';
import { widestOf } from '../../../work/homes/homes.ts';
import { standInWorkflow } from '../../../work/workflows/journal/stand-in-commands.ts';
import type { PauseOptions, PauseOutcome } from '../api/pauses.ts';
import { changeArguments, changePause, type PauseParts } from './changing.ts';

type Parts = PauseParts & Needs<'workflows'>;

const workflowArguments = v.object({ ...changeArguments.entries, workflow: givenName });

export async function changeWorkflowPause(
  parts: Parts,
  verb: 'pause' | 'unpause',
  wanted: string,
  given: PauseOptions | undefined,
): Promise<PauseOutcome> {
  const { workflow, by, reason, ...options } = checkCall(verb, workflowArguments, given, { workflow: wanted });
  if (verb === 'pause') await checkWorkflow(parts, workflow, options);
  const change = { verb, target: workflow, of: 'workflow', by, reason, isLogged: true } as const;
  return changePause(parts, widestOf(parts.homes), change, options);
}

/** Throws if a pause of this name would stop nothing, or would stop the library's own work. */
export async function checkWorkflow(
  { homes, workflows }: Needs<'homes' | 'workflows'>,
  workflow: string,
  options: OrderingOptions,
): Promise<void> {
  const widest = workflows.at(widestOf(homes));
  const refuse = (why: string): QuorateError =>
    new QuorateError('NOT_PERMITTED', `'${workflow}' cannot be paused as a workflow: ${why}.`, { workflow });
  if (workflow === standInWorkflow || workflow === widest.worker.store.reserved?.name)
    throw refuse("it belongs to the library. Pause one of its runs with 'quorate workflows pause ID'");
  const known = await widest.defined(options);
  if (known.includes(workflow)) return;
  // Its workers may be down, and a home that does not answer may have its runs.
  let isAbsent = false;
  const onAbsent = (): void => {
    isAbsent = true;
  };
  const { items } = await workflows.select({ workflow }).page({ limit: 1, ...options, onAbsent });
  const [run] = items;
  if (run?.kind !== undefined && run.action !== undefined)
    throw refuse(`it is an action. Pause its kind with 'quorate agents pause kind=${run.kind}'`);
  if (run !== undefined || isAbsent) return;
  const text = `No node defines the workflow '${workflow}'${didYouMean(workflow, known)}, and none of its runs is stored. Nothing was changed. 'quorate top' lists the workflows.`;
  throw new QuorateError('NOT_FOUND', text, { workflow });
}
