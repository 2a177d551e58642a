/** Built packages of Quorate, so that a benchmark can run two versions side by side. */
import { execFileSync, spawnSync } from 'node:child_process';
import { mkdirSync, symlinkSync } from 'node:fs';
import { join } from 'node:path';
import { pathToFileURL } from 'node:url';
import type * as Build from '../../scripts/build.ts';

const root = join(import.meta.dirname, '../..');

/** Loads an entry point, such as `client`, from the `dist` of a checkout. */
export const loadEntry = <Exports>(checkout: string, entry: string): Promise<Exports> =>
  import(pathToFileURL(join(checkout, 'dist', `${entry}.js`)).href);

/** Returns the hash of a commit of this repository, or undefined if it has none of that name. */
export function findCommit(name: string): string | undefined {
  const words = ['rev-parse', '--verify', '--quiet', '--end-of-options', `${name}^{commit}`];
  const { status, stdout } = spawnSync('git', words, { cwd: root, encoding: 'utf8' });
  return status === 0 ? stdout.trim() : undefined;
}

/** Builds a commit in the new `folder`, with its own build script and the packages that are installed here. */
export async function buildCommitIn(folder: string, commit: string): Promise<void> {
  const [source, archive] = [join(folder, 'source'), join(folder, 'source.tar')];
  mkdirSync(source, { recursive: true });
  execFileSync('git', ['archive', '--output', archive, commit], { cwd: root });
  execFileSync('tar', ['-xf', archive, '-C', source]);
  symlinkSync(join(root, 'node_modules'), join(source, 'node_modules'));
  const { buildPackageIn }: Partial<typeof Build> = await import(pathToFileURL(join(source, 'scripts/build.ts')).href);
  if (buildPackageIn === undefined) throw new Error(`The build script of ${commit} is too old. Name a later commit.`);
  await buildPackageIn(folder);
}
