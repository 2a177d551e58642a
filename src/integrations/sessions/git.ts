/** Queries git about a checkout. */
import { spawnSync } from 'node:child_process';
import { basename, dirname, normalize } from 'node:path';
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
  normalize(git(root, 'rev-parse', '--path-format=absolute', ...args).out);

/** Returns the path of git's local ignore file, which all worktrees share. */
export const excludeFile = (root: string): string => pathOf(root, '--git-path', 'info/exclude');

/** Returns the main worktree of the repository. Returns `root` for a bare repository or a submodule. */
export function mainCheckout(root: string): string {
  const common = pathOf(root, '--git-common-dir');
  return basename(common) === '.git' ? dirname(common) : root;
}

/** Reports whether git tracks the file. */
export const isTracked = (root: string, file: string): boolean =>
  git(root, 'ls-files', '--', `:(literal)${file}`).out !== '';

/** Returns the roots of all worktrees of the repository. */
export const worktrees = (root: string): readonly string[] =>
  [...git(root, 'worktree', 'list', '--porcelain').out.matchAll(/^worktree (.+)$/gm)].map(([, path]) => path as string);

/** Returns the rule that decides whether git ignores a path. One that begins with `!` says that it does not. */
export function ignorePattern(
  root: string,
  path: string,
): { readonly source: string; readonly pattern: string } | undefined {
  const { out } = git(root, 'check-ignore', '--verbose', '--no-index', '--', path);
  const [, source, pattern] = /^(.*?):\d+:(.*)\t/.exec(out) ?? [];
  return source === undefined || pattern === undefined ? undefined : { source, pattern };
}

/** Returns the lines of a tracked file's staged text that name a loopback address. */
export const stagedAddresses = (root: string, path: string): string =>
  git(root, 'grep', '--cached', '--fixed-strings', '//127.0.0.1:', '--', `:(literal)${path}`).out;
