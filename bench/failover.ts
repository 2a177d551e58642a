/**
 * Kills one process after the other, and measures how long it takes until all agents run again on the others.
 * `npm run bench -- failover [--nodes 10] [--agents 200] [--kills 12] [--json]`
 */
import { type ChildProcess, fork } from 'node:child_process';
import { once } from 'node:events';
import { join } from 'node:path';
import { setTimeout as delay } from 'node:timers/promises';
import { createMesh } from '../src/index.ts';
import { benchArguments, quantile, report } from './harness.ts';

const { json, nodes, agents, kills } = benchArguments({ nodes: 10, agents: 200, kills: 12 });
const mesh = await createMesh({ mode: 'cluster', mesh: 'failover', discover: false });

interface Host {
  readonly process: ChildProcess;
  readonly id: string;
}

async function startHost(): Promise<Host> {
  const child = fork(join(import.meta.dirname, 'failover/host.ts'), mesh.status().addresses);
  const [id] = (await once(child, 'message')) as [string];
  return { process: child, id };
}

/** Resolves when this process's registry shows all agents on live nodes. */
async function allRun(lost?: string): Promise<void> {
  const isSo = (): boolean => {
    const records = mesh.registry.query({ kind: 'counter' });
    return records.length === agents && records.every(({ node }) => node !== lost);
  };
  while (!isSo()) await delay(1);
}

const ids = Array.from({ length: agents }, (_, index) => `counter-${index}`);
const saved = new Map<string, number>();
async function countAll(): Promise<void> {
  for await (const answer of mesh.callAll<number>(ids, 1, { method: 'add' })) {
    if (answer.ok) saved.set(answer.agent, answer.value);
  }
}

const hosts: Host[] = [];
for (let index = 0; index < nodes; index += 2) {
  const pair = Array.from({ length: Math.min(2, nodes - index) }, () => startHost());
  hosts.push(...(await Promise.all(pair)));
}
await Promise.all(ids.map((id) => mesh.agents.start('counter', { id })));
await allRun();

const times: number[] = [];
for (let kill = 0; kill < kills; kill++) {
  await countAll();
  await delay(1_000);
  const [victim] = hosts.splice(kill % hosts.length, 1) as [Host];
  const killedAt = performance.now();
  victim.process.kill('SIGKILL');
  await allRun(victim.id);
  times.push(performance.now() - killedAt);
  hosts.push(await startHost());
}

/** Moves all agents of one host to the others, under a load of a thousand calls a second across all agents. */
async function drainUnderLoad(): Promise<{ readonly lost: number; readonly twice: number }> {
  const total = async (): Promise<number> => {
    let sum = 0;
    for await (const answer of mesh.callAll<number>(ids, 0, { method: 'add' })) if (answer.ok) sum += answer.value;
    return sum;
  };
  const before = await total();
  const calls: Promise<boolean>[] = [];
  const { process: child } = hosts[0] as Host;
  const drained = once(child, 'message');
  const began = performance.now();
  const sendDue = (): void => {
    while (calls.length < performance.now() - began) {
      const id = ids[calls.length % ids.length] as string;
      calls.push(mesh.call(id, 1, { method: 'add' }).then(...([() => true, () => false] as const)));
    }
  };
  const timer = setInterval(sendDue, 1);
  await delay(500);
  child.send('drain');
  await drained;
  await delay(500);
  clearInterval(timer);
  const answered = (await Promise.all(calls)).filter(Boolean).length;
  return { lost: calls.length - answered, twice: (await total()) - before - answered };
}

const drained = await drainUnderLoad();
await delay(10_000); // Any duplicate run that is going to stop has stopped by then.
const running = await Promise.all(
  hosts.map(async ({ process: child }) => {
    child.send('which');
    const [told] = (await once(child, 'message')) as [{ readonly here: string[]; readonly seen: string }];
    return told;
  }),
);
const runs = running.flatMap(({ here }) => here);
const unique = new Set(runs);
let staleStates = 0;
for await (const answer of mesh.callAll<number>(ids, 0, { method: 'add' })) {
  if (!answer.ok || answer.value < (saved.get(answer.agent) ?? 0)) staleStates += 1;
}
report(
  `failover: ${agents} agents on ${nodes} processes, ${kills} of them killed`,
  {
    nodes,
    agents,
    killToAllRunningP50Ms: quantile(times, 0.5),
    killToAllRunningMaxMs: Math.max(...times),
    duplicates: runs.length - unique.size,
    lost: agents - unique.size,
    staleStates,
    registriesThatDiffer: new Set(running.map(({ seen }) => seen)).size - 1,
    callsLostByDrain: drained.lost,
    callsRunTwiceByDrain: drained.twice,
  },
  json,
);
for (const { process: child } of hosts) child.kill('SIGKILL');
await mesh.stop();
