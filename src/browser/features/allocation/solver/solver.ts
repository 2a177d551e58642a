/** The solver is larger than the rest of the build for pages, so a page makes greedy plans, and says so. */
import type { Solve } from '../../../../features/allocation/solver/program.ts';

export const solverFor = (): Solve => async () => ({ unproven: 'the solver does not run in browsers' });
