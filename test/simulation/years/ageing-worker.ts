/** The thread of one run. Its heap holds nothing of other tests, and it sees each table that the sources declare. */
import { join } from 'node:path';
import { parentPort, workerData } from 'node:worker_threads';
import * as rows from '../../../src/protocols/store/machine/rows.ts';
import { loadSourcesFrom, substitute } from '../operations/machine/hooks.ts';

const tables = new Set<string>();
substitute('src/protocols/store/machine/rows.ts', {
  ...rows,
  table(name: string) {
    tables.add(`table ${name}`);
    return rows.table(name);
  },
});
loadSourcesFrom(join(import.meta.dirname, '../../..'));

const { age } = await import('./age.ts');
const { assertRunsSound } = await import('../../checked-runs.ts');
const outcome = await age(workerData, tables);
assertRunsSound();
parentPort!.postMessage(outcome);
