/**
 * The migration of data that release d54ad5b0 wrote. This file only notices such data; the others are loaded if needed.
 *
 * The group keeps its id, its sequence numbers and its votes, because the agreement protocol has not changed. So the
 * validators settle the ends of their logs as after any crash. Two things differ:
 * - The files (`files.ts`), which are converted at the first start.
 * - The agreed state and its rules (`machine.ts`), which all validators convert at the same place in the log.
 */
import { open, readdir } from 'node:fs/promises';
import { join } from 'node:path';
import {
  type CoordinationMachine,
  Format1Error,
  type MachineStorage,
  type Reducers,
} from '../../protocols/coordination/machine/machine.ts';
import { ifThere, unusable } from '../../storage/whole-file.ts';
import { UpgradingMachine } from '../machine.ts';
import type { MachineParts } from './machine.ts';

/**
 * Converts the directory if that release was the last to run there. The caller must hold the lock.
 * Throws `DATA_DIR_LOCKED` while that release runs, and `DATA_DIR_UNUSABLE`, also if the data is not that of `mesh`.
 */
export async function migrateFiles(dataDir: string, mesh?: string): Promise<void> {
  try {
    const names = await readdir(dataDir);
    const hasOldLog = await isVersion1(join(dataDir, 'validator/pbft.log'));
    // Later releases write the layout before the epoch, and lock another file.
    const isOld =
      (names.includes('node.epoch') && !names.includes('layout')) || names.some((name) => /^lock-\d/.test(name));
    if (hasOldLog || isOld) await (await import('./files.ts')).convertFiles(dataDir, mesh, hasOldLog);
  } catch (error) {
    throw unusable(dataDir, error);
  }
}

async function isVersion1(log: string): Promise<boolean> {
  await using file = await ifThere(open(log, 'r'));
  const start = await file?.read(Buffer.alloc(20), 0, 20, 0);
  return start?.buffer.readUInt32LE(16) === 1;
}

/** Returns a machine for a validator that has met a state in format 1, in its log or at a peer. */
export async function migratingMachine(parts: MachineParts): Promise<CoordinationMachine> {
  return (await import('./machine.ts')).startMigration(parts);
}

/** Calls `replay` with a machine that can read a stored log, also in format 1. */
export async function withMachineForLog<T>(
  freshReducers: () => Reducers,
  replay: (machine: CoordinationMachine) => T,
  storage?: MachineStorage,
): Promise<T> {
  try {
    return replay(new UpgradingMachine(freshReducers, storage));
  } catch (error) {
    if (!(error instanceof Format1Error)) throw error;
    return replay(new (await import('./machine.ts')).MigratingMachine(freshReducers, storage));
  }
}
