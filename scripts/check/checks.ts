/** The checks of each tier. `test/tiers.ts` chooses the test files. */
import type { Tier } from '../../test/tiers.ts';

export interface Check {
  readonly name: string;
  readonly command: readonly [string, ...string[]];
  /** The checks that make what this one runs. They end before it starts. */
  readonly needs?: readonly Check[];
  /** The tier whose test files and seeds the check uses. */
  readonly tier?: Tier | 'fast';
  /** The last line of its output is a figure, which is printed also if the check passes. */
  readonly hasFigure?: boolean;
}

const script = (name: string, ...args: string[]) => ['node', `scripts/${name}.ts`, ...args] as const;

/** The processes of a check that needs the build run `dist` (see `test/programs.ts`). */
export const build: Check = { name: 'build', command: script('build') };
/** The processes of a check that needs this start sooner. A release does without, and so tests what users install. */
export const bundle: Check = { name: 'bundle', command: script('bundle-dependencies'), needs: [build] };
const lastRelease: Check = { name: 'last-release', command: script('build-releases', '--last') };
const releases: Check = { name: 'releases', command: script('build-releases') };

/** The compiler keeps its results here, so a later run checks only what is new. */
const incremental = ['--incremental', '--tsBuildInfoFile', 'node_modules/.cache/types.tsbuildinfo'];
export const types: Check = { name: 'types', command: ['tsc', '-p', 'tsconfig.source.json', ...incremental] };
const lint: Check = { name: 'lint', command: ['biome', 'check', '--error-on-warnings', '--skip=plugin', '.'] };

export const slowTests: Check = {
  name: 'slow-tests',
  command: ['vitest', 'run'],
  tier: 'slow',
  needs: [build, lastRelease, bundle],
};

const importedFolders = ['src', 'test', 'bench', 'examples', 'templates', 'scripts'];
const inSlowAndRelease: readonly Check[] = [
  // The wider form of `types`. Vitest only removes types, so without this no assertion of a type could fail.
  { name: 'tool-types', command: ['tsc'] },
  { name: 'page-types', command: ['tsc', '-p', 'tsconfig.browser.json'] },
  // Biome interprets this one plugin, which takes about as long as all of `lint`.
  { name: 'catches', command: ['biome', 'lint', '--error-on-warnings', '--only=plugin', 'src'] },
  // Biome cannot choose among plugins, but `biome.json` gives each its folder.
  { name: 'matchers', command: ['biome', 'lint', '--error-on-warnings', '--only=plugin', 'test'] },
  { name: 'imports', command: ['depcruise', '--config', '.dependency-cruiser.mjs', ...importedFolders] },
  { name: 'folders', command: ['depcruise', '--config', '.dependency-cruiser-folders.mjs', 'src'] },
  { name: 'dead-code', command: ['knip'] },
  { name: 'dependencies', command: ['knip', '--production', '--workspace', '.', '--include', 'dependencies'] },
  { name: 'reference', command: script('reference', '--check') },
  { name: 'call-path', command: script('call-path'), hasFigure: true },
];

/** A release runs its tests in shards, so that an interruption loses only one of them. */
const shards = 16;
const shard = (n: number): Check => ({
  name: `tests-${n}`,
  command: ['vitest', 'run', `--shard=${n}/${shards}`],
  tier: 'release',
  needs: [build, releases],
});

/** `slow` adds to `quick`. `release` stands alone, and has each of their checks or a wider form of it. */
export const checks: Readonly<Record<Tier, readonly Check[]>> = {
  quick: [{ name: 'tests', command: ['vitest', 'run'], tier: 'quick' }, types, lint],
  slow: [
    slowTests,
    { name: 'package', command: script('check-package', '--brief'), needs: [build] },
    { name: 'python', command: script('check-python'), needs: [build, bundle] },
    ...inSlowAndRelease,
  ],
  release: [
    ...Array.from({ length: shards }, (_, i) => shard(i + 1)),
    { name: 'package-all', command: script('check-package'), needs: [build] },
    { name: 'python-all', command: script('check-python', '--all'), needs: [build] },
    { name: 'examples', command: script('run-examples'), needs: [build] },
    { name: 'docs', command: ['npm', 'run', 'docs'] },
    lint,
    ...inSlowAndRelease,
    { name: 'mutations', command: script('mutations-pbft'), tier: 'release' },
    { name: 'hold-bugs', command: script('mutations-holds') },
  ],
};

/** Returns these checks after those that they need, each once. */
export const withNeeds = (chosen: readonly Check[]): Check[] => [
  ...new Set([...chosen.flatMap(({ needs = [] }) => needs), ...chosen]),
];

/** Returns the checks of part `n` of `count`. Parts are counted from 1. */
export const partOf = (all: readonly Check[], n: number, count: number): Check[] =>
  all.filter((_, i) => i % count === n - 1);
