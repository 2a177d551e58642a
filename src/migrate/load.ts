/**
 * Notices data of earlier formats, and loads their code only then.
 *
 * Release d54ad5b0 wrote format 1. Its group keeps its id, its sequence numbers and its votes, because the
 * agreement protocol has not changed. So the validators settle the ends of their logs as after any crash. What differs:
 * - The files (`format-1/files.ts`), which are converted at the first start.
 * - The agreed state and its rules (`format-1/machine.ts`), which all validators convert at one place in the log.
 */
import { readdir } from 'node:fs/promises';
import { join } from 'node:path';
import {
  type CoordinationMachine,
  FormatNotLoadedError,
  type MachineStorage,
  type Reducers,
} from '../protocols/store/machine/machine.ts';
import { openFile } from '../storage/file-system.ts';
import { ifThere, unusable } from '../storage/whole-file.ts';
import type { MachineParts } from './format-1/machine.ts';
import { UpgradingMachine } from './machine.ts';
import { loadMigrations } from './reducers.ts';

/**
 * Converts the directory if that release was the last to run there. The caller must hold the lock.
 * Throws `DATA_DIR_LOCKED` while that release runs, and `DATA_DIR_UNUSABLE`, also if the data is not that of `mesh`.
 */
export async function migrateFiles(
  dataDir: string,
  mesh: string | undefined,
  freshReducers: () => Reducers,
): Promise<void> {
  try {
    const names = await readdir(dataDir);
    const hasOldLog = await isVersion1(join(dataDir, 'validator/pbft.log'));
    // Later releases write the layout before the epoch, and lock another file.
    const isOld =
      (names.includes('node.epoch') && !names.includes('layout')) || names.some((name) => /^lock-\d/.test(name));
    if (hasOldLog || isOld)
      await (await import('./format-1/files.ts')).convertFiles(dataDir, mesh, hasOldLog, freshReducers);
  } catch (error) {
    throw unusable(dataDir, error);
  }
}

async function isVersion1(log: string): Promise<boolean> {
  await using file = await ifThere(openFile(log, 'r'));
  const start = await file?.read(Buffer.alloc(20), 0, 20, 0);
  return start?.buffer.readUInt32LE(16) === 1;
}

/** Returns a machine for a validator that replays its group's log from the start, or has met a state without rows. */
export async function loadMachine(
  parts: MachineParts,
  met: FormatNotLoadedError | undefined,
): Promise<CoordinationMachine> {
  await loadMigrations();
  if (met?.format === 1) return (await import('./format-1/machine.ts')).startMigration(parts);
  return new UpgradingMachine(parts.freshReducers, { tree: parts.tree });
}

/** Calls `replay` with a machine that can read a stored log of any format. */
export async function withMachineForLog<T>(
  freshReducers: () => Reducers,
  replay: (machine: CoordinationMachine) => T,
  storage?: MachineStorage,
): Promise<T> {
  await loadMigrations();
  try {
    return replay(new UpgradingMachine(freshReducers, storage));
  } catch (error) {
    if (!(error instanceof FormatNotLoadedError)) throw error;
    return replay(new (await import('./format-1/machine.ts')).MigratingMachine(freshReducers, storage));
  }
}
