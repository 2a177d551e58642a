/**
 * The tiers of tests. `npm test` runs the `quick` tier, and `npm run test:all` adds `slow` and `large`. A test is quick
 * unless its file is listed here, or it has the tag `large`. Vitest alone runs any file that it is given, in full.
 */
import { globSync, readFileSync } from 'node:fs';
import { join } from 'node:path';

/** `fast` is for `npm run test:fast`: the seeds of the quick tier, in any file that it names. */
export type Tier = 'fast' | 'quick' | 'slow' | 'large';

/** The tier that this run is limited to. */
export const tier = (['fast', 'quick', 'slow', 'large'] as const).find((name) => name === process.env['QUORATE_TIER']);

/** Tests of real processes, hosts, attackers and releases, and whole meshes on real connections. */
const slow = [
  'test/{adversary,mesh,network,process,releases}/**/*.test.ts',
  'test/docs/programs.test.ts',
  'test/**/*.slow.test.ts',
];

/** The few of those that are quick all the same. They show that the parts work together outside a simulation. */
const smoke = ['test/mesh/create-mesh.test.ts', 'test/process/{agreement,cli}.test.ts'];

const root = join(import.meta.dirname, '..');
const find = (patterns: readonly string[]): string[] =>
  globSync(patterns, { cwd: root }).map((file) => file.replaceAll('\\', '/'));

const has = (file: string, text: string): boolean => readFileSync(join(root, file), 'utf8').includes(text);

/** Returns the test files that have tests of `wanted`, or all test files. */
export function testFiles(wanted?: Tier): string[] {
  const all = find(['test/**/*.test.ts']).sort();
  const onlySlow = new Set(find(slow)).difference(new Set(find(smoke)));
  if (wanted === 'quick') return all.filter((file) => !onlySlow.has(file));
  // A simulation has its first seed in the quick tier, and its other seeds in the slow one.
  if (wanted === 'slow') return all.filter((file) => onlySlow.has(file) || has(file, "/seeds.ts'"));
  return wanted === 'large' ? all.filter((file) => has(file, "tags: ['large']")) : all;
}
