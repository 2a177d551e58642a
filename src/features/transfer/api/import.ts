/** The options and the result of an import. */

export interface ImportOptions {
  /** Reports what would happen, and changes nothing. Default false. */
  readonly dryRun?: boolean | undefined;
  /** Also replaces what has changed since the export, or since an earlier import of the same line. Default false. */
  readonly force?: boolean | undefined;
  /** How long an agent in the middle of an action is waited for, in milliseconds. Default 5,000. */
  readonly waitMs?: number | undefined;
  /** Who imports, and why, for the operations log. */
  readonly by?: string | undefined;
  readonly reason?: string | undefined;
  /** Gets every problem as it occurs. */
  readonly onProblem?: ((problem: ImportProblem) => void) | undefined;
  readonly signal?: AbortSignal | undefined;
}

/** The numbers count agents, documents, entries, counters and sequences. After a dry run, they are a forecast. */
export interface ImportReport {
  readonly created: number;
  readonly replaced: number;
  /** They were the same already. */
  readonly unchanged: number;
  /** Agents that have gone on since an earlier import of the same line. They are left alone. */
  readonly repeated: number;
  /** They belong to users who were erased after the export, and are left out. */
  readonly erased: number;
  /** The number of problems other than `erased`. The import is complete if this is 0. */
  readonly failed: number;
  /** The imported alarms whose time has passed. Each rings once, at once. */
  readonly overdueAlarms: number;
  /** The replaced agents that lose something, because their lines do not have it. */
  readonly withLosses: number;
  /** What the first 1,000 of those lose. */
  readonly losses: readonly ImportLoss[];
  /** The first 1,000 problems. */
  readonly problems: readonly ImportProblem[];
}

/** What an agent has and its line lacks. A line replaces its agent whole, so the import drops these. */
export interface ImportLoss {
  /** The number of the line, from 1. */
  readonly line: number;
  /** The id of the agent. */
  readonly name: string;
  /** True if the agent goes back to its default state. */
  readonly state: boolean;
  /** True if it loses the input with which it was started. */
  readonly input: boolean;
  /** The names of the lists and alarms. */
  readonly lists: readonly string[];
  readonly alarms: readonly string[];
}

export interface ImportProblem {
  /** The number of the line, from 1. */
  readonly line: number;
  /** The id of the agent, or the name of the data, if the line could be read. */
  readonly name?: string | undefined;
  /**
   * - `invalid`: the line is not that of an export.
   * - `incomplete`: the input lacks something, or could not be read to its end.
   * - `changed`: the mesh has newer data, which `force` replaces.
   * - `busy`: the agent is at work.
   * - `refused`: a grant or a limit is in the way, or the home does not answer.
   * - `erased`: it is named after an erased user.
   */
  readonly reason: 'invalid' | 'incomplete' | 'changed' | 'busy' | 'refused' | 'erased';
  readonly message: string;
}
