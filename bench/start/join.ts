/**
 * Runs a whole mesh on loopback in this process, so that the process's CPU time is that of all members. Prints the
 * cost of one more member, to itself and the others, from its start until all see it and the connections have settled.
 *
 *   node bench/start/join.ts INDEX.JS MEMBERS JOINS
 */
import { writeSync } from 'node:fs';
import { setTimeout as delay } from 'node:timers/promises';
import { pathToFileURL } from 'node:url';
import type { Mesh } from '../../src/index.ts';

const [file = '', members, joins] = process.argv.slice(2);
const { createMesh } = (await import(pathToFileURL(file).href)) as typeof import('../../src/index.ts');
/** Time for the members to connect to their new neighbours after a node has joined. */
const settleMs = 3_000;
const nodes: Mesh[] = [];

async function startOne(): Promise<void> {
  const bootstrap = nodes.slice(0, 3).flatMap((node) => node.status().addresses.slice(0, 1));
  nodes.push(await createMesh({ mode: 'cluster', discover: false, bootstrap }));
}

async function allKnowAll(): Promise<void> {
  const waiting = nodes.filter((node) => node.membership.members().length < nodes.length);
  await Promise.all(
    waiting.map(
      (node) =>
        new Promise<void>((resolve) => {
          const stop = node.on('member', () => {
            if (node.membership.members().length < nodes.length) return;
            stop();
            resolve();
          });
        }),
    ),
  );
}

/** Returns the processor time of `act`, minus what the idle mesh uses. */
async function usedBy(act: () => Promise<void>, idleShare: number): Promise<number> {
  const startedAt = performance.now();
  const before = process.cpuUsage();
  await act();
  const { user, system } = process.cpuUsage(before);
  return (user + system) / 1_000 - idleShare * (performance.now() - startedAt);
}

while (nodes.length < Number(members)) await startOne();
await allKnowAll();
await delay(settleMs);
const idleMs = 5_000;
const idleShare = (await usedBy(() => delay(idleMs), 0)) / idleMs;
const used = await usedBy(async () => {
  for (let joined = 0; joined < Number(joins); joined++) await startOne();
  await allKnowAll();
  await delay(settleMs);
}, idleShare);
writeSync(3, JSON.stringify({ cpuMs: used / Number(joins) }));
process.exit();
