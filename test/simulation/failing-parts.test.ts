/**
 * Every part of every node fails now and then, before or after it has done something. No process ends by that, no loop stops, and once it is over the mesh works as before.
 */
import { afterEach, expect, it, vi } from 'vitest';
import type { Clock } from '../../src/base/runtime/clock.ts';
import { seededRng } from '../../src/base/runtime/clock.ts';
import { FaultBoundary } from '../../src/base/runtime/fault-boundary.ts';
import { simulateMesh } from '../../src/testing.ts';

afterEach(() => vi.restoreAllMocks());

it('a mesh outlives its failing parts', async () => {
  const dice = seededRng(7);
  const failed = new Set<string>();
  let share = 0;
  const { clockOf } = FaultBoundary.prototype;
  vi.spyOn(FaultBoundary.prototype, 'clockOf').mockImplementation(function (this: FaultBoundary, part): Clock {
    const clock = clockOf.call(this, part);
    const failNowAndThen = (): void => {
      if (dice.float() >= share) return;
      failed.add(part);
      throw new Error(`A fault in ${part}.`);
    };
    return {
      ...clock,
      after: (ms, fire) =>
        clock.after(ms, () => {
          failNowAndThen();
          const going = fire();
          failNowAndThen();
          return going;
        }),
    };
  });
  const logger = { debug: () => undefined, info: () => undefined, warn: () => undefined, error: () => undefined };
  await using mesh = await simulateMesh({
    nodes: [{ logger }, { logger }, { logger }, { logger }, { logger }],
    seed: 5,
  });
  const [first, , third, , last] = mesh.nodes;
  await first.registry.register('echo', (said) => said);
  await first.registry.register('hangs', () => mesh.advance(1e9));
  await mesh.advance(1_000);
  share = 0.05;
  // The deadlines are timers, too. Nobody waits for ever.
  const calls = Array.from({ length: 50 }, () => last.call('hangs', 0, { timeoutMs: 1_000 }));
  const outcomes = await Promise.allSettled(calls);
  for (const one of outcomes) expect(one).toMatchObject({ reason: { code: 'UNKNOWN_OUTCOME' } });
  await mesh.advance(120_000);
  expect(last.health().findings.map(({ check }) => check)).toContain('part membership');
  share = 0;
  expect([...failed].sort()).toEqual(expect.arrayContaining(['coordination', 'membership', 'messaging']));
  await mesh.advance(180_000);
  for (const node of mesh.nodes) {
    expect(node.health()).toEqual({ alive: true, ready: true, findings: [] });
    expect(await node.call('echo', 'hello')).toBe('hello');
    await using _ = await node.coordination.lock('one');
  }
  mesh.crash(third);
  await mesh.advance(30_000);
  expect(last.membership.get(third.id)?.state).not.toBe('alive');
});
