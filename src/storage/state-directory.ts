/** Locates the per-user directory for state that persists across processes. */

import { homedir } from 'node:os';
import { join, resolve } from 'node:path';
import { attempt, isSystemError } from '../base/catching.ts';
import { checkPath } from '../base/checks/arguments.ts';
import { systemOf } from '../base/system.ts';

/** Returns a state directory inside `dataDir`, for a node that does not share state with others on its machine. */
export const stateDirectoryIn = (dataDir: string): string => join(resolve(dataDir), 'site');

/**
 * Returns `QUORATE_STATE_DIR`, or else `quorate` in the user's state directory. For a user without a home directory, it
 * returns a directory inside `dataDir`.
 *
 * Returns undefined if the variable is empty, or if there is no home directory and no `dataDir`. Nodes then do not
 * discover each other, and store nothing.
 */
export function stateDirectory(dataDir: string | undefined, env: NodeJS.ProcessEnv = process.env): string | undefined {
  const own = env['QUORATE_STATE_DIR'];
  if (own !== undefined) return own === '' ? undefined : resolve(checkPath('QUORATE_STATE_DIR', own));
  const { stateVariable } = systemOf();
  const base = env[stateVariable];
  if (base) return join(checkPath(stateVariable, base), 'quorate');
  const home = homeDirectory();
  if (home !== '') return join(home, '.local', 'state', 'quorate');
  return dataDir === undefined ? undefined : stateDirectoryIn(dataDir);
}

/** Reports whether there is no state directory, although the user has not turned it off. */
export const lacksStateDirectory = (dataDir: string | undefined): boolean =>
  process.env['QUORATE_STATE_DIR'] === undefined && stateDirectory(dataDir) === undefined;

/**
 * Returns the home directory. The result is empty if `HOME` is empty or the user id has no passwd entry, as in some
 * containers.
 */
export function homeDirectory(): string {
  return attempt(homedir, isSystemError) ?? '';
}
