/** Queries git about a checkout. */
import { spawnSync } from 'node:child_process';
import { basename, dirname } from 'node:path';
import { QuorateError } from '../../base/errors.ts';

function git(root: string, ...args: readonly string[]): { readonly status: number | null; readonly out: string } {
  const { status, stdout, stderr, error } = spawnSync('git', ['-C', root, ...args], { encoding: 'utf8' });
  if (error !== undefined) {
    throw new QuorateError(
      'INVALID_ARGUMENT',
      `git did not run: ${error.message}. It is needed here.`,
      {},
      { cause: error },
    );
  }
  // Status 1 means "no". Higher values are errors.
  if (status !== 0 && status !== 1)
    throw new QuorateError('INVALID_ARGUMENT', `git failed in ${root}: ${stderr.trim()}`);
  return { status, out: stdout.trimEnd() };
}

const pathOf = (root: string, ...args: readonly string[]): string =>
  git(root, 'rev-parse', '--path-format=absolute', ...args).out;

/** Returns the path of git's local ignore file, which all worktrees share. */
export const excludeFile = (root: string): string => pathOf(root, '--git-path', 'info/exclude');

/** Returns the main worktree of the repository. Returns `root` for a bare repository or a submodule. */
export function mainCheckout(root: string): string {
  const common = pathOf(root, '--git-common-dir');
  return basename(common) === '.git' ? dirname(common) : root;
}

/** Reports whether git tracks the file. */
export const isTracked = (root: string, file: string): boolean => git(root, 'ls-files', '--', file).out !== '';
