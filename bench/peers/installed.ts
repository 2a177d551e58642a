/** The peers are installed apart from the project, so they are loaded at run time, and may be missing. */
import { spawnSync } from 'node:child_process';
import { existsSync } from 'node:fs';
import { createRequire } from 'node:module';
import { join } from 'node:path';

export const load: <Exports>(name: string) => Exports = createRequire(import.meta.url);

export const folderOf = (name: string): string => join(import.meta.dirname, '../node_modules', name);

export function firstMissing(packages: readonly string[], programs: readonly string[] = []): string | undefined {
  return (
    packages.find((name) => !existsSync(folderOf(name))) ??
    programs.find((name) => spawnSync(name, ['--version']).status !== 0)
  );
}
