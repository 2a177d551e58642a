/** Code that awaits work outside of its flow, as the AI SDK does when it verifies a signature. */
import { setTimeout as realPause } from 'node:timers/promises';
import { afterEach, describe, expect, it, vi } from 'vitest';
import type { Flow } from '../../src/index.ts';
import { checkDeploy, simulateMesh } from '../../src/testing.ts';

const hash = () => crypto.subtle.digest('SHA-256', new Uint8Array(1));

afterEach(() => vi.restoreAllMocks());

/** Makes each hash take the next of these real times, as on a machine whose threads are busy. */
function delayHashes(...delaysMs: number[]): void {
  const digest = crypto.subtle.digest.bind(crypto.subtle);
  vi.spyOn(crypto.subtle, 'digest').mockImplementation(async (...given) => {
    await realPause(delaysMs.shift());
    return digest(...given);
  });
}

const bookAfter = (work: () => unknown) => async (flow: Flow) => {
  await work();
  await flow.step('book', () => 1);
  return flow.event('end');
};

async function withOpenRun() {
  const sim = await simulateMesh({ nodes: 1 });
  const [mesh] = sim.nodes;
  const define = (code: (flow: Flow) => Promise<unknown>) => mesh.workflows.define('trip', code, { replace: true });
  const run = await define(bookAfter(() => undefined)).start();
  await sim.advance(1_000);
  return { sim, mesh, define, run, [Symbol.asyncDispose]: () => sim.stop() };
}

describe('WebCrypto in a simulation', () => {
  it('takes no virtual time, and answers in the order of the calls', async () => {
    delayHashes(60, 1);
    await using sim = await simulateMesh({ nodes: 1 });
    const began = sim.now;
    const ends: [string, number][] = [];
    await Promise.all(['slow', 'fast'].map((name) => hash().then(() => ends.push([name, sim.now - began]))));
    expect(ends).toEqual([
      ['slow', 0],
      ['fast', 0],
    ]);
  });

  it('does not make a replay look stalled', async () => {
    delayHashes(300);
    await using world = await withOpenRun();
    world.define(bookAfter(hash));
    await world.run.signal('end', 7);
    expect(await world.run.result()).toBe(7);
  });

  it('rejects as it does outside, and is put back after the last simulation', async () => {
    const { digest } = crypto.subtle;
    const first = await simulateMesh({ nodes: 1 });
    const second = await simulateMesh({ nodes: 1 });
    await first.stop();
    await expect(crypto.subtle.digest('none', new Uint8Array(1))).rejects.toMatchObject({ name: 'NotSupportedError' });
    expect(crypto.subtle.digest).not.toBe(digest);
    await second.stop();
    expect(crypto.subtle.digest).toBe(digest);
  });
});

describe('code that is slow to reach a recorded step', () => {
  it('resumes a stuck run, although a busy moment has held up its first dry run', async () => {
    await using world = await withOpenRun();
    const { sim, define, run } = world;
    define((flow) => flow.step('other', () => 1));
    await run.signal('end', 7);
    await expect(run.result()).rejects.toMatchObject({ code: 'DEFINITION_CONFLICT' });
    const delaysMs = [5_000];
    define(bookAfter(() => sim.advance(delaysMs.shift() ?? 0)));
    await sim.advance(10_000);
    expect(await run.result()).toBe(7);
  });

  it.each([
    [5_000, 0],
    [60_000, 1],
  ])('gets as long in a check as in a real replay: after %i ms, %i runs are broken', async (delayMs, broken) => {
    await using world = await withOpenRun();
    const code = bookAfter(() => world.sim.advance(delayMs));
    expect(await checkDeploy(world.mesh, (mesh) => mesh.workflows.define('trip', code))).toMatchObject({
      runs: 1,
      broken,
    });
  });
});
