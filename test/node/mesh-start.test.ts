import { expect, test } from 'vitest';
import { seededRng } from '../../src/base/runtime/clock.ts';
import { startNode } from '../../src/node/mesh.ts';
import type { Environment } from '../../src/node/node.ts';
import { resolveOptions } from '../../src/node/resolve-options.ts';
import { ManualClock } from '../protocols/registry/harness.ts';

test('failed background work is not retried after the start has failed', async () => {
  const clock = new ManualClock();
  let runs = 0;
  const assemble: Environment['assemble'] = async (assembly) => {
    assembly.clock.after(1, () => {
      runs += 1;
      throw new Error('The part has stopped.');
    });
    throw new Error('half started');
  };
  const started = startNode(resolveOptions({ logLevel: 'silent' }), { clock, rng: seededRng(1), assemble });
  await expect(started).rejects.toThrow('half started');
  clock.advance(1_000);
  expect(runs).toBe(1);
});
