/** Fills a mesh with sleeping agents whose states are random bytes, and wakes some of them from the archive. */
import assert from 'node:assert/strict';
import { randomFillSync } from 'node:crypto';
import { setTimeout as delay } from 'node:timers/promises';
import { crc32 } from 'node:zlib';
import { defineAgent, type Mesh } from '../../src/index.ts';
import { type Cluster, progress } from './cluster.ts';

/** Files shrink within about 15 s, so disks that have not for this long have settled. */
const settledMs = 30_000;

const user = defineAgent({
  name: 'user',
  idleMs: 100,
  state: { random: new Uint8Array() },
  actions: {
    // Not in a step, whose result would be stored beside the state.
    fill({ state }, bytes: number) {
      state.random = randomFillSync(new Uint8Array(bytes));
      return crc32(state.random);
    },
  },
  queries: { hash: ({ state }) => crc32(state.random) },
});

export async function fill(cluster: Cluster, gb: number, stateMB: number) {
  const users = cluster.mesh.agents.host(user);
  const bytes = Math.round(stateMB * 1e6);
  const count = Math.ceil((gb * 1e9) / bytes);
  const hashes: number[] = [];
  let [next, looks, peakDiskGB, peakFillLagMs, isFilled] = [0, 0, 0, 0, false];
  const began = performance.now();
  const writers = Array.from({ length: 8 }, async () => {
    for (let n = next++; n < count; n = next++) hashes[n] = await users.get(String(n)).fill(bytes);
  });
  const filling = Promise.all(writers).then(() => {
    isFilled = true;
    return (count * stateMB * 1_000) / (performance.now() - began);
  });
  const untilSettled = async (): Promise<void> => {
    for (let last = { diskGB: 0, at: began }; performance.now() - last.at < settledMs; await delay(1_000)) {
      const [diskGB, lagMs] = [cluster.diskGB(), await cluster.lagMs()];
      assert.ok(lagMs < 1_800_000, 'The archive does not catch up.');
      peakDiskGB = Math.max(peakDiskGB, diskGB);
      peakFillLagMs = Math.max(peakFillLagMs, lagMs);
      if (!isFilled || lagMs > 5_000 || diskGB < last.diskGB - 0.005) last = { diskGB, at: performance.now() };
      if (looks++ % 10 > 0) continue;
      progress(`${hashes.length} of ${count} states, disk ${diskGB.toFixed(3)} GB, lag ${Math.round(lagMs)} ms`);
    }
  };
  const [fillMBPerSec] = await Promise.all([filling, untilSettled()]);
  const storedGB = (count * bytes) / 1e9;
  return { hashes, storedGB, validatorDiskGB: cluster.diskGB(), peakDiskGB, fillMBPerSec, peakFillLagMs };
}

/** Checks that all agents are there. Wakes up to `most` of all ages, one at a time, and checks their states. */
export async function wakeTimes(mesh: Mesh, hashes: readonly number[], most: number): Promise<number[]> {
  const users = mesh.agents.host(user);
  assert.equal((await Array.fromAsync(mesh.agents.all('user'))).length, hashes.length);
  const times: number[] = [];
  for (let n = 0; n < hashes.length; n += Math.ceil(hashes.length / most)) {
    const began = performance.now();
    assert.equal(await users.get(String(n)).hash(), hashes[n]);
    times.push(performance.now() - began);
  }
  return times;
}
