/** A workload is a part of the users' program, with the checker of what that part sees. */

import type { Mesh } from '../../../../src/index.ts';
import type { Rng } from '../machine/product.ts';
import type { OsProcess } from '../machine/world.ts';

export interface Client {
  readonly name: string;
  readonly mesh: Mesh;
  readonly process: OsProcess;
  /** Aborts when the process is asked to stop. */
  readonly signal: AbortSignal;
  readonly rng: Rng;
  /** Repeats an operation, about every `everyMs` at most. It returns its line of the transcript, or fails. */
  repeat(everyMs: number, operation: () => Promise<string>): void;
}

/** One object serves all processes of a run, so it knows what each of them was told. */
export interface Workload {
  /** It needs format 6, and does not run on an earlier release. */
  readonly isRecent?: boolean;
  /** The release under test lacks what it needs. */
  readonly isMissing?: boolean;
  /** Its calls take so long that a stopping node uses its time to drain them. */
  readonly hasLongCalls?: boolean;
  /** Runs in each process once its node has started. */
  run(client: Client): void;
  /** Runs in one process at the end, when the mesh is whole again. */
  verify?(client: Client): Promise<void>;
  /** Then deletes all that may be large. */
  clear?(client: Client): Promise<void>;
}

/** How long the mesh may take at the end to finish what is left: longer than any lease. */
export const patience = { timeoutMs: 90_000 };

/** Waits until the condition holds, or patience is at its end. */
export async function eventually({ process }: Client, isSo: () => boolean | Promise<boolean>): Promise<void> {
  for (let waitedMs = 0; waitedMs < patience.timeoutMs && !(await isSo()); waitedMs += 1_000) {
    await process.sleep(1_000);
  }
}
