/** Measures memory and wakes while the number of sleeping agents grows. */
import assert from 'node:assert/strict';
import { hash, randomInt } from 'node:crypto';
import type { Mesh } from '../../src/index.ts';
import { labelOf, mediansOfThree, perSecond, quantile, timed } from '../harness.ts';
import type { Group } from '../storage/group.ts';
import { type Hosts, untilAllSleep } from './hosts.ts';

const callers = 128;
/** Fewer leave the batches of the validators small. */
const creators = 2_048;
const timedWakes = 200;
const patience = { timeoutMs: 60_000 };

const idOf = (n: number): string => `user/${String(n).padStart(8, '0')}`;
/** 200 bytes, which differ for each agent. */
const stateOf = (n: number): string => hash('sha512', String(n)).repeat(2).slice(0, 200);

/** Wakes different agents, drawn from all that there are, and checks the state of each. */
async function wakeFigures(mesh: Mesh, size: number, wakes: number) {
  const drawn = new Set<number>();
  const wake = async (): Promise<void> => {
    let n = randomInt(size);
    while (drawn.has(n)) n = randomInt(size);
    drawn.add(n);
    assert.equal(await mesh.call(idOf(n), null, { method: 'read', ...patience }), stateOf(n));
  };
  const wakesPerSec = await perSecond(0, wakes, callers, wake);
  await untilAllSleep(mesh, 'user');
  // In turns, so that both meet the same machine.
  const [wakeMs, commitMs]: [number[], number[]] = [[], []];
  for (let round = 0; round < Math.min(timedWakes, wakes); round++) {
    wakeMs.push(await timed(wake));
    commitMs.push(await timed(() => mesh.coordination.counter('commits').add(1)));
  }
  await untilAllSleep(mesh, 'user');
  return {
    wakesPerSec,
    wakeP50Ms: quantile(wakeMs, 0.5),
    wakeP99Ms: quantile(wakeMs, 0.99),
    commitP50Ms: quantile(commitMs, 0.5),
  };
}

export async function sleepFigures(
  { mesh, founders }: Group,
  hosts: Hosts,
  sleeping: number,
  wakes: number,
): Promise<Record<string, number | null>> {
  const create = async (n: number): Promise<void> => {
    await mesh.call(idOf(n), stateOf(n), { method: 'write', ...patience });
    if ((n + 1) % 50_000 === 0)
      console.error(`${n + 1} of ${sleeping} agents, after ${Math.round(process.uptime())} s`);
  };
  const figures: Record<string, number | null> = { sleeping: null, rssMBAt100k: null, rssMBAt1M: null };
  let filled = 0;
  for (const size of [...[100_000, 1_000_000].filter((one) => one < sleeping && one >= 2 * wakes), sleeping]) {
    figures['createsPerSec'] = await perSecond(filled, size, creators, create);
    await untilAllSleep(mesh, 'user');
    filled = size;
    Object.assign(figures, await mediansOfThree(() => wakeFigures(mesh, size, wakes)));
    const validators = await Promise.all(founders.map((one) => one.ask('measure')));
    figures[`rssMBAt${labelOf(size)}`] = Math.max(...validators.map(({ rssMB }) => rssMB));
    figures[`liveMBAt${labelOf(size)}`] = Math.max(...(await Promise.all(founders.map((one) => one.ask('liveMB')))));
    figures[`hostRssMBAt${labelOf(size)}`] = await hosts.rssMB();
  }
  figures['sleeping'] = (await mesh.agents.kinds()).find(({ kind }) => kind === 'user')?.agents ?? 0;
  assert.equal(figures['sleeping'], sleeping);
  return figures;
}
