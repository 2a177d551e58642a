/**
 * The same tasks and workflows on Quorate, with one validator and with three, and on BullMQ, DBOS and Restate. Every
 * server syncs its log before it answers. Each part gets a new server, and a new process that is client and worker.
 *
 *   npm run bench -- peers [--json] [--rounds 3 --tasks 10000 --seconds 5 --runs 500]
 */
import { fork } from 'node:child_process';
import { once } from 'node:events';
import { join } from 'node:path';
import { benchArguments, quantile, report } from './harness.ts';
import { moveToLoopback } from './peers/loopback.ts';
import { Place } from './peers/place.ts';
import { type SystemName, systems } from './peers/systems.ts';
import { type Figures, type Job, type Part, parts } from './peers/work.ts';

const { json, rounds, ...sizes } = benchArguments({ rounds: 3, tasks: 10_000, seconds: 5, runs: 500 });
const figureNames = ['tasksPerSec64', 'tasksPerSec1', 'addPerSec', 'stepMs', 'workflowsPerSec'] as const;
const partLimitMs = 300_000;

async function measure(system: SystemName, part: Part): Promise<Figures> {
  await using place = new Place();
  const job: Job = { system, part, sizes, address: await systems[system].serve(place) };
  const client = place.own(
    fork(join(import.meta.dirname, 'peers/client.ts'), [JSON.stringify(job)], {
      cwd: place.folder,
      timeout: partLimitMs,
    }),
  );
  const [figures] = await Promise.race([once(client, 'message'), once(client, 'close').then(() => [])]);
  if (figures === undefined) throw new Error(`The client of ${system} ended without figures for ${part}.`);
  return figures as Figures;
}

moveToLoopback();
const samples = new Map<SystemName, Figures[]>();
for (const name of Object.keys(systems) as SystemName[]) {
  const missing = systems[name].missing();
  if (missing === undefined) samples.set(name, []);
  else console.error(`${name} is left out: it needs ${missing} (see bench/README.md).`);
}

// Systems take turns, so that a change of the machine's speed does not hit one alone.
for (let round = 1; round <= rounds; round++) {
  for (const part of Object.keys(parts) as Part[]) {
    for (const [name, measured] of samples) measured.push(await measure(name, part));
    console.error(`round ${round} of ${rounds}: ${part} is done`);
  }
}

function medianOf(system: SystemName, figure: keyof Figures): number | null {
  return quantile(samples.get(system)?.flatMap((figures) => figures[figure] ?? []) ?? [], 0.5);
}

function ratioTo(peer: SystemName, figure: keyof Figures): number | null {
  const [ours, theirs] = [medianOf('quorate', figure), medianOf(peer, figure)];
  return ours === null || theirs === null ? null : ours / theirs;
}

const medians = figureNames.flatMap((figure) =>
  Object.keys(systems).map((system) => [`${figure}.${system}`, medianOf(system as SystemName, figure)]),
);
report(
  'peers: tasks and workflows, synced to disk',
  {
    ...Object.fromEntries(medians),
    tasks64ToBullmq: ratioTo('bullmq', 'tasksPerSec64'),
    tasks1ToBullmq: ratioTo('bullmq', 'tasksPerSec1'),
    stepToRestate: ratioTo('restate', 'stepMs'),
    workflowsToRestate: ratioTo('restate', 'workflowsPerSec'),
  },
  json,
);
