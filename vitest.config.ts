import { join } from 'node:path';
import { defineConfig } from 'vitest/config';
import { testFiles, tier } from './test/tiers.ts';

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
    tags: [{ name: 'large', description: 'Takes seconds because of its size, and is left to npm run test:all.' }],
    setupFiles: ['test/setup.ts'],
    // Only a test that hangs reaches these limits, even on a slow and busy machine.
    testTimeout: 300_000,
    hookTimeout: 300_000,
    expect: { poll: { timeout: 300_000 } },
    // Real meshes wait for each other most of the time, so there are more workers than cores.
    maxWorkers: 4,
    // Files share workers, so each must undo its changes to globals. A worker per file would take a third longer.
    isolate: false,
    // Node.js loads the sources itself. Under Vite's module runner, each use of an imported name calls a getter.
    experimental: { viteModuleRunner: false, nodeLoader: false },
    // Simulations make much short-lived garbage. A larger young generation saves a tenth of their time.
    execArgv: ['--min-semi-space-size=64', '--max-semi-space-size=64'],
  },
});
