import type { Criteria } from '../../crdt/registry/criteria.ts';
import type { FindOptions, FoundAgents } from '../../crdt/registry/search.ts';
import type { ObservedVariable } from '../../protocols/variables/variables.ts';
import type { Homes } from '../homes/homes.ts';
import type { Workflows } from './workflows.ts';

/** What flows need of their node besides the store: `execution.run.store.services`. */
export interface FlowServices {
  readonly homes: Homes;
  workflows(): Workflows;
  find(criteria: Criteria, options: FindOptions): Promise<FoundAgents>;
  observe(variable: string): Promise<ObservedVariable>;
}
