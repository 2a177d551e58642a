/** The released commits, built from the history of this repository. Tests run them beside today's code. */
import { execFile } from 'node:child_process';
import { cpSync, existsSync, mkdirSync, mkdtempSync, renameSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { delimiter, dirname, join } from 'node:path';
import { promisify } from 'node:util';

/** Oldest first. Programs written against these commits keep working, and their data opens whole. */
export const releases = ['d54ad5b0', 'bfe389bf', '40d65591'] as const;
export type Release = (typeof releases)[number];

const root = join(import.meta.dirname, '../..');
const cache = join(root, 'node_modules/.cache/releases');

async function run(cwd: string, command: string, ...args: string[]): Promise<void> {
  const PATH = `${dirname(process.execPath)}${delimiter}${process.env['PATH'] ?? ''}`;
  await promisify(execFile)(command, args, { cwd, env: { ...process.env, PATH }, maxBuffer: 2 ** 26 });
}

/**
 * Returns the folder of the package as `commit` built it: `package.json`, `dist`, and its dependencies in the versions
 * of its lock file. The first call installs them, which takes a minute or two. Later calls use a cache.
 */
export async function releasedPackage(commit: Release): Promise<string> {
  const folder = join(cache, commit);
  if (existsSync(folder)) return folder;
  // Node.js runs no TypeScript below node_modules, so the build happens elsewhere.
  const checkout = mkdtempSync(join(tmpdir(), `quorate-${commit}-`));
  mkdirSync(cache, { recursive: true });
  const built = mkdtempSync(`${folder}-`);
  try {
    await run(root, 'git', 'archive', '--output', join(checkout, 'commit.tar'), commit).catch((cause) => {
      const advice = 'In a shallow clone, run `git fetch --unshallow`.';
      throw new Error(`The released commit ${commit} is not in the history of ${root}. ${advice}`, { cause });
    });
    await run(checkout, 'tar', '-xf', 'commit.tar');
    const quickly = ['--ignore-scripts', '--prefer-offline', '--no-audit', '--no-fund'];
    await run(checkout, 'npm', 'ci', ...quickly);
    await run(checkout, 'npm', 'run', 'build');
    await run(checkout, 'npm', 'prune', '--omit=dev', ...quickly);
    for (const name of ['package.json', 'dist', 'node_modules']) {
      cpSync(join(checkout, name), join(built, name), { recursive: true, verbatimSymlinks: true });
    }
    try {
      renameSync(built, folder);
    } catch (error) {
      // Another test file has built the same commit meanwhile.
      if (!existsSync(folder)) throw error;
    }
    return folder;
  } finally {
    for (const made of [checkout, built]) rmSync(made, { recursive: true, force: true });
  }
}
