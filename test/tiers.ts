/**
 * The tiers of tests. A test is slow if it starts real processes or connections, simulates a network, or takes more
 * than a second. All others are quick, and so are a few smoke tests of the first two kinds. `npm test` runs the quick
 * ones, and `npm run test:slow` the rest. Vitest alone runs any file that it is given, in full.
 */
import { globSync, readFileSync } from 'node:fs';
import { join } from 'node:path';

/**
 * `slow` runs whole files. `large` runs the tests with that tag in the other files. `fast` is for `npm run test:fast`:
 * the seeds of the quick tier, in any file that it names.
 */
export type Tier = 'fast' | 'quick' | 'slow' | 'large';

/** The tier that this run is limited to. */
export const tier = (['fast', 'quick', 'slow', 'large'] as const).find((name) => name === process.env['QUORATE_TIER']);

const slow = [
  'test/{adversary,mesh,network,process,releases,simulation}/**/*.test.ts',
  'test/p2p/libp2p/*.test.ts',
  'test/docs/programs.test.ts',
  'test/**/*.slow.test.ts',
];

/** The files in those folders that are quick all the same: one or two cheap ones for each part. */
export const smoke = [
  'test/mesh/create-mesh.test.ts',
  'test/process/cli.test.ts',
  ...['dialer', 'frames', 'gossip', 'muxer', 'network-key', 'tls'].map((name) => `test/p2p/libp2p/${name}.test.ts`),
  ...[
    'agents/mistakes',
    'agents/sleep',
    'agents/supervision',
    'documents',
    'hybrid/scope',
    'infrastructure/limiter',
    'infrastructure/monitors',
    'membership/joining',
    'messaging/outcomes',
    'pbft/simulation',
    'tasks',
    'variables/convergence',
    'whole-mesh',
    'workflows/spreading',
  ].map((name) => `test/simulation/${name}.test.ts`),
];

/** Files that take minutes. They start first, so that no core is idle while one of them ends the run. */
export const longest = [
  'test/simulation/operations/*.test.ts',
  'test/process/{browser,linearizability,poison,repo,runtimes,site,stores,templates}.test.ts',
  'test/integrations/http/schemathesis.slow.test.ts',
  'test/simulation/hybrid/reconnect.test.ts',
  'test/releases/*.test.ts',
  'test/docs/programs.test.ts',
];

const root = join(import.meta.dirname, '..');

/** Returns the files that match, as paths from the root of the project. */
export const find = (patterns: readonly string[]): string[] =>
  globSync(patterns, { cwd: root }).map((file) => file.replaceAll('\\', '/'));

const has = (file: string, text: RegExp): boolean => text.test(readFileSync(join(root, file), 'utf8'));

/** Returns the test files that have tests of `wanted`, or all test files. */
export function testFiles(wanted?: Tier): string[] {
  const all = find(['test/**/*.test.ts']).sort();
  const onlySlow = new Set(find(slow)).difference(new Set(smoke));
  // The quick tier tries only the first seed, and a part of a property's cases.
  const isSlow = (file: string): boolean => onlySlow.has(file) || has(file, /\/seeds\.ts';/);
  if (wanted === 'quick') return all.filter((file) => !onlySlow.has(file));
  if (wanted === 'slow') return all.filter(isSlow);
  // `forMeshes` gives the tag to its suite on real connections.
  return wanted === 'large' ? all.filter((file) => !isSlow(file) && has(file, /\['large'\]|\bforMeshes\(/)) : all;
}
