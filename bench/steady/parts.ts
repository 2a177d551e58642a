/** The parts of `bench/steady.ts`. Each gets new processes. */
import assert from 'node:assert/strict';
import { setTimeout as delay } from 'node:timers/promises';
import { until } from '../peers/loops.ts';
import type { Deployment } from './deployment.ts';
import type { Load } from './loads.ts';
import type { Job, Stage } from './stage.ts';

export const parts = { aged, expiry, fanIn, patch, lone };

const callers = 64;
/** The shortest retention that a kind of agents may have. */
const keepMs = 60_000;

async function aged(stage: Stage): Promise<void> {
  const { agents } = stage.plan.history;
  const load: Load = { agents, method: 'add', callers };
  const unit = 'CallsPerSec';
  const old = await stage.start('aged');
  const stores = { new: await stage.start('new'), aged: old, agedEager: await stage.start('aged', { eager: true }) };
  console.error('  waiting for the end of the sweep that follows a start');
  await Promise.all([...old, ...stores.agedEager].map((one) => one.settle()));
  await stage.warmAndMeasure(stores, { load, unit, length: 3 }, 6 * agents.count);
  for (const one of old) stage.set(one, 'agedCpuRatio', stage.get(one, 'agedCpuMs') / stage.get(one, 'newCpuMs'));
  await stage.warmAndMeasure({ agedClient: old }, { load: { ...load, isFromClient: true }, unit }, 2 * agents.count);
  await stage.warmAndMeasure({ agedKeyed: old }, { load: { ...load, keyedShare: 1 }, unit }, agents.count / 2);
}

/** Runs the same rounds twice, a retention apart. During each later round, the actions of an earlier one expire. */
async function expiry(stage: Stage): Promise<void> {
  const { agents } = stage.plan.history;
  const job: Job = { load: { agents, method: 'add', callers }, unit: 'CallsPerSec', length: 2 };
  const deployments = await stage.start('aged', { keepMs });
  if (deployments.length === 0) return;
  await stage.checkTotals(); // Wakes the agents without an action, which would expire at the wrong time.
  const storedBytes = ({ application }: Deployment): Promise<number> => application.ask('storedBytes');
  const atStart = await Promise.all(deployments.map(storedBytes));
  const growthOf = async (one: Deployment): Promise<number> =>
    (await storedBytes(one)) - (atStart[deployments.indexOf(one)] as number);

  const expiresAt = performance.now() + keepMs;
  await stage.measure({ beforeExpiry: deployments }, job);
  assert.ok(performance.now() < expiresAt, 'The rounds took longer than the retention. Lower --rounds or --seconds.');
  for (const one of deployments) {
    stage.set(one, 'actionKeptBytes', (await growthOf(one)) / stage.get(one, 'beforeExpiryCalls'));
  }
  console.error('  waiting for the end of the retention');
  await delay(expiresAt - performance.now());
  await stage.measure({ expiring: deployments }, job);

  for (const one of deployments) {
    const [earlier, later] = [stage.get(one, 'beforeExpiryCalls'), stage.get(one, 'expiringCalls')];
    const expired = async (): Promise<number> =>
      earlier + later - (await growthOf(one)) / stage.get(one, 'actionKeptBytes');
    stage.set(one, 'expiredPerCall', (await expired()) / later);
    await until('The expiry of the earlier actions', async () => (await expired()) > 0.8 * earlier);
  }
}

async function fanIn(stage: Stage): Promise<void> {
  const usual = await stage.start('new');
  const isRestate = ({ setup }: Deployment): boolean => setup.system === 'restate';
  const contenders = {
    fanIn: [...(await stage.start('new', { eager: true })), ...usual.filter(isRestate)],
    fanInDefault: usual.filter((one) => !isRestate(one)),
  };
  const load: Load = { agents: { name: 'ledger', count: 1 }, method: 'report', callers };
  await stage.warmAndMeasure(contenders, { load, unit: 'PerSec' }, 1_024);
}

async function patch(stage: Stage): Promise<void> {
  const all = await stage.start('new');
  const medium: Load = { agents: { name: 'medium', count: callers, bytes: 20e3 }, method: 'add', callers };
  const large: Load = { agents: { name: 'large', count: 1, bytes: 1e6 }, method: 'add', callers: 1 };
  const deep = (load: Load): Load => ({ ...load, method: 'addDeep' });
  await stage.warmAndMeasure({ patch20KB: all }, { load: medium, unit: 'PerSec', length: 2 }, 1_000);
  await stage.warmAndMeasure({ patch20KBDeep: all }, { load: deep(medium), unit: 'PerSec' }, callers);
  await stage.warmAndMeasure({ patch20KBLone: all }, { load: { ...medium, callers: 1 }, unit: 'Ms' }, callers);
  await stage.warmAndMeasure({ patch1MB: all }, { load: large, unit: 'Ms' }, 10);
  await stage.warmAndMeasure({ patch1MBDeep: all }, { load: deep(large), unit: 'Ms' }, 5);

  // Further changes come before each wake, so that the wakes find different numbers of patches.
  const wakes = new Map<Deployment, number[]>(all.map((one) => [one, []]));
  for (let round = 0; round < stage.plan.rounds; round++) {
    for (const [one, samples] of wakes) {
      await one.run(deep(large), { seconds: stage.plan.seconds / 2 });
      samples.push(await one.application.ask('wakeMs', 'large-0'));
    }
  }
  for (const [one, samples] of wakes) stage.setMedian(one, 'patch1MBWakeMs', samples);
}

async function lone(stage: Stage): Promise<void> {
  const contenders = { lone: await stage.start('new'), loneEager: await stage.start('new', { eager: true }) };
  const load: Load = { agents: { name: 'lone', count: 1 }, method: 'add', callers: 1 };
  await stage.warmAndMeasure(contenders, { load, unit: 'Ms' }, 1_000);
}
