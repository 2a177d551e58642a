/** Names runs for people. An id is mostly a digest, which is good only for copying. Pure. */
import { agentOfRun } from '../../base/access/agent-of-run.ts';
import { nameOfWorkflow, withReadableIds } from '../../base/reporting/run-names.ts';

export interface NamedRun {
  readonly id: string;
  readonly workflow?: string | undefined;
  readonly agent?: string | undefined;
  readonly rerunOf?: string | undefined;
}

/** Names the call of an agent as `payment/order-7 · charge`. Any other run keeps its id, with digests cut short. */
export function nameOfRun({ id, workflow, rerunOf = id, agent = agentOfRun(rerunOf) }: NamedRun): string {
  const readable = withReadableIds(id);
  if (agent === undefined) return readable.replace(/[\da-f]{8,}([\da-f]{4})/g, '…$1');
  if (workflow === undefined) return `${agent} · ${readable.slice(agent.length + 1, readable.lastIndexOf(':'))}`;
  const [kind] = agent.split('/', 1);
  return `${agent} · ${nameOfWorkflow(workflow).replace(`${kind}.`, '')}`;
}

/** Shortens an error for a place that already says which run it is about. */
export const withoutOwnId = (error: string, id: string): string => error.replace(` of run '${id}'`, '');
