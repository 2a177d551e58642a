/**
 * Chooses the test files of each tier, from the times in `times.json`. The quick and the slow tier take their pinned
 * files, and then the cheapest others until their budgets are spent. The release tier has every file.
 */
import { globSync, readFileSync } from 'node:fs';
import { join } from 'node:path';

export type Tier = 'quick' | 'slow' | 'release';

/** The tier of this run. `fast` has the seeds of the quick tier, in any file that it is given. */
export const tier = (['fast', 'quick', 'slow', 'release'] as const).find(
  (name) => name === process.env['QUORATE_TIER'],
);

export interface Times {
  /** Processor seconds, with those of child processes. */
  readonly cpu: number;
  /** Seconds on the clock. */
  readonly wall: number;
}

const root = join(import.meta.dirname, '..');

/** What each file took with its first seed and without its large tests. `npm run test:times` writes it. */
export const recorded: Readonly<Record<string, Times>> = JSON.parse(
  readFileSync(join(root, 'test/times.json'), 'utf8'),
);

/** These files are in their tier whatever they cost. */
export const pinned = {
  quick: [
    'test/docs/{length,links}.test.ts',
    'test/mesh/messaging.test.ts',
    'test/process/cluster-workers.test.ts',
    'test/simulation/agents/mistakes.test.ts',
    'test/contract/{agents,workflows}.test.ts',
  ],
  slow: [
    'test/**/stored-{log,rows,files,releases.slow}.test.ts',
    'test/releases/{rolling-upgrade,calls,member-to-site}.test.ts',
    'test/{react/hooks,storage/objects/s3-store}.slow.test.ts',
    'test/releases/{conformance,guides,templates}.test.ts',
    'test/mesh/restore-archive.test.ts',
    'test/protocols/pbft/driver/write-ahead-log.test.ts',
    'test/deprecated/released-surface.test.ts',
    'test/process/{agreement,cli,page,workflows}.test.ts',
    'test/tooling/{checks,tiers}.test.ts',
    'test/simulation/{whole-mesh,pbft/simulation,agents/deploys}.test.ts',
    'test/simulation/{agents/{bans,retention,rollbacks},clocks/recovery,homes/forgotten,operations/restores}.test.ts',
    'test/integrations/ai-sdk/sub-agent.test.ts',
    'test/storage/ownership.test.ts',
    'test/node/links/{handshake,releases}.test.ts',
    'test/contract/agent/contract.test.ts',
    'test/simulation/{agents/{brief,first}-calls,round-trips/actions}.test.ts',
    'test/simulation/{messages/*,round-trips/messages,operations/payments}.test.ts',
    'test/simulation/{rounds/*,round-trips/rounds,operations/allocations,agents/{allocation,gone}}.test.ts',
    'test/{access/links,simulation/links/{exactly-once,messages,mirrored-maps},simulation/hybrid/idle}.test.ts',
    'test/simulation/{seats,operations/year,agents/hand-over}.test.ts',
  ],
};

/** These files take long, or install packages or earlier releases, a cost that a cache hides from the records. */
const onlyForRelease = [
  'test/releases/**/*.test.ts',
  'test/simulation/{operations/operations,hybrid/reconnect}.test.ts',
  'test/process/{repo,runtimes,templates}.test.ts',
  'test/**/*.slow.test.ts',
];

export interface Budget {
  readonly seconds: number;
  /** The cost of a file without a record. The quick tier has no room for a guess, so a new file begins in the slow one. */
  readonly assumed: number;
}

/** Each kind of test has its own budget in the slow tier, so that cheap units do not displace the other kinds. */
const budgets = {
  quick: { seconds: 60, assumed: Infinity },
  unit: { seconds: 260, assumed: 2 },
  simulation: { seconds: 220, assumed: 7 },
  system: { seconds: 150, assumed: 4 },
} satisfies Record<string, Budget>;

/** Returns the files that match, as paths from the root of the project. */
export const find = (patterns: readonly string[]): string[] =>
  globSync(patterns, { cwd: root }).map((file) => file.replaceAll('\\', '/'));

export const contains = (file: string, text: RegExp): boolean => text.test(readFileSync(join(root, file), 'utf8'));

const areaOf = (file: string): string | undefined => /^test\/(protocols\/)?[^/]+/.exec(file)?.[0];

function kindOf(file: string): 'unit' | 'simulation' | 'system' {
  if (file.startsWith('test/simulation/')) return 'simulation';
  return /^test\/(adversary|mesh|network|process|p2p\/libp2p)\//.test(file) ? 'system' : 'unit';
}

/** Returns the cheapest files that fit the budget together. Files of equal cost are taken in the given order. */
export function cheapest(files: readonly string[], { seconds, assumed }: Budget, times = recorded): string[] {
  const costOf = (file: string): number => {
    const { cpu, wall } = times[file] ?? { cpu: assumed, wall: 0 };
    // A file that waits still occupies a worker. Only a part of that time counts, because a busy machine inflates it.
    return Math.max(cpu, wall / 4);
  };
  let spent = 0;
  return files
    .toSorted((a, b) => costOf(a) - costOf(b))
    .filter((file) => {
      spent += costOf(file);
      return spent <= seconds;
    });
}

/** Returns the test files of a tier, or all test files. No file is both quick and slow. */
export function testFiles(wanted?: typeof tier): string[] {
  const all = find(['test/**/*.test.ts']).sort();
  if (wanted !== 'quick' && wanted !== 'slow') return all;
  const placed = new Set(find([...pinned.quick, ...pinned.slow, ...onlyForRelease]));
  const open = all.filter((file) => !placed.has(file));
  // The quick tier needs only Node.js, so it takes no file that may start another program.
  const units = open.filter(
    (file) => kindOf(file) === 'unit' && !contains(file, /node:child_process|cross-spawn|\/releases\//),
  );
  const areas = [...Map.groupBy(units, areaOf).values()];
  const oneOfEach = areas.flatMap((files) => cheapest(files, budgets.quick).slice(0, 1));
  const quick = new Set([...oneOfEach, ...cheapest(units, budgets.quick)]);
  if (wanted === 'quick') return [...find(pinned.quick), ...quick].sort();
  const byKind = Map.groupBy(new Set(open).difference(quick), kindOf);
  return [...find(pinned.slow), ...[...byKind].flatMap(([kind, files]) => cheapest(files, budgets[kind]))].sort();
}
