/**
 * Chooses the code that tests run in other processes. The slow and the release tier build the package first, and the
 * processes run that build: it is what users get, and it starts sooner. The slow tier also bundles its dependencies. In
 * any other run they use the sources, so that a test never sees a stale build.
 */
import { join } from 'node:path';

const root = join(import.meta.dirname, '..');
export const isBuilt = process.env['QUORATE_TEST_BUILD'] === '1';
export const isBundled = process.env['QUORATE_TEST_BUNDLE'] === '1';
const forBuild = isBundled ? [`--import=${new URL('use-bundle.mjs', import.meta.url)}`] : [];

/** The options of `node` for a program that imports `quorate`. */
export const execArgv: string[] = isBuilt ? forBuild : ['--conditions=quorate-source'];

export const cliSource = join(root, 'src/cli/main.ts');
/** The program `quorate`. */
export const cli = isBuilt ? join(root, 'dist/cli/main.js') : cliSource;
/** How that program names itself in the commands that it suggests. */
export const invocation = isBuilt ? 'quorate' : 'npm run -s quorate --';
