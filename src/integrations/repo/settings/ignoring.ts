/**
 * Keeps settings files out of git, because they have the secret. A file is judged where it really lies, which may be in
 * a submodule, or in the user's repository of dotfiles.
 */

import { existsSync, mkdirSync, readdirSync, readFileSync, rmSync, statSync } from 'node:fs';
import { basename, dirname, join, posix, relative, sep } from 'node:path';
import { endlessBlock } from '../../../migrate/repo-settings.ts';
import { Checkout, realPath } from '../../sessions/checkout.ts';
import { excludeFile, ignorePattern, isTracked, stagedAddresses, worktrees } from '../../sessions/git.ts';
import { replace } from '../files.ts';
import { mentionsUs } from './entries.ts';
import { callsUs } from './settings-file.ts';

const [begin, end] = ['# quorate repo: these files have a secret', '# quorate repo: end'];
/** Matches our lines. */
const blocks = new RegExp(`^${begin}\\r?\\n(?:/.*\\r?\\n)*${end}\\r?\\n|${endlessBlock}`, 'gm');

/** Returns the checkout that a file really lies in, and its path there. */
function located(file: string): { readonly root: string; readonly path: string } | undefined {
  const real = realPath(file);
  const root = Checkout.around(dirname(real))?.root;
  return root === undefined ? undefined : { root, path: relative(root, real).replaceAll(sep, '/') };
}

/** Returns why a file must not get our entries, and what to do about it. `here` is the user's checkout. */
export function exposure(file: string, hasSecret: boolean, here: string): string | undefined {
  const { root, path } = located(file) ?? {};
  if (root === undefined || path === undefined) return undefined;
  const [name, git] = root === here ? [path, 'git'] : [join(root, path), `git -C ${root}`];
  const what = hasSecret ? 'a secret' : 'paths of this machine';
  if (isTracked(root, path)) {
    if (hasSecret && mentionsUs(stagedAddresses(root, path))) {
      return `${name} is committed with a secret. Run: ${git} rm --cached ${path}. If it was shared, get a new one: remove all repositories from quorate, and set them up again.`;
    }
    return `${name} is committed, and would get ${what}. To keep it out of commits: ${git} rm --cached ${path}`;
  }
  const match = hasSecret ? ignorePattern(root, path) : undefined;
  if (!match?.pattern.startsWith('!')) return undefined;
  return `${name} would get a secret, and '${match.pattern}' in ${match.source} lets git add it. Remove that rule, then run this again.`;
}

/** Reports whether `git add` would leave the file out. */
export function isIgnored(file: string): boolean {
  const target = located(file);
  if (target === undefined) return true;
  return (
    !isTracked(target.root, target.path) && ignorePattern(target.root, target.path)?.pattern.startsWith('!') === false
  );
}

/** Makes git ignore the files, with their backups and temporary files. */
export function ignore(files: readonly string[]): void {
  for (const [root, paths] of byCheckout(files)) rewrite(root, (listed) => [...listed, ...paths]);
}

/** Removes the patterns in the files' repositories that no worktree needs any more, not even for a backup. */
export function stopIgnoring(files: readonly string[]): void {
  for (const root of byCheckout(files).keys()) {
    rewrite(root, (listed) => {
      const roots = listed.length === 0 ? [] : [root, ...worktrees(root)];
      return listed.filter((path) => roots.some((one) => withBackups(join(one, path)).some(callsUs)));
    });
  }
}

function byCheckout(files: readonly string[]): Map<string, string[]> {
  const places = Map.groupBy(
    files.flatMap((file) => located(file) ?? []),
    ({ root }) => root,
  );
  return new Map([...places].map(([root, some]) => [root, some.map(({ path }) => path)]));
}

function withBackups(file: string): readonly string[] {
  const [folder, name] = [dirname(file), basename(file)];
  if (!existsSync(folder) || !statSync(folder).isDirectory()) return [];
  const names = readdirSync(folder).filter((one) => one.startsWith(name) || one.startsWith(`.${name}.sw`));
  return names.map((one) => join(folder, one));
}

const escaped = (path: string): string => path.replace(/[\\*?[]/g, '\\$&');
const patternsFor = (path: string): string =>
  `/${escaped(path)}*\n/${escaped(posix.join(posix.dirname(path), `.${posix.basename(path)}`))}.sw?\n`;

/** Changes the paths that our lines list. They come first in the file, so that the user's last line is left alone. */
function rewrite(root: string, change: (listed: readonly string[]) => readonly string[]): void {
  const file = excludeFile(root);
  // Git takes the file as bytes, and Latin-1 keeps them all.
  const before = existsSync(file) ? readFileSync(file, 'latin1') : '';
  const [bom] = /^(\xef\xbb\xbf)?/.exec(before) as RegExpExecArray;
  const text = before.slice(bom.length);
  const lines = Buffer.from(text.match(blocks)?.join('') ?? '', 'latin1')
    .toString()
    .split(/\r?\n/);
  const listed = lines
    .filter((line) => line.startsWith('/') && !line.endsWith('.sw?'))
    .map((line) => line.slice(1).replace(/\*$/, '').replace(/\\(.)/g, '$1'));
  const paths = [...new Set(change(listed))];
  const block = paths.length === 0 ? '' : `${begin}\n${paths.map(patternsFor).join('')}${end}\n`;
  const after = bom + Buffer.from(block).toString('latin1') + text.replace(blocks, '');
  if (after === before) return;
  mkdirSync(dirname(file), { recursive: true });
  if (after === '') rmSync(file);
  else replace(file, Buffer.from(after, 'latin1'), existsSync(file) ? statSync(file).mode : 0o644);
}
