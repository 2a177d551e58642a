/** Checks the project of a client that starts no node itself. */
import { projectOfProcess } from '../storage/project.ts';
import { stateDirectory } from '../storage/state-directory.ts';
import { claimRunningMesh } from './neighbours/neighbourhood.ts';

/** Throws `INVALID_OPTIONS` if the unnamed mesh that runs on this machine is not this process's to use. */
export async function checkProject(): Promise<void> {
  const state = stateDirectory(undefined);
  if (state !== undefined) await claimRunningMesh(state, projectOfProcess());
}
