/** The bulk deletion of ended runs, which `mesh.workflows` offers to its operations. */

export interface CleanupOptions {
  readonly workflow?: string | undefined;
  readonly keepKeys?: boolean | undefined;
  readonly includeOwed?: boolean | undefined;
  readonly timeoutMs?: number | undefined;
  readonly signal?: AbortSignal | undefined;
}

/** How many runs of one workflow, and the ids of the newest. */
export interface RunTally {
  readonly workflow: string;
  count: number;
  readonly ids: string[];
}

export interface CleanupReport {
  deleted: number;
  /** The runs that stay because other work needs them, or because of `keepKeys`. */
  kept: number;
  /** The owed messages that stay, and those that are deleted. */
  readonly spared: RunTally[];
  readonly dismissed: RunTally[];
  /** The deleted runs that had an idempotency key. */
  readonly freedKeys: RunTally[];
}

export const cleanup: unique symbol = Symbol.for('quorate.cleanup');

export const cleanUpRuns = (workflows: object, options: CleanupOptions): Promise<CleanupReport> =>
  Reflect.get(workflows, cleanup)(options);
