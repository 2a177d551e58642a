/** Measures a restart of all validators, and commands while an empty validator copies the state. */

import assert from 'node:assert/strict';
import { randomBytes } from 'node:crypto';
import { readdirSync, statSync } from 'node:fs';
import { join } from 'node:path';
import { setTimeout as delay } from 'node:timers/promises';
import { mediansOfThree, quantile } from '../harness.ts';
import { addAndWork } from './backlog.ts';
import type { Group, Validator } from './group.ts';

const valueBytes = 4e6;
const longestTransferMs = 1_200_000;

/** Each restart follows a load, so that it has a log to replay. */
export const restartFigures = (group: Group, tasks: number): Promise<Record<string, number | null>> =>
  mediansOfThree(async () => {
    await addAndWork(group, tasks / 2);
    return restart(group);
  });

/** The time includes the start of Node.js and of the mesh. */
async function restart({ founders, mesh }: Group): Promise<Record<string, number>> {
  const before = await mesh.coordination.queues();
  await Promise.all(founders.map((one) => one.kill()));
  const began = performance.now();
  let restartToRunningMs = 0;
  const commits = founders.map(async (one) => {
    await one.start(founders);
    restartToRunningMs = performance.now() - began;
    await one.ask('commit');
    return performance.now() - began;
  });
  const restartToFirstCommitMs = Math.min(...(await Promise.all(commits)));
  const used = await Promise.all(founders.map((one) => one.ask('measure')));
  assert.deepEqual(await mesh.coordination.queues({ timeoutMs: 60_000 }), before);
  return {
    restartToFirstCommitMs,
    restartToRunningMs,
    restartCpuMs: Math.max(...used.map(({ cpuUs }) => cpuUs)) / 1e3,
  };
}

/** Large inputs fill what the backlog lacks of `megabytes`. */
export async function transferFigures(group: Group, megabytes: number): Promise<Record<string, number | null>> {
  const { coordination } = group.mesh;
  const [founder] = group.founders as [Validator];
  const lacking = megabytes * 1e6 - (await coordination.storage()).usedBytes;
  const beganAdding = performance.now();
  const values = Math.max(0, Math.ceil(lacking / valueBytes));
  for (let n = 0; n < values; n++) await coordination.tasks('documents').add({ input: randomBytes(valueBytes) });
  const uploadMBPerSec = values === 0 ? null : (values * valueBytes) / 1e3 / (performance.now() - beganAdding);
  const { usedBytes } = await coordination.storage();

  await group.newcomer.start(group.founders);
  const usual = await commitTimes(group, delay(3_000));
  const began = performance.now();
  const times = await commitTimes(
    group,
    founder.ask('add', group.newcomer.id).then(() => copied(group.newcomer)),
  );
  return {
    uploadMBPerSec,
    stateMB: usedBytes / 1e6,
    diskMB: bytesIn(founder.dataDir) / 1e6,
    transferMB: (await group.newcomer.ask('status')).traffic.bytesReceived / 1e6,
    transferSeconds: (performance.now() - began) / 1_000,
    commitP99Ms: quantile(usual, 0.99),
    commitP99MsDuringTransfer: quantile(times, 0.99),
    commitMaxMsDuringTransfer: quantile(times, 1),
  };
}

/** Sends one command after the other until `work` has ended. */
async function commitTimes({ mesh }: Group, work: Promise<unknown>): Promise<number[]> {
  const counter = mesh.coordination.counter('probe');
  const times: number[] = [];
  let isOver = false;
  const probe = async (): Promise<void> => {
    while (!isOver) {
      const began = performance.now();
      await counter.add(1);
      times.push(performance.now() - began);
      await delay(5);
    }
  };
  await Promise.all([
    probe(),
    work.finally(() => {
      isOver = true;
    }),
  ]);
  return times;
}

/** Resolves when the node validates, is up to date, and has stopped fetching values. */
async function copied(node: Validator): Promise<void> {
  const end = performance.now() + longestTransferMs;
  for (let received = 0; ; await delay(1_000)) {
    assert.ok(performance.now() < end, 'The new validator does not catch up.');
    const { coordination, traffic } = await node.ask('status');
    const isQuiet = traffic.bytesReceived - received < 1e6;
    received = traffic.bytesReceived;
    if (isQuiet && coordination.validators.includes(node.id) && (coordination.replica?.behind ?? 99) < 16) return;
  }
}

const bytesIn = (folder: string): number =>
  readdirSync(folder, { recursive: true, encoding: 'utf8' }).reduce(
    (sum, name) => sum + (statSync(join(folder, name), { throwIfNoEntry: false })?.size ?? 0),
    0,
  );
