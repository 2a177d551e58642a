/** Runs libp2p's compliance suites, which are written for mocha and aegir, under vitest. */
import { registerHooks } from 'node:module';
import { afterAll, afterEach, beforeAll, beforeEach, describe, it, vi } from 'vitest';

/** Vitest's own limit applies instead. */
const mocha = { timeout: () => undefined };

/** Imports a suite with `load`, and gives it mocha's globals until the tests of this file are over. */
export async function complianceSuite<Suite>(load: () => Promise<{ default: Suite }>): Promise<Suite> {
  const globals = {
    describe: (name: string, body: () => void) => describe(name, () => body.call(mocha)),
    it: (name: string, body: () => unknown) => it(name, () => body.call(mocha)),
    before: beforeAll,
    after: afterAll,
    beforeEach,
    afterEach,
  };
  for (const [name, value] of Object.entries(globals)) vi.stubGlobal(name, value);
  afterAll(() => void vi.unstubAllGlobals());
  // An alias in vitest's settings would have no effect, because Node.js loads the modules itself.
  const hooks = registerHooks({
    resolve: (specifier, context, next) =>
      next(specifier === 'aegir/chai' ? new URL('aegir-chai.ts', import.meta.url).href : specifier, context),
  });
  try {
    return (await load()).default;
  } finally {
    hooks.deregister();
  }
}
