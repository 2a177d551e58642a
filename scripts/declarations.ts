/** Finds the declaration files that a user's compiler reads, and those that it cannot reach. */
import { execSync } from 'node:child_process';
import { readdirSync, realpathSync } from 'node:fs';
import { delimiter, join, resolve } from 'node:path';
import manifest from '../package.json' with { type: 'json' };

const PATH = `${join(import.meta.dirname, '../node_modules/.bin')}${delimiter}${process.env['PATH'] ?? ''}`;

/** Returns the paths of all files that the compiler reads for these declarations of the package at `cwd`. */
function filesReachedBy(entries: readonly string[], cwd: string): string[] {
  const command = `tsc --ignoreConfig --listFilesOnly --module nodenext ${entries.join(' ')}`;
  const listed = execSync(command, { cwd, env: { ...process.env, PATH }, encoding: 'utf8' });
  return listed
    .trim()
    .split(/\r?\n/)
    .map((file) => resolve(cwd, file));
}

/** Returns the paths of the declarations in the package at `folder` that no entry point leads to. */
export function unreachedDeclarations(folder: string): string[] {
  const cwd = realpathSync(folder);
  const entries = Object.values(manifest.exports).flatMap((target) => (typeof target === 'string' ? [] : target.types));
  const reached = new Set(filesReachedBy(entries, cwd));
  return readdirSync(join(cwd, 'dist'), { recursive: true, encoding: 'utf8' })
    .map((file) => join(cwd, 'dist', file))
    .filter((file) => file.endsWith('.d.ts') && !reached.has(file));
}
