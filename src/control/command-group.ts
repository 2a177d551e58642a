import type { Finding } from '../base/reporting/finding.ts';
import type { Mesh } from '../node/mesh.ts';
import type { Operation } from './operation.ts';

/** What a feature adds to the command line, the HTTP API and `quorate doctor`. `features/operations.ts` lists them. */
export interface CommandGroup {
  /** The first word of its commands. */
  readonly name: string;
  /** Left out if it adds commands to a group of the core. */
  readonly summary?: string;
  /** Where `quorate --help` lists it: with the homes or with work, or after the core's commands for `agents` or `workflows`. */
  readonly section: 'mesh' | 'work' | 'agents' | 'workflows';
  readonly operations: readonly Operation[];
  /** Checks that cost too much for `mesh.health()`, so that only `quorate doctor` runs them. */
  diagnose?(mesh: Mesh, signal: AbortSignal): Promise<Finding[]>;
}
