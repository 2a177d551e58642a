/** Finds the commit of these sources. The build replaces this file with its result, so a package never asks git. */
import { spawnSync } from 'node:child_process';
import { existsSync } from 'node:fs';
import { join } from 'node:path';

/** `git archive` fills this in (see .gitattributes). npm installs from the archives of GitHub and GitLab. */
const archived = '$Format:%H$';

let found: { readonly commit: string | undefined } | undefined;

/** Returns the first eight digits of the commit, with `-dirty` if the sources have changed since. Undefined if unknown. */
export function currentCommit(): string | undefined {
  found ??= { commit: archived.startsWith('$') ? commitOfCheckout() : archived.slice(0, 8) };
  return found.commit;
}

function commitOfCheckout(): string | undefined {
  // In a bundle, or in a copy inside another project, git would answer with that project's commit.
  if (!import.meta.url?.endsWith('/src/base/commit.ts')) return undefined;
  const root = join(import.meta.dirname, '../..');
  if (!existsSync(join(root, '.git'))) return undefined;
  // In a hook of git, these variables name the repository of the hook.
  const env = Object.fromEntries(Object.entries(process.env).filter(([name]) => !name.startsWith('GIT_')));
  const git = ['--no-optional-locks', '--git-dir=.git', 'status', '--porcelain=v2', '--branch', '-unormal'];
  const { status, stdout } = spawnSync('git', [...git, 'src', 'package.json'], {
    cwd: root,
    env,
    encoding: 'utf8',
    timeout: 10_000,
  });
  const head = status === 0 ? /^# branch\.oid ([0-9a-f]{8})/m.exec(stdout)?.[1] : undefined;
  return head !== undefined && /^[^#]/m.test(stdout.trimEnd()) ? `${head}-dirty` : head;
}
