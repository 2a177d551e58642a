/** The options and the result of `checkDeploy`. */
import type { AcrossHomes } from '../../../work/homes/listing-options.ts';

export interface DeployProblem {
  /** The id of the run, that of the agent whose state cannot be opened, or the kind whose `home` the mesh refuses. */
  readonly id: string;
  /** The workflow, `KIND.ACTION`, or the kind. */
  readonly name: string;
  /** What would break, and the change of the code that it needs. */
  readonly message: string;
}

export interface DeployProgress {
  /** How many open calls and runs were replayed. */
  readonly runs: number;
  /** How many stored states of agents were opened and migrated. */
  readonly states: number;
  /**
   * How many of both would break, or go past a patch that the code does not know.
   * A kind whose `home` the mesh refuses counts once more.
   */
  readonly broken: number;
}

export interface DeployReport extends DeployProgress {
  /** The first 1,000 of those that would break. */
  readonly problems: readonly DeployProblem[];
  /** The open runs that were not checked, counted by name: the code lacks them, or calls an agent outside of a step. */
  readonly skipped: Readonly<Record<string, number>>;
  /** How many runs were not checked because they are being undone. Left out if there are none. */
  readonly undoing?: number;
  /** The kinds whose stored states were not checked because the code lacks them. Left out if there are none. */
  readonly skippedKinds?: readonly string[];
}

export interface DeployCheckOptions extends AcrossHomes {
  /** Leaves out the states of agents without an open call, for a mesh with millions of them. Default false. */
  readonly openOnly?: boolean | undefined;
  /** Called for each problem, as it is found. */
  readonly onProblem?: ((problem: DeployProblem) => void) | undefined;
  /** Called after each run and each state. */
  readonly onProgress?: ((progress: DeployProgress) => void) | undefined;
  readonly signal?: AbortSignal | undefined;
}
