/**
 * Serializes `quorate repo` across processes. Several coding agents may try to start the background process at once.
 */

import { join } from 'node:path';
import { setTimeout as pause } from 'node:timers/promises';
import { controlDirectory, prepareControlDirectory } from '../../control/directory.ts';
import type { Shell } from '../../control/shell/terminal.ts';
import { lockFile } from '../../storage/file-lock.ts';

const lookEveryMs = 50;
/** The wait is reported after this time. Other processes have usually finished by then. */
const silentMs = 2_000;

/** Runs `act` under a per-user file lock. Rejects with the reason of `interrupted` if the wait is interrupted. */
export async function withProcessLock<T>({ terminal, interrupted }: Shell, act: () => Promise<T>): Promise<T> {
  const directory = controlDirectory();
  prepareControlDirectory(directory);
  const file = join(directory, 'repositories.lock');
  const note = setTimeout(() => terminal.err("Waiting for another 'quorate repo' of yours to end.\n"), silentMs);
  try {
    let lock = lockFile(file);
    for (; lock === undefined; lock = lockFile(file)) {
      await pause(lookEveryMs);
      interrupted.throwIfAborted();
    }
    clearTimeout(note);
    return await act().finally(lock.release);
  } finally {
    clearTimeout(note);
  }
}
