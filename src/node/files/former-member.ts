/** A hybrid member that takes an invitation keeps its home, and drops what it had of the rest of the mesh. */
import { rm } from 'node:fs/promises';
import { join } from 'node:path';
import { unusable } from '../../storage/whole-file.ts';
import { gatekeeperName } from './gatekeeper-file.ts';
import { ofWholeMesh } from './group-directories.ts';
import { groupMemory } from './validator-files.ts';

/** Deletes the stored network keys. The folder of the root goes last, because it shows that this is still to do. */
export async function leaveFormerMesh(dataDir: string): Promise<void> {
  if ((await groupMemory(ofWholeMesh(dataDir)).load()) === undefined) return;
  try {
    await rm(join(dataDir, gatekeeperName), { force: true });
    await rm(ofWholeMesh(dataDir), { recursive: true });
  } catch (error) {
    throw unusable(dataDir, error);
  }
}
