/** What a change touches: the files that differ from the last commit, or the last commit itself in a clean tree, and the tests that import them. */
import { execFileSync } from 'node:child_process';
import { createHash } from 'node:crypto';
import { existsSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { build } from 'esbuild';
import { testFiles } from '../test/tiers.ts';

const git = (...args: string[]): string[] =>
  execFileSync('git', args, { encoding: 'utf8' }).split('\n').filter(Boolean);

/** Changed files that still exist, from the root of the project. */
export function changedFiles(root: string): string[] {
  const uncommitted = [...git('diff', '--name-only', 'HEAD'), ...git('ls-files', '--others', '--exclude-standard')];
  const changed = uncommitted.length > 0 ? uncommitted : git('diff', '--name-only', 'HEAD~1');
  return changed.filter((file) => existsSync(join(root, file)));
}

/** Returns a hash of the working tree: its commit, its changes, and its new files. */
export function fingerprint(cwd: string): string {
  const ask = (...args: string[]): string => execFileSync('git', args, { cwd, encoding: 'utf8', maxBuffer: 2 ** 28 });
  const hash = createHash('sha256')
    .update(ask('rev-parse', 'HEAD'))
    .update(ask('diff', '--binary', 'HEAD'));
  for (const file of ask('ls-files', '-z', '--others', '--exclude-standard').split('\0').filter(Boolean))
    hash.update(`${file}\0`).update(readFileSync(join(cwd, file)));
  return hash.digest('hex');
}

const sourceOf = (test: string): string => test.replace(/^test(.*?)(\.slow|\.property)?\.test\.ts$/, 'src$1.ts');

/**
 * Returns the changed tests, those that are named after a changed file, and the quick tests that import one, directly
 * or not. Imports of types do not count.
 */
export async function testsOf(root: string, changed: readonly string[]): Promise<string[]> {
  const quick = testFiles('quick');
  const importers = await importersOf(root, quick);
  const touched = new Set(changed);
  for (const file of touched) for (const importer of importers.get(file) ?? []) touched.add(importer);
  return testFiles().filter(
    (test) => changed.includes(test) || changed.includes(sourceOf(test)) || (touched.has(test) && quick.includes(test)),
  );
}

/** Returns, for each file that `tests` load, the files that import it. */
async function importersOf(root: string, tests: readonly string[]): Promise<Map<string, string[]>> {
  const { metafile } = await build({
    absWorkingDir: root,
    stdin: { contents: tests.map((test) => `import './${test}';`).join('\n'), resolveDir: root },
    bundle: true,
    packages: 'external',
    format: 'esm',
    platform: 'node',
    metafile: true,
    write: false,
    logLevel: 'error',
  });
  const importers = new Map<string, string[]>();
  for (const [file, { imports }] of Object.entries(metafile.inputs)) {
    for (const { path } of imports) importers.set(path, [...(importers.get(path) ?? []), file]);
  }
  return importers;
}
