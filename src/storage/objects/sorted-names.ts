import { opendir } from 'node:fs/promises';
import { ifThere } from '../whole-file.ts';
import { isName } from './unavailable.ts';

/**
 * Returns the names in a directory in order, those of directories with a `/`. Sorting millions at once would stop the
 * process for seconds, so short runs are sorted while they are read, and merged on demand.
 */
export async function sortedNames(path: string, runLength = 8_192): Promise<Iterable<string>> {
  const runs: string[][] = [];
  let run: string[] = [];
  for await (const entry of (await ifThere(opendir(path, { bufferSize: 1_024 }))) ?? []) {
    if (isName(entry.name)) run.push(entry.isDirectory() ? `${entry.name}/` : entry.name);
    if (run.length < runLength) continue;
    runs.push(run.sort());
    run = [];
  }
  return merged([...runs, run.sort()]);
}

function* merged(runs: readonly string[][]): Generator<string, undefined> {
  if (runs.length <= 1) return yield* runs[0] ?? [];
  const half = runs.length >> 1;
  const right = merged(runs.slice(half));
  let next = right.next().value;
  for (const name of merged(runs.slice(0, half))) {
    for (; next !== undefined && next < name; next = right.next().value) yield next;
    yield name;
  }
  if (next !== undefined) yield next;
  return yield* right;
}
