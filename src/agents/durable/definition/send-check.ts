/** Finds the mistakes in a message that would otherwise succeed with other data than the caller meant. */

import { startSuffix } from '../../../base/access/owned-ids.ts';
import { QuorateError } from '../../../base/errors.ts';
import { extraArgument } from '../../../base/extra-argument.ts';
import { nameOfWorkflow } from '../../../base/reporting/run-names.ts';
import type { Warn } from '../../../base/reporting/warn-once.ts';
import type { AgentId } from '../../../base/value.ts';
import type { CallOptions } from '../../../protocols/messaging/call-options.ts';
import type { SendCheck } from '../../../protocols/messaging/ref.ts';
import { inRun } from '../../../work/workflows/run/tenure.ts';
import { drafts } from '../memory/memory.ts';

/**
 * Returns the check of the messages that applications send. It throws if the mistake concerns a kind of `defineAgent`,
 * and otherwise warns. The library's own messages do not pass it, because their timers may have begun in any run.
 */
export function sendCheck(isDefined: (agent: AgentId) => boolean, warn: Warn): SendCheck {
  const report = (error: QuorateError, isFatal: boolean): void => {
    if (isFatal) throw error;
    warn(error.message);
  };
  return (target, options, hasExtra) => {
    if (hasExtra) report(extraArgument(options?.method ?? ''), typeof target === 'string' && isDefined(target));
    const place = inRun.getStore();
    place?.tenure.run.onSend?.();
    if (place === undefined || place.step !== undefined || place.mayRepeat || place.tenure.over.aborted) return;
    // The validators store one run for each key, however often it is started.
    const isKeyedStart = options?.idempotencyKey !== undefined && `${options.method}`.endsWith(startSuffix);
    // Only the `start` of a reference waits until the results that an action has seen are stored.
    if (isKeyedStart && (place.tenure.run.lead !== 'one' || 'awaitsJournal' in options)) return;
    report(outsideOfStep(place.tenure.run.workflow, options), drafts.getStore() !== undefined);
  };
}

function outsideOfStep(workflow: string, { method }: CallOptions = {}): QuorateError {
  const [what, call] = method ? [`'${method}' of an agent`, `agent.${method}(`] : ['an agent', 'mesh.call(agent, '];
  const action = method?.replace(startSuffix, '') || 'action';
  const text = `'${nameOfWorkflow(workflow)}' calls ${what} outside of a step, so each replay would call it again. For an action, write: await flow.call(kind, key).${action}(message). For any other method: await flow.step('${method || 'call'}', ({ key }) => ${call}message, { idempotencyKey: key })).`;
  return new QuorateError('NOT_PERMITTED', text, { reason: 'outside-of-step' });
}
