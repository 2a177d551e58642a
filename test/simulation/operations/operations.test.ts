/** Whole hosts under an operator. `npm run soak -- operations --seeds 2000` runs many seeds. */
import { afterAll, expect, test } from 'vitest';
import { Simulator } from './simulator.ts';

const simulator = new Simulator();
afterAll(() => simulator[Symbol.asyncDispose]());

test('a seed repeats its run, to the last operation', async () => {
  const job = { seed: 1, verbose: true };
  expect(await simulator.run(job)).toEqual(await simulator.run(job));
});
