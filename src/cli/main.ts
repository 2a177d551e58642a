#!/usr/bin/env node
/** The entry point of `quorate`. It must stay loadable by old versions of Node.js, to report that they are too old. */
import { runtimeProblem } from '../base/runtimes.ts';

const problem = runtimeProblem();
if (problem !== undefined) {
  console.error(problem);
  process.exitCode = 1;
} else if (process.env['_QUORATE_PYTHON_ASKS']) await import('./for-python.ts');
else await import('./run.ts');
