/** The load of `bench/archive.ts`: new map entries of 200 random bytes, 64 at a time. */
import assert from 'node:assert/strict';
import { randomBytes } from 'node:crypto';
import { setTimeout as delay } from 'node:timers/promises';
import type { Mesh } from '../../src/index.ts';
import { quantile } from '../harness.ts';
import { type Cluster, progress } from './cluster.ts';

const promisedMs = 5_000;

/** Writes for as long as `meanwhile` runs. Returns when each entry of each lane was acknowledged. */
async function underLoad(mesh: Mesh, name: string, meanwhile: () => Promise<unknown>): Promise<number[][]> {
  const map = mesh.coordination.map(name);
  const lanes = Array.from({ length: 64 }, (): number[] => []);
  let isOver = false;
  const writers = lanes.map(async (times, lane) => {
    while (!isOver) {
      await map.set(`${lane}/${times.length}`, new Uint8Array(randomBytes(200)));
      times.push(performance.now());
    }
  });
  // A writer that fails before the end fails the run. After a kill, the last writes get no answer.
  await Promise.race([meanwhile(), ...writers]).finally(() => {
    isOver = true;
  });
  return lanes;
}

export async function throughputFigures(plain: Cluster, archived: Cluster, rounds: number, seconds: number) {
  const lags: number[] = [];
  const perSecond = async (cluster: Cluster, round: number): Promise<number> => {
    const began = performance.now();
    const lanes = await underLoad(cluster.mesh, `round-${round}`, async () => {
      while (performance.now() - began < seconds * 1_000) {
        await delay(100);
        // Both meshes are asked, so that both pay for it.
        const lagMs = await cluster.lagMs();
        if (cluster === archived && round > 0) lags.push(lagMs);
      }
    });
    const rate = (lanes.flat().length * 1_000) / (performance.now() - began);
    // What the archive has yet to do counts as lag, and must not slow the other mesh.
    for (let lagMs = await archived.lagMs(); lagMs > 0; lagMs = await archived.lagMs()) {
      assert.ok(lagMs < 120_000, 'The archive does not catch up.');
      if (round > 0) lags.push(lagMs);
      await delay(100);
    }
    return rate;
  };
  let [plainPerSec, archivedPerSec] = [0, 0];
  // Round 0 warms the code up.
  for (let round = 0; round <= rounds; round++) {
    const [without, withBoth] = [await perSecond(plain, round), await perSecond(archived, round)];
    progress(`round ${round}: ${Math.round(withBoth)} writes a second, and ${Math.round(without)} without`);
    if (round === 0) continue;
    plainPerSec += without / rounds;
    archivedPerSec += withBoth / rounds;
  }
  return { lagP99Ms: quantile(lags, 0.99), throughputRatio: archivedPerSec / plainPerSec, archivedPerSec, plainPerSec };
}

/** Returns the checker for the restored mesh, which says how long before the kill the oldest lost write was acknowledged. */
export async function killUnderLoad(cluster: Cluster): Promise<(restored: Mesh) => Promise<number>> {
  let killedAt = 0;
  const lanes = await underLoad(cluster.mesh, 'last', async () => {
    await delay(2 * promisedMs);
    killedAt = performance.now();
    await cluster.kill();
  });
  await cluster.mesh.stop();
  progress(`killed after ${lanes.flat().length} writes`);
  return async (restored) => {
    const keys = new Set(await Array.fromAsync(restored.coordination.map('last').entries(), ({ key }) => key));
    const firstLost = lanes.map((times, lane) => {
      let kept = 0;
      while (keys.delete(`${lane}/${kept}`)) kept++;
      return times[kept] ?? killedAt;
    });
    assert.equal(keys.size, 0, 'The restored writes have gaps.');
    const lostMs = Math.max(0, killedAt - Math.min(...firstLost));
    assert.ok(
      lostMs <= promisedMs,
      `A write is missing that was acknowledged ${Math.round(lostMs)} ms before the kill.`,
    );
    return lostMs;
  };
}
