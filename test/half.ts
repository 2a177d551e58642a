/**
 * Chooses which half of similar cases the quick and the slow tier try. The commit decides, so each case runs on half of
 * all commits, and a failure repeats on its own. The tests of a release run without its `src`, so this imports none.
 */
import { spawnSync } from 'node:child_process';
import { join } from 'node:path';

export interface Half {
  readonly index: 0 | 1;
  readonly reason: string;
}

function commitOf(root: string): string | undefined {
  // Git must answer neither for the repository of a hook, nor for a project that contains a copy of this one.
  const env = Object.fromEntries(Object.entries(process.env).filter(([name]) => !name.startsWith('GIT_')));
  const git = spawnSync('git', ['--git-dir=.git', 'rev-parse', 'HEAD'], { cwd: root, env, encoding: 'utf8' });
  return git.status === 0 ? git.stdout.slice(0, 8) : undefined;
}

export function chooseHalf(root = join(import.meta.dirname, '..'), asked = process.env['QUORATE_HALF'] ?? ''): Half {
  if (asked === '0' || asked === '1') return { index: asked === '0' ? 0 : 1, reason: 'QUORATE_HALF asks for it' };
  if (asked !== '')
    throw new Error(`QUORATE_HALF is '${asked}'. Set it to 0 or 1, or unset it to let the commit choose.`);
  const commit = commitOf(root);
  if (commit === undefined) return { index: 0, reason: 'git names no commit' };
  return { index: Number.parseInt(commit, 16) % 2 === 0 ? 0 : 1, reason: `the commit is ${commit}` };
}

export const describeHalf = ({ index, reason }: Half): string =>
  `Half ${index} of similar cases, because ${reason}. QUORATE_HALF=${1 - index} takes the other.`;
