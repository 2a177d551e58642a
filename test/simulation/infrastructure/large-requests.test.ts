/** Requests that need the tokens of several seconds, such as calls of a model, after the burst is used up. */
import { expect, test } from 'vitest';
import { isQuorateError } from '../../../src/base/errors.ts';
import type { Mesh } from '../../../src/node/mesh.ts';
import { simulateMesh } from '../../../src/testing.ts';

const terms = { id: 'model', requestsPerSecond: 1_500, burst: 20_000 };
const tokens = 4_000;
const forMs = 60_000;

/** Returns the part of the rate that the nodes get, apart from the burst. Each retries when the error says so. */
async function usedBy(nodes: number, strict: boolean): Promise<number> {
  await using sim = await simulateMesh({ nodes, validators: 1 });
  const limiters = sim.nodes.map((node) => node.infrastructure.rateLimiter({ ...terms, strict }));
  await sim.advance(2_000);
  const until = sim.now + forMs;
  let admitted = 0;
  await Promise.all(
    limiters.map(async (limiter) => {
      while (sim.now < until) {
        try {
          await limiter.acquire({ tokens });
          if (sim.now < until) admitted += tokens;
        } catch (error) {
          if (!isQuorateError(error, 'RATE_LIMITED')) throw error;
          await sim.advance(error.data['retryAfterMs'] as number);
        }
      }
    }),
  );
  return (admitted - terms.burst) / ((terms.requestsPerSecond * forMs) / 1_000);
}

test.each([
  { nodes: 1, strict: true, least: 0.85 },
  { nodes: 3, strict: true, least: 0.25 },
  { nodes: 3, strict: false, least: 0.5 },
])('$nodes nodes keep passing, with strict: $strict', async ({ nodes, strict, least }) => {
  const used = await usedBy(nodes, strict);
  expect(used).toBeGreaterThan(least);
  expect(used).toBeLessThan(1.05);
});

test('a large request with a key passes a strict limit although its retries ignore retryAfterMs', async () => {
  await using sim = await simulateMesh({ nodes: 1, validators: 1 });
  const limiter = (sim.nodes[0] as Mesh).infrastructure.rateLimiter({ ...terms, strict: true });
  await sim.advance(2_000);
  await limiter.acquire({ tokens: 19_000, key: 'a' });
  const passes = (): boolean => limiter.tryAcquire({ tokens: 15_000, key: 'a' }).allowed;
  let hasPassed = false;
  for (let tries = 0; tries < 6 && !hasPassed; tries++) {
    await sim.advance(3_000);
    hasPassed = passes() || (await sim.advance(50).then(passes));
  }
  expect(hasPassed).toBe(true);
});

test('a small request does not use up the tokens of a strict limit that a large one will retry for', async () => {
  await using sim = await simulateMesh({ nodes: 1, validators: 1 });
  const limiter = (sim.nodes[0] as Mesh).infrastructure.rateLimiter({ ...terms, strict: true });
  await sim.advance(2_000);
  await limiter.acquire({ tokens: 19_000 });
  await expect(limiter.acquire({ tokens: 15_000 })).rejects.toMatchObject({ code: 'RATE_LIMITED' });
  await sim.advance(6_000);
  await limiter.acquire();
  await sim.advance(4_500);
  await expect(limiter.acquire({ tokens: 15_000 })).resolves.toBeUndefined();
});
