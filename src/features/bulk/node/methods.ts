/** The changing methods of selections. They only pass their arguments on, because the code behind them loads on demand. */

import type { Where } from '../../../base/selection/conditions.ts';
import type { AgentChanges, BulkOptions, BulkReport, BulkVerb, RunChanges } from '../api/changes.ts';

export interface BulkRequest {
  readonly verb: BulkVerb;
  readonly where: Where;
  readonly options: BulkOptions | undefined;
  /** The arguments that the verb takes besides its options. */
  readonly beside?: object;
}

type Change = (request: BulkRequest) => Promise<BulkReport>;

const method =
  (change: Change, where: Where, verb: BulkVerb, beside: object = {}) =>
  (options?: BulkOptions): Promise<BulkReport> =>
    change({ verb, where, options, beside });

export const runChanges = (change: Change, where: Where): RunChanges => ({
  cancel: method(change, where, 'workflows cancel'),
  rerun: method(change, where, 'workflows rerun'),
  pause: method(change, where, 'workflows pause'),
  resume: method(change, where, 'workflows resume'),
  delete: method(change, where, 'workflows delete'),
});

export const agentChanges = (change: Change, where: Where): AgentChanges => ({
  call: (action, input, options) => method(change, where, 'agents call', { action, input })(options),
  pause: method(change, where, 'agents pause'),
  unpause: method(change, where, 'agents unpause'),
  delete: method(change, where, 'agents delete'),
});

/** Makes `owner.select` return selections that also have these methods. */
export function addChanges(
  owner: { select: (where: Where) => { readonly where: Where } },
  methodsFor: (where: Where) => object,
): void {
  const { select } = owner;
  owner.select = (where) => {
    const selection = select(where);
    return { ...selection, ...methodsFor(selection.where) };
  };
}
