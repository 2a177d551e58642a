/** Gives each test file its tier, by its path alone. Continuous integration runs the quick and the slow tier. */
import { globSync } from 'node:fs';
import { join } from 'node:path';

export type Tier = 'quick' | 'slow' | 'release';

/** The tier of this run. `fast` has the seeds of the quick tier, in any file that it is given. */
export const tier = (['fast', 'quick', 'slow', 'release'] as const).find(
  (name) => name === process.env['QUORATE_TIER'],
);

/** The first rule that matches a path decides. A file that matches none is in the slow tier. */
const rules: readonly (readonly [RegExp, Tier])[] = [
  [/\.release\.test\.ts$/, 'release'],
  [/^test\/releases\/older\//, 'release'],
  [/\.(slow|property)\.test\.ts$/, 'slow'],
  [/^test\/protocols\/store\/stored-/, 'slow'],
  [/^test\/(agents|base|browser|conformance|control|crdt|features|page|protocols|work)\//, 'quick'],
  [/^test\/docs\/(guarantees|length|links|parts)\./, 'quick'],
];

/** Returns the first tier that runs a file. */
export const tierOf = (file: string): Tier => rules.find(([path]) => path.test(file))?.[1] ?? 'slow';

/** Returns the test files of a tier, as paths from the root of the project. Any other run has all files. */
export function testFiles(wanted?: typeof tier): string[] {
  const all = globSync('test/**/*.test.ts', { cwd: join(import.meta.dirname, '..') })
    .map((file) => file.replaceAll('\\', '/'))
    .sort();
  return wanted === 'quick' || wanted === 'slow' ? all.filter((file) => tierOf(file) === wanted) : all;
}
