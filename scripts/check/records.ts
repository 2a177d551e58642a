/** Keeps the last outcome and the times of each check and test file, in `node_modules/.cache/checks`. */
import { existsSync, mkdirSync, readFileSync, renameSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { recorded, type Times, testFiles } from '../../test/tiers.ts';

export interface Outcome extends Times {
  readonly passed: boolean;
  /** One line for each failed test. */
  readonly failures: readonly string[];
}

export interface CheckRecord extends Outcome {
  /** Names the sources that were checked. Only the release tier sets it. */
  readonly sources?: string | undefined;
}

export type FileRecords = Record<string, Outcome>;

const root = join(import.meta.dirname, '../..');
const folder = join(root, 'node_modules/.cache/checks');

function read<T>(name: string): T | undefined {
  const file = join(folder, `${name}.json`);
  return existsSync(file) ? JSON.parse(readFileSync(file, 'utf8')) : undefined;
}

function write(name: string, record: object): void {
  const file = join(folder, `${name}.json`);
  mkdirSync(folder, { recursive: true });
  // An interrupted run must not leave half a record.
  writeFileSync(`${file}.${process.pid}`, JSON.stringify(record));
  renameSync(`${file}.${process.pid}`, file);
}

export const readCheck = (check: string): CheckRecord | undefined => read(check);
export const writeCheck = (check: string, record: CheckRecord): void => write(check, record);
export const readFiles = (check: string): FileRecords => read(`${check}.files`) ?? {};
export const writeFiles = (check: string, records: FileRecords): void => write(`${check}.files`, records);

/** Copies the times of the files that last passed in these checks to `test/times.json`, and drops deleted files. */
export function adoptTimes(checks: readonly string[]): void {
  const measured = new Map(checks.flatMap((check) => Object.entries(readFiles(check))).filter(([, one]) => one.passed));
  const round = (seconds: number): number => Number(seconds.toFixed(2));
  const lines = testFiles().flatMap((file) => {
    const times = measured.get(file) ?? recorded[file];
    return times === undefined ? [] : `  "${file}": { "cpu": ${round(times.cpu)}, "wall": ${round(times.wall)} }`;
  });
  writeFileSync(join(root, 'test/times.json'), `{\n${lines.join(',\n')}\n}\n`);
}
