/** Plants one bug at a time in a copy of the project, and sees it caught. A suite that lets one through proves nothing. */
import { spawnSync } from 'node:child_process';
import { cpSync, mkdtempSync, readFileSync, rmSync, symlinkSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { stripVTControlCharacters } from 'node:util';

export interface Mutation {
  readonly name: string;
  readonly file: string;
  readonly find: string;
  readonly replace: string;
}

/** Runs Node.js in the copy. Returns its output, or undefined if it has passed. */
type FailureOf = (args: readonly string[]) => string | undefined;

interface Planting<M> {
  /** The files of the mutations lie in it. */
  readonly folder: string;
  /** All must pass without a bug. Otherwise they would seem to catch every one. */
  readonly suites: readonly (readonly string[])[];
  /** Returns what has caught the bug that is planted now. */
  catch(mutation: M, failureOf: FailureOf): string | undefined;
  /** Chooses the bugs whose names have these words. */
  readonly only?: string;
  /** Checks only that the bugs fit the source. */
  readonly 'dry-run': boolean;
}

export const choosingOptions = { only: { type: 'string' }, 'dry-run': { type: 'boolean', default: false } } as const;
export const vitest = [join('node_modules', 'vitest', 'vitest.mjs'), 'run'];

const root = join(import.meta.dirname, '..');

/** Sets the exit code to 1 if a bug survives, or no longer fits the source. */
export function plantEach<M extends Mutation>(mutations: readonly M[], planting: Planting<M>): void {
  const chosen = mutations.filter(({ name }) => name.includes(planting.only ?? ''));
  const stale = chosen.filter(
    ({ file, find }) => readFileSync(join(root, planting.folder, file), 'utf8').split(find).length !== 2,
  );
  for (const { name, file } of stale)
    console.log(`STALE     ${name}: ${file} does not have the text to change exactly once`);
  console.log(`${chosen.length - stale.length} of ${chosen.length} bugs fit the source.`);
  if (stale.length > 0 || chosen.length === 0) process.exitCode = 1;
  else if (!planting['dry-run']) {
    const survivors = survivorsOf(chosen, planting);
    console.log(survivors === 0 ? 'Every planted bug was caught.' : `${survivors} not caught.`);
    process.exitCode = survivors === 0 ? 0 : 1;
  }
}

function survivorsOf<M extends Mutation>(mutations: readonly M[], planting: Planting<M>): number {
  const copy = mkdtempSync(join(tmpdir(), 'quorate-mutations-'));
  const failureOf: FailureOf = (args) => {
    const child = spawnSync(process.execPath, args, {
      cwd: copy,
      encoding: 'utf8',
      timeout: 180_000,
      maxBuffer: 2 ** 28,
    });
    if (child.status === 0) return undefined;
    return stripVTControlCharacters(
      `${child.stdout}${child.stderr}\n${child.error === undefined ? '' : 'never ended'}`,
    );
  };
  try {
    for (const path of ['src', 'test', 'scripts', 'package.json', 'tsconfig.json', 'vitest.config.ts']) {
      cpSync(join(root, path), join(copy, path), { recursive: true });
    }
    symlinkSync(join(root, 'node_modules'), join(copy, 'node_modules'));
    for (const suite of planting.suites) {
      const output = failureOf(suite);
      if (output !== undefined) throw new Error(`A suite fails without a planted bug:\n${output}`);
    }
    let survivors = 0;
    for (const mutation of mutations) {
      const path = join(copy, planting.folder, mutation.file);
      const original = readFileSync(path, 'utf8');
      writeFileSync(
        path,
        original.replace(mutation.find, () => mutation.replace),
      );
      const caught = planting.catch(mutation, failureOf);
      writeFileSync(path, original);
      if (caught === undefined) survivors++;
      console.log(
        caught === undefined ? `SURVIVED  ${mutation.name}` : `caught    ${mutation.name}: ${caught.slice(0, 130)}`,
      );
    }
    return survivors;
  } finally {
    rmSync(copy, { recursive: true, force: true });
  }
}
