/** The released commits, built from the history of this repository. Tests run them beside today's code. */
import { execFile } from 'node:child_process';
import { cpSync, existsSync, mkdirSync, mkdtempSync, readFileSync, renameSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { delimiter, dirname, join } from 'node:path';
import { promisify } from 'node:util';
import { type Edit, edit } from './sources.ts';

/** Oldest first. What these commits have stored opens whole. */
export const releases = [
  'd54ad5b0',
  'bfe389bf',
  '40d65591',
  'ca58568b',
  '9a22271f',
  'da49738e',
  'd0f56c56',
  'f4040973',
] as const;
export type Release = (typeof releases)[number];
/** The only release whose running nodes can share a mesh with today's, and whose documented programs are tested. */
export const lastRelease = releases.at(-1) as Release;

const root = join(import.meta.dirname, '../..');
const cache = join(root, 'node_modules/.cache/releases');

async function run(cwd: string, command: string, ...args: string[]): Promise<void> {
  const PATH = `${dirname(process.execPath)}${delimiter}${process.env['PATH'] ?? ''}`;
  await promisify(execFile)(command, args, { cwd, env: { ...process.env, PATH }, maxBuffer: 2 ** 26 });
}

interface Shortcuts {
  /** Matches the `devDependencies` that the build needs. Installing the others would take most of the time. */
  readonly needs: RegExp;
  /** Leaves out the type check and the declarations, which no test reads. */
  readonly withoutTypes: readonly Edit[];
}
const withoutDeclarations: readonly Edit[] = [
  ['scripts/build.ts', "execSync('tsc", '// '],
  ['scripts/build.ts', 'for (const file of unreachedDeclarations', '// '],
];
const shortcuts: Readonly<Record<Release, Shortcuts>> = {
  d54ad5b0: {
    needs: /^(typescript|@types\/node)$/,
    withoutTypes: [['tsconfig.build.json', '"declaration": true,\n    "declarationMap": true', '"noCheck": true']],
  },
  bfe389bf: {
    // It bundles its libraries, so it needs all but the tools.
    needs: /^(?!@arethetypeswrong|@biomejs|@types|dependency-cruiser|knip|node$|playwright|publint|typescript|vitest)/,
    withoutTypes: [['scripts/build.ts', "execFileSync('tsc'", '// ']],
  },
  '40d65591': { needs: /^(esbuild|preact)$/, withoutTypes: [['scripts/build.ts', "execSync('tsc", '// ']] },
  ca58568b: { needs: /^(esbuild|preact)$/, withoutTypes: [['scripts/build.ts', "execSync('tsc", '// ']] },
  '9a22271f': { needs: /^(esbuild|preact)$/, withoutTypes: withoutDeclarations },
  da49738e: { needs: /^(esbuild|preact|highs)$/, withoutTypes: withoutDeclarations },
  d0f56c56: { needs: /^(esbuild|preact|highs)$/, withoutTypes: withoutDeclarations },
  f4040973: { needs: /^(esbuild|preact|highs)$/, withoutTypes: withoutDeclarations },
};

async function build(checkout: string, { needs, withoutTypes }: Shortcuts): Promise<void> {
  const file = join(checkout, 'package.json');
  const released = readFileSync(file, 'utf8');
  const { devDependencies, workspaces, overrides, ...manifest } = JSON.parse(released);
  const needed = Object.fromEntries(Object.entries(devDependencies).filter(([name]) => needs.test(name)));
  writeFileSync(file, JSON.stringify({ ...manifest, devDependencies: needed }));
  for (const one of withoutTypes) edit(checkout, one);
  const quickly = ['--ignore-scripts', '--prefer-offline', '--no-audit', '--no-fund'];
  await run(checkout, 'npm', 'ci', ...quickly);
  await run(checkout, 'npm', 'run', 'build');
  await run(checkout, 'npm', 'prune', '--omit=dev', ...quickly);
  writeFileSync(file, released);
}

/**
 * Returns the folder of the package as `commit` built it: `package.json`, `dist`, and its dependencies in the versions
 * of its lock file. The first call installs them, and later calls use a cache. `dist` has no declarations.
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
    await build(checkout, shortcuts[commit]);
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
