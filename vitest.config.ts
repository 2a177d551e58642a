import { join, relative } from 'node:path';
import { defineConfig } from 'vitest/config';
import { BaseSequencer, type TestSpecification } from 'vitest/node';
import { inStartingOrder } from './scripts/check/order.ts';
import { recorder } from './scripts/check/reporter.ts';
import { testFiles, tier } from './test/tiers.ts';

class Sequencer extends BaseSequencer {
  override async sort(files: TestSpecification[]): Promise<TestSpecification[]> {
    return inStartingOrder(files, ({ moduleId }) => relative(import.meta.dirname, moduleId).replaceAll('\\', '/'));
  }
}

const check = process.env['QUORATE_CHECK'];
/** Only a test that hangs reaches this limit, even on a slow and busy machine. */
const timeout = { quick: 120_000, fast: 300_000, slow: 600_000, release: 1_800_000 }[tier ?? 'fast'];

export default defineConfig({
  test: {
    env: {
      // A test's nodes connect only to the addresses that it gives them.
      QUORATE_STATE_DIR: '',
      // A vitest that a test starts must not write over the records of this one.
      QUORATE_CHECK: '',
      // The processes that tests start take half as long to load the sources.
      NODE_COMPILE_CACHE: join(import.meta.dirname, 'node_modules/.cache/node'),
      // Extra certificates slow the start of each process by a tenth. Only tests that install packages need them.
      ...((tier === 'quick' || tier === 'slow') && { NODE_EXTRA_CA_CERTS: '' }),
      // Mastra would report its use, and fetch lists of models.
      MASTRA_TELEMETRY_DISABLED: '1',
      MASTRA_OFFLINE: '1',
    },
    include: testFiles(tier),
    tags: [{ name: 'large', description: 'A full size, a long time or a planted fault. It is left to a release.' }],
    sequence: { sequencer: Sequencer },
    setupFiles: ['test/setup.ts'],
    ...(check && { reporters: ['default', recorder(check)] }),
    testTimeout: timeout,
    hookTimeout: timeout,
    expect: { poll: { timeout } },
    // Each worker loads the sources anew. Only real meshes, which often wait, gain from more workers than two cores.
    maxWorkers: tier === 'quick' ? 2 : 3,
    // Files share workers, so each must undo its changes to globals. A worker per file would take a third longer.
    isolate: false,
    // Node.js loads the sources itself. Under Vite's module runner, each use of an imported name calls a getter.
    experimental: { viteModuleRunner: false, nodeLoader: false },
    // Simulations make much short-lived garbage. A larger young generation saves a tenth of their time.
    execArgv: ['--min-semi-space-size=64', '--max-semi-space-size=64'],
  },
});
