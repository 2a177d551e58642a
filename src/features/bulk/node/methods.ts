/** The changing methods of selections. They only pass their arguments on, because the code behind them loads on demand. */

import type { Sort, Where } from '../../../base/selection/conditions.ts';
import type { BulkOptions, BulkReport, BulkVerb } from '../api/changes.ts';

export interface BulkRequest {
  readonly verb: BulkVerb;
  readonly where: Where;
  readonly options: BulkOptions | undefined;
  /** The arguments that the verb takes besides its options. */
  readonly beside?: object;
}

/** The names of the arguments that come before the options. */
const argumentsOf: Readonly<Record<BulkVerb, readonly string[]>> = {
  'workflows cancel': [],
  'workflows rerun': [],
  'workflows pause': [],
  'workflows resume': [],
  'workflows delete': [],
  'workflows approve': ['decision'],
  'agents call': ['action', 'input'],
  'agents pause': [],
  'agents unpause': [],
  'agents delete': [],
  'tasks retry': [],
  'tasks cancel': [],
  'tasks delete': [],
  'tasks answer': ['answer'],
  'schedules pause': [],
  'schedules resume': [],
  'schedules delete': [],
};

export function methodsOf(change: (request: BulkRequest) => Promise<BulkReport>, sort: Sort, where: Where): object {
  const own = Object.entries(argumentsOf).filter(([verb]) => verb.startsWith(`${sort} `));
  return Object.fromEntries(
    own.map(([verb, names]) => [
      verb.slice(sort.length + 1),
      (...given: unknown[]) => {
        const beside = Object.fromEntries(names.map((name, at) => [name, given[at]]));
        return change({ verb: verb as BulkVerb, where, options: given[names.length] as BulkOptions, beside });
      },
    ]),
  );
}
