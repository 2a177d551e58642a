/** The spending of a fleet on one key, while its processes crash and are cut off: no token too many. */
import { describe, expect, test } from 'vitest';
import { isQuorateError } from '../../../src/base/errors.ts';
import { seededRng } from '../../../src/base/runtime/clock.ts';
import type { Mesh } from '../../../src/node/mesh.ts';
import { simulateMesh } from '../../../src/testing.ts';
import { seeds } from '../seeds.ts';

const total = 2_000;
const estimate = 20;
/** What was settled so shortly before its process died may not have been reported. */
const unreportedMs = 1_000;

interface Spent {
  readonly by: Mesh;
  readonly at: number;
  readonly tokens: number;
}

describe.each(seeds(1))('seed %i', (seed) => {
  test('a strict total is used up and not exceeded, whoever crashes with running calls', async () => {
    await using mesh = await simulateMesh({ nodes: 6, seed });
    const rng = seededRng(seed);
    const all: Spent[] = [];
    /** The reservations that dead processes may have left behind. */
    let lapsed = 0;
    let isUsedUp = false;

    /** An agent that asks a model again and again, four calls at a time. */
    const work = async (by: Mesh): Promise<void> => {
      const limiter = by.infrastructure.rateLimiter({ id: 'key', total, per: 'month', strict: true });
      try {
        while (!isUsedUp) {
          using reserved = await limiter.reserve({ tokens: estimate, timeoutMs: 120_000 });
          await mesh.advance(rng.below(8_000));
          const tokens = rng.below(5) === 0 ? 0 : 1 + rng.below(estimate); // One call in five fails.
          // In a process that is dead, this is never reached.
          if (by.status().state !== 'running') return;
          reserved.settle(tokens);
          all.push({ by, at: mesh.now, tokens });
        }
      } catch (error) {
        if (isQuorateError(error, 'RATE_LIMITED')) isUsedUp ||= (limiter.status().total?.spent ?? 0) > total - estimate;
        else if (!isQuorateError(error, 'STOPPED')) throw error;
      }
    };
    const workers = mesh.nodes.flatMap((node) => [1, 2, 3, 4].map(() => work(node)));

    for (let crash = 0; crash < 6; crash++) {
      await mesh.advance(2_000 + rng.below(4_000));
      const victim = mesh.nodes[rng.below(6)] as Mesh;
      if (crash % 3 === 2) {
        mesh.partition([victim]);
        await mesh.advance(10_000);
        mesh.heal();
        continue;
      }
      mesh.crash(victim);
      lapsed += estimate * (4 + all.filter(({ by, at }) => by === victim && at > mesh.now - unreportedMs).length);
      await mesh.advance(rng.below(3_000));
      const heir = await mesh.restart(victim);
      workers.push(...[1, 2, 3, 4].map(() => work(heir)));
    }
    await Promise.all(workers);

    const spent = all.reduce((sum, { tokens }) => sum + tokens, 0);
    expect(spent + lapsed).toBeGreaterThan(total - estimate);
    expect(spent).toBeLessThanOrEqual(total);
  });
});
