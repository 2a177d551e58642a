/** What health says about the disks of validators. */
import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, it, onTestFinished } from 'vitest';
import { createMesh } from '../../../src/index.ts';
import { figures } from '../../../src/node/telemetry/figures.ts';
import { simulateMesh } from '../../../src/testing.ts';

it('a validator warns of its slow disk while the others hide it, until the disk is quick again', async () => {
  await using sim = await simulateMesh({ nodes: 3, seed: 1, validators: 3 });
  const [writer, , slow] = sim.nodes;
  const checks = () => sim.nodes.map((node) => node.health().findings.map(({ check, level }) => `${check} ${level}`));
  const work = async (): Promise<void> => {
    for (let second = 0; second < 20; second++, await sim.advance(1_000)) await writer.coordination.counter('c').add(1);
  };
  checks();
  await work();
  expect(checks()).toEqual([[], [], []]);

  sim.slowDisk(slow, 600);
  await work();
  expect(checks()).toEqual([[], [], ['syncs warn']]);
  const gauge = figures.find(({ name }) => name === 'quorate.validator.sync');
  const [[seconds] = []] = gauge?.read?.({ ...slow.status(), health: slow.health(), homes: [] }) ?? [];
  expect(seconds).toBeCloseTo(0.6);

  sim.slowDisk(slow, 0);
  await work();
  expect(checks()).toEqual([[], [], []]);
});

it('validators that restart do not take the values that were replaced since their checkpoint for lost', async () => {
  await using sim = await simulateMesh({ nodes: 3, seed: 1, validators: 'auto', latency: 20 });
  const { coordination } = sim.nodes[0];
  await coordination.map('files').set('a', 'old'.repeat(60_000));
  for (let batch = 0; batch < 130; batch++) await coordination.counter('c').add(1);
  await coordination.map('files').set('a', 'new'.repeat(60_000));
  await sim.advance(25_000);
  const before = [...sim.nodes];
  for (const node of before) sim.crash(node);
  const nodes = await Promise.all(before.map((node) => sim.restart(node)));
  for (const node of nodes) sim.slowDisk(node, 200);
  const alarms = new Set<string>();
  for (const node of nodes) node.on('health', ({ finding }) => finding.check === 'values' && alarms.add(finding.found));
  for (let look = 0; look < 200; look++, await sim.advance(50)) {
    const findings = nodes.flatMap((node) => node.health().findings);
    // In its first seconds, health also shows the warnings that pass before they are announced.
    for (const { check, level, found } of findings) if (check === 'values' && level === 'fail') alarms.add(found);
  }
  expect([...alarms]).toEqual([]);
});

it('a node whose log is deleted while it runs reports that it is not alive', async () => {
  const dataDir = await mkdtemp(join(tmpdir(), 'quorate-deleted-'));
  onTestFinished(() => rm(dataDir, { recursive: true }));
  const coordination = { validators: ['self'] } as const;
  await using mesh = await createMesh({ mode: 'cluster', discover: false, logLevel: 'silent', dataDir, coordination });
  const add = () => mesh.coordination.counter('c').add(1, { timeoutMs: 1_000 });
  await mesh.coordination.counter('c').add(1);
  expect(mesh.health().alive).toBe(true);
  await rm(join(dataDir, 'validator', 'pbft.log'));
  while (mesh.status().coordination.failure === undefined) await Promise.allSettled([add()]);
  expect(mesh.health().alive).toBe(false);
});
