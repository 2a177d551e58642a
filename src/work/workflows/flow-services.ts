import type { KnownLinks } from '../../base/links/links.ts';
import type { Criteria } from '../../crdt/registry/criteria.ts';
import type { FindOptions, FoundAgents } from '../../crdt/registry/search.ts';
import type { ObservedVariable } from '../../protocols/variables/variables.ts';
import type { Homes } from '../homes/homes.ts';
import type { HoldUps } from './hold-ups.ts';
import type { RunReporter } from './reporter.ts';
import type { Workflows } from './workflows.ts';

/** An execution, as the search for deadlocks sees it. */
export interface WaitingRun {
  readonly id: string;
  readonly over: { readonly aborted: boolean; listen(listener: () => void): void };
  /** Set while the code has received its whole journal, and only the end of an open call lets it go on. */
  readonly rest:
    | {
        readonly length: number;
        readonly open: ReadonlyMap<number, unknown>;
        readonly children: ReadonlySet<string>;
        /** An abort signal may end one of the calls. */
        readonly isListening: boolean;
      }
    | undefined;
}

export interface DeadlockWatch {
  /** Lets searches pass through a run that waits for another. */
  onWait(run: WaitingRun): void;
  /** Like `onWait`, for a wait without a timeout. If its kind says so, a search begins unless it has `ended` soon. */
  onStoredWait(run: WaitingRun, label: string, ended: Promise<unknown>): void;
}

/** What flows need of their node besides the store: `execution.run.store.services`. */
export interface FlowServices {
  readonly homes: Homes;
  readonly links: KnownLinks;
  readonly deadlocks: DeadlockWatch;
  readonly holdUps: HoldUps;
  readonly reports: RunReporter;
  workflows(): Workflows;
  find(criteria: Criteria, options: FindOptions): Promise<FoundAgents>;
  observe(variable: string): Promise<ObservedVariable>;
}
