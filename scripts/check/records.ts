/** Keeps the last outcome and the times of each check and test file, in `node_modules/.cache/checks`. */
import { existsSync, mkdirSync, readFileSync, renameSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';

export interface Outcome {
  /** Processor seconds, with those of child processes. */
  readonly cpu: number;
  /** Seconds on the clock. */
  readonly wall: number;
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

/** Returns the test files that took the most processor time in the last runs of these checks. */
export function costliestFiles(checks: readonly string[], count: number): [file: string, outcome: Outcome][] {
  return checks
    .flatMap((check) => Object.entries(readFiles(check)))
    .sort(([, a], [, b]) => b.cpu - a.cpu)
    .slice(0, count);
}
