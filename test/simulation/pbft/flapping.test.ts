/** Agreement resumes soon after links have flapped. `npm run soak -- test/simulation/pbft/flapping.test.ts` runs many. */
import { expect, test } from 'vitest';
import { seeds } from '../seeds.ts';
import { flapPlanFor, runFlapping } from './flapping.ts';

/** With these seeds, agreement once stood still for about 40 s. */
const known = [41, 120];

test.each([...known, ...seeds(0)])('agreement resumes soon after links have flapped, seed %i', (seed) => {
  expect(runFlapping(flapPlanFor(seed)).stallMs).toBeLessThan(10_000);
});
