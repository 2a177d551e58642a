import { join, resolve } from 'node:path';
import { defineConfig } from 'vitest/config';
import { BaseSequencer, type TestSpecification } from 'vitest/node';
import { find, longest, testFiles, tier } from './test/tiers.ts';

/** In a fresh clone vitest knows no durations, and would go by the size of files alone. */
class LongestFirst extends BaseSequencer {
  override async sort(files: TestSpecification[]): Promise<TestSpecification[]> {
    const long = new Set(find(longest).map((file) => resolve(import.meta.dirname, file)));
    const rank = ({ moduleId }: TestSpecification): number => (long.has(resolve(moduleId)) ? 0 : 1);
    return (await super.sort(files)).sort((a, b) => rank(a) - rank(b));
  }
}

export default defineConfig({
  test: {
    env: {
      // A test's nodes connect only to the addresses that it gives them.
      QUORATE_STATE_DIR: '',
      // The processes that tests start take half as long to load the sources.
      NODE_COMPILE_CACHE: join(import.meta.dirname, 'node_modules/.cache/node'),
      // No test needs them, and each process would take a tenth longer to start.
      NODE_EXTRA_CA_CERTS: '',
      // Mastra would report its use, and fetch lists of models.
      MASTRA_TELEMETRY_DISABLED: '1',
      MASTRA_OFFLINE: '1',
    },
    include: testFiles(tier),
    tags: [{ name: 'large', description: 'Takes more than a second, and is left to npm run test:slow.' }],
    sequence: { sequencer: LongestFirst },
    setupFiles: ['test/setup.ts'],
    // Only a test that hangs reaches these limits, even on a slow and busy machine.
    testTimeout: 300_000,
    hookTimeout: 300_000,
    expect: { poll: { timeout: 300_000 } },
    // Real meshes wait for each other most of the time, so there are more workers than cores.
    // In the slow tier they also start processes, and other checks run beside them.
    maxWorkers: tier === 'slow' ? 3 : 4,
    // Files share workers, so each must undo its changes to globals. A worker per file would take a third longer.
    isolate: false,
    // Node.js loads the sources itself. Under Vite's module runner, each use of an imported name calls a getter.
    experimental: { viteModuleRunner: false, nodeLoader: false },
    // Simulations make much short-lived garbage. A larger young generation saves a tenth of their time.
    execArgv: ['--min-semi-space-size=64', '--max-semi-space-size=64'],
  },
});
