/** Runs before each test file is loaded. */
import fc from 'fast-check';
import { afterEach, aroundAll, aroundEach, type TaskMeta } from 'vitest';
import { endings } from './after-every-test.ts';
import { processorSeconds } from './processor-time.ts';
import { propertySeed } from './simulation/seeds.ts';

declare module 'vitest' {
  interface TaskMeta {
    /** The processor seconds of a test, or of a file with its imports and hooks. */
    cpu?: number;
  }
}

fc.configureGlobal({ seed: propertySeed });

async function measure(run: () => Promise<void>, meta: TaskMeta, since: number): Promise<void> {
  await run();
  meta.cpu = processorSeconds() - since;
}

const beforeImports = processorSeconds();
// biome-ignore lint/correctness/noEmptyPattern: vitest reads the names of fixtures from this pattern.
aroundAll((run, {}, file) => measure(run, file.meta, beforeImports));
aroundEach((run, { task }) => measure(run, task.meta, processorSeconds()));

afterEach(async () => {
  for (const end of endings) await end();
});
